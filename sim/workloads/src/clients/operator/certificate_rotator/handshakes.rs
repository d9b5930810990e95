//! Handshakes with members in both directions, and their verdicts.

use std::io;
use std::time::Duration;

use etched::runtime::{Listener, Net, Stream, timeout};
use etched::store::codec::join;
use sim_check::admission::Applicant;
use sim_check::circumstances::SECOND;
use sim_check::credentials::certificate::{Certificate, Usage};
use sim_check::credentials::tls::{handshake, is_rejection};
use sim_check::{Checked, Violation, violation};
use sim_world::{NodeId, SimNet, SimRuntime};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::TlsStream;

use super::{Port, Rotator};
use crate::clients::operator::pause;
use crate::cluster::PEER_PORT;
use crate::cluster::certificates::Side;
use crate::counters::Counter;
use crate::run_context::RunContext;

type Socket = <SimNet as Net>::Stream;
type Connection = TlsStream<Socket>;

const CHECK: &str = "cluster:valid-certificate";
/// The start of HTTP/2, with empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The first two bytes of an alert of TLS.
const ALERT: u16 = 0x1503;

async fn within<T>(limit_ms: u64, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let ended = timeout::<SimRuntime, _>(Duration::from_millis(limit_ms), work).await;
    ended.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
}

/// Whether nothing but the member itself can have ended a connection since `time_ns`.
fn is_undisturbed(run: &RunContext, member: NodeId, time_ns: u64) -> bool {
    let now = run.circumstances();
    now.id_of(member.0).is_some_and(|id| now.has_served_since(id, time_ns))
        && now.is_quiet_since(time_ns.saturating_sub(SECOND))
}

/// Opens the port's protocol. Returns the first two bytes of the response.
async fn greet(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), side: Side) -> io::Result<u16> {
    let question = join::Question { peer_urls: vec!["http://nowhere:1".to_owned()], replacement: None };
    let greeting =
        if side == Side::Client { PREFACE.to_vec() } else { join::encode_question(&question).to_vec() };
    stream.write_all(&greeting).await?;
    stream.flush().await?;
    stream.read_u16().await
}

/// A member gives up a handshake after ten seconds.
pub async fn stall(run: &RunContext, node: NodeId) -> Checked {
    pause(3000).await;
    let (member, began_ns) = (run.members[0], run.world.now_ns());
    let closed = within(11_000, async {
        run.world.net_of(node).dial(&member.address(PEER_PORT)).await?.read_u8().await
    });
    let (ended, waited_ms) = (closed.await, (run.world.now_ns() - began_ns) / 1_000_000);
    if is_undisturbed(run, member, began_ns) && !(10_000..10_500).contains(&waited_ms) {
        violation!(CHECK, "a silent connection to {member} ended with {ended:?} after {waited_ms} ms");
    }
    Ok(())
}

impl Rotator {
    async fn dial(&self, (member, side): Port) -> io::Result<Socket> {
        let now = self.run.circumstances();
        if !now.id_of(member.0).is_some_and(|id| now.has_served_since(id, now.now_ns)) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        self.run.world.net_of(self.node).dial(&member.address(side.port())).await
    }

    /// Returns the connection if the member serves it.
    pub(super) async fn connect(
        &self,
        port: Port,
        applicant: &Applicant,
    ) -> Result<Option<Connection>, Violation> {
        self.judge(port, applicant, self.dial(port)).await
    }

    /// Poses as a member for a moment, to whoever dials.
    pub(super) async fn accept_members(&mut self) -> Checked {
        let net = self.run.world.net_of(self.node);
        let mut listener = net.listen(&self.node.address(PEER_PORT)).await.expect("the operator's own port");
        let until_ns = self.run.world.now_ns() + SECOND / 4;
        while self.run.world.now_ns() < until_ns {
            let Ok(socket) = within(250, listener.accept()).await else { break };
            let is_origin =
                |member: &&NodeId| socket.peer_address().starts_with(&format!("{}:", member.ip()));
            let Some(port) = self.run.members.iter().find(is_origin).map(|it| (*it, Side::Peer)) else {
                continue;
            };
            let applicant = self.draw_applicant(port, Usage::Server);
            self.judge(port, &applicant, std::future::ready(Ok(socket))).await?;
        }
        Ok(())
    }

