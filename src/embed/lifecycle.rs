//! A member from its configuration to its end: claim, listen, open, serve, stop.

use std::sync::Arc;

use super::listeners::Listeners;
use super::{Config, DataDirectory, Error, Exit, Host, Imported, Takeover, advertised, takeover};
use crate::node::directory::Startup;
use crate::node::directory::flags::Flags;
use crate::node::directory::plan::Answers;
use crate::node::jwt::Jwt;
use crate::node::{EndReason, Node, NodeConfig, forced, listen_for_peers, peer_net};
use crate::runtime::channel::watch;
use crate::runtime::{Either, Runtime, select};
use crate::transport::tls::report_expiry;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit, which packages name at the build (docs/operate/install.md).
pub const GIT_SHA: &str = match option_env!("ETCHED_GIT_SHA") {
    Some(commit) => commit,
    None => "unknown",
};

/// How far a member is. It passes the phases in this order, and may skip some.
#[derive(Clone, Debug)]
pub(super) enum Phase {
    Opening,
    /// It waits for the takeover from etcd, and runs etcd for the clients at these addresses.
    Hosting(Vec<String>),
    /// It takes part in consensus, and waits for its cluster.
    Joining,
    /// It waits for initial members of a new cluster that have not started yet.
    Founding,
    /// It serves clients on these addresses.
    Serving(Vec<String>),
    /// It is going to end like this.
    Stopping(Result<Exit, Error>),
    Ended(Result<Exit, Error>),
}

/// What a running member shares with its handle.
pub(super) struct Control<R: Runtime> {
    pub phase: watch::Sender<Phase>,
    /// Set while the member is open.
    pub node: watch::Sender<Option<Node<R>>>,
    must_stop: watch::Sender<bool>,
    /// Set while a takeover from etcd may have files that it removes when it is stopped.
    pub is_taking_over: watch::Sender<bool>,
    /// Set while that takeover runs etcd.
    runs_etcd: watch::Sender<bool>,
}

impl<R: Runtime> Control<R> {
    pub fn new() -> Self {
        let (phase, node) = (watch::channel(Phase::Opening).0, watch::channel(None).0);
        let [must_stop, is_taking_over, runs_etcd] = [false; 3].map(|value| watch::channel(value).0);
        Control { phase, node, must_stop, is_taking_over, runs_etcd }
    }

    pub fn request_stop(&self) {
        self.must_stop.send_if_modified(|must_stop| !std::mem::replace(must_stop, true));
    }

    fn set_taking_over(&self, is_now: bool) {
        self.is_taking_over.send_if_modified(|was| std::mem::replace(was, is_now) != is_now);
    }

    async fn stop_requested(&self) {
        // This has the sender.
        let _ = self.must_stop.subscribe().wait_for(|must_stop| *must_stop).await;
    }

    pub fn enter(&self, next: Phase) {
        self.phase.send_replace(next);
    }
}

/// Lends the node to the handle. It is taken back however the member ends, because it keeps the directory locked.
struct Lent<'a, R: Runtime>(&'a Control<R>);

impl<'a, R: Runtime> Lent<'a, R> {
    fn new(control: &'a Control<R>, node: &Node<R>) -> Self {
        control.node.send_if_modified(|lent| lent.replace(node.clone()).is_none());
        control.enter(Phase::Joining);
        Lent(control)
    }
}

impl<R: Runtime> Drop for Lent<'_, R> {
    fn drop(&mut self) {
        self.0.node.send_if_modified(|lent| lent.take().is_some());
    }
}

/// Runs a member to its end.
pub(super) async fn run<H: Host>(
    mut config: Config<H>,
    control: Arc<Control<H::Runtime>>,
) -> Result<Exit, Error> {
    let Config { options, host, spans, .. } = &config;
    options.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let mut directory = host.claim(options).await.map_err(Error::Start)?;
    let mut listeners = Listeners::bind(host, options, spans.as_ref(), control.node.subscribe())
        .await
        .map_err(Error::Start)?;
    let opening = async {
        control.set_taking_over(true);
        let imported = take_over(&config, &mut directory, &mut listeners, &control).await?;
        control.set_taking_over(false);
        open(&mut config, &mut directory, imported).await
    };
    let may_stop = async {
        control.stop_requested().await;
        let _ = control.runs_etcd.subscribe().wait_for(|runs| !*runs).await;
    };
    let opened = select(opening, may_stop).await;
    control.set_taking_over(false);
    let Either::First(opened) = opened else {
        // As after a crash: the member may have told others of its files already.
        directory.keep();
        return Ok(Exit::Stopped);
    };
    let Some(node) = opened.map_err(Error::Start)? else { return Ok(Exit::Restart) };
    node.listens_on(listeners.net.clone());
    let expiry = report_expiry(node.config().certificates.clone(), node.secure_nets());
    let _expiry = H::Runtime::spawn("certificate expiry", expiry);
    let _lent = Lent::new(&control, &node);
    tracing::info!(
        name = node.config().name,
        member_id = format!("{:x}", node.member_id()),
        cluster_id = (!node.awaits_imported_data()).then(|| format!("{:x}", node.cluster_id())),
        version = VERSION,
        git_sha = GIT_SHA,
        settings = config.options.settings,
        "started member"
    );
    let end = serve(&node, &mut listeners, &control).await;
    control.enter(Phase::Stopping(end.clone()));
    node.stop().await;
    if matches!(end, Err(Error::Refused(_))) && !node.needs_its_files().await {
        directory.give_up();
    }
    listeners.closed().await;
    tracing::info!("stopped");
    end
}

