//! The client plays a member of the cluster (docs/internals/format.md, "Peer protocol").

use std::io;

use bytes::Bytes;
use etched::store::codec::frame::{self, HEAD_BYTES, Kind};
use etched::store::codec::peer::{self, DataDirectory, Hello, Purpose, Reply, Request, Welcome};
use etched::types::{Member, Vote, limits};
use sim_check::Checked;
use sim_workloads::cluster::PEER_PORT;
use tokio::io::AsyncReadExt;

use super::examiner::{Examined, Examiner};
use super::frames::Wire;

pub const DIRECTORY: DataDirectory = DataDirectory { id: 77, held: 0 };
pub const LEVELS: (u32, u32) = (limits::MIN_LEVEL, limits::MAX_LEVEL);

/// The entry of the member list with this id.
pub fn listed(it: &Examiner, id: u64) -> Examined<Member> {
    let member = it.view()?.members().into_iter().find(|member| member.id == id);
    member.ok_or_else(|| it.failure(format!("{id:x} is not listed")))
}

/// The hello of the member `from` to the examined member.
pub fn hello(it: &Examiner, from: u64, purpose: Purpose) -> Hello {
    Hello {
        protocol: peer::PROTOCOL,
        cluster_id: it.cluster.node(it.member()).map_or(0, |open| open.cluster_id()),
        from,
        to: it.id_of(it.member()),
        incarnation: 1,
        level: LEVELS,
        purpose,
        directory: DIRECTORY,
        to_directory: 0,
    }
}

/// The vote of a leader from before the first election.
pub fn stale_vote(leader: u64) -> Vote {
    Vote { term: 0, voted_for: Some(leader), committed: true }
}

/// The payload of the next frame, which must be of this kind.
pub async fn receive(it: &Examiner, wire: &mut Wire, kind: Kind) -> Examined<Bytes> {
    let read = async {
        let mut bytes = vec![0; HEAD_BYTES];
        wire.0.read_exact(&mut bytes).await?;
        bytes.resize(HEAD_BYTES + frame::head(&bytes).map_err(io::Error::other)?.length, 0);
        wire.0.read_exact(&mut bytes[HEAD_BYTES..]).await?;
        frame::expect("frame", kind, &bytes).map(Bytes::copy_from_slice).map_err(io::Error::other)
    };
    it.wait(&format!("a frame of kind {kind:?}"), read).await
}

/// Sends a hello. Returns the connection and the welcome, with its bytes.
pub async fn greet(it: &Examiner, hello: &Hello) -> Examined<(Wire, Welcome, Bytes)> {
    let mut wire = Wire::open(it, PEER_PORT, &peer::encode_hello(hello)).await?;
    let payload = receive(it, &mut wire, Kind::PeerWelcome).await?;
    let welcome = peer::decode_welcome(&payload).map_err(|error| it.failure(error.to_string()))?;
    Ok((wire, welcome, payload))
}

/// An accepted connection to the examined member.
pub struct PeerLink {
    pub wire: Wire,
    last_number: u64,
}

impl PeerLink {
    pub async fn open(it: &Examiner, from: u64, purpose: Purpose) -> Examined<PeerLink> {
        match greet(it, &hello(it, from, purpose)).await? {
            (wire, Welcome::Accepted { .. }, _) => Ok(PeerLink { wire, last_number: 0 }),
            (_, refusal, _) => Err(it.failure(format!("a learner gets {refusal:?}"))),
        }
    }

    pub async fn call(&mut self, it: &Examiner, request: Request) -> Examined<Reply> {
        self.last_number += 1;
        self.wire.send(&peer::encode_request(self.last_number, &request)).await;
        self.reply(it, self.last_number).await
    }

    /// The next reply, which must be that to request `number`.
    pub async fn reply(&mut self, it: &Examiner, number: u64) -> Examined<Reply> {
        let payload = receive(it, &mut self.wire, Kind::PeerReply).await?;
        let (found, reply) = peer::decode_reply(&payload).map_err(|error| it.failure(error.to_string()))?;
        it.expect("the number of a reply", found, number)?;
        Ok(reply)
    }
}

/// Expects a failure whose reason contains `text`.
pub fn expect_failure(it: &Examiner, what: &str, reply: &Reply, text: &str) -> Checked {
    let is_right = matches!(reply, Reply::Failed(reason) if reason.contains(text));
    it.expect(&format!("whether {what} fails with {text:?}, given {reply:?}"), is_right, true)
}
