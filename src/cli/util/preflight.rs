//! `etched util preflight`: tells whether a running member of etcd can be taken over. It only reads.

use std::path::Path;
use std::time::Duration;

use super::host::UtilHost;
use crate::config::options::Options;
use crate::embed::Config;
use crate::embed::takeover::peers::{Answer, ask};
use crate::embed::takeover::rehearsal::{Passed, describe_pause, rehearse};
use crate::embed::takeover::resources::{MB, Needs};
use crate::embed::takeover::v2::choose_v2;
use crate::embed::takeover::{hosting, peer_tls};
use crate::etcd::import::EtcdMember;
use crate::node::directory::paths::{EtcdFolders, MEMBER};
use crate::runtime::{Runtime, timeout};
use crate::transport::pages;
use crate::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};
use crate::types::{ClusterVersion, Member, Url};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// etcd may change its files while they are read.
const READ_ATTEMPTS: usize = 5;
const REHEARSAL_ATTEMPTS: usize = 3;
const DIFFERENCES: &str =
    "leases restart with their full TTL, and clients with simple tokens must log in again";

/// The findings, one a line.
#[derive(Default)]
pub(super) struct Report {
    pub text: String,
    pub is_refused: bool,
}

impl Report {
    fn add(&mut self, kind: &str, finding: &str) {
        // Names and errors come from other machines.
        self.text += &format!("{kind}: {}\n", finding.replace(char::is_control, " "));
    }

    fn refuse(&mut self, finding: &str) {
        self.is_refused = true;
        self.add("refused", finding);
    }
}

/// `arguments` are etcd's flags, and `--cacert`, `--cert` and `--key` for its client port.
pub(super) async fn run<H: UtilHost>(host: &H, arguments: &[&str]) -> Report {
    let mut report = Report::default();
    if let Err(problems) = check(host, arguments, &mut report).await {
        problems.lines().for_each(|problem| report.refuse(problem));
    }
    let verdict =
        if report.is_refused { "The takeover must wait." } else { "This member can be taken over." };
    report.text += &format!("{verdict}\n");
    report
}

async fn check<H: UtilHost>(host: &H, arguments: &[&str], report: &mut Report) -> Result<(), String> {
    let (flags, client_files) = split_arguments(arguments);
    let config = Config::read(host.clone(), flags, host.variables()).map_err(|error| error.to_string())?;
    let options = &config.options;
    options.warnings.iter().for_each(|warning| report.add("differs", warning));
    config.check().map_err(|error| error.to_string())?;
    let EtcdFolders { snap, log } = EtcdFolders::usual(&options.data_dir);
    let log = options.wal_dir.clone().unwrap_or(log);
    let read = || {
        let mut etcd = read_running(host, &snap, &log)?;
        choose_v2(&mut etcd, config.v2).map(|note| (etcd, note))
    };
    let (etcd, v2_note) = read()?;
    let read = || read().map(|(etcd, _)| etcd);
    v2_note.iter().for_each(|note| report.add("differs", note));
    etcd.left_behind().iter().for_each(|note| report.add("differs", note));
    report.add("differs", DIFFERENCES);
    let secure =
        |settings| SecureNet::<H::Runtime>::new(host.net(), settings).map_err(|error| error.to_string());
    let (peers, clients) =
        (secure(options.node.peer_tls.clone())?, secure(client_tls(options, client_files))?);
    let mut cluster =
        Cluster { members: etcd.cluster.members.iter().cloned().collect(), etcd, peers, clients };
    cluster.update_members().await;
    cluster.check_program(host, report);
    for member in &cluster.members {
        match cluster.check_member(member).await {
            Ok(finding) => report.add("ok", &format!("{} {finding}", name(member))),
            Err(fault) => report.refuse(&format!("{} {fault}", name(member))),
        }
    }
    if let Err(fault) =
        peer_tls::check_own::<H::Runtime>(host.net(), &options.node, &cluster.own().peer_urls).await
    {
        report.refuse(&fault);
    }
    let (needs, bytes, heap_bytes) = cluster.measure(options).await?;
    let available = H::Runtime::memory().map(|memory| memory.available_bytes);
    let after_etcd = available.map(|available| available + heap_bytes);
    let checks =
        [needs.check_memory(after_etcd), needs.check_disks(host, &options.data_dir.join(MEMBER), &log).await];
    checks.iter().filter_map(|check| check.as_ref().err()).for_each(|fault| report.refuse(fault));
    let (memory, disk) = (needs.memory_bytes.div_ceil(MB), needs.disk_bytes().div_ceil(MB));
    report.add(
        "needs",
        &format!("{memory} MB of memory and {disk} MB of disk, for {} MB of data", bytes.div_ceil(MB)),
    );
    if needs.check_memory(available).is_err() {
        report.add("warning", "the import is not rehearsed, because its memory is not free while etcd runs");
        report.add("pause", &describe_pause(bytes, Duration::ZERO));
        return Ok(());
    }
    let Passed { summary, warnings, import_time, size_bytes } = cluster.rehearse(host, options, read).await?;
    report.add("ok", &summary);
    warnings.iter().for_each(|warning| report.add("warning", warning));
    report.add("pause", &describe_pause(size_bytes, import_time));
    Ok(())
}

