//! The entry points of a program that embeds a member.

use std::path::Path;

use etched::api::{self, ServerOptions};
use etched::cli::{Options, UtilHost};
use etched::embed::{Config, Error, Host, Member, PlainDirectory};
use etched::node::Node;
use etched::node::api::RequestContext;
use etched::runtime::channel::watch;
use etched::runtime::{Machine, Net};
use futures_util::future::BoxFuture;
use sim_world::{SimDisk, SimNet, SimRuntime};

use crate::host::SimHost;

type Listener = <SimNet as Net>::Listener;

pub fn read_config(
    host: SimHost,
    flags: Vec<String>,
    variables: Vec<(String, String)>,
) -> Result<Config<SimHost>, Error> {
    Config::read(host, flags, variables)
}

pub fn start(config: Config<SimHost>) -> Member<SimRuntime> {
    Member::start(config)
}

/// Checks `flags`, and starts a member whose host has only a network and one folder, as in other simulators.
pub fn start_on_plain_host(host: &SimHost, flags: Vec<String>) -> Result<Member<SimRuntime>, Error> {
    let mut config = Config::read(PlainHost(host.clone()), flags, Vec::new())?;
    host.adjust(&mut config.options);
    config.check().map(|()| Member::start(config))
}

pub fn serve(node: Node<SimRuntime>, listener: Listener, options: ServerOptions) -> BoxFuture<'static, ()> {
    Box::pin(api::serve(node, listener, options, None))
}

pub fn serve_monitoring(
    node: watch::Receiver<Option<Node<SimRuntime>>>,
    listener: Listener,
    options: ServerOptions,
) -> BoxFuture<'static, ()> {
    Box::pin(api::serve_monitoring(node, watch::channel(None).1, listener, options))
}

pub fn enable_downgrade<'a>(
    node: &'a Node<SimRuntime>,
    version: &'a str,
) -> BoxFuture<'a, Result<(), etched::types::Error>> {
    Box::pin(async { node.enable_downgrade(version, RequestContext::default()).await.map(drop) })
}

/// Has the defaults of both traits.
#[derive(Clone)]
struct PlainHost(SimHost);

impl Machine for PlainHost {
    type Runtime = SimRuntime;

    fn net(&self) -> SimNet {
        self.0.net()
    }
}

impl Host for PlainHost {
    type Directory = PlainDirectory<SimDisk>;
    type Workers = ();

    fn knows_its_cluster(&self, _: &Path) -> bool {
        false
    }

    async fn claim(&self, _: &Options) -> Result<Self::Directory, String> {
        Ok(PlainDirectory(self.0.world.disk_of(self.0.node)))
    }
}
