//! Members in production: on threads of their own, in the directories that operators give them.

use std::future::Future;
use std::io;
use std::path::Path;

use futures_util::future::BoxFuture;

use super::host::{Host, Workers};
use super::{Imported, Takeover, directories, outputs};
use crate::config::options::Options;
use crate::node::directory::paths::{self, Claim};
use crate::os::{self, ConnectionThreads, OsHost, OsRuntime};
use crate::runtime::Task;
use crate::transport::tls::SecureListener;

impl Host for OsHost {
    type Directory = Claim<OsHost>;
    type Workers = ConnectionThreads;

    fn knows_its_cluster(&self, data_dir: &Path) -> bool {
        paths::knows_its_cluster(self, data_dir)
    }

    fn check_directories(&self, options: &Options) -> Result<(), String> {
        directories::check(self, options).and_then(|()| outputs::check(self, options))
    }

    async fn claim(&self, options: &Options) -> Result<Self::Directory, String> {
        Claim::take(self, options).await
    }

    async fn take_over(
        &self,
        directory: &mut Self::Directory,
        start: Takeover<'_, Self::Runtime>,
    ) -> Result<Option<Imported<Self::Runtime>>, String> {
        directory.take_over(start).await
    }

    fn launch<T: Send + 'static>(
        &self,
        program: BoxFuture<'static, T>,
        report: impl FnOnce(Result<T, String>) + Send + 'static,
    ) -> io::Result<()> {
        os::launch(program, report)
    }
}

impl Workers<OsRuntime> for ConnectionThreads {
    fn start(wanted: usize) -> io::Result<Self> {
        ConnectionThreads::start(wanted)
    }

    fn serve<F: Future<Output = ()> + Send + 'static>(
        &self,
        listener: SecureListener<OsRuntime>,
        server: impl Fn(SecureListener<OsRuntime>) -> F,
    ) -> io::Result<Vec<Task<()>>> {
        if self.count() == 0 {
            return ().serve(listener, server);
        }
        let shares = listener.share(|socket| socket.share(self))?.into_iter();
        Ok(shares.enumerate().map(|(thread, share)| self.spawn(thread, server(share))).collect())
    }
}
