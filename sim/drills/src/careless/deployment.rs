//! The deployment that a seed draws: which protections the members are meant to have, and the files for them.

use etched_testkit::certificates::Authority;
use sim_check::credentials::certificate::{Certificate, bundle};
use sim_workloads::cluster::METRICS_PORT;
use sim_workloads::cluster::backup::{KEY_DIGITS, KEY_FILE, OTHER_KEY_FILE};
use sim_workloads::cluster::certificates::{Side, write_identity, write_trusted};
use sim_workloads::cluster::flags::Flags;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, World};

/// The port of `--listen-client-http-urls`, which is meant for health probes.
pub const PROBE_PORT: u16 = 2382;
/// The folder with the backup on the file server.
pub const BACKUP_FOLDER: &str = "backups/etched";
/// Where members find the CAs that their machine trusts.
const SYSTEM_CAS: &str = "/etc/ssl/cert.pem";
const REVOKED_SERIAL: u64 = 102;

/// The certificate with which the operator's machine connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credential {
    Valid,
    Missing,
    /// From a CA that only the system trusts.
    Public,
    Revoked,
    /// From the right CA, for another name.
    Misnamed,
}

impl Credential {
    pub fn folder(self, side: Side) -> Option<String> {
        (self != Credential::Missing).then(|| format!("credentials/{}/{self:?}", side.name()))
    }
}

pub struct Deployment {
    /// The ports that require certificates.
    pub secured: Vec<Side>,
    has_revocation_lists: bool,
    has_allowed_names: bool,
    pub has_probe_port: bool,
    pub backup_url: Option<String>,
    pub has_backup_key: bool,
    /// As in the shipped StatefulSet.
    replaces_lost_members: bool,
}

impl Deployment {
    pub fn draw(random: &mut RandomStream, file_server: NodeId) -> Deployment {
        let secured = Side::BOTH[..[0, 0, 1, 2][random.below(4) as usize]].to_vec();
        let has_backup = random.coin();
        Deployment {
            has_revocation_lists: random.coin(),
            has_allowed_names: random.coin(),
            has_probe_port: random.below(6) == 0 && !secured.is_empty(),
            secured,
            backup_url: has_backup.then(|| format!("file://{}/{BACKUP_FOLDER}", file_server.mount_point())),
            has_backup_key: random.below(4) > 0 && has_backup,
            replaces_lost_members: random.coin(),
        }
    }

    /// Creates the keys and certificates of `members`, and those of the machine `operator`.
    pub fn write_files(&self, world: &World, members: &[NodeId], operator: NodeId) {
        world.write_file(KEY_FILE, KEY_DIGITS.repeat(4).into_bytes());
        world.write_file(OTHER_KEY_FILE, "5a".repeat(32).into_bytes());
        let public = Certificate::root(100);
        for side in self.secured.iter().copied() {
            let ca = side.first_ca();
            world.write_file(SYSTEM_CAS, bundle(&[public.der()]));
            for member in members {
                let folder = side.folder(*member);
                write_identity(world, &folder, &side.first_files(*member).own.identity());
                write_trusted(world, &folder, std::slice::from_ref(&ca));
                world.write_file(
                    &format!("{folder}/revoked.crl"),
                    Authority::new(1).revoke(&[REVOKED_SERIAL]),
                );
            }
            for (credential, certificate) in [
                (Credential::Valid, side.issue(&ca, 101, operator)),
                (Credential::Revoked, side.issue(&ca, REVOKED_SERIAL, operator)),
                (Credential::Public, side.issue(&public, 103, operator)),
                (Credential::Misnamed, ca.issue(104, "stranger", vec![operator.ip()])),
            ] {
                write_identity(world, &credential.folder(side).expect("it has one"), &certificate.identity());
            }
        }
    }

    fn url(&self, side: Side, member: NodeId) -> String {
        let scheme = if self.secured.contains(&side) { "https" } else { "http" };
        format!("{scheme}://{}", member.address(side.port()))
    }

    pub fn peer_url(&self, member: NodeId) -> String {
        self.url(Side::Peer, member)
    }

    /// The value of `--initial-cluster`.
    pub fn initial_cluster(&self, members: &[NodeId]) -> String {
        members
            .iter()
            .map(|member| format!("{member}={}", self.peer_url(*member)))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// The settings with which `member` is installed.
    pub fn flags(&self, member: NodeId, founders: &[NodeId]) -> Flags {
        let mut flags = Flags::new();
        let mut set = |name: &str, value: &str| drop(flags.insert(name.to_owned(), value.to_owned()));
        set("name", &member.to_string());
        set("data-dir", &member.mount_point());
        set("listen-client-urls", &self.url(Side::Client, member));
        set("advertise-client-urls", &self.url(Side::Client, member));
        set("listen-peer-urls", &self.peer_url(member));
        set("initial-advertise-peer-urls", &self.peer_url(member));
        set("listen-metrics-urls", &format!("http://{}", member.address(METRICS_PORT)));
        set("initial-cluster", &self.initial_cluster(founders));
        set("initial-cluster-token", "production");
        set("initial-cluster-state", "new");
        set("election-timeout", "500");
        if self.replaces_lost_members {
            set("replace-lost-member", "true");
        }
        for side in &self.secured {
            let (folder, name) = (side.folder(member), side.name());
            set(&side.flag("cert-file"), &format!("{folder}/cert.pem"));
            set(&side.flag("key-file"), &format!("{folder}/key.pem"));
            set(&side.flag("trusted-ca-file"), &format!("{folder}/ca.pem"));
            set(&side.flag("client-cert-auth"), "true");
            if self.has_revocation_lists {
                set(&format!("{name}-crl-file"), &format!("{folder}/revoked.crl"));
            }
            if self.has_allowed_names {
                set(&format!("{name}-cert-allowed-cn"), name);
            }
        }
        if self.has_probe_port {
            set("listen-client-http-urls", &format!("http://{}", member.address(PROBE_PORT)));
            set("enable-grpc-gateway", "false");
        }
        if let Some(url) = &self.backup_url {
            set("backup-url", url);
            set("backup-retention", "168h");
        }
        if self.has_backup_key {
            set("backup-key-file", KEY_FILE);
        }
        flags
    }

    /// A valid value that belongs to another cluster.
    pub fn other_value(&self, name: &str) -> Option<String> {
        match name {
            "backup-key-file" => Some(OTHER_KEY_FILE.to_owned()),
            "backup-url" => self.backup_url.as_ref().map(|url| format!("{url}-staging")),
            "initial-cluster-token" => Some("staging".to_owned()),
            _ => None,
        }
    }
}
