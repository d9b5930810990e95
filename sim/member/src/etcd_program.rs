//! The program `etcd` on simulated machines. It is a task of the process that starts it, and ends with that.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use etched::runtime::channel::oneshot;
use etched::runtime::{EtcdProgram, Process, RunsEtcd, Runtime, Task};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sim_world::SimRuntime;

use super::host::SimHost;

/// The version of the model.
const MINOR: u64 = 6;

/// One start of etcd.
pub struct Launch {
    pub host: SimHost,
    pub variables: Vec<(String, String)>,
    /// Completes when it is killed or asked to stop.
    pub signal: oneshot::Receiver<()>,
}

pub type Model = Rc<dyn Fn(Launch) -> BoxFuture<'static, ()>>;

thread_local! {
    /// Each world has a thread of its own.
    static INSTALLED: RefCell<Option<Model>> = const { RefCell::new(None) };
}

/// Installs `model` as `etcd.orig` on all machines, or removes it.
pub fn install(model: Option<Model>) {
    INSTALLED.set(model);
}

impl RunsEtcd for SimHost {
    type Process = SimProcess;

    fn find_etcd(&self, name: &str) -> Vec<EtcdProgram> {
        let is_found = name == "etcd.orig" && INSTALLED.with_borrow(Option::is_some);
        Vec::from_iter(is_found.then(|| EtcdProgram { path: name.into(), minor: MINOR }))
    }

    fn start_etcd(&self, _: &EtcdProgram, variables: &[(String, String)]) -> io::Result<SimProcess> {
        let model = INSTALLED.with_borrow(Clone::clone).ok_or(io::ErrorKind::NotFound)?;
        let (sender, signal) = oneshot::channel();
        let running = model(Launch { host: self.clone(), variables: variables.to_vec(), signal });
        Ok(SimProcess { signal: Some(sender), task: Some(SimRuntime::spawn("etcd", running)) })
    }
}

pub struct SimProcess {
    signal: Option<oneshot::Sender<()>>,
    /// `None` once it has ended.
    task: Option<Task<()>>,
}

impl Process for SimProcess {
    fn terminate(&mut self) {
        self.kill();
    }

    fn kill(&mut self) {
        if let Some(signal) = self.signal.take() {
            // It may have ended.
            let _ = signal.send(());
        }
    }

    fn end(&mut self) -> Option<String> {
        self.task.take_if(|task| task.now_or_never().is_some());
        self.task.is_none().then(|| "exit status: 0".to_owned())
    }
}
