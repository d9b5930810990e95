//! The time before the switch: etcd has the member's files and its ports for clients, and hands them back for the switch.

use super::hosting::{self, Child};
use super::peer_tls;
use super::peers::Peers;
use super::rehearser::Verdict;
use super::status_pages::Shown;
use crate::config::options::Options;
use crate::config::takeover::EtcdSettings;
use crate::embed::client_ports::ClientPorts;
use crate::etcd::import::EtcdMember;
use crate::node::directory::paths::EtcdFiles;
use crate::runtime::channel::watch;
use crate::runtime::{RunsEtcd, Runtime};
use crate::transport::tls::SecureNet;
use crate::types::Member;

/// Either etcd runs, or this process holds the lock on its database and the ports for clients.
pub(super) struct Interim<'a, H: RunsEtcd> {
    pub files: &'a EtcdFiles<H>,
    pub options: &'a Options,
    pub settings: &'a EtcdSettings,
    pub net: SecureNet<H::Runtime>,
    pub lock: &'a mut Option<H::Lock>,
    pub ports: &'a mut ClientPorts<H::Runtime>,
    pub child: Option<Child<H>>,
    /// Tells the member to wait with its stop until etcd has stopped.
    pub runs_etcd: &'a watch::Sender<bool>,
    pub verdict: &'a watch::Sender<Verdict>,
}

impl<H: RunsEtcd> Interim<'_, H> {
    /// Starts etcd unless it runs. `etcd` is what its files had when it last stopped. Errors: it cannot run.
    pub async fn keep_running(&mut self, etcd: &EtcdMember) -> Result<(), String> {
        if let Some(child) = &mut self.child {
            return child.check();
        }
        assert!(!self.files.is_barred(), "etcd runs only without the fence");
        let (host, minor) = (self.files.host().clone(), etcd.minor_version());
        let found = H::Runtime::spawn_blocking("etcd's version", move || hosting::find(&host, minor));
        let program = found.await.map_err(|error| error.to_string())??;
        let own_urls = etcd.cluster.members.get(etcd.member_id).map_or(&[][..], |own| &own.peer_urls);
        let host = self.files.host();
        // etcd's peers reach it only through this member's TLS.
        peer_tls::check_own::<H::Runtime>(host.net(), &self.options.node, own_urls).await?;
        *self.lock = None;
        self.ports.bound.clear();
        let child =
            Child::start(host, &program, (self.options, self.settings), (&self.net, own_urls)).await?;
        self.child = Some(child);
        self.runs_etcd.send_replace(true);
        Ok(())
    }

    /// Ends etcd for the switch, and takes back what it had.
    pub async fn take_back(&mut self) -> Result<(), String> {
        let Some(child) = self.child.take() else { return Ok(()) };
        child.kill().await;
        self.runs_etcd.send_replace(false);
        *self.lock = self.files.lock()?;
        self.ports.bind(self.options).await
    }

    /// Stops etcd gracefully, because the member stops.
    pub async fn stop(&mut self) {
        if let Some(child) = self.child.take() {
            child.stop().await;
        }
        self.runs_etcd.send_replace(false);
    }

    /// The members that etcd lists. Empty until it has answered.
    pub fn members(&self) -> Vec<Member> {
        self.child.as_ref().map(|child| child.members.borrow().clone()).unwrap_or_default()
    }

    /// Updates `shown`, and asks for a rehearsal if one is due. Returns whether this member agrees to the switch.
    pub fn assess(&self, peers: &Peers<H::Runtime>, shown: &mut Shown) -> bool {
        let (members, own) = (self.members(), shown.status.member_id);
        let reached = peers.on_etched();
        let reaches_all =
            !members.is_empty() && members.iter().all(|it| it.id == own || reached.contains(&it.id));
        let verdict = self.verdict.borrow().clone();
        let is_due = match verdict {
            Verdict::NotDue => !members.is_empty(),
            Verdict::Passed { valid_until } => reaches_all && H::Runtime::now() > valid_until,
            Verdict::Pending | Verdict::Failed(_) => false,
        };
        if is_due {
            self.verdict.send_replace(Verdict::Pending);
        }
        shown.is_rehearsed = matches!(verdict, Verdict::Passed { .. }) && !is_due;
        shown.etcd = self.child.as_ref().map(|child| child.ports.clone());
        shown.obstacle = if let Verdict::Failed(reason) = verdict { Some(reason) } else { peers.obstacle() };
        shown.is_rehearsed && shown.obstacle.is_none() && reaches_all
    }
}
