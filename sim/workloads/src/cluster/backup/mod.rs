//! The members' continuous backup, on a file server or in a bucket.

mod monitor;
mod plan;
mod s3;
mod settings;
mod signature;

use std::future::pending;
use std::sync::{Arc, Mutex};

use sim_check::restored::Catalog;
use sim_check::{Checked, violation};
use sim_world::{DiskFaults, Files, NodeId, World, lock};

pub use monitor::monitor;
pub use plan::BackupPlan;
pub use s3::Service;

/// A quarter of the key.
pub const KEY_DIGITS: &str = "0123456789abcdeF";
pub const KEY_FILE: &str = "backup.key";
pub const OTHER_KEY_FILE: &str = "other-backup.key";

/// The bucket of the members, and that of [`Backup::stage`].
const BUCKET: &str = "backups";
const STAGE_BUCKET: &str = "copy";

#[derive(Clone)]
enum Store {
    FileServer { node: NodeId, stage: NodeId },
    Bucket(Service),
}

/// An entry that an undisturbed leader had applied at `applied_ms`, so that a restore of `marked_ms` must have it.
#[derive(Clone, Copy, Debug)]
pub struct Witness {
    pub index: u64,
    pub applied_ms: i64,
    pub marked_ms: i64,
}

/// The objects of a backup at one moment.
#[derive(Clone, Default)]
pub struct BackupCopy {
    pub objects: Files,
    /// The id under which the cluster is saved.
    pub cluster_id: u64,
    pub witnesses: Vec<Witness>,
}

#[derive(Default)]
struct Known {
    /// The id under which the cluster must be saved.
    cluster_id: Option<u64>,
    witnesses: Vec<Witness>,
    /// The objects of earlier clusters.
    inherited: Files,
    /// Whether objects were removed behind the members' back.
    has_lost_objects: bool,
    /// Whether some objects have the other key.
    has_rotated: bool,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Backup {
    pub plan: BackupPlan,
    world: World,
    store: Store,
    known: Arc<Mutex<Known>>,
}

impl Backup {
    /// Adds the machines.
    pub fn new(world: &World, plan: BackupPlan, members: &[NodeId]) -> Backup {
        // They differ in one digit.
        let key = KEY_DIGITS.repeat(4);
        let (mut other, at) = (key.clone().into_bytes(), world.stream("other key", 0).below(64) as usize);
        other[at] = if other[at] == b'0' { b'1' } else { b'0' };
        world.write_file(KEY_FILE, (key + "\n").into_bytes());
        world.write_file(OTHER_KEY_FILE, other);
        let server = |name| {
            let node = world.add_node(name);
            world.start(node, pending());
            node
        };
        let store = match plan.is_in_bucket {
            true => Store::Bucket(Service::start(world, BUCKET)),
            false => Store::FileServer { node: server("backup"), stage: server("backup copy") },
        };
        for clock in members.iter().filter(|_| plan.is_examined).map(|node| world.clock(*node)) {
            clock.jump_wall(plan.start_ms * 1_000_000 + world.now_ns() as i64 - clock.now_ns() as i64);
        }
        Backup { plan, world: world.clone(), store, known: Arc::default() }
    }

    /// `None` for a bucket.
    pub fn file_server(&self) -> Option<NodeId> {
        match self.store {
            Store::FileServer { node, .. } => Some(node),
            Store::Bucket(_) => None,
        }
    }

    /// The flags of a member.
    pub fn flags(&self) -> impl Iterator<Item = (String, String)> {
        let url = match &self.store {
            Store::FileServer { node, .. } => format!("file://{}", node.mount_point()),
            Store::Bucket(service) => service.url(BUCKET),
        };
        let flags = [
            ("backup-url", url),
            ("backup-interval", format!("{}ms", self.plan.interval_ms)),
            ("backup-retention", format!("{}ms", self.plan.retention_ms)),
        ];
        let key = self.plan.is_encrypted.then(|| ("backup-key-file", KEY_FILE.to_owned()));
        flags.into_iter().chain(key).map(|(name, value)| (name.to_owned(), value))
    }