/// Takes the data directory over if it is etcd's.
async fn take_over<H: Host>(
    Config { options, host, intended, takeover: mode, etcd, v2, .. }: &Config<H>,
    directory: &mut H::Directory,
    listeners: &mut Listeners<H>,
    control: &Control<H::Runtime>,
) -> Result<Option<Imported<H::Runtime>>, String> {
    let addresses = listeners.waiting.addresses();
    let on_hosting = || {
        if matches!(*control.phase.borrow(), Phase::Opening) {
            control.enter(Phase::Hosting(addresses.clone()));
        }
    };
    let start = Takeover {
        options,
        intended,
        mode: *mode,
        v2: *v2,
        etcd,
        ports: &mut listeners.waiting,
        pages: &listeners.early_pages,
        on_hosting: &on_hosting,
        must_stop: control.must_stop.subscribe(),
        runs_etcd: &control.runs_etcd,
    };
    host.take_over(directory, start).await
}

/// Opens the member once nothing speaks against it. `None` if it has to start again with an emptied directory.
async fn open<H: Host>(
    Config { options, host, intended, v2, .. }: &mut Config<H>,
    directory: &mut H::Directory,
    imported: Option<Imported<H::Runtime>>,
) -> Result<Option<Node<H::Runtime>>, String> {
    match &options.discovery {
        Some(discovery) => discovery.complete(host, &mut options.node).await?,
        None => advertised::check::<H::Runtime>(&host.net(), &options.node, intended).await?,
    }
    let (disk, log) = directory.disks()?;
    let has_force_flag = options.node.force_new_cluster;
    if has_force_flag && forced::is_left_on(&disk).await? {
        options.node.force_new_cluster = false;
    }
    let (config, net) = (&options.node, peer_net::<H::Runtime>(&options.node, host.net())?);
    let mut startup = Startup::new(Flags { config, intended }, &net, Answers::default());
    let next = match imported {
        Some(imported) => Either::First(imported),
        None => {
            // A start that fails for these reasons must not change the directory either.
            config.jwt.clone().map(Jwt::<H::Runtime>::open).transpose()?;
            drop(listen_for_peers::<H::Runtime>(config, &net).await?);
            Either::Second(startup.decide(&disk, Some(&log)).await?)
        }
    };
    let backup = match &options.backup {
        Some(backup) => Some(backup.open_for(host, &config.name, &disk).await?),
        None => None,
    };
    drop((disk, log));
    let disk = directory.arrange()?;
    let ready = match next {
        Either::First(imported) => Some(startup.after_takeover(imported, &disk).await?),
        Either::Second(decision) => Box::pin(startup.carry_out(decision, &disk)).await?,
    };
    let Some(ready) = ready else {
        tracing::warn!(
            "the data directory has no data, and its member ID is out of date; rejoining as a new member"
        );
        return directory.discard_member().await.map(|()| None);
    };
    if !config.sync {
        tracing::warn!("--unsafe-no-fsync is set: a machine failure loses acknowledged writes");
    }
    let config = NodeConfig { backup: backup.or(options.node.backup.take()), ..options.node.clone() };
    let node = Node::open_with(config, net, disk.clone(), ready, v2.is_enabled).await?;
    directory.keep();
    if let Err(error) = forced::record(&disk, has_force_flag).await {
        node.stop().await;
        return Err(error.into());
    }
    takeover::announce(&node, &disk).await;
    Ok(Some(node))
}

/// Serves clients until the member has to stop. As in etcd, that begins once it has joined its cluster.
async fn serve<H: Host>(
    node: &Node<H::Runtime>,
    listeners: &mut Listeners<H>,
    control: &Control<H::Runtime>,
) -> Result<Exit, Error> {
    let mut interrupted = Box::pin(select(control.stop_requested(), node.must_end()));
    let founding = async {
        node.founders_overdue().await;
        control.enter(Phase::Founding);
        std::future::pending::<()>().await;
    };
    let (end, has_joined) = match select(select(node.ready(), founding), interrupted.as_mut()).await {
        Either::First(_) => {
            control.enter(Phase::Serving(listeners.serve_clients(node).map_err(Error::Start)?));
            (interrupted.await, true)
        }
        Either::Second(end) => (end, false),
    };
    let Either::Second((reason, text)) = end else { return Ok(Exit::Stopped) };
    tracing::error!("{text}; shutting down");
    match reason {
        EndReason::Replaced => Ok(Exit::Restart),
        EndReason::Removed if has_joined => Ok(Exit::Removed),
        EndReason::Removed | EndReason::LostData => Err(Error::Refused(text)),
    }
}
