//! A loopback network in memory. Each test thread has its own ports.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use tokio::io::DuplexStream;
use tokio::sync::mpsc;

use crate::runtime::{Listener, Net, Stream};

const BACKLOG: usize = 4096;

thread_local! {
    /// What a new connection holds in each direction.
    pub static BUFFER_BYTES: Cell<usize> = const { Cell::new(2 << 20) };
    static PORTS: RefCell<BTreeMap<u16, mpsc::Sender<DuplexStream>>> = RefCell::default();
    static NEXT_PORT: Cell<u16> = const { Cell::new(40_000) };
}

#[derive(Clone, Copy)]
pub struct TestNet;

pub struct TestListener {
    port: u16,
    dialed: mpsc::Receiver<DuplexStream>,
}

impl TestNet {
    /// A port that nobody has had.
    pub fn free_port() -> u16 {
        NEXT_PORT.replace(NEXT_PORT.get() + 1)
    }
}

fn port(address: &str) -> io::Result<u16> {
    address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).ok_or(ErrorKind::InvalidInput.into())
}

impl Net for TestNet {
    type Stream = DuplexStream;
    type Listener = TestListener;

    async fn listen(&self, address: &str) -> io::Result<TestListener> {
        let port = Some(port(address)?).filter(|port| *port != 0).unwrap_or_else(TestNet::free_port);
        PORTS.with_borrow_mut(|ports| {
            if ports.get(&port).is_some_and(|listener| !listener.is_closed()) {
                return Err(ErrorKind::AddrInUse.into());
            }
            let (sender, dialed) = mpsc::channel(BACKLOG);
            ports.insert(port, sender);
            Ok(TestListener { port, dialed })
        })
    }

    async fn dial(&self, address: &str) -> io::Result<DuplexStream> {
        let (port, (near, far)) = (port(address)?, tokio::io::duplex(BUFFER_BYTES.get()));
        let accepted = PORTS.with_borrow(|ports| ports.get(&port)?.try_send(far).ok());
        accepted.map(|()| near).ok_or(ErrorKind::ConnectionRefused.into())
    }
}

impl Listener for TestListener {
    type Stream = DuplexStream;

    async fn accept(&mut self) -> io::Result<DuplexStream> {
        Ok(self.dialed.recv().await.expect("the port stays registered"))
    }

    fn local_address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

impl Stream for DuplexStream {
    fn peer_address(&self) -> String {
        "127.0.0.1:1".to_owned()
    }
}
