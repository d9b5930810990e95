//! The memory that this process can use, from `/proc` and `/sys`: that of the machine, or less if a control group
//! or `ulimit -m` limits it.

use std::fs;
use std::path::Path;

use crate::runtime::MachineMemory;

/// Folders of the control groups that limit memory, and the names of their files: limit, use, and the files in the use
/// that can be dropped.
const VERSION_1: Groups = Groups {
    folder: "/sys/fs/cgroup/memory",
    limits: &["memory.limit_in_bytes"],
    inherited_limit: Some("hierarchical_memory_limit"),
    usage: "memory.usage_in_bytes",
    caches: &["total_active_file", "total_inactive_file"],
};
const VERSION_2: Groups = Groups {
    folder: "/sys/fs/cgroup",
    // Above `memory.high`, the kernel throttles a process until it is as good as dead.
    limits: &["memory.max", "memory.high"],
    inherited_limit: None,
    usage: "memory.current",
    caches: &["active_file", "inactive_file", "slab_reclaimable"],
};

struct Groups {
    folder: &'static str,
    limits: &'static [&'static str],
    /// The line of `memory.stat` with the least limit of the groups above, which a container does not see.
    inherited_limit: Option<&'static str>,
    usage: &'static str,
    caches: &'static [&'static str],
}

/// The memory of this process now.
pub fn memory() -> Option<MachineMemory> {
    let machine =
        fs::read_to_string("/proc/meminfo").ok().and_then(|it| of_machine(&it)).or_else(without_meminfo)?;
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_else(|_| "0::/\n1:memory:/".to_owned());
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
    Some(of_group(limit, own_bytes()?, &[]))
}

fn own_bytes() -> Option<u64> {
    Some(number(&fs::read_to_string("/proc/self/status").ok()?, "RssAnon:")? * 1024)
}

/// The machine's memory where `/proc/meminfo` is hidden, as by systemd's `ProcSubset=pid`. What other processes use
/// cannot be told from the page cache then.
#[expect(unsafe_code, reason = "the function takes no pointer")]
fn without_meminfo() -> Option<MachineMemory> {
    let pages = u64::try_from(unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) }).ok()?;
    Some(of_group(pages * rustix::param::page_size() as u64, own_bytes().unwrap_or(0), &[]))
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
        self.limit(|name| fs::read_to_string(folder.join(name)).ok())
    }

    /// The same from the `text` of its files.
    fn limit(&self, text: impl Fn(&str) -> Option<String>) -> Option<MachineMemory> {
        let bytes = |name: &str| text(name)?.trim().parse::<u64>().ok();
        let own_limit = self.limits.iter().filter_map(|name| bytes(name)).min()?;
        let stat = text("memory.stat")?;
        let inherited_limit = self.inherited_limit.and_then(|name| number(&stat, name));
        let total_bytes = own_limit.min(inherited_limit.unwrap_or(u64::MAX));
        let caches: Vec<u64> = self.caches.iter().filter_map(|name| number(&stat, name)).collect();
        Some(of_group(total_bytes, bytes(self.usage)?, &caches))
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
    fn the_lower_of_both_limits_of_a_group_counts() {
        for (max, high, total) in [
            ("max", "max", None),
            ("900", "max", Some(900)),
            ("max", "700", Some(700)),
            ("900", "700", Some(700)),
        ] {
            let text = |name: &str| {
                Some(
                    match name {
                        "memory.max" => max,
                        "memory.high" => high,
                        _ => "100",
                    }
                    .to_owned()
                        + "\n",
                )
            };
            assert_eq!(VERSION_2.limit(text).map(|it| it.total_bytes), total);
        }
    }

    #[test]
    fn the_limit_of_a_hidden_parent_counts() {
        for (own, total_bytes) in [("9223372036854771712", 900), ("700", 700)] {
            let text = |name: &str| {
                Some(String::from(match name {
                    "memory.limit_in_bytes" => own,
                    "memory.stat" => "hierarchical_memory_limit 900\nhierarchical_memsw_limit 50\n",
                    _ => "100",
                }))
            };
            let expected = MachineMemory { total_bytes, available_bytes: total_bytes - 100 };
            assert_eq!(VERSION_1.limit(text), Some(expected));
        }
    }

    #[test]
    fn the_size_of_the_machine_is_known_without_meminfo() {
        assert!(without_meminfo().unwrap().total_bytes >= memory().unwrap().total_bytes);
    }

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