fn read_running(host: &impl UtilHost, snap: &Path, log: &Path) -> Result<EtcdMember, String> {
    let read = || EtcdMember::read_running(host, snap, log);
    let etcd = (1..READ_ATTEMPTS).fold(read(), |etcd, _| etcd.or_else(|_| read()));
    etcd.map_err(|error| {
        format!("{error}; run this on etcd's machine, with all of etcd's flags and environment variables")
    })
}

/// The flags of the member, and the values of `--cacert`, `--cert` and `--key`.
fn split_arguments(arguments: &[&str]) -> (Vec<String>, [Option<FileFlag>; 3]) {
    const OWN: [&str; 3] = ["cacert", "cert", "key"];
    let (mut flags, mut files, mut arguments) = (Vec::new(), [None, None, None], arguments.iter());
    while let Some(argument) = arguments.next() {
        let (name, value) =
            argument.split_once('=').map_or((*argument, None), |(name, value)| (name, Some(value)));
        match OWN.iter().position(|own| name.strip_prefix("--") == Some(own)) {
            Some(at) => {
                let path = value.or_else(|| arguments.next().copied()).unwrap_or_default().to_owned();
                files[at] = Some(FileFlag { flag: OWN[at], path });
            }
            None => flags.push((*argument).to_owned()),
        }
    }
    (flags, files)
}

/// The member's own certificate is often valid for clients, too.
fn client_tls(options: &Options, [ca, certificate, key]: [Option<FileFlag>; 3]) -> TlsSettings {
    let own = &options.client_tls;
    let given = certificate.zip(key).map(|(certificate, key)| CertificateFiles { certificate, key });
    TlsSettings {
        certificate: given.or_else(|| own.client_certificate.clone()).or_else(|| own.certificate.clone()),
        trusted_ca: ca.or_else(|| own.trusted_ca.clone()),
        accepts_any_server: own.accepts_any_server,
        ..TlsSettings::default()
    }
}

fn name(member: &Member) -> String {
    format!("{} {:?} ({:x})", if member.is_learner { "learner" } else { "voter" }, member.name, member.id)
}

/// The body of a page at the first of `urls` that answers.
async fn fetch<R: Runtime>(net: &SecureNet<R>, urls: &[String], path: &str) -> Result<String, String> {
    let mut fault = "it has never started".to_owned();
    for url in urls {
        fault = match timeout::<R, _>(ANSWER_TIMEOUT, pages::get(net, url, path)).await {
            Some(Ok(response)) => return Ok(String::from_utf8_lossy(&response.body).into_owned()),
            Some(Err(error)) if Url::of_address(url).has_tls() => {
                format!(
                    "{url}{path}: {error}; if it needs different certificates, pass --cacert, --cert and \
                     --key"
                )
            }
            Some(Err(error)) => format!("{url}{path}: {error}"),
            None => format!("{url}{path} timed out"),
        };
    }
    Err(fault)
}

struct Cluster<R: Runtime> {
    etcd: EtcdMember,
    members: Vec<Member>,
    peers: SecureNet<R>,
    clients: SecureNet<R>,
}

impl<R: Runtime> Cluster<R> {
    fn own(&self) -> Member {
        self.members.iter().find(|member| member.id == self.etcd.member_id).cloned().unwrap_or_default()
    }

    /// Takes names and client URLs from the running member, whose database may not have them yet.
    async fn update_members(&mut self) {
        for url in self.own().peer_urls {
            let Answer::Etcd(listed) = ask::<R>(&self.peers, &url, self.etcd.cluster_id).await else {
                continue;
            };
            for Member { id, name, client_urls, .. } in listed {
                if let Some(member) = self.members.iter_mut().find(|member| member.id == id) {
                    (member.name, member.client_urls) = (name, client_urls);
                }
            }
            return;
        }
    }

