//! The links between members: each member is reached through a proxy, which delays, holds back and resets what the others
//! send.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::os::{OsNet, OsRuntime, OsStream};
use etched::runtime::channel::mpsc;
use etched::runtime::{Either, Instant, Listener, Net, Runtime, Stream, lock, select};
use futures_util::future::join;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf, split};

use super::owners;

/// Time after which a waiting proxy looks at its link again.
const POLL: Duration = Duration::from_millis(10);
/// Bytes that are forwarded at once.
const CHUNK_BYTES: usize = 16 * 1024;
/// Chunks of one connection that may be on their way.
const CHUNKS: usize = 2048;
/// What a connection may queue on a limited link, so that a late timer wastes no bandwidth.
const QUEUE_TIME: Duration = Duration::from_millis(10);

/// The state of a link from one member to another. Faults may overlap.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    /// Number of faults that cut it.
    pub cuts: u32,
    /// Number of faults that slow it down.
    pub slow: u32,
    /// Bandwidth, if it is limited.
    pub bytes_per_second: Option<u64>,
    /// Number of times that its connections were reset.
    pub resets: u64,
    /// The time that bytes are on their way. Later ones do not wait for them.
    pub distance: Duration,
    /// The time at which a limited link has sent what its connections have given it.
    sent: Instant,
}

/// All links of a cluster. Cheap to clone.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<BTreeMap<(u32, u32), Link>>>);

impl Links {
    pub fn change(&self, from: u32, to: u32, change: impl FnOnce(&mut Link)) {
        change(lock(&self.0).entry((from, to)).or_default());
    }

    fn get(&self, from: u32, to: u32) -> Link {
        lock(&self.0).get(&(from, to)).copied().unwrap_or_default()
    }

    /// Ends all faults.
    pub fn heal(&self) {
        lock(&self.0).values_mut().for_each(|link| *link = Link { resets: link.resets, ..Link::default() });
    }

    /// Forwards connections from `proxy` to `member`, which listens on `address`. `sender` returns the member that opened
    /// the connection from a port.
    pub async fn forward(
        self,
        member: u32,
        proxy: String,
        address: String,
        sender: impl Fn(u16) -> Option<u32> + Clone + Send + 'static,
    ) {
        let Ok(mut listener) = OsNet.listen(&proxy).await else { return };
        loop {
            let Ok(accepted) = listener.accept().await else { continue };
            let (links, address, sender) = (self.clone(), address.clone(), sender.clone());
            let connection = async move {
                let port = owners::port_of(&accepted.peer_address());
                // The search takes long on a busy machine.
                let from = OsRuntime::spawn_blocking("find a member", move || port.and_then(sender)).await;
                if let Ok(Some(from)) = from {
                    links.connect(accepted, &address, (from, member)).await;
                }
            };
            OsRuntime::spawn_detached("proxy", connection);
        }
    }

    async fn connect(self, accepted: OsStream, address: &str, (from, to): (u32, u32)) {
        let Ok(dialed) = OsNet.dial(address).await else { return };
        let is_closed = Arc::new(AtomicBool::new(false));
        let ((read_from, write_from), (read_to, write_to)) = (split(accepted), split(dialed));
        let there = Pump { links: self.clone(), from, to, is_closed: is_closed.clone() };
        let back = Pump { links: self, from: to, to: from, is_closed };
        OsRuntime::spawn_detached("proxy", there.run(read_from, write_to));
        back.run(read_to, write_from).await;
    }
}

/// One direction of a connection.
struct Pump {
    links: Links,
    from: u32,
    to: u32,
    is_closed: Arc<AtomicBool>,
}

impl Pump {
    async fn run(self, mut input: ReadHalf<OsStream>, mut output: WriteHalf<OsStream>) {
        let resets = self.link().resets;
        let (this, (sender, mut chunks)) = (&self, mpsc::channel(CHUNKS));
        let send = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Some(length) = this.read(&mut input, &mut buffer, resets).await {
                let arrival = this.transmit(length, resets).await;
                if sender.send((arrival, buffer[..length].to_vec())).await.is_err() {
                    break;
                }
            }
        };
        let deliver = async move {
            while let Some((arrival, chunk)) = chunks.recv().await {
                pause(arrival - OsRuntime::now()).await;
                if this.has_ended(resets) || output.write_all(&chunk).await.is_err() {
                    break;
                }
            }
            this.is_closed.store(true, Ordering::Relaxed);
        };
        join(send, deliver).await;
    }

    /// The length of the next bytes. `None` at the end of the connection.
    async fn read(&self, input: &mut ReadHalf<OsStream>, buffer: &mut [u8], resets: u64) -> Option<usize> {
        loop {
            match select(Box::pin(input.read(buffer)), OsRuntime::sleep(POLL * 5)).await {
                Either::First(read) => return read.ok().filter(|length| *length > 0),
                Either::Second(()) if self.has_ended(resets) => return None,
                Either::Second(()) => {}
            }
        }
    }

    fn link(&self) -> Link {
        self.links.get(self.from, self.to)
    }

    fn has_ended(&self, resets: u64) -> bool {
        self.is_closed.load(Ordering::Relaxed) || self.link().resets != resets
    }

    /// Waits until the link takes `length` bytes. Returns the time of their arrival.
    async fn transmit(&self, length: usize, resets: u64) -> Instant {
        while self.link().cuts > 0 && !self.has_ended(resets) {
            OsRuntime::sleep(POLL).await;
        }
        if self.link().slow > 0 {
            OsRuntime::sleep(Duration::from_millis(40)).await;
        }
        let now = OsRuntime::now();
        self.links.change(self.from, self.to, |link| {
            let seconds = link.bytes_per_second.map(|rate| length as f64 / rate.max(1) as f64);
            link.sent = seconds.map_or(now, |seconds| link.sent.max(now) + Duration::from_secs_f64(seconds));
        });
        let Link { sent, distance, .. } = self.link();
        pause((sent - now).saturating_sub(QUEUE_TIME)).await;
        sent + distance
    }
}

/// Even a timer of no length takes a millisecond.
async fn pause(time: Duration) {
    if !time.is_zero() {
        OsRuntime::sleep(time).await;
    }
}
