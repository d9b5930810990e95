//! The ports for clients, from the start of a member until it serves them.

use crate::config::options::Options;
use crate::runtime::{Listener, Runtime};
use crate::transport::tls::{SecureListener, SecureNet};

/// Those of `--listen-client-urls`, then those of `--listen-client-http-urls`. Their connections wait.
pub(super) struct ClientPorts<R: Runtime> {
    net: SecureNet<R>,
    pub bound: Vec<SecureListener<R>>,
}

impl<R: Runtime> ClientPorts<R> {
    pub fn new(net: SecureNet<R>) -> Self {
        ClientPorts { net, bound: Vec::new() }
    }

    pub async fn bind(&mut self, options: &Options) -> Result<(), String> {
        let (net, all) = (&self.net, &all_addresses(options));
        self.bound = listen(net, &options.listen_client, all, "clients", "listen-client-urls").await?;
        self.bound.extend(
            listen(net, &options.listen_client_http, all, "clients", "listen-client-http-urls").await?,
        );
        Ok(())
    }

    pub fn addresses(&self) -> Vec<String> {
        self.bound.iter().map(Listener::local_address).collect()
    }
}

/// The addresses for clients and for metrics.
pub(super) fn all_addresses(options: &Options) -> Vec<String> {
    [&options.listen_client[..], &options.listen_client_http, &options.listen_metrics].concat()
}

/// Listens for `purpose` on `addresses`, which are the URLs of `flag` and a part of `all`.
pub(super) async fn listen<R: Runtime>(
    net: &SecureNet<R>,
    addresses: &[String],
    all: &[String],
    purpose: &str,
    flag: &str,
) -> Result<Vec<SecureListener<R>>, String> {
    let mut listeners = Vec::new();
    for address in addresses {
        let listener = net.listen_among(address, all).await.map_err(|error| {
            format!(
                "cannot listen for {purpose} on {address}: {error}; stop the process that uses the address or \
                 change --{flag}"
            )
        })?;
        listeners.push(listener);
    }
    Ok(listeners)
}
