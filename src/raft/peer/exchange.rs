//! One question and its answer on a connection of their own.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::runtime::{Net, Runtime};
use crate::store::codec::frame::{self, HEAD_BYTES, Kind};
use crate::store::codec::join::{self, Cluster, Question};
use crate::transport::tls::SecureNet;

/// Limit of an answer's payload.
const MAX_ANSWER_BYTES: usize = 1 << 20;

/// Sends one frame to a member. Returns the payload of its answer, which must be of kind `expected`.
pub(crate) async fn exchange<R: Runtime>(
    net: &SecureNet<R>,
    address: &str,
    frame: &[u8],
    expected: Kind,
) -> io::Result<Vec<u8>> {
    let invalid = |error: String| io::Error::new(io::ErrorKind::InvalidData, error);
    let mut stream = net.dial(address).await?;
    stream.write_all(frame).await?;
    stream.flush().await?;
    let mut head = [0; HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    let head = frame::head(&head).map_err(|error| invalid(error.to_string()))?;
    if head.kind != expected || head.length > MAX_ANSWER_BYTES {
        return Err(invalid("the response is not from a cluster member".to_owned()));
    }
    let mut payload = vec![0; head.length];
    stream.read_exact(&mut payload).await?;
    head.check(&payload).map_err(|error| invalid(error.to_string()))?;
    Ok(payload)
}

/// Asks the member at `address` for its cluster. The inner error is why the process cannot join it.
pub(crate) async fn ask_to_join<R: Runtime>(
    net: &SecureNet<R>,
    address: &str,
    question: &Question,
) -> io::Result<Result<Cluster, String>> {
    let answer = exchange::<R>(net, address, &join::encode_question(question), Kind::JoinAnswer).await?;
    join::decode_answer(&answer).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