    async fn judge(
        &self,
        port @ (member, side): Port,
        applicant: &Applicant,
        socket: impl Future<Output = io::Result<Socket>>,
    ) -> Result<Option<Connection>, Violation> {
        let (policy, files, clock) =
            (&self.policies[&side], &self.files[&port], self.run.world.clock(member));
        let (began_ns, first_second) = (self.run.world.now_ns(), clock.unix_seconds());
        let outcome = within(600, async {
            let socket = socket.await?;
            let mut identity = applicant.certificate.as_ref().map(Certificate::identity);
            if let Some(identity) = identity.as_mut().filter(|_| !applicant.has_key) {
                identity.key = Certificate::root(0).key();
            }
            let Applicant { usage, suite, names_port, .. } = *applicant;
            let mut stream = handshake(socket, usage, suite, names_port, identity).await?;
            match usage {
                Usage::Client => greet(&mut stream, side).await?,
                Usage::Server => stream.read_u16().await?,
            };
            Ok(stream)
        })
        .await;
        if clock.unix_seconds() != first_second {
            return Ok(outcome.ok());
        }
        // At the end of the run the operator's learner is removed, and the members hang up on it.
        let is_wanted = applicant.usage == Usage::Client || !self.run.is_over();
        let must_last = is_wanted && is_undisturbed(&self.run, member, began_ns);
        match (outcome, policy.admit(files, applicant, first_second)) {
            (Ok(_), Err(reason)) => {
                violation!(
                    CHECK,
                    "{member} accepted a {} connection although {reason}: {applicant:?}",
                    side.name()
                )
            }
            (Ok(stream), Ok(())) => return self.check_session(port, &stream).map(|()| Some(stream)),
            (Err(error), _) if !is_rejection(&error) && !must_last => {}
            (Err(error), Ok(())) => {
                violation!(
                    CHECK,
                    "{member} refused a {} connection ({error}): {applicant:?}; {policy:?}",
                    side.name()
                )
            }
            (Err(_), Err(_)) if applicant.usage == Usage::Server => {
                self.run.count(Counter::ServersRefused, 1)
            }
            (Err(_), Err(_)) => self.run.count(Counter::CertificatesRefused, 1),
        }
        Ok(None)
    }

    /// The member presents its newest usable certificate, prefers HTTP/2, and offers no resumption.
    fn check_session(&self, port @ (member, side): Port, stream: &Connection) -> Checked {
        self.run.count(Counter::CertificatesAccepted, 1);
        let (session, own) = (stream.get_ref().1, &self.files[&port].own);
        let (expected, tickets) = match stream {
            TlsStream::Client(client) => (own, client.get_ref().1.tls13_tickets_received()),
            TlsStream::Server(_) => (self.dialling.get(&member).unwrap_or(own), 0),
        };
        let presented = session.peer_certificates().unwrap_or_default().iter().map(|der| der.to_vec());
        if !presented.eq(expected.identity().chain) {
            violation!(CHECK, "{member} does not present its {} certificate {expected:?}", side.name());
        }
        let protocol = session.alpn_protocol().map(String::from_utf8_lossy);
        if tickets > 0 || protocol.as_deref() != (side == Side::Client).then_some("h2") {
            violation!(CHECK, "{member} chose the protocol {protocol:?} and sent {tickets} session tickets");
        }
        Ok(())
    }

    /// A port serves connections without TLS exactly if it has an `http` URL too.
    pub(super) async fn connect_plainly(&self, port @ (member, side): Port) -> Checked {
        let urls = self.cluster.flag(member, &format!("listen-{}-urls", side.name())).unwrap_or_default();
        let began_ns = self.run.world.now_ns();
        let response = within(600, async { greet(&mut self.dial(port).await?, side).await }).await;
        let is_served = response.as_ref().is_ok_and(|first| *first != ALERT);
        if is_served != urls.contains("http:") && (is_served || is_undisturbed(&self.run, member, began_ns)) {
            violation!(
                CHECK,
                "{member} listens on {urls}, and responded to a plain connection with {response:x?}"
            );
        }
        Ok(())
    }

    /// A joining process is recognized by any name of its machine, and turned away if that member has started before.
    pub(super) async fn join_by_name(&mut self, member: NodeId) -> Checked {
        let (port, began_ns) = ((member, Side::Peer), self.run.world.now_ns());
        let Applicant { usage, suite, names_port, certificate, .. } =
            self.valid_applicant(port, Usage::Client);
        let question =
            join::Question { peer_urls: vec![format!("https://{member}:{PEER_PORT}")], replacement: None };
        let answer = within(600, async {
            let identity = certificate.as_ref().map(Certificate::identity);
            let mut stream = handshake(self.dial(port).await?, usage, suite, names_port, identity).await?;
            stream.write_all(&join::encode_question(&question)).await?;
            stream.flush().await?;
            let mut answer = Vec::with_capacity(1024);
            stream.read_buf(&mut answer).await?;
            Ok(String::from_utf8_lossy(&answer).into_owned())
        });
        let answer = answer.await;
        let is_recognized = answer.as_ref().is_ok_and(|text| text.contains("has already been bootstrapped"));
        if !is_recognized && is_undisturbed(&self.run, member, began_ns) {
            violation!(CHECK, "{member} responded to {question:?} with {answer:?}");
        }
        Ok(())
    }

    /// A member looks at its revocation list once per second.
    pub(super) async fn expect_closed(&self, member: NodeId, mut open: Connection, since_ns: u64) -> Checked {
        let ended = within(1500, open.read_to_end(&mut Vec::new())).await;
        let is_open = ended.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut);
        if is_open && is_undisturbed(&self.run, member, since_ns) {
            violation!(CHECK, "{member} kept a connection open after its certificate was revoked");
        }
        Ok(())
    }

    pub(super) async fn expect_open(&self, member: NodeId, mut open: Connection, since_ns: u64) -> Checked {
        let ended = within(20, open.read_to_end(&mut Vec::new())).await;
        let is_open = ended.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut);
        if !is_open && is_undisturbed(&self.run, member, since_ns) {
            violation!(CHECK, "{member} closed an open connection when its files changed");
        }
        Ok(())
    }
}