    /// Rehearses the import of what `read` returns.
    async fn rehearse<H: UtilHost<Runtime = R>>(
        &self,
        host: &H,
        options: &Options,
        read: impl Fn() -> Result<EtcdMember, String>,
    ) -> Result<Passed, String> {
        let urls: Vec<String> = self.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let mut fault = String::new();
        for _ in 0..REHEARSAL_ATTEMPTS {
            match rehearse(host, &read()?, &options.node, (&self.peers, &urls), &mut None).await {
                Ok(passed) => return Ok(passed),
                // What a compaction does to the read differs from one attempt to the next.
                Err(failure) if failure == fault => return Err(fault),
                Err(failure) => fault = failure,
            }
        }
        Err(format!("{fault}; if etcd was compacting or defragmenting, run the check again"))
    }

    /// A missing etcd is only a warning, because the member may run in a container.
    fn check_program(&self, host: &impl UtilHost, report: &mut Report) {
        if self.members.iter().filter(|member| !member.is_learner).count() == 1 {
            return report.add("ok", "the only voter needs no flag");
        }
        match hosting::find(host, self.etcd.minor_version()) {
            Ok(program) => report.add("ok", &format!("{} can run until the switch", program.path.display())),
            Err(fault) => report.add("warning", &fault),
        }
    }

    /// What runs on `member`. Errors: why it is not healthy.
    async fn check_member(&self, member: &Member) -> Result<String, String> {
        let mut answer = Answer::Silent("it has no URL".to_owned());
        for url in &member.peer_urls {
            if matches!(answer, Answer::Silent(_)) {
                answer = ask::<R>(&self.peers, url, self.etcd.cluster_id).await;
            }
        }
        match answer {
            Answer::Silent(fault) => return Err(format!("does not respond at its peer URLs: {fault}")),
            Answer::Etched(status) if status.stage.decision().is_some() => {
                return Err("has completed a takeover; if etcd still has a quorum, that member's directory is left from \
                    an earlier cluster, so replace the member; otherwise start Etched here to finish the takeover"
                    .to_owned());
            }
            Answer::Etched(status) => return Ok(format!("runs Etched, in stage {}", status.stage.name())),
            Answer::Etcd(_) | Answer::BehindProxy => {}
        }
        let text = |json: String, field| {
            serde_json::from_str::<serde_json::Value>(&json).ok()?[field].as_str().map(str::to_owned)
        };
        let version = fetch(&self.peers, &member.peer_urls, "/version").await?;
        let version = text(version, "etcdserver").unwrap_or_default();
        if !ClusterVersion::parse(&version).is_some_and(|it| it.major == 3 && (4..=7).contains(&it.minor)) {
            return Err(format!("runs etcd {version:?}; switch it to a version from 3.4 to 3.7"));
        }
        if member.is_learner {
            return Ok(format!("runs etcd {version}"));
        }
        let health = fetch(&self.clients, &member.client_urls, "/health").await;
        let health = health.map_err(|fault| format!("cannot be checked: {fault}"))?;
        match text(health.clone(), "health").as_deref() {
            Some("true") => Ok(format!("runs etcd {version} and is healthy")),
            _ => Err(format!("is not healthy: {:.200}", health.trim())),
        }
    }

    /// What the data needs, its bytes, and the memory that etcd frees when it stops.
    async fn measure(&self, options: &Options) -> Result<(Needs, u64, u64), String> {
        let page = fetch(&self.clients, &self.own().client_urls, "/metrics").await;
        let page = page.map_err(|fault| format!("this member's metrics cannot be read: {fault}"))?;
        let metric = |name: &str| {
            let value =
                page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok());
            value
                .map(|value| value as u64)
                .ok_or_else(|| format!("this member does not run etcd: it has no metric {name}"))
        };
        let bytes = metric("etcd_mvcc_db_total_size_in_use_in_bytes")?;
        let [keys, revision, compacted] = ["keys_total", "current_revision", "compact_revision"]
            .map(|name| metric(&format!("etcd_debugging_mvcc_{name}")));
        let records = keys? + revision?.saturating_sub(compacted?);
        Ok((Needs::of(records, bytes, &options.node), bytes, metric("go_memstats_heap_inuse_bytes")?))
    }
}
