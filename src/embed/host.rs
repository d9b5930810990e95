//! What differs between the places in which a member runs.

use std::future::{Future, ready};
use std::io;
use std::path::Path;

use futures_util::future::BoxFuture;

use super::client_ports::ClientPorts;
use crate::config::options::Options;
use crate::config::takeover::{EtcdSettings, TakeoverMode};
use crate::config::v2::V2Options;
use crate::node::directory::DataDirectory;
use crate::node::{Imported, InitialMember};
use crate::runtime::channel::watch;
use crate::runtime::{DiskOf, Machine, Runtime, Task};
use crate::transport::pages::Pages;
use crate::transport::tls::SecureListener;

/// A machine that runs members: [`super::OsHost`] in production, others in simulators.
pub trait Host: Machine {
    /// A data directory that no other process uses.
    type Directory: DataDirectory<Disk = DiskOf<Self>>;
    /// What serves client connections. `()` serves them on the member's own thread.
    type Workers: Workers<Self::Runtime>;

    /// Whether `data_dir` has a member that needs no `--initial-cluster`.
    fn knows_its_cluster(&self, data_dir: &Path) -> bool;

    /// Errors: a directory that [`Host::claim`] would refuse. Changes nothing.
    fn check_directories(&self, _options: &Options) -> Result<(), String> {
        Ok(())
    }

    /// Takes the directories of `--data-dir` and `--wal-dir`. Errors: one line with the remedy.
    fn claim(&self, options: &Options) -> impl Future<Output = Result<Self::Directory, String>> + Send;

    /// Turns a directory of etcd into one of Etched. By default [`Host::claim`] never returns one.
    fn take_over(
        &self,
        _directory: &mut Self::Directory,
        _start: Takeover<'_, Self::Runtime>,
    ) -> impl Future<Output = Result<Option<Imported<Self::Runtime>>, String>> + Send {
        ready(Ok(None))
    }

    /// Runs a member's `program`, and calls `report` with its result or with the reason of a [`Runtime::crash`]. By
    /// default it is a task of the caller's process, which a crash ends as a whole.
    fn launch<T: Send + 'static>(
        &self,
        program: BoxFuture<'static, T>,
        report: impl FnOnce(Result<T, String>) + Send + 'static,
    ) -> io::Result<()> {
        Self::Runtime::spawn_detached("member", async move { report(Ok(program.await)) });
        Ok(())
    }
}

/// What the takeover of a data directory needs from the member's start. See [`Host::take_over`].
pub struct Takeover<'a, R: Runtime> {
    pub(super) options: &'a Options,
    pub(super) intended: &'a [InitialMember],
    pub(super) mode: TakeoverMode,
    pub(super) v2: V2Options,
    /// The settings for etcd, which runs until the switch.
    pub(super) etcd: &'a EtcdSettings,
    pub(super) ports: &'a mut ClientPorts<R>,
    /// What the ports for metrics serve meanwhile.
    pub(super) pages: &'a watch::Sender<Option<Pages>>,
    /// Called once etcd runs and the first rehearsal has ended.
    pub(super) on_hosting: &'a (dyn Fn() + Sync),
    pub(super) must_stop: watch::Receiver<bool>,
    /// Set while the member's stop has to wait for etcd's.
    pub(super) runs_etcd: &'a watch::Sender<bool>,
}

/// The threads that serve a member's client connections.
pub trait Workers<R: Runtime>: Sized + Send {
    /// Starts the threads that `--connection-threads` asks for.
    fn start(wanted: usize) -> io::Result<Self>;

    /// Runs `server` for each share of `listener`.
    fn serve<F: Future<Output = ()> + Send + 'static>(
        &self,
        listener: SecureListener<R>,
        server: impl Fn(SecureListener<R>) -> F,
    ) -> io::Result<Vec<Task<()>>>;
}

impl<R: Runtime> Workers<R> for () {
    fn start(_wanted: usize) -> io::Result<()> {
        Ok(())
    }

    fn serve<F: Future<Output = ()> + Send + 'static>(
        &self,
        listener: SecureListener<R>,
        server: impl Fn(SecureListener<R>) -> F,
    ) -> io::Result<Vec<Task<()>>> {
        Ok(vec![R::spawn("server", server(listener))])
    }
}
