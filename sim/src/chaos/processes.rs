//! The members' processes.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use etched::os::OsRuntime;
use etched::runtime::{Instant, Runtime, lock};
use etched_testkit::free_port;

use super::links::Links;
use super::security::Security;
use super::{owners, trace_file};

#[expect(clippy::disallowed_types, reason = "the logs of real processes are real files")]
type File = std::fs::File;

/// Settings of all members.
#[derive(Clone, Debug)]
pub struct MemberOptions {
    /// The program.
    pub server: PathBuf,
    /// The folder for data, logs and traces.
    pub folder: PathBuf,
    pub members: u32,
    pub replaces_lost_members: bool,
    /// Further flags, by their names without dashes.
    pub flags: BTreeMap<String, String>,
    pub security: Security,
    /// The URL of the proxy in front of each member, if a program is the client. Encryption then ends there.
    pub client_proxies: Vec<String>,
}

/// The flags that a scenario cannot change, because they tell the members apart.
pub const OWN_FLAGS: [&str; 9] = [
    "name",
    "data-dir",
    "wal-dir",
    "listen-client-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "trace-file",
];

/// One member.
struct Member {
    arguments: Vec<String>,
    client_url: String,
    data: PathBuf,
    log: PathBuf,
    child: Option<Child>,
    /// Number of faults that keep it down.
    downs: u32,
    /// Number of faults that pause it.
    pauses: u32,
    /// Whether it lost its data and is not replaced. The others refuse it.
    is_lost: bool,
    /// Whether it has ended because of that.
    is_refused: bool,
}

/// All members. Cheap to clone.
#[derive(Clone)]
pub struct Processes {
    members: Arc<Mutex<Vec<Member>>>,
    server: PathBuf,
    replaces_lost_members: bool,
    /// The result of the last search of [`Processes::owner`], and when it began.
    owners: Arc<Mutex<(Instant, BTreeMap<u16, u32>)>>,
}

impl Processes {
    /// Prepares the members and starts their proxies. No member runs yet.
    pub fn new(options: &MemberOptions, links: &Links) -> Processes {
        let numbers = 1..=options.members;
        let proxies: Vec<String> = numbers.clone().map(|_| format!("127.0.0.1:{}", free_port())).collect();
        let initial: Vec<String> = numbers
            .clone()
            .zip(&proxies)
            .map(|(number, proxy)| format!("n{number}={}", options.security.url(proxy)))
            .collect();
        let (mut members, mut listeners) = (Vec::new(), Vec::new());
        for number in numbers {
            let peer = format!("127.0.0.1:{}", free_port());
            members.push(member(options, number, &peer, &proxies[number as usize - 1], &initial.join(",")));
            listeners.push(peer);
        }
        let (server, replaces_lost_members) = (options.server.clone(), options.replaces_lost_members);
        let members = Arc::new(Mutex::new(members));
        let processes = Processes { members, server, replaces_lost_members, owners: Arc::default() };
        for (number, (proxy, peer)) in (1..).zip(proxies.into_iter().zip(listeners)) {
            let owners = processes.clone();
            let forward = links.clone().forward(number, proxy, peer, move |port| owners.owner(port));
            OsRuntime::spawn_detached("proxy", forward);
        }
        processes
    }

    fn with<T>(&self, number: u32, change: impl FnOnce(&mut Member) -> T) -> T {
        change(&mut lock(&self.members)[number as usize - 1])
    }

    /// The numbers of all members.
    pub fn numbers(&self) -> std::ops::RangeInclusive<u32> {
        1..=lock(&self.members).len() as u32
    }

    /// The members that can serve clients once no fault is active.
    pub fn usable(&self) -> Vec<u32> {
        self.numbers().filter(|number| !self.with(*number, |member| member.is_lost)).collect()
    }

    pub fn client_url(&self, number: u32) -> String {
        self.with(number, |member| member.client_url.clone())
    }

    /// Errors: the members would refuse their flags.
    pub fn check_flags(&self) -> Result<(), String> {
        let arguments = self.with(1, |member| member.arguments.clone());
        let output = Command::new(&self.server).args(arguments).arg("--check-config").env_clear().output();
        let output = output.map_err(|error| format!("cannot start {}: {error}", self.server.display()))?;
        match output.status.success() {
            true => Ok(()),
            false => {
                Err(format!("[flags] has a mistake: {}", String::from_utf8_lossy(&output.stderr).trim_end()))
            }
        }
    }

    /// Starts the members that no fault keeps down.
    pub fn start_all(&self) -> Result<(), String> {
        self.numbers().try_for_each(|number| {
            self.with(number, |member| {
                let is_due = member.child.is_none() && member.downs == 0 && !member.is_refused;
                if is_due { member.start(&self.server) } else { Ok(()) }
            })
        })
    }

    /// Kills a member, which stays down until [`Processes::release`].
    pub fn kill(&self, number: u32) {
        self.with(number, |member| {
            member.downs += 1;
            member.kill();
        });
    }

    /// One fault that keeps the member down has ended.
    pub fn release(&self, number: u32) {
        self.with(number, |member| member.downs = member.downs.saturating_sub(1));
    }

