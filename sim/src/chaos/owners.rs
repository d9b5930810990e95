//! The processes of a run, and which has which connection, from `/proc`.

use std::collections::BTreeMap;
use std::os::unix::process::{CommandExt, parent_id};
use std::path::PathBuf;
use std::process::Command;

/// The owners of connections by their own ports. `processes` has the id of each owner's process.
pub fn by_port<T: Copy>(processes: impl IntoIterator<Item = (u32, T)>) -> BTreeMap<u16, T> {
    let mut sockets = BTreeMap::new();
    for (id, owner) in processes {
        for file in std::fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten() {
            sockets.extend(std::fs::read_link(file.path()).ok().map(|link| (link, owner)));
        }
    }
    let connections =
        ["/proc/net/tcp", "/proc/net/tcp6"].map(|table| std::fs::read_to_string(table).unwrap_or_default());
    let owner = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let port = u16::from_str_radix(fields.get(1)?.rsplit(':').next()?, 16).ok()?;
        let socket = PathBuf::from(format!("socket:[{}]", fields.get(9)?));
        Some((port, *sockets.get(&socket)?))
    };
    connections.iter().flat_map(|table| table.lines()).filter_map(owner).collect()
}

/// The process `root` and all its descendants.
pub fn family(root: u32) -> Vec<u32> {
    let with_parent = |entry: std::fs::DirEntry| {
        let id: u32 = entry.file_name().to_str()?.parse().ok()?;
        let status = std::fs::read(entry.path().join("stat")).ok()?;
        let status = String::from_utf8_lossy(&status);
        // The name in parentheses may have spaces. The state and the parent follow it.
        Some((id, status.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse::<u32>().ok()?))
    };
    let all: Vec<(u32, u32)> =
        std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(with_parent).collect();
    let (mut family, mut next) = (vec![root], 0);
    while let Some(parent) = family.get(next).copied() {
        family.extend(all.iter().filter(|(_, own)| *own == parent).map(|(id, _)| *id));
        next += 1;
    }
    family
}

/// The port of `ip:port`.
pub fn port_of(address: &str) -> Option<u16> {
    address.rsplit(':').next()?.parse().ok()
}

/// Sends a signal to a process. No effect if it has ended.
#[expect(unsafe_code, reason = "std can only kill a child")]
pub fn signal(process: u32, signal: libc::c_int) {
    let process = libc::pid_t::try_from(process).ok().filter(|id| *id > 0).expect("the id of one process");
    // SAFETY: `kill` takes no pointers.
    unsafe { libc::kill(process, signal) };
}

/// Has the kernel kill the command's process when this thread ends, even by a signal.
#[expect(unsafe_code, reason = "std cannot check what runs between fork and exec")]
pub fn tie_to_us(command: &mut Command) {
    adopt_orphans();
    let parent = std::process::id();
    let kill_with_parent = move || {
        follow_parent(parent, libc::SIGKILL);
        Ok(())
    };
    // SAFETY: the closure only makes system calls.
    unsafe { command.pre_exec(kill_with_parent) };
}

/// This process receives `last_signal` when its parent ends, or now if it has ended.
#[cfg_attr(target_os = "linux", expect(unsafe_code, reason = "std has no prctl"))]
pub fn follow_parent(parent: u32, last_signal: libc::c_int) {
    #[cfg(target_os = "linux")]
    // SAFETY: this option takes no pointers.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, last_signal as libc::c_ulong);
    }
    if parent_id() != parent {
        signal(std::process::id(), last_signal);
    }
}

/// What our descendants leave running becomes our child, so that [`kill_descendants`] finds it.
#[cfg_attr(target_os = "linux", expect(unsafe_code, reason = "std has no prctl"))]
pub fn adopt_orphans() {
    #[cfg(target_os = "linux")]
    // SAFETY: this option takes no pointers.
    unsafe {
        libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1 as libc::c_ulong);
    }
}

/// Kills until no child is left, because a process may fork between the search and its signal.
#[expect(
    unsafe_code,
    clippy::disallowed_methods,
    reason = "std cannot wait for orphans, and no runtime runs"
)]
pub fn kill_descendants() {
    // A process of another user, as under sudo, ignores us for ever.
    const ROUNDS: u32 = 1000;
    // SAFETY: the pointer may be null.
    let reap = || unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) };
    for _ in 0..ROUNDS {
        if std::iter::repeat_with(reap).find(|child| *child <= 0) != Some(0) {
            return;
        }
        family(std::process::id()).into_iter().skip(1).for_each(|process| signal(process, libc::SIGKILL));
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
}
