//! The peer port during a takeover. It shows the member's status, proves that Etched's frames reach it, and relays
//! everything else to etcd.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional};

use super::status_pages::{STATUS, Shown, status_page};
use crate::runtime::channel::watch;
use crate::runtime::connections::{Connections, Usage};
use crate::runtime::{Listener, Net, Runtime, Stream, timeout};
use crate::store::codec::frame::{self, HEAD_BYTES, Kind};
use crate::store::codec::join::{Question, encode_answer, encode_question};
use crate::transport::pages;
use crate::transport::tls::{SecureListener, SecureNet};

/// etcd's members open a connection for each keep-alive that they forward at the same time.
const MAX_CONNECTIONS: usize = 512;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);
/// Enough for the head of a frame, and for the path of a request.
const GREETING_BYTES: usize = HEAD_BYTES;
const MAX_QUESTION_BYTES: u64 = 1024;

/// Serves `listener` until it is dropped, which closes all connections.
pub(super) async fn serve<R: Runtime>(
    mut listener: SecureListener<R>,
    net: SecureNet<R>,
    shown: watch::Receiver<Shown>,
) {
    let mut connections = Connections::new(MAX_CONNECTIONS);
    loop {
        match connections.accept(listener.accept()).await {
            Ok(stream) if connections.make_space::<R>() => {
                let usage = Usage::default();
                let served = serve_connection(stream, net.clone(), shown.clone(), usage.clone());
                // Either side may end the connection in any way.
                connections.add(R::spawn("takeover connection", async { drop(served.await) }), usage, ());
            }
            Err(error) => {
                connections.report::<R>(&error);
                R::sleep(ACCEPT_PAUSE).await;
            }
            _ => {}
        }
    }
}

async fn serve_connection<R: Runtime>(
    mut stream: impl Stream,
    net: SecureNet<R>,
    shown: watch::Receiver<Shown>,
    usage: Usage,
) -> io::Result<()> {
    let opening = async {
        stream.establish().await?;
        let greeting = read_greeting(&mut stream).await?;
        let Shown { status, etcd, .. } = shown.borrow().clone();
        if let Ok(head) = frame::head(&greeting) {
            return refuse_frame(&mut stream, head).await.map(|()| None);
        }
        if let Some(ports) = etcd.filter(|_| !greeting.starts_with(format!("GET {STATUS} ").as_bytes())) {
            let mut etcd = ports.dial_peer(&net).await?;
            return etcd.write_all(&greeting).await.map(|()| Some(etcd));
        }
        let page = |path: &str, _: &str| (path == STATUS).then(|| status_page(&status));
        pages::serve(&mut stream, greeting.to_vec(), 0, page).await.map(|()| None)
    };
    let Some(Some(mut etcd)) = timeout::<R, _>(REQUEST_TIMEOUT, opening).await.transpose()? else {
        return Ok(());
    };
    usage.begin();
    copy_bidirectional(&mut stream, &mut etcd).await.map(drop)
}

async fn read_greeting(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<[u8; GREETING_BYTES]> {
    let mut greeting = [0; GREETING_BYTES];
    stream.read_exact(&mut greeting).await.map(|_| greeting)
}

/// Members of the new cluster get no answer, and dial again.
async fn refuse_frame(stream: &mut impl Stream, head: frame::Head) -> io::Result<()> {
    if head.kind != Kind::JoinQuestion {
        return Ok(());
    }
    // Closing a connection with unread bytes would reset it.
    (&mut *stream).take(MAX_QUESTION_BYTES.min(head.length as u64)).read_to_end(&mut Vec::new()).await?;
    let reason = "the cluster still runs etcd; add members once the takeover is complete";
    stream.write_all(&encode_answer(&Err(reason.to_owned()))).await?;
    stream.shutdown().await
}

/// Whether frames pass between here and the member that waits for the takeover at `url`. Errors: the dial has failed.
pub(super) async fn passes_frames(net: &impl Net, url: &str) -> io::Result<bool> {
    let mut stream = net.dial(url).await?;
    stream.write_all(&encode_question(&Question { peer_urls: Vec::new(), replacement: None })).await?;
    stream.flush().await?;
    let greeting = read_greeting(&mut stream).await;
    Ok(greeting.is_ok_and(|greeting| frame::head(&greeting).is_ok()))
}

#[cfg(test)]
mod tests {
    use futures_util::future::join;

    use super::*;
    use crate::os::OsNet;

    #[tokio::test]
    async fn frames_pass_to_a_member_but_not_through_an_http_proxy() {
        for is_member in [true, false] {
            let mut listener = OsNet.listen("127.0.0.1:0").await.expect("a free port");
            let address = listener.local_address();
            let answer = async {
                let mut stream = listener.accept().await?;
                let head = frame::head(&read_greeting(&mut stream).await?).expect("a frame");
                match is_member {
                    true => refuse_frame(&mut stream, head).await,
                    false => stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await,
                }
            };
            let (answered, passes) = join(answer, passes_frames(&OsNet, &address)).await;
            assert_eq!((answered.ok(), passes.ok()), (Some(()), Some(is_member)));
        }
    }
}
