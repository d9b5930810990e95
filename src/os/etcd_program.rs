//! Finds etcd on `PATH`, and runs it.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::{OsHost, platform};
use crate::runtime::{EtcdProgram, Process, RunsEtcd};
use crate::types::ClusterVersion;

/// The one variable of etcd that is not a flag, and without which it may refuse to start.
const ARCHITECTURE: &str = "ETCD_UNSUPPORTED_ARCH";

/// etcd gets none of this process's settings by accident, and does not talk to its service manager.
fn command(path: &Path) -> Command {
    let mut command = Command::new(path);
    let is_setting = |name: &str| name.starts_with("ETCD_") && name != ARCHITECTURE;
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_setting)) {
        command.env_remove(name);
    }
    command.env_remove("NOTIFY_SOCKET").stdin(Stdio::null());
    command
}

/// `None` unless the program at `path` is etcd. Etched may be installed under that name, too.
fn identify(path: PathBuf) -> Option<EtcdProgram> {
    let output = String::from_utf8(command(&path).arg("--version").output().ok()?.stdout).ok()?;
    let version = ClusterVersion::parse(output.lines().next()?.strip_prefix("etcd Version: ")?)?;
    (version.major == 3 && !output.contains("Etched")).then_some(EtcdProgram { path, minor: version.minor })
}

impl RunsEtcd for OsHost {
    type Process = ChildProcess;

    fn find_etcd(&self, name: &str) -> Vec<EtcdProgram> {
        let (folders, file) =
            (env::var_os("PATH").unwrap_or_default(), [name, env::consts::EXE_SUFFIX].concat());
        let folders = env::split_paths(&folders).filter(|folder| folder.is_absolute());
        folders.filter_map(|folder| identify(folder.join(&file))).collect()
    }

    fn start_etcd(&self, program: &EtcdProgram, variables: &[(String, String)]) -> io::Result<ChildProcess> {
        let mut command = command(&program.path);
        platform::end_with_this_thread(&mut command);
        command.envs(variables.iter().cloned()).spawn().map(ChildProcess)
    }
}

pub struct ChildProcess(Child);

impl Process for ChildProcess {
    fn terminate(&mut self) {
        // The ID of a process that has been waited for may belong to another one.
        if self.end().is_none() {
            platform::terminate(&mut self.0);
        }
    }

    fn kill(&mut self) {
        // It may have ended.
        let _ = self.0.kill();
    }

    fn end(&mut self) -> Option<String> {
        self.0.try_wait().map_or_else(|error| Some(error.to_string()), |status| Some(status?.to_string()))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
        let _ = self.0.wait();
    }
}
