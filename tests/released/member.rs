//! Members as processes of any build.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use etched::os::trace::record::{TraceEvent, next_record};
use etched::runtime::Observation;

use super::client::{Client, eventually};
use super::fixture::Folder;
use crate::launch::{Process, free_address, initial_cluster, member_flags};

pub const CURRENT: &str = env!("CARGO_BIN_EXE_etched");
/// Peer addresses are part of the recorded data, so they are fixed. Nothing else uses this loopback address.
pub const RECORDED_PEERS: [&str; 3] = ["127.23.80.1:9381", "127.23.80.1:9382", "127.23.80.1:9383"];

/// Keeps other tests on this machine away from [`RECORDED_PEERS`] until it is dropped.
pub fn reserve_recorded_peers() -> TcpListener {
    eventually("the recorded addresses are free", || TcpListener::bind("127.23.80.1:9380"))
}

pub struct Member {
    pub data_dir: String,
    /// The address for clients.
    pub address: String,
    pub flags: Vec<String>,
    child: Option<Process>,
}

impl Member {
    /// The member `m{number}` of a cluster with the peer addresses `peers`. It does not run yet.
    pub fn of(folder: &Folder, peers: &[&str], number: usize) -> Member {
        let (data_dir, address) = (folder.path(&format!("m{number}")), free_address());
        let listen = if peers.len() == 1 { "127.0.0.1:0" } else { peers[number] };
        let url = |address: &str| format!("http://{address}");
        let mut flags = vec![initial_cluster(peers.iter().copied().map(url))];
        flags.extend(member_flags(number, data_dir.as_ref(), &url(&address), &url(peers[number])));
        flags.extend([
            format!("--listen-peer-urls=http://{listen}"),
            format!("--advertise-client-urls=http://m{number}.invalid:2379"),
            format!("--trace-file={data_dir}.trace"),
            "--bcrypt-cost=4".to_owned(),
        ]);
        Member { data_dir, address, flags, child: None }
    }

    pub fn single(folder: &Folder) -> Member {
        Member::of(folder, &RECORDED_PEERS[..1], 0)
    }

    /// The flags for a command that writes the member's data directory.
    pub fn restore_flags(&self) -> &[String] {
        &self.flags[..4]
    }

    pub fn start(&mut self, binary: &str) {
        assert!(self.child.is_none());
        let log = format!("{}.stderr", self.data_dir);
        self.child =
            Some(Process::start_logged(Command::new(binary).args(&self.flags).env_clear(), log.as_ref()));
    }

    /// Starts the member, which must refuse. Returns its log.
    pub fn refusal(&mut self, binary: &str) -> String {
        self.start(binary);
        assert!(!self.exits_cleanly());
        self.log()
    }

    fn exits_cleanly(&mut self) -> bool {
        let child = self.child.as_mut().expect("it runs");
        let status = eventually("the member exits", || child.exit_status().ok_or("it runs"));
        self.child = None;
        status.success()
    }

    pub fn stop(&mut self) {
        self.child.as_ref().expect("it runs").signal("TERM");
        assert!(self.exits_cleanly(), "{}", self.log());
    }

    pub fn kill(&mut self) {
        self.child = None;
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(format!("{}.stderr", self.data_dir)).expect("readable")
    }

    /// A client with all permissions, once the member serves linearizable reads.
    pub fn root(&self) -> Client {
        eventually("the member serves", || Client::login(&self.address, "root"))
    }

    /// The response to `GET /version`.
    pub fn version(&self) -> String {
        let (mut stream, mut response) =
            (TcpStream::connect(&self.address).expect("it listens"), String::new());
        stream
            .write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .expect("sent");
        stream.read_to_string(&mut response).expect("a response");
        response
    }

    /// The observations in the member's trace.
    pub fn trace(&self) -> Vec<Observation> {
        let file = read_until_zeros(&format!("{}.trace", self.data_dir));
        let mut rest = file.as_slice();
        let observed =
            |event| if let TraceEvent::Observed(observation) = event { Some(observation) } else { None };
        std::iter::from_fn(|| next_record(&mut rest)).filter_map(|record| observed(record.event)).collect()
    }
}

/// The written part of a preallocated file. That of a trace is a tiny fraction.
fn read_until_zeros(path: &str) -> Vec<u8> {
    const CHUNK_BYTES: u64 = 64 * 1024;
    let (file, mut bytes) = (std::fs::OpenOptions::new().read(true).open(path).expect("a file"), Vec::new());
    loop {
        let start = bytes.len();
        (&file).take(CHUNK_BYTES).read_to_end(&mut bytes).expect("readable");
        if bytes[start..].iter().all(|byte| *byte == 0) {
            return bytes;
        }
    }
}

/// Checks that running members have the same digest at each log index, a new one included.
pub fn assert_equal_digests(members: &[Member]) {
    let revision = eventually("a write", || members[0].root().put("digest", "", 0));
    eventually("all members report a digest at the same index", || {
        members[0].root().put("digest", "", 0).map_err(|error| error.to_string())?;
        members.iter().for_each(|member| drop(member.root()));
        let (mut digests, mut reports) = (BTreeMap::new(), BTreeMap::<u64, usize>::new());
        for observation in members.iter().flat_map(Member::trace) {
            if let Observation::Applied { position, revision: at, digest: Some(digest), .. } = observation {
                assert_eq!(
                    *digests.entry(position.index).or_insert(digest),
                    digest,
                    "digests at {position:?}"
                );
                *reports.entry(position.index).or_default() += usize::from(at >= revision);
            }
        }
        reports.into_values().find(|count| *count == members.len()).ok_or("their batches differ".to_owned())
    });
}
