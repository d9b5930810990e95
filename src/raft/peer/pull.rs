//! The connection on which a member that cannot start pulls a snapshot. It has no links yet.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};

use super::HANDSHAKE_TIMEOUT;
use super::frames::FrameReader;
use crate::runtime::{Runtime, timeout};
use crate::store::codec::frame::{Kind, MAX_PAYLOAD_BYTES};
use crate::store::codec::peer::{self, Hello, Reply, Request, Welcome};
use crate::store::codec::resume;
use crate::transport::tls::{SecureNet, SecureStream};
use crate::types::Revision;

/// Time without progress after which either side gives up.
pub(in crate::raft) const PULL_TIMEOUT: Duration = Duration::from_secs(10);

pub(in crate::raft) struct Pull<R: Runtime> {
    reader: FrameReader<ReadHalf<SecureStream<R>>>,
    writer: WriteHalf<SecureStream<R>>,
    /// Asks for the next chunk.
    request: Vec<u8>,
}

async fn in_time<R: Runtime, T>(io: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout::<R, _>(PULL_TIMEOUT, io).await.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
}

impl<R: Runtime> Pull<R> {
    /// Asks for a snapshot without the records up to `held`.
    pub async fn open(net: &SecureNet<R>, address: &str, hello: &Hello, held: Revision) -> io::Result<Self> {
        let (reader, writer) =
            tokio::io::split(in_time::<R, _>(net.dial_within(address, HANDSHAKE_TIMEOUT)).await?);
        let request = peer::encode_request(0, &Request::Read(resume::encode_pull(held)));
        let mut pull = Pull { reader: FrameReader::new(reader), writer, request };
        Self::send(&mut pull.writer, &peer::encode_hello(hello)).await?;
        match peer::decode_welcome(&pull.receive(Kind::PeerWelcome).await?).map_err(io::Error::other)? {
            Welcome::Refused { reason, .. } => Err(io::Error::other(reason)),
            Welcome::Accepted { .. } => Self::send(&mut pull.writer, &pull.request).await.map(|()| pull),
        }
    }

    pub async fn next_chunk(&mut self) -> io::Result<Bytes> {
        // One request ahead, so that a chunk travels while the last one is written.
        Self::send(&mut self.writer, &self.request).await?;
        match peer::decode_reply(&self.receive(Kind::PeerReply).await?).map_err(io::Error::other)?.1 {
            Reply::Read(chunk) => Ok(chunk),
            Reply::Failed(reason) => Err(io::Error::other(reason)),
            _ => Err(io::Error::other("the reply is not a part of a snapshot")),
        }
    }

    async fn send(writer: &mut WriteHalf<SecureStream<R>>, frame: &[u8]) -> io::Result<()> {
        in_time::<R, _>(writer.write_all(frame)).await?;
        in_time::<R, _>(writer.flush()).await
    }

    async fn receive(&mut self, expected: Kind) -> io::Result<Bytes> {
        loop {
            match self.reader.take(MAX_PAYLOAD_BYTES)? {
                Some((kind, payload)) if kind == expected => return Ok(payload),
                Some((kind, _)) => return Err(io::Error::other(format!("unexpected {kind:?} frame"))),
                None => in_time::<R, _>(self.reader.fill()).await?,
            }
        }
    }
}
