//! The program from the command line to the end of the process.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::directories::Claim;
use super::notify::{READY, STOPPING, notify};
use super::options::{self, Options};
use super::{arguments, check, directories, flags, logging, member_list, tls, util};
use crate::node::{EndReason, InitialMember, Node, NodeConfig, Preflight, Verdict};
use crate::os::{ConnectionThreads, OsNet, OsRuntime, raise_open_file_limit, set_trace_file};
use crate::runtime::channel::watch;
use crate::runtime::{Either, Listener, Runtime, Task, select};
use crate::server::{ServerOptions, serve, serve_monitoring};
use crate::tls::{SecureListener, SecureNet, TlsSettings, report_expiry};
use crate::types::limits::ETCD_VERSION;

/// Bounds of the number of open files that client connections leave to the member. A quarter of the limit is
/// reserved between them.
const MIN_RESERVED_FILES: u64 = 150;
const MAX_RESERVED_FILES: u64 = 1024;
/// Connections of each port for metrics and health checks. They are among the reserved files.
const MAX_MONITORING_CONNECTIONS: usize = 32;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit, which packages name at the build (docs/OPERATIONS.md).
const GIT_SHA: &str = match option_env!("ETCHED_GIT_SHA") {
    Some(commit) => commit,
    None => "unknown",
};

/// Runs the program. Exit codes: 0 after a graceful stop, 1 if the member could not start or failed,
/// 2 for an invalid command line.
pub fn main() -> ExitCode {
    // Invalid UTF-8 is replaced, so that the error for it can be printed.
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().skip(1).map(text).collect();
    let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    if let Some(("util", rest)) = arguments.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return util::run(rest);
    }
    let values =
        arguments::read(arguments, variables, |path| super::config_file::decode(std::fs::read(path)?));
    if values.is_on("help") {
        print!("{}", flags::help());
        return ExitCode::SUCCESS;
    }
    if values.is_on("version") {
        print!("{}", version());
        return ExitCode::SUCCESS;
    }
    let options = match options::parse(&values, directories::knows_its_cluster) {
        Ok(options) => options,
        Err(problems) => return fail(2, &problems.join("\netched: ")),
    };
    if values.is_on("check-config") {
        check::run(&options)
    } else {
        start(options, &member_list::intended(&values))
    }
}

fn fail(code: u8, error: &str) -> ExitCode {
    eprintln!("etched: {error}");
    ExitCode::from(code)
}

/// The lines of `etcd --version`, and Etched's own version.
fn version() -> String {
    let (os, arch) = (std::env::consts::OS, std::env::consts::ARCH);
    format!(
        "etcd Version: {ETCD_VERSION}\nGit SHA: {GIT_SHA}\nGo Version: none (Rust)\nGo OS/Arch: {os}/{arch}\n\
         Etched Version: {VERSION}\n"
    )
}

fn start(options: Options, intended: &[InitialMember]) -> ExitCode {
    if let Err(error) = logging::start(&options.log) {
        return fail(1, &error);
    }
    logging::abort_on_panic();
    for warning in &options.warnings {
        tracing::warn!("{warning}");
    }
    if let Some(path) = &options.trace_file
        && let Err(error) = set_trace_file(path)
    {
        return fail(1, &format!("cannot write --trace-file {}: {error}", path.display()));
    }
    // This thread runs the node, Raft and apply, and the API layer unless that has threads of its own. The
    // write-ahead log and the checkpoint have their own.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(1, &format!("cannot start the async runtime: {error}")),
    };
    let mut claim = match runtime.block_on(Claim::take(&options)) {
        Ok(claim) => claim,
        Err(error) => return fail(1, &error),
    };
    match runtime.block_on(run(options, intended, &mut claim)) {
        Ok(Next::End) => ExitCode::SUCCESS,
        Ok(Next::StartAgain) => fail(1, &start_again()),
        Err(error) => fail(1, &error),
    }
}

/// What follows after the end of a member.
enum Next {
    End,
    /// A new member has taken over the data directory.
    StartAgain,
}

/// Replaces this process by a new one with the same command line. Returns only after an error.
fn start_again() -> String {
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    format!("cannot start again: {error}; start this member with the same flags")
}