    /// Removes the data of a member that is down. Without `--replace-lost-member` the others refuse it from now on.
    pub fn wipe(&self, number: u32) -> Result<(), String> {
        let is_replaced = self.replaces_lost_members;
        self.with(number, |member| {
            member.is_lost = !is_replaced;
            match std::fs::remove_dir_all(&member.data) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    Err(format!("cannot empty {}: {error}", member.data.display()))
                }
                _ => Ok(()),
            }
        })
    }

    /// Stops a member gracefully. It stays down until [`Processes::release`].
    pub fn stop(&self, number: u32) {
        self.with(number, |member| {
            // A second signal would end it at once.
            if member.downs == 0 {
                member.signal(libc::SIGTERM);
            }
            member.downs += 1;
        });
    }

    pub fn pause(&self, number: u32) {
        self.with(number, |member| {
            member.pauses += 1;
            member.signal(libc::SIGSTOP);
        });
    }

    pub fn resume(&self, number: u32) {
        self.with(number, |member| {
            member.pauses = member.pauses.saturating_sub(1);
            if member.pauses == 0 {
                member.signal(libc::SIGCONT);
            }
        });
    }

    /// Ends all faults of processes.
    pub fn heal(&self) {
        for number in self.numbers() {
            self.with(number, |member| {
                (member.downs, member.pauses) = (0, 0);
                member.signal(libc::SIGCONT);
            });
        }
    }

    /// Whether the member's process has ended, by itself or by a signal. The error has the end of its log if that is a
    /// failure.
    pub fn has_ended(&self, number: u32) -> Result<bool, String> {
        self.with(number, |member| {
            let Some(child) = &mut member.child else { return Ok(true) };
            let Ok(Some(status)) = child.try_wait() else { return Ok(false) };
            member.child = None;
            member.is_refused = member.is_lost && !status.success();
            // SIGTERM ends a member at once that has not joined the others yet.
            if status.success() || status.signal() == Some(libc::SIGTERM) || member.is_lost {
                return Ok(true);
            }
            let log = std::fs::read_to_string(&member.log).unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(5).collect();
            let end: Vec<&str> = lines.into_iter().rev().collect();
            Err(format!("n{number} ended by itself ({status}):\n{}", end.join("\n")))
        })
    }

    /// Errors: a side job has panicked, which a real member survives.
    pub fn check_logs(&self) -> Result<(), String> {
        self.numbers().try_for_each(|number| {
            let log = self.with(number, |member| std::fs::read_to_string(&member.log)).unwrap_or_default();
            let panic = log.lines().find(|line| line.contains("a side job panicked"));
            panic.map_or(Ok(()), |line| Err(format!("n{number} panicked:\n{line}")))
        })
    }

    /// The member whose process has a connection from this port of the machine. One search serves all that wait for it.
    fn owner(&self, port: u16) -> Option<u32> {
        let asked = OsRuntime::now();
        let mut owners = lock(&self.owners);
        if owners.0 <= asked {
            *owners = (OsRuntime::now(), self.find_owners());
        }
        owners.1.get(&port).copied()
    }

    /// The members by the ports of their connections.
    fn find_owners(&self) -> BTreeMap<u16, u32> {
        let process =
            |number| Some((self.with(number, |member| member.child.as_ref().map(Child::id))?, number));
        owners::by_port(self.numbers().filter_map(process))
    }
}

fn member(options: &MemberOptions, number: u32, peer: &str, proxy: &str, initial: &str) -> Member {
    let client_address = format!("127.0.0.1:{}", free_port());
    let file = |ending: &str| options.folder.join(format!("n{number}{ending}"));
    let (data, log) = (file(".etcd"), file(".log"));
    let client_proxy = options.client_proxies.get(number as usize - 1);
    let client_url = client_proxy
        .map_or_else(|| options.security.url(&client_address), |_| format!("http://{client_address}"));
    let flags = [
        ("name", format!("n{number}")),
        ("data-dir", data.display().to_string()),
        ("listen-client-urls", client_url.clone()),
        // A client that asks for the member list must not get past the proxies.
        ("advertise-client-urls", client_proxy.unwrap_or(&client_url).clone()),
        ("listen-peer-urls", options.security.url(peer)),
        ("initial-advertise-peer-urls", options.security.url(proxy)),
        ("initial-cluster", initial.to_string()),
        ("replace-lost-member", options.replaces_lost_members.to_string()),
        ("trace-file", file(".trace").display().to_string()),
    ];
    let further = options.flags.iter().map(|(flag, value)| (flag.as_str(), value.clone()));
    let security = options.security.flags(client_proxy.is_some());
    let own = flags.into_iter().chain(security).map(|(flag, value)| (flag as &str, value));
    let flags: BTreeMap<&str, String> = own.chain(further).collect();
    Member {
        arguments: flags.iter().map(|(flag, value)| format!("--{flag}={value}")).collect(),
        client_url,
        data,
        log,
        child: None,
        downs: 0,
        pauses: 0,
        is_lost: false,
        is_refused: false,
    }
}

impl Member {
    fn start(&mut self, server: &Path) -> Result<(), String> {
        // The member reads the whole file before it starts, which takes seconds on a busy machine.
        trace_file::trim(&self.log.with_extension("trace"))?;
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.map_err(|error| format!("cannot write {}: {error}", self.log.display()))?;
        let mut command = Command::new(server);
        command.args(&self.arguments).env_clear().stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        owners::tie_to_us(&mut command);
        let child = command.spawn().map_err(|error| format!("cannot start {}: {error}", server.display()))?;
        self.child = Some(child);
        if self.pauses > 0 {
            self.signal(libc::SIGSTOP);
        }
        Ok(())
    }

    fn signal(&mut self, signal: libc::c_int) {
        if let Some(child) = &self.child {
            owners::signal(child.id(), signal);
        }
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}
