//! Passes the connections of clients on to etcd, byte for byte. TLS stays unopened, so etcd sees the client's own
//! certificate, and no request is ever sent twice.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};

use super::route::Route;
use super::status_pages::{Readiness, Shown, is_monitoring};
use crate::runtime::channel::watch;
use crate::runtime::connections::{Connections, Usage};
use crate::runtime::{Either, Net, Runtime, select, timeout};
use crate::transport::pages::{self, Pages};
use crate::transport::tls::SecureListener;
use crate::types::Url;

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Serves `listeners` until it is dropped, which closes all connections.
pub(super) async fn serve<R: Runtime>(
    listeners: &mut [SecureListener<R>],
    net: R::Net,
    shown: watch::Receiver<Shown>,
    pages: Pages,
    max_connections: usize,
) -> Infallible {
    // Each client takes two sockets.
    let maximum = (max_connections / 2 / listeners.len().max(1)).max(1);
    join_all(listeners.iter_mut().map(|it| serve_port(it, &net, shown.clone(), &pages, maximum))).await;
    pending().await
}

async fn serve_port<R: Runtime>(
    listener: &mut SecureListener<R>,
    net: &R::Net,
    mut shown: watch::Receiver<Shown>,
    pages: &Pages,
    maximum: usize,
) {
    let (mut connections, mut turn) = (Connections::new(maximum), 0);
    loop {
        let route = shown.borrow_and_update().route.clone();
        let Route::Forward(mut urls) = route else {
            if route == Route::Close {
                connections = Connections::new(maximum);
            }
            select(shown.changed(), connections.ended()).await;
            continue;
        };
        match select(shown.changed(), connections.accept(listener.accept_unopened())).await {
            Either::Second(Ok(stream)) if connections.make_space::<R>() => {
                turn = (turn + 1) % urls.len().max(1);
                urls.rotate_left(turn);
                let (is_encrypted, is_plain, usage) =
                    (listener.is_encrypted(), listener.is_plain(), Usage::default());
                let client = Client { net: net.clone(), urls, is_encrypted, is_plain, usage: usage.clone() };
                let forwarded = client.forward::<R>(stream, pages.clone(), shown.clone());
                // Either side may end the connection in any way.
                connections.add(R::spawn("forwarded connection", async { drop(forwarded.await) }), usage, ());
            }
            Either::Second(Err(error)) => {
                connections.report::<R>(&error);
                R::sleep(ACCEPT_PAUSE).await;
            }
            _ => {}
        }
    }
}

struct Client<N> {
    net: N,
    urls: Vec<String>,
    /// The kinds of connections that the port accepts.
    is_encrypted: bool,
    is_plain: bool,
    usage: Usage,
}

impl<N: Net> Client<N> {
    async fn forward<R: Runtime>(
        self,
        mut stream: N::Stream,
        pages: Pages,
        mut shown: watch::Receiver<Shown>,
    ) -> io::Result<()> {
        let mut greeting = Vec::with_capacity(4096);
        timeout::<R, _>(GREETING_TIMEOUT, stream.read_buf(&mut greeting))
            .await
            .ok_or(io::ErrorKind::TimedOut)??;
        let has_tls = greeting.first() == Some(&TLS_HANDSHAKE);
        // A port with TLS must not lead to one of etcd without.
        let is_accepted = if has_tls { self.is_encrypted } else { self.is_plain };
        if greeting.is_empty() || !is_accepted {
            return Ok(());
        }
        if is_monitoring(&greeting) {
            let served = pages::serve(stream, greeting, 0, |path, query| pages(path, query));
            return timeout::<R, _>(GREETING_TIMEOUT, served).await.unwrap_or(Ok(()));
        }
        // Nothing is passed on before the rehearsal has passed: etcd would answer the probes that a rollout waits for.
        let _ = shown.wait_for(|shown| shown.readiness != Readiness::Unchecked).await;
        if !matches!(shown.borrow().readiness, Readiness::Ready(_)) {
            return Ok(());
        }
        for url in self.urls.iter().map(|url| Url::of_address(url)).filter(|url| url.has_tls() == has_tls) {
            if let Some(Ok(mut etcd)) = timeout::<R, _>(DIAL_TIMEOUT, self.net.dial(&url.socket())).await {
                self.usage.begin();
                etcd.write_all(&greeting).await?;
                return copy_bidirectional(&mut stream, &mut etcd).await.map(drop);
            }
        }
        Ok(())
    }
}
