//! Opens the connection of a link: a dial or a callback, then the handshake.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};

use super::frames::FrameReader;
use super::roster::Roster;
use super::{HANDSHAKE_TIMEOUT, LocalMember, Objection};
use crate::runtime::{Either, Net, Runtime, select, timeout, worse_failure};
use crate::store::codec::frame::Kind;
use crate::store::codec::peer::{self, EndReason, Purpose, Welcome};
use crate::transport::tls::{SecureNet, SecureStream};
use crate::types::Url;

/// The way from the member `local` to the member `to`.
pub(super) struct Route<R: Runtime> {
    pub net: SecureNet<R>,
    /// At least one. The first is the last one that has worked.
    pub addresses: Vec<String>,
    pub local: LocalMember,
    pub to: u64,
    pub purpose: Purpose,
    pub roster: Arc<Roster<R>>,
}

/// A connection that the other member has accepted.
pub(super) struct Welcomed<R: Runtime> {
    pub reader: FrameReader<ReadHalf<SecureStream<R>>>,
    pub writer: WriteHalf<SecureStream<R>>,
    /// Newest level of the state machine that the other member supports.
    pub newest_level: u32,
    /// Number of starts of the other member.
    pub incarnation: u64,
}

/// A refusal that will not pass.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Objected {
    objection: Objection,
    reason: String,
}

fn denied(objection: Option<Objection>, reason: String) -> io::Error {
    match objection {
        Some(objection) => io::Error::new(io::ErrorKind::PermissionDenied, Objected { objection, reason }),
        None => io::Error::new(io::ErrorKind::PermissionDenied, reason),
    }
}

fn objection_in(error: &io::Error) -> Option<Objection> {
    Some(error.get_ref()?.downcast_ref::<Objected>()?.objection)
}

impl<R: Runtime> Route<R> {
    /// Dials, or else takes a callback. Errors: that of the dial.
    pub async fn open(&mut self) -> io::Result<Welcomed<R>> {
        let opened = self.dial_or_take_callback().await;
        self.roster.note_objection(self.to, opened.as_ref().err().and_then(objection_in));
        opened
    }

    async fn dial_or_take_callback(&mut self) -> io::Result<Welcomed<R>> {
        let error = match self.dial().await {
            Ok(welcomed) => {
                self.roster.callbacks.dial_succeeded(self.to);
                return Ok(welcomed);
            }
            Err(error) => error,
        };
        let Some(callback) = self.roster.callbacks.dial_failed(self.to) else { return Err(error) };
        let welcomed = match timeout::<R, _>(HANDSHAKE_TIMEOUT, self.greet(callback)).await {
            Some(Ok(welcomed)) => welcomed,
            Some(Err(refusal)) if objection_in(&refusal).is_some() => return Err(refusal),
            _ => return Err(error),
        };
        sometimes!("a link uses a callback");
        let (to, address) = (format!("{:x}", self.to), self.addresses.join(","));
        tracing::warn!(to, address, error = %error, "cannot dial peer; using a connection that it opened");
        Ok(welcomed)
    }

    /// Dials one address after the other.
    async fn dial(&mut self) -> io::Result<Welcomed<R>> {
        let mut failure = None;
        for _ in 0..self.addresses.len() {
            let error = match self.dial_address(&self.addresses[0]).await {
                Ok(welcomed) => return Ok(welcomed),
                Err(refusal) if objection_in(&refusal).is_some() => return Err(refusal),
                Err(error) => error,
            };
            failure = Some(worse_failure(failure, error));
            self.addresses.rotate_left(1);
        }
        Err(failure.unwrap_or_else(|| io::ErrorKind::NotFound.into()))
    }

    async fn dial_address(&self, address: &str) -> io::Result<Welcomed<R>> {
        let stream = self.connect(address).await?;
        let handshake = async { self.greet(self.net.secure(stream, Url::of_address(address)).await?).await };
        match select(handshake, self.handshake_expires()).await {
            Either::First(welcomed) => welcomed,
            Either::Second(()) => Err(io::Error::new(io::ErrorKind::TimedOut, "the handshake timed out")),
        }
    }

    /// Starts over once a new process of the member has connected. A machine that is off drops the SYN, and TCP sends
    /// it again only after a second. Until then the member would get no heartbeat, and could confirm no read.
    async fn connect(&self, address: &str) -> io::Result<<R::Net as Net>::Stream> {
        let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "the dial timed out"));
        loop {
            // A round trip may take almost a whole election timeout.
            let connect = self.net.connect_within(address, 2 * self.local.connect_timeout);
            // This limit covers the name server too.
            let connect = timeout::<R, _>(HANDSHAKE_TIMEOUT, connect);
            let is_replaced = async {
                mutant!(DialOutlivesPeer => std::future::pending::<()>().await);
                self.peer_restarts().await;
            };
            if let Either::First(connected) = select(connect, is_replaced).await {
                return connected.unwrap_or_else(late);
            }
            sometimes!("a dial starts over because the peer has restarted");
        }
    }

    /// Waits for a handshake with a later process of the member than the one that is known now.
    async fn peer_restarts(&self) {
        let incarnations = &self.roster.incarnations;
        incarnations.restarted(self.to, incarnations.of(self.to)).await;
    }

    /// A handshake has less time once a new process of the member has connected. If the old one lost power during the
    /// handshake, nothing else ends it.
    async fn handshake_expires(&self) {
        let is_replaced = async {
            mutant!(HandshakeOutlivesPeer => std::future::pending::<()>().await);
            self.peer_restarts().await;
            R::sleep(self.local.connect_timeout).await;
            sometimes!("a handshake is given up because the peer has restarted");
        };
        timeout::<R, _>(HANDSHAKE_TIMEOUT, is_replaced).await;
    }

    async fn greet(&self, stream: SecureStream<R>) -> io::Result<Welcomed<R>> {
        let (reader, mut writer) = tokio::io::split(stream);
        let (own, theirs) = (self.roster.own_directory(), self.roster.directory(self.to).await);
        // Later records may have entries that the other member has received after its welcome.
        let recorded = self.roster.recorded_index(self.to);
        let hello = self.local.hello(own, self.to, theirs, self.purpose);
        writer.write_all(&peer::encode_hello(&hello)).await?;
        writer.flush().await?;
        sometimes!("a member sends its hello to a peer");
        let mut reader = FrameReader::new(reader);
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let (kind, payload) = reader.next().await?;
        if kind != Kind::PeerWelcome {
            return Err(invalid(format!("expected a welcome, received a {kind:?} frame")));
        }
        let welcome = peer::decode_welcome(&payload).map_err(|error| invalid(error.to_string()))?;
        let (newest_level, incarnation) = match welcome {
            Welcome::Accepted { directory, level, incarnation } => {
                let checked = self.roster.check_directory(self.to, directory).await;
                let is_old_copy = directory.id == theirs && directory.held < recorded;
                checked.map_err(|refused| {
                    denied(is_old_copy.then_some(Objection::NewerThanQuorum), refused.reason)
                })?;
                self.roster.incarnations.note(self.to, incarnation);
                (level.1, incarnation)
            }
            Welcome::Refused { end, reason } => {
                // The other member may have read the hello late, and miss entries that have arrived here since.
                let is_current = self.roster.own_directory() == own
                    || end == Some(EndReason::Removed)
                    || mutant!(OldHelloCounts);
                sometimes!("a member is refused for an old hello", end.is_some() && !is_current);
                return Err(denied(Objection::of(end, &reason).filter(|_| is_current), reason));
            }
        };
        Ok(Welcomed { reader, writer, newest_level, incarnation })
    }
}
