//! A machine with its volume, and the supervisor that restarts its member.

use etched::backup::archive::BaseLimits;
use etched::cli::UtilHost;
use sim_member::host::SimHost;
use sim_member::process::ServiceManager;
use sim_member::program::read_command_line;
use sim_world::{Cause, Files, NodeId};

use super::history::Place;
use super::journal::Journal;
use super::settings::{Invocation, Settings};

pub const FORCE: &str = "force-new-cluster";
const FIRST_BACKOFF_MS: u64 = 250;
const LONGEST_BACKOFF_MS: u64 = 4000;

/// What the client has learned about a volume from the last write through it.
#[derive(Clone, Copy)]
pub struct Service {
    pub node: NodeId,
    pub member_id: u64,
    pub write: u64,
    pub place: Place,
    pub acknowledged_ms: u64,
    /// Whether the member certainly still belongs to its cluster, with all its data.
    pub is_trusted: bool,
}

/// What the operator knows of a volume. Its files are on a machine's disk or on the shelf.
#[derive(Clone)]
pub struct Volume {
    pub label: String,
    /// The machine for which it was created.
    pub owner: NodeId,
    pub created_ms: u64,
    /// Whether it has neither served a write nor received restored data.
    pub is_blank: bool,
    /// Whether its data was restored, recovered or forced since its last write.
    pub is_recovered: bool,
    /// Whether its last start had `--force-new-cluster`, so that the flag is a leftover.
    pub was_forced: bool,
    /// Whether a forced cluster has removed its member. It may find out at any start.
    pub is_disowned: bool,
    /// Whether the operator has damaged its log.
    pub is_damaged: bool,
    pub service: Option<Service>,
}

impl Volume {
    pub fn blank(owner: NodeId, now_ms: u64) -> Volume {
        Volume {
            label: format!("the volume of {owner} from {now_ms} ms"),
            owner,
            created_ms: now_ms,
            is_blank: true,
            is_recovered: false,
            was_forced: false,
            is_disowned: false,
            is_damaged: false,
            service: None,
        }
    }

    pub fn distrust(&mut self) {
        self.service.iter_mut().for_each(|service| service.is_trusted = false);
    }

    pub fn installation(&self) -> Option<u64> {
        self.service.map(|service| service.place.installation)
    }
}

pub struct Machine {
    pub host: SimHost,
    pub settings: Settings,
    pub volume: Volume,
    /// The last time at which its volume was blank.
    pub blank_ms: u64,
    /// Whether the operator wants a member here.
    pub is_wanted: bool,
    /// Whether the supervisor keeps the member running.
    pub is_enabled: bool,
    /// The time of the next start; `None` while a process runs.
    next_start_ms: Option<u64>,
    backoff_ms: u64,
    /// The last message with which a process has ended by itself.
    pub last_words: String,
}

impl Machine {
    pub fn new(host: SimHost, settings: Settings) -> Machine {
        Machine {
            volume: Volume::blank(host.node, 0),
            host,
            settings,
            blank_ms: 0,
            is_wanted: false,
            is_enabled: false,
            next_start_ms: Some(0),
            backoff_ms: FIRST_BACKOFF_MS,
            last_words: String::new(),
        }
    }

    pub fn node(&self) -> NodeId {
        self.host.node
    }

    pub fn runs(&self) -> bool {
        self.host.world.is_alive(self.node())
    }

    /// The files that would survive a power cut.
    pub fn files(&self) -> Files {
        self.host.world.disk(self.node()).durable_files()
    }

    /// Makes the next start due at once. Call it whenever the operator has ended the process.
    pub fn reset(&mut self) {
        (self.next_start_ms, self.backoff_ms) = (Some(0), FIRST_BACKOFF_MS);
        self.last_words.clear();
        if self.volume.is_disowned {
            self.volume.distrust();
        }
    }

    pub fn power_off(&mut self) {
        self.host.world.power_cut(self.node());
        self.reset();
    }

    /// Notes the end of a process, and returns whether the next one is due.
    pub fn is_due(&mut self, now_ms: u64, journal: &Journal) -> bool {
        if self.runs() {
            return false;
        }
        if self.next_start_ms.is_none() {
            self.next_start_ms = Some(now_ms + self.backoff_ms);
            self.backoff_ms = (2 * self.backoff_ms).min(LONGEST_BACKOFF_MS);
            let death = self.host.world.deaths().into_iter().rfind(|death| death.node == self.node());
            let words = match death.map(|death| death.cause) {
                Some(Cause::Crashed(reason)) => format!("fails: {:.400}", reason.trim().replace('\n', " ")),
                _ => "exits".to_owned(),
            };
            if words != self.last_words {
                journal.see(format!("  {} {words}", self.node()));
            }
            self.last_words = words;
        }
        self.is_enabled && self.next_start_ms.is_some_and(|start_ms| start_ms <= now_ms)
    }

    pub fn start(&mut self, services: &ServiceManager) {
        let (host, services, path) = (self.host.clone(), services.clone(), format!("{}.yml", self.node()));
        let Invocation { arguments, variables, file } = self.settings.invocation(&path);
        host.world.write_file(&path, file.unwrap_or_default().into_bytes());
        self.next_start_ms = None;
        self.host.world.start(host.node, async move {
            let config = read_command_line(host.clone(), arguments, variables).map(|mut config| {
                host.adjust(&mut config.options);
                if let Some(backup) = &mut config.options.backup {
                    // Old objects expire only after a new base.
                    backup.bases = BaseLimits { pieces: 12, ..BaseLimits::default() };
                }
                config
            });
            services.run(host, config).await;
        });
    }
}
