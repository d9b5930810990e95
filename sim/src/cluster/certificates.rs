//! The certificates of a run whose connections are encrypted. Members and clients read them as files.

use etched::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};
use etched_testkit::certificates::Authority;

use crate::world::{NodeId, SimRuntime, World};

/// The certificate of the authority that all members trust, and a pinned one that is not a CA.
const AUTHORITY: &str = "authority.pem";
const REVOKED: &str = "revoked.crl";
/// The common name of all members.
const MEMBER: &str = "member";

/// Certificates that a member must refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Invalid {
    /// There is none.
    Missing,
    /// Another authority has signed it.
    Foreign,
    /// Its issuer is in the trusted file, but is not a CA.
    Forged,
    Revoked,
    /// Only clients may use it.
    Client,
}

/// Creates the certificates of the members and of the clients.
pub fn create(world: &World, members: &[NodeId]) {
    let (mut authority, mut foreign) = (Authority::new(1), Authority::new(2));
    let write = |name: &str, issued: etched_testkit::certificates::Issued| {
        world.write_file(&format!("{name}.pem"), issued.certificate.into_bytes());
        world.write_file(&format!("{name}.key"), issued.key.into_bytes());
        issued.serial
    };
    let mut pinned = Authority::not_a_ca(3);
    world.write_file(AUTHORITY, format!("{}{}", authority.certificate, pinned.certificate).into_bytes());
    write("forged", pinned.issue(MEMBER, &[]));
    write("client", authority.issue("client", &[]));
    write("foreign", foreign.issue(MEMBER, &[]));
    let revoked = write("revoked", authority.issue(MEMBER, &[]));
    world.write_file(REVOKED, [foreign.revoke(&[]), authority.revoke(&[revoked])].concat());
    for member in members {
        write(&member.to_string(), authority.issue(MEMBER, &[&member.ip()]));
    }
}

/// Replaces the certificate of a member by a new one.
pub fn renew(world: &World, member: NodeId, number: u64) {
    let mut authority = Authority::new(1);
    // Each number gives another key and serial number.
    let issued = authority.issue_numbered(1000 + number, MEMBER, &[&member.ip()]);
    world.write_file(&format!("{member}.pem"), issued.certificate.into_bytes());
    world.write_file(&format!("{member}.key"), issued.key.into_bytes());
}

/// Whether the connections of this run are encrypted.
pub fn is_encrypted(world: &World) -> bool {
    world.has_file(AUTHORITY)
}

fn file(path: String) -> FileFlag {
    FileFlag { flag: "cert-file", path }
}

fn settings(certificate: &str) -> TlsSettings {
    let (certificate, key) = (file(format!("{certificate}.pem")), file(format!("{certificate}.key")));
    TlsSettings {
        certificate: Some(CertificateFiles { certificate, key }),
        trusted_ca: Some(file(AUTHORITY.to_owned())),
        ..TlsSettings::default()
    }
}

/// The flags that give a member its certificates.
pub fn flags(world: &World, member: NodeId) -> Vec<(&'static str, String)> {
    if !is_encrypted(world) {
        return Vec::new();
    }
    // Without `--client-cert-auth` certificates name no users, whom the checks of permissions would not know.
    vec![
        ("cert-file", format!("{member}.pem")),
        ("key-file", format!("{member}.key")),
        ("trusted-ca-file", AUTHORITY.to_owned()),
        ("client-crl-file", REVOKED.to_owned()),
        ("peer-cert-file", format!("{member}.pem")),
        ("peer-key-file", format!("{member}.key")),
        ("peer-trusted-ca-file", AUTHORITY.to_owned()),
        ("peer-crl-file", REVOKED.to_owned()),
        ("peer-cert-allowed-cn", MEMBER.to_owned()),
    ]
}

/// The network of a client on machine `node`.
pub fn client_net(world: &World, node: NodeId) -> SecureNet<SimRuntime> {
    let settings = if is_encrypted(world) { settings("client") } else { TlsSettings::default() };
    SecureNet::new(world.net_of(node), settings).expect("the run's own certificates")
}

/// The network of a client on machine `node` whose certificate members must refuse.
pub fn invalid_net(world: &World, node: NodeId, invalid: Invalid) -> SecureNet<SimRuntime> {
    let settings = match invalid {
        Invalid::Missing => TlsSettings { certificate: None, ..settings("client") },
        Invalid::Foreign => settings("foreign"),
        Invalid::Forged => settings("forged"),
        Invalid::Revoked => settings("revoked"),
        Invalid::Client => settings("client"),
    };
    SecureNet::new(world.net_of(node), settings).expect("the run's own certificates")
}

/// The address of a member's port.
pub fn address(world: &World, member: NodeId, port: u16) -> String {
    let scheme = if is_encrypted(world) { "https" } else { "http" };
    format!("{scheme}://{}", member.address(port))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use etched::runtime::{Listener, Net, Runtime, Stream, timeout};

    use super::*;
    use crate::world::{WorldConfig, isolated};

    /// The time after which a member gives up a client that says nothing, in milliseconds.
    fn silent_handshake() -> u64 {
        let world = World::new(1, WorldConfig::default());
        let member = world.add_node("n1");
        create(&world, &[member]);
        let (program, client) = (world.clone(), world.add_node("c1"));
        world.start(client, async move {
            SimRuntime::sleep(Duration::from_secs(1)).await;
            let _silent = program.net_of(client).dial(&member.address(1)).await.expect("a connection");
            SimRuntime::sleep(Duration::from_secs(60)).await;
        });
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let program = world.clone();
        world.start(member, async move {
            let net = SecureNet::<SimRuntime>::new(program.net_of(member), settings(&member.to_string()));
            let listener = net.expect("certificates").listen(&address(&program, member, 1)).await;
            let mut stream = listener.expect("a port").accept().await.expect("a connection");
            let accepted = SimRuntime::now();
            let established = timeout::<SimRuntime, _>(Duration::from_secs(50), stream.establish()).await;
            assert!(established.is_some_and(|result| result.is_err()));
            let _ = sender.send((SimRuntime::now() - accepted).as_millis() as u64);
        });
        world.run(async move { receiver.await.expect("the member reports") })
    }

    #[test]
    fn a_handshake_has_ten_seconds() {
        let waited = isolated(silent_handshake);
        assert!((10_000..10_100).contains(&waited), "{waited} ms");
    }
}
