//! A client for each transport that keeps nothing of what it receives.

use std::fmt;

use bytes::Bytes;
use tokio::io::DuplexStream;

use crate::api::tests::*;
use crate::runtime::Task;

/// A stream has sent all that it has after this much silence.
const SILENCE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Grpc,
    Http1,
    Http2,
    WebSocket,
}

pub struct Route {
    pub name: String,
    pub transport: Transport,
    pub method: &'static str,
    pub target: String,
    pub body: Bytes,
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} over {:?}", self.method, self.target, self.transport)
    }
}

pub enum Client {
    Socket(DuplexStream),
    Stream(h2::client::ResponseFuture, Task<()>),
}

impl Route {
    pub async fn send(&self, address: &str) -> Client {
        let (mut socket, Route { method, target, body, .. }) =
            (TestNet.dial(address).await.expect("a connection"), self);
        let head = match self.transport {
            Transport::Grpc => return self.open_stream(socket, "application/grpc").await,
            Transport::Http2 => return self.open_stream(socket, "application/json").await,
            Transport::Http1 => {
                format!("{method} {target} HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", body.len())
                    .into_bytes()
            }
            Transport::WebSocket => {
                let upgrade = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13";
                let head = format!(
                    "GET {target} HTTP/1.1\r\nhost: x\r\n{upgrade}\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
                );
                // A text frame whose mask changes nothing.
                [head.as_bytes(), &[0x81, 0xfe], &(body.len() as u16).to_be_bytes(), &[0; 4]].concat()
            }
        };
        socket.write_all(&[&head[..], body].concat()).await.expect("sent");
        Client::Socket(socket)
    }

    async fn open_stream(&self, socket: DuplexStream, content_type: &str) -> Client {
        let handshake = h2::client::Builder::new().initial_window_size(16 * 1024).handshake(socket);
        let (mut sender, connection) = handshake.await.expect("a handshake");
        let request = http::Request::builder().method(self.method).uri(format!("http://x{}", self.target));
        let request = request.header("content-type", content_type).body(()).expect("a request");
        let (response, mut stream) = sender.send_request(request, false).expect("a stream");
        stream.send_data(self.body.clone(), true).expect("sent");
        Client::Stream(
            response,
            TestRuntime::spawn("client", async move { drop((connection.await, sender)) }),
        )
    }
}

impl Client {
    /// Returns the size of the response.
    pub async fn read(self) -> usize {
        let mut bytes = 0;
        match self {
            Client::Socket(mut socket) => {
                let mut buffer = vec![0; 64 * 1024];
                while let Some(Ok(count @ 1..)) =
                    timeout::<TestRuntime, _>(SILENCE, socket.read(&mut buffer)).await
                {
                    bytes += count;
                }
            }
            Client::Stream(response, _connection) => {
                let Some(response) = timeout::<TestRuntime, _>(SILENCE, response).await else { return 0 };
                let mut body = response.expect("a response").into_body();
                while let Some(Some(data)) = timeout::<TestRuntime, _>(SILENCE, body.data()).await {
                    let count = data.expect("data").len();
                    body.flow_control().release_capacity(count).expect("it was received");
                    bytes += count;
                }
            }
        }
        bytes
    }
}