async fn run(mut options: Options, intended: &[InitialMember], claim: &mut Claim) -> Result<Next, String> {
    let (client_tls, peer_tls) = (&options.client_tls, &options.node.peer_tls);
    tls::create_certificate(client_tls, &options.listen_client, options.self_signed_years)?;
    tls::create_certificate(peer_tls, &options.node.listen_peer, options.self_signed_years)?;
    let clients = tls::warnings(client_tls, &options.listen_client, "listen-client-urls");
    let members = tls::warnings(peer_tls, &options.node.listen_peer, "listen-peer-urls");
    clients.into_iter().chain(members).for_each(|warning| tracing::warn!("{warning}"));
    let listeners = listen(&options, &options.listen_client, "clients", "listen-client-urls").await?;
    let monitoring = listen(&options, &options.listen_metrics, "metrics", "listen-metrics-urls").await?;
    // Before the member's tasks start, so that all of them receive wake-ups in batches.
    let threads = ConnectionThreads::start(options.connection_threads)
        .map_err(|error| format!("cannot start --connection-threads: {error}"))?;
    let servers = listeners.len().max(1) * threads.count().max(1);
    options.server.max_connections = max_client_connections()?.div_ceil(servers);
    let (opened, opening) = watch::channel(None);
    let serve_metrics = |listener| serve_metrics(opening.clone(), listener, &options.server);
    let mut servers: Vec<Task<()>> = monitoring.into_iter().map(serve_metrics).collect();
    let _expiry =
        OsRuntime::spawn("certificate expiry", report_expiry::<OsRuntime>(options.node.certificates.clone()));
    if let Some(discovery) = &options.discovery {
        discovery.complete(&mut options.node).await?;
    }
    let name = options.node.name.clone();
    let Some(node) = open(&options, intended, claim).await? else { return Ok(Next::StartAgain) };
    opened.send_if_modified(|opened| opened.replace(node.clone()).is_none());
    // Before the first log line that reports readiness: a signal sent after it must stop the member
    // gracefully. An earlier signal ends the process like a crash, which is safe.
    let mut signals = StopSignals::subscribe()?;
    let (member, cluster) = (format!("{:x}", node.member_id()), format!("{:x}", node.cluster_id()));
    let (version, git_sha, settings) = (VERSION, GIT_SHA, options.settings);
    tracing::info!(
        name,
        member_id = member,
        cluster_id = cluster,
        version,
        git_sha,
        settings,
        "started member"
    );
    // As in etcd, the member serves clients once it has joined its cluster. Their connections wait.
    let started = select(node.ready(), interrupted(&node, &mut signals)).await;
    if let Either::Second(end) = started {
        if let End::Refused(EndReason::LostData | EndReason::Removed, reason) = &end {
            let reason = reason.clone();
            claim.give_up();
            return stop(&node, &mut signals, servers, end).await.and(Err(reason));
        }
        return stop(&node, &mut signals, servers, end).await;
    }
    servers.extend(serve_clients(&node, listeners, &threads, &options.server)?);
    notify(READY);
    let end = interrupted(&node, &mut signals).await;
    stop(&node, &mut signals, servers, end).await
}

/// Opens the member once nothing speaks against it. `None` if it has to start again with an emptied directory.
async fn open(
    options: &Options,
    intended: &[InitialMember],
    claim: &mut Claim,
) -> Result<Option<Node<OsRuntime>>, String> {
    let (disk, log) = claim.disks()?;
    let preflight = Preflight::<OsRuntime> { config: &options.node, intended, net: OsNet, disk, log };
    if preflight.run().await.map_err(|error| error.to_string())? == Verdict::Discard {
        tracing::warn!("the data directory has no data, and an id that the cluster refuses; joining anew");
        return claim.discard_member().map(|()| None);
    }
    let backup = options.backup.as_ref().map(|it| it.open(&options.node.name)).transpose()?;
    if !options.node.sync {
        tracing::warn!("--unsafe-no-fsync is set: a machine failure loses acknowledged writes");
    }
    let opened = Node::open(NodeConfig { backup, ..options.node.clone() }, OsNet, claim.arrange()?).await;
    opened.inspect(|_| claim.keep()).map(Some).map_err(|error| error.to_string())
}

fn serve_metrics(
    node: watch::Receiver<Option<Node<OsRuntime>>>,
    listener: SecureListener<OsRuntime>,
    limits: &ServerOptions,
) -> Task<()> {
    tracing::info!(address = listener.local_address(), "serving metrics");
    let limits = ServerOptions { max_connections: MAX_MONITORING_CONNECTIONS, ..limits.clone() };
    OsRuntime::spawn("monitoring", serve_monitoring::<OsRuntime, _>(node, listener, limits))
}

