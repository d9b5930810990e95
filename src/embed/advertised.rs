//! A founder's URLs in `--initial-cluster` must be those that it advertises. Names may stand for addresses, so only a
//! start can tell.

use std::time::Duration;

use crate::config::options::other_own_urls;
use crate::node::{InitialMember, NodeConfig};
use crate::runtime::{Runtime, are_same_urls, timeout};

/// Time for new names to appear, as in etcd.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

/// `intended` has this member with the URLs that it advertises. Errors: one line with the remedy.
pub(super) async fn check<R: Runtime>(
    net: &R::Net,
    config: &NodeConfig,
    intended: &[InitialMember],
) -> Result<(), String> {
    let own = |members: &[InitialMember]| members.iter().find(|member| member.name == config.name).cloned();
    let Some((listed, advertised)) = own(&config.initial_cluster).zip(own(intended)) else { return Ok(()) };
    let fault = other_own_urls(&listed, &advertised.peer_urls);
    let Some(fault) = fault.filter(|_| !config.joins_existing_cluster) else { return Ok(()) };
    let resolved = async {
        while !are_same_urls(net, &listed.peer_urls, &advertised.peer_urls).await {
            tracing::warn!("{fault}, or make their names resolve to the same address; will retry");
            R::sleep(PAUSE).await;
        }
    };
    timeout::<R, _>(PATIENCE, resolved).await.ok_or(fault)
}
