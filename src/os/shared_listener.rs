//! Listening sockets whose connections are served by several threads.
#![expect(clippy::disallowed_types, reason = "this is the network")]

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;

use super::platform::UnixSocket;
use super::sockets::Sockets;
use super::{ConnectionThreads, OsRuntime};
use crate::runtime::channel::mpsc;
use crate::runtime::{Runtime, Task};

type Socket = std::net::TcpStream;

/// Maximum number of connections that wait for their thread. Few, because they are open but not counted yet.
const MAX_WAITING: usize = 4;
/// Pause after a failed accept, for example when the process is out of file descriptors.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// All connections to a listen address, or one thread's share of them.
pub struct OsListener {
    source: Source,
    pub(super) address: String,
}

enum Source {
    /// The only share accepts by itself.
    Whole(Sockets),
    /// It is not divided.
    Unix(UnixSocket),
    Part {
        accepted: mpsc::Receiver<io::Result<(Socket, OpenConnection)>>,
        /// Accepts the connections of all shares, until the last share is dropped.
        _accepting: Arc<Task<()>>,
    },
}

/// Held as long as a connection is open. Its clones tell how many a thread serves.
pub type OpenConnection = Arc<()>;

struct Recipient {
    sender: mpsc::Sender<io::Result<(Socket, OpenConnection)>>,
    open: OpenConnection,
}

impl OsListener {
    /// All connections of `sockets`.
    pub(super) fn whole(sockets: Sockets) -> OsListener {
        OsListener { address: sockets.local_address(), source: Source::Whole(sockets) }
    }

    /// All connections of the Unix socket at `address`.
    pub(super) fn unix(socket: UnixSocket, address: &str) -> OsListener {
        OsListener { address: address.to_owned(), source: Source::Unix(socket) }
    }

    /// Lets `threads` share the connections, and returns a listener for each. A connection goes to the thread with the
    /// fewest.
    pub fn share(self, threads: &ConnectionThreads) -> io::Result<Vec<OsListener>> {
        let sockets = match self.source {
            Source::Whole(sockets) if threads.count() > 0 => sockets.into_std()?,
            _ => return Ok(vec![self]),
        };
        let (mut recipients, mut receivers) = (Vec::new(), Vec::new());
        for _ in 0..threads.count() {
            let (sender, accepted) = mpsc::channel(MAX_WAITING);
            recipients.push(Recipient { sender, open: OpenConnection::default() });
            receivers.push(accepted);
        }
        let accepting = Arc::new(threads.spawn(0, accept(sockets, recipients)));
        let share = |accepted| OsListener {
            source: Source::Part { accepted, _accepting: accepting.clone() },
            address: self.address.clone(),
        };
        Ok(receivers.into_iter().map(share).collect())
    }

    pub(super) async fn next_connection(&mut self) -> io::Result<(TcpStream, OpenConnection)> {
        let (socket, open) = match &mut self.source {
            Source::Whole(sockets) => return Ok((sockets.accept().await?, OpenConnection::default())),
            Source::Unix(socket) => (socket.accept().await?, OpenConnection::default()),
            Source::Part { accepted, .. } => match accepted.recv().await {
                Some(accepted) => accepted?,
                // The process ends.
                None => pending().await,
            },
        };
        Ok((TcpStream::from_std(socket)?, open))
    }
}

async fn accept(sockets: Vec<std::net::TcpListener>, recipients: Vec<Recipient>) {
    let mut sockets = match Sockets::from_std(sockets) {
        Ok(sockets) => sockets,
        Err(error) => OsRuntime::crash(&format!("cannot wait for client connections: {error}")),
    };
    loop {
        // Each thread waits for its own connections.
        let accepted = sockets.accept().await.and_then(TcpStream::into_std);
        let has_failed = accepted.is_err();
        let Some(recipient) = recipients.iter().min_by_key(|recipient| Arc::strong_count(&recipient.open))
        else {
            return;
        };
        if recipient.sender.send(accepted.map(|socket| (socket, recipient.open.clone()))).await.is_err() {
            return;
        }
        if has_failed {
            OsRuntime::sleep(RETRY_PAUSE).await;
        }
    }
}
