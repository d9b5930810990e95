//! Checks that members of Etched can reach each other with this member's peer TLS settings.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures_util::future::try_join;

use crate::node::NodeConfig;
use crate::runtime::{Listener, Net, Runtime, Stream, timeout};
use crate::transport::pages;
use crate::transport::tls::{SecureNet, TlsSettings};
use crate::types::Url;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

fn has_tls(url: &&String) -> bool {
    Url::of_address(url).has_tls()
}

/// Errors: a member with the same settings could not connect to this one at `own_urls`. A running etcd does not show
/// that: its members get by if one of each pair can dial the other, and Go accepts more than rustls does.
pub(crate) async fn check_own<R: Runtime>(
    net: R::Net,
    config: &NodeConfig,
    own_urls: &[String],
) -> Result<(), String> {
    let Some(first) = own_urls.iter().find(has_tls) else { return Ok(()) };
    if config.peer_tls.certificate.is_none() {
        return Err(format!(
            "the peer URL {first} needs a certificate; set --peer-cert-file and --peer-key-file, or --peer-auto-tls"
        ));
    }
    // The connection does not come from the member's address. etcd's members check that one in the same way.
    let settings = TlsSettings { checks_address: false, ..config.peer_tls.clone() };
    let net = SecureNet::<R>::new(net, settings).map_err(|error| error.to_string())?;
    for url in own_urls.iter().filter(has_tls) {
        connect_to_itself(&net, url).await.map_err(|error| {
            format!(
                "a member with the same peer TLS settings could not connect to {url}: {error}; correct the \
                 certificates or the --peer-* flags"
            )
        })?;
    }
    Ok(())
}

/// One handshake over the loopback interface, as if the listener were at `url`.
async fn connect_to_itself<R: Runtime>(net: &SecureNet<R>, url: &str) -> io::Result<()> {
    let mut listener = match net.listen("https://127.0.0.1:0").await {
        Ok(listener) => listener,
        Err(_) => net.listen("https://[::1]:0").await?,
    };
    let address = listener.local_address();
    let accept = async { listener.accept().await?.establish().await };
    try_join(accept, net.dial_instead(&address, url)).await.map(drop)
}

/// Errors: this member and the one at some of `urls` reject each other's certificates. Members that are down do not count.
pub(super) async fn check_others<R: Runtime>(net: &SecureNet<R>, urls: &[String]) -> Result<(), String> {
    for url in urls.iter().filter(has_tls) {
        if let Some(Err(error)) = timeout::<R, _>(ANSWER_TIMEOUT, pages::get(net, url, "/version")).await
            && error.kind() == ErrorKind::InvalidData
        {
            return Err(format!(
                "TLS with the member at {url} fails: {error}; correct the certificates or the --peer-* flags"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etched_testkit::certificates::Authority;

    use super::*;
    use crate::os::{OsNet, OsRuntime};
    use crate::transport::tls::{CertificateFiles, FileFlag};

    #[tokio::test]
    async fn settings_that_keep_members_apart_are_found() {
        let folder = std::env::temp_dir().join(format!("etched-peer-tls-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let write = |name: &str, content: &[u8]| {
            std::fs::write(folder.join(name), content).expect("a file");
            FileFlag { flag: "a-flag", path: folder.join(name).display().to_string() }
        };
        let (mut authority, mut other) = (Authority::new(1), Authority::new(2));
        let [own, foreign] = [("own", &mut authority), ("foreign", &mut other)].map(|(name, authority)| {
            let issued = authority.issue_numbered(7, "m0", &["m0.invalid"]);
            let certificate = write(name, issued.certificate.as_ref());
            Some(CertificateFiles { certificate, key: write(&format!("{name}.key"), issued.key.as_ref()) })
        });
        let trusted_ca = Some(write("ca", authority.certificate.as_ref()));
        let good =
            TlsSettings { certificate: own, trusted_ca, checks_address: true, ..TlsSettings::default() };
        let check = async |peer_tls, url: &str| {
            let config = NodeConfig { peer_tls, ..NodeConfig::new("m0", Vec::new()) };
            check_own::<OsRuntime>(OsNet, &config, &[url.to_owned()]).await
        };
        assert_eq!(check(good.clone(), "https://m0.invalid:1").await, Ok(()));
        assert_eq!(check(TlsSettings::default(), "http://m0.invalid:1").await, Ok(()));
        let revocation_list = Some(write("crl", &authority.revoke(&[7])));
        for (settings, host, fault) in [
            (good.clone(), "m1", "is not valid for name m1.invalid"),
            (TlsSettings::default(), "m0", "needs a certificate"),
            (TlsSettings { client_certificate: foreign, ..good.clone() }, "m0", "could not connect"),
            (
                TlsSettings { allowed_names: vec!["m1".to_owned()], ..good.clone() },
                "m0",
                "allowed common names",
            ),
            (TlsSettings { revocation_list, ..good.clone() }, "m0", "is revoked"),
        ] {
            let result = check(settings, &format!("https://{host}.invalid:1")).await;
            assert!(result.as_ref().is_err_and(|error| error.contains(fault)), "{fault}: {result:?}");
        }
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
