//! Handshakes. Each step of the cryptography runs off the async threads: a signature takes up to a millisecond.

use std::io;
use std::ops::DerefMut;

use rustls::{ConnectionCommon, InvalidMessage, SideData};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::endpoint::Endpoint;
use crate::runtime::Runtime;

/// Bytes that are read at a time.
const READ_BYTES: usize = 4096;

/// Runs the handshake of `session` to its end. `received` is what was read from the stream before. There is no time
/// limit.
pub async fn run<R, S, C, D>(
    endpoint: &Endpoint<R>,
    stream: &mut S,
    mut session: C,
    mut received: Vec<u8>,
) -> io::Result<C>
where
    R: Runtime,
    S: AsyncRead + AsyncWrite + Unpin,
    C: DerefMut<Target = ConnectionCommon<D>> + Send + 'static,
    D: SideData,
{
    loop {
        send(stream, &mut session).await?;
        if !session.is_handshaking() {
            return Ok(session);
        }
        if received.is_empty() {
            received.reserve(READ_BYTES);
            if stream.read_buf(&mut received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let received = std::mem::take(&mut received);
        let step = endpoint.run_step(move || {
            let result = process(&mut session, &received);
            (session, result)
        });
        let (stepped, result) = step.await?;
        session = stepped;
        if let Err(error) = result {
            // The alert tells the other side why. The connection ends anyway.
            let _ = send(stream, &mut session).await;
            return Err(error);
        }
    }
}

fn process<D: SideData>(session: &mut ConnectionCommon<D>, mut received: &[u8]) -> io::Result<()> {
    // A session takes no more bytes once the other side has closed it.
    while !received.is_empty() && session.read_tls(&mut received)? > 0 {
        session.process_new_packets().map_err(refused)?;
    }
    Ok(())
}

fn refused(error: rustls::Error) -> io::Error {
    let text = match error {
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the remote end does not use TLS".to_owned()
        }
        error => error.to_string(),
    };
    io::Error::new(io::ErrorKind::InvalidData, text)
}

async fn send<S: AsyncWrite + Unpin, D: SideData>(
    stream: &mut S,
    session: &mut ConnectionCommon<D>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    while session.wants_write() {
        session.write_tls(&mut bytes)?;
    }
    if bytes.is_empty() {
        return Ok(());
    }
    stream.write_all(&bytes).await?;
    stream.flush().await
}