    /// The value of `--backup-key-file` that reads all objects of an encrypted backup.
    pub fn key_files(&self) -> String {
        if lock(&self.known).has_rotated {
            format!("{KEY_FILE},{OTHER_KEY_FILE}")
        } else {
            KEY_FILE.to_owned()
        }
    }

    /// The members use the other key for a while.
    pub fn note_rotation(&self) {
        lock(&self.known).has_rotated = true;
    }

    /// Lets this share of the store's operations fail.
    pub fn set_error_ppm(&self, error_ppm: u32) {
        match &self.store {
            Store::FileServer { node, .. } => {
                let faults = DiskFaults { error_ppm, sync_error_ppm: error_ppm, ..DiskFaults::default() };
                self.world.disk(*node).set_faults(faults);
            }
            Store::Bucket(service) => service.set_error_ppm(error_ppm),
        }
    }

    /// Removes the objects that have `part` in their names, as a lifecycle rule might.
    pub fn remove_objects(&self, part: &str) {
        match &self.store {
            Store::FileServer { node, .. } => {
                for name in self.names().iter().filter(|name| name.contains(part)) {
                    self.world.disk(*node).edit(|tree| tree.remove(name)).expect("it is listed");
                }
            }
            Store::Bucket(service) => {
                let mut objects = service.objects(BUCKET);
                objects.retain(|name, _| !name.contains(part));
                service.set_objects(BUCKET, &objects);
            }
        }
        lock(&self.known).has_lost_objects = true;
    }

    fn names(&self) -> Vec<String> {
        match &self.store {
            Store::FileServer { node, .. } => self.world.disk(*node).files(),
            Store::Bucket(service) => service.names(BUCKET),
        }
    }

    /// What the backup holds now.
    pub fn copy(&self) -> BackupCopy {
        let objects = match &self.store {
            Store::FileServer { node, .. } => {
                let files = self.world.disk(*node).synced_files().into_iter();
                files.filter(|(path, _)| !path.ends_with('/')).collect()
            }
            Store::Bucket(service) => service.objects(BUCKET),
        };
        let known = lock(&self.known);
        BackupCopy { objects, cluster_id: known.cluster_id.unwrap_or(0), witnesses: known.witnesses.clone() }
    }

    /// The same as [`Backup::catalog`], after a power cut of the file server.
    fn durable_catalog(&self) -> Catalog {
        let Store::FileServer { node, .. } = &self.store else { return self.catalog() };
        let (mut names, at_risk) = (self.names(), self.world.disk(*node).at_risk());
        names.retain(|name| !at_risk.contains(name));
        Catalog::read(&names, lock(&self.known).cluster_id.unwrap_or(0))
    }

    /// What the cluster has saved so far.
    pub fn catalog(&self) -> Catalog {
        Catalog::read(&self.names(), lock(&self.known).cluster_id.unwrap_or(0))
    }

    /// Stores `objects` in a place of the same kind that no member writes to. Returns its URL.
    pub fn stage(&self, objects: &Files) -> String {
        match &self.store {
            Store::FileServer { stage, .. } => {
                self.world.disk(*stage).set_files(objects);
                format!("file://{}", stage.mount_point())
            }
            Store::Bucket(service) => {
                service.set_objects(STAGE_BUCKET, objects);
                service.url(STAGE_BUCKET)
            }
        }
    }

    /// The store begins with the `objects` of a lost cluster. This one must be saved under `cluster_id`.
    pub fn inherit(&self, mut objects: Files, cluster_id: u64) {
        match &self.store {
            Store::FileServer { node, .. } => self.world.disk(*node).set_files(&objects),
            Store::Bucket(service) => service.set_objects(BUCKET, &objects),
        }
        objects.retain(|name, _| name.contains('/') && !name.starts_with(&format!("{cluster_id:016x}")));
        *lock(&self.known) = Known { cluster_id: Some(cluster_id), inherited: objects, ..Known::default() };
    }

    /// `kv:backup`: the backups of lost clusters stay as they are.
    pub fn check_inherited(&self, objects: &Files) -> Checked {
        match lock(&self.known).inherited.iter().find(|(name, content)| objects.get(*name) != Some(content)) {
            Some((name, _)) => {
                violation!("kv:backup", "the object {name} of the lost cluster was changed or removed")
            }
            None => Ok(()),
        }
    }
}