/// Serves each listener on each of `threads`, or on this one if there is none.
fn serve_clients(
    node: &Node<OsRuntime>,
    listeners: Vec<SecureListener<OsRuntime>>,
    threads: &ConnectionThreads,
    limits: &ServerOptions,
) -> Result<Vec<Task<()>>, String> {
    let mut servers = Vec::new();
    for listener in listeners {
        let address = listener.local_address();
        let shares = listener
            .share(|socket| socket.share(threads))
            .map_err(|error| format!("cannot serve clients on {address}: {error}"))?;
        for (thread, share) in shares.into_iter().enumerate() {
            let serving = serve::<OsRuntime, _>(node.clone(), share, limits.clone());
            servers.push(match threads.count() {
                0 => OsRuntime::spawn("server", serving),
                _ => threads.spawn(thread, serving),
            });
        }
        tracing::info!(address, "ready to serve client requests");
    }
    Ok(servers)
}

/// The reason for the end of a member.
enum End {
    /// A signal with this name.
    Signal(&'static str),
    /// Another member has refused this one for good.
    Refused(EndReason, String),
}

/// Waits for the end of the member.
async fn interrupted(node: &Node<OsRuntime>, signals: &mut StopSignals) -> End {
    match select(signals.next(), node.must_end()).await {
        Either::First(signal) => End::Signal(signal),
        Either::Second((reason, text)) => End::Refused(reason, text),
    }
}

/// Stops the member gracefully. Errors: a second signal, and data that the member has lost.
async fn stop(
    node: &Node<OsRuntime>,
    signals: &mut StopSignals,
    servers: Vec<Task<()>>,
    end: End,
) -> Result<Next, String> {
    match &end {
        End::Signal(signal) => tracing::info!(signal, "received signal; shutting down"),
        End::Refused(_, reason) => tracing::error!("{reason}; shutting down"),
    }
    if !matches!(end, End::Refused(EndReason::Replaced, _)) {
        notify(STOPPING);
    }
    if let Either::First(again) = select(signals.next(), node.stop()).await {
        return Err(format!("received a second signal ({again}) during shutdown; stopped immediately"));
    }
    for server in servers {
        // A server ends once its node has stopped.
        let _ = server.await;
    }
    tracing::info!("stopped");
    match end {
        End::Refused(EndReason::LostData, reason) => Err(reason),
        End::Refused(EndReason::Replaced, _) => Ok(Next::StartAgain),
        End::Signal(_) | End::Refused(EndReason::Removed, _) => Ok(Next::End),
    }
}

/// The number of client connections that leaves enough open files for the log, the checkpoint and other members.
fn max_client_connections() -> Result<usize, String> {
    let limit =
        raise_open_file_limit().map_err(|error| format!("cannot read the limit of open files: {error}"))?;
    let reserved = (limit / 4).clamp(MIN_RESERVED_FILES, MAX_RESERVED_FILES);
    if limit <= reserved {
        return Err(format!(
            "the limit of {limit} open files is too low; raise it with 'ulimit -n {}' or higher",
            2 * MIN_RESERVED_FILES
        ));
    }
    Ok(usize::try_from(limit - reserved).unwrap_or(usize::MAX))
}

/// Listens on `addresses`, the URLs of `flag`, for `purpose`.
async fn listen(
    options: &Options,
    addresses: &[String],
    purpose: &str,
    flag: &str,
) -> Result<Vec<SecureListener<OsRuntime>>, String> {
    // As in etcd, the files do not matter if all URLs are plain.
    let is_encrypted = addresses.iter().any(|address| address.starts_with("https"));
    let settings = if is_encrypted { options.client_tls.clone() } else { TlsSettings::default() };
    let net = SecureNet::new(OsNet, settings).map_err(|error| error.to_string())?;
    let mut listeners = Vec::new();
    for address in addresses {
        let listener = net.listen_among(address, addresses).await.map_err(|error| {
            format!(
                "cannot listen for {purpose} on {address}: {error}; stop the process that uses the address or \
                 change --{flag}"
            )
        })?;
        listeners.push(listener);
    }
    Ok(listeners)
}

/// SIGTERM and SIGINT. A signal that arrives between two calls of `next` is kept.
struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    fn subscribe() -> Result<StopSignals, String> {
        let handle = |kind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
        Ok(StopSignals {
            terminate: handle(SignalKind::terminate())?,
            interrupt: handle(SignalKind::interrupt())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        match select(self.terminate.recv(), self.interrupt.recv()).await {
            Either::First(_) => "terminated",
            Either::Second(_) => "interrupt",
        }
    }
}
