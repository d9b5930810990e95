//! The memory that this process can use, from `/proc` and `/sys`: that of the machine, or less if a control group
//! or `ulimit -m` limits it.

use std::fs;
use std::path::Path;

use crate::runtime::MachineMemory;

/// Folders of the control groups that limit memory, and the names of their files: limit, use, and the files in the use
/// that can be dropped.
const VERSION_1: Groups = Groups {
    folder: "/sys/fs/cgroup/memory",
    files: ["memory.limit_in_bytes", "memory.usage_in_bytes"],
    caches: &["total_active_file", "total_inactive_file"],
};
const VERSION_2: Groups = Groups {
    folder: "/sys/fs/cgroup",
    files: ["memory.max", "memory.current"],
    caches: &["active_file", "inactive_file", "slab_reclaimable"],
};

struct Groups {
    folder: &'static str,
    files: [&'static str; 2],
    caches: &'static [&'static str],
}

/// The memory of this process now. `None` if the operating system has no `/proc`.
pub fn memory() -> Option<MachineMemory> {
    let machine = of_machine(&fs::read_to_string("/proc/meminfo").ok()?)?;
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = own.lines().filter_map(group).flat_map(|(groups, path)| {
        // The limits of all groups above count as well. In a container the path may not exist, but the root does.
        Path::new(path).ancestors().filter_map(move |path| groups.read(path)).collect::<Vec<_>>()
    });
    Some(limits.chain(of_process()).fold(machine, |least, limit| MachineMemory {
        total_bytes: least.total_bytes.min(limit.total_bytes),
        available_bytes: least.available_bytes.min(limit.available_bytes),
    }))
}

/// The limit of `ulimit -m`. Linux does not enforce it, so it sets a limit where there are no control groups.
fn of_process() -> Option<MachineMemory> {
    let limit = rlimit::Resource::RSS.get_soft().ok().filter(|limit| *limit != rlimit::INFINITY)?;
    let used_kib = number(&fs::read_to_string("/proc/self/status").ok()?, "RssAnon:")?;
    Some(of_group(limit, used_kib * 1024, &[]))
}

/// The kind of groups and the path in a line of `/proc/self/cgroup`, if that group can limit memory.
fn group(line: &str) -> Option<(&'static Groups, &str)> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (controllers, path) = (fields.next()?, fields.next()?);
    match controllers {
        "" => Some((&VERSION_2, path)),
        _ if controllers.split(',').any(|name| name == "memory") => Some((&VERSION_1, path)),
        _ => None,
    }
}

impl Groups {
    /// The limit of one group. `None` if it has none.
    fn read(&self, path: &Path) -> Option<MachineMemory> {
        let folder = Path::new(self.folder).join(path.strip_prefix("/").unwrap_or(path));
        let text = |name: &str| fs::read_to_string(folder.join(name)).ok();
        let [total_bytes, used] = self.files.map(|name| text(name)?.trim().parse::<u64>().ok());
        let stat = text("memory.stat")?;
        let caches: Vec<u64> = self.caches.iter().filter_map(|name| number(&stat, name)).collect();
        Some(of_group(total_bytes?, used?, &caches))
    }
}

fn of_group(total_bytes: u64, used_bytes: u64, caches: &[u64]) -> MachineMemory {
    let held_bytes = used_bytes.saturating_sub(caches.iter().sum());
    MachineMemory { total_bytes, available_bytes: total_bytes.saturating_sub(held_bytes) }
}

/// The machine's memory from `/proc/meminfo`.
fn of_machine(meminfo: &str) -> Option<MachineMemory> {
    let bytes = |name| Some(number(meminfo, name)? * 1024);
    Some(MachineMemory { total_bytes: bytes("MemTotal:")?, available_bytes: bytes("MemAvailable:")? })
}

/// The number after `name` at the beginning of a line.
fn number(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix([' ', '\t']))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_read() {
        let text = "MemTotal:       8000 kB\nMemFree:        100 kB\nMemAvailable:   3000 kB\n";
        let expected = MachineMemory { total_bytes: 8000 * 1024, available_bytes: 3000 * 1024 };
        assert_eq!(of_machine(text), Some(expected));
        assert_eq!(of_machine("MemTotal: 8000 kB"), None);
        let own = memory().expect("Linux");
        assert!(own.total_bytes > 1 << 24 && own.available_bytes <= own.total_bytes, "{own:?}");
    }

    #[test]
    fn limits_of_control_groups_are_found() {
        let path = |line| group(line).map(|(groups, path)| (groups.folder, path));
        assert_eq!(path("0::/a/b"), Some(("/sys/fs/cgroup", "/a/b")));
        assert_eq!(path("4:cpu,memory:/a:b"), Some(("/sys/fs/cgroup/memory", "/a:b")));
        assert_eq!(path("4:cpu:/a"), None);
        assert_eq!(path(""), None);
        // Cached files are not held.
        assert_eq!(
            of_group(1000, 700, &[100, 200]),
            MachineMemory { total_bytes: 1000, available_bytes: 600 }
        );
        assert_eq!(of_group(1000, 1200, &[0, 0]), MachineMemory { total_bytes: 1000, available_bytes: 0 });
        assert_eq!(number("inactive_file 7\nactive_file 8\n", "active_file"), Some(8));
    }
}
