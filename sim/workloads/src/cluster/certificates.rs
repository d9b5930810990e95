//! The certificates of a run whose connections are encrypted. Members and clients read them as files.

use etched::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};
use etched_testkit::certificates::Authority;
use sim_check::admission::Files;
use sim_check::credentials::certificate::{Certificate, Identity, Signs, bundle};
use sim_check::credentials::pem;
use sim_world::{NodeId, SimRuntime, World};

use super::{CLIENT_PORT, PEER_PORT};

/// The folder of the clients. One with a certificate of its own has that in the folder with its machine's name.
pub const CLIENTS: &str = "clients";

/// The two ports of a member, each with its own flags and files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Client,
    Peer,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Client, Side::Peer];

    /// The word in its flags, which is also the common name of those who connect.
    pub fn name(self) -> &'static str {
        if self == Side::Client { "client" } else { "peer" }
    }

    /// A flag that has no prefix on the client side.
    pub fn flag(self, name: &str) -> String {
        if self == Side::Client { name.to_owned() } else { format!("peer-{name}") }
    }

    pub fn port(self) -> u16 {
        if self == Side::Client { CLIENT_PORT } else { PEER_PORT }
    }

    /// A host in the certificates of all who connect.
    pub fn host(self) -> String {
        format!("{}.allowed.test", self.name())
    }

    /// The folder of a member's files. `--auto-tls` looks there too, and so finds a key that follows from the seed.
    pub fn folder(self, member: NodeId) -> String {
        format!("{}/fixtures/{}", member.mount_point(), self.name())
    }

    /// The CA with which the side begins.
    pub fn first_ca(self) -> Certificate {
        Certificate::root(1 + self as u64)
    }

    /// A certificate for a machine that may connect.
    pub fn issue(self, issuer: &Certificate, serial: u64, node: NodeId) -> Certificate {
        issuer.issue(serial, self.name(), vec![node.ip(), self.host()])
    }

    /// A certificate in the trusted file that is not a CA.
    pub fn pinned(self) -> Certificate {
        Certificate { signs: Signs::Nothing, common_name: self.name().to_owned(), ..Certificate::root(3) }
    }

    /// The files with which a member begins.
    pub fn first_files(self, member: NodeId) -> Files {
        let own = self.issue(&self.first_ca(), 10 + 2 * u64::from(member.0) + self as u64, member);
        Files { own, trusted: vec![self.pinned(), self.first_ca()], revoked: Some(Vec::new()) }
    }
}

/// Creates the certificates of the members and of the clients.
pub fn create(world: &World, members: &[NodeId]) {
    let nobody = Authority::new(1).revoke(&[]);
    for (member, side) in members.iter().flat_map(|member| Side::BOTH.map(|side| (*member, side))) {
        let (folder, files) = (side.folder(member), side.first_files(member));
        write_identity(world, &folder, &files.own.identity());
        write_trusted(world, &folder, &files.trusted);
        world.write_file(&format!("{folder}/revoked.crl"), nobody.clone());
    }
    write_trusted(world, CLIENTS, &[Side::Client.first_ca()]);
    name_client(world, CLIENTS, Side::Client.name());
}

/// Puts a client's certificate with this common name into `folder`.
pub fn name_client(world: &World, folder: &str, common_name: &str) {
    let certificate = Side::Client.first_ca().issue(4, common_name, vec![Side::Client.host()]);
    write_identity(world, folder, &certificate.identity());
}

pub fn write_identity(world: &World, folder: &str, identity: &Identity) {
    world.write_file(&format!("{folder}/cert.pem"), bundle(&identity.chain));
    world.write_file(&format!("{folder}/key.pem"), pem("PRIVATE KEY", &identity.key).into_bytes());
}

pub fn write_trusted(world: &World, folder: &str, trusted: &[Certificate]) {
    let trusted: Vec<Vec<u8>> = trusted.iter().map(Certificate::der).collect();
    world.write_file(&format!("{folder}/ca.pem"), bundle(&trusted));
}

/// Whether the connections of this run are encrypted.
pub fn is_encrypted(world: &World) -> bool {
    world.has_file(&format!("{CLIENTS}/ca.pem"))
}

/// The settings with the certificate in the folder `own`, and the CAs in the folder `trusted`.
pub fn settings(own: &str, trusted: &str) -> TlsSettings {
    let file = |folder: &str, name: &str| FileFlag { flag: "cert-file", path: format!("{folder}/{name}") };
    TlsSettings {
        certificate: Some(CertificateFiles { certificate: file(own, "cert.pem"), key: file(own, "key.pem") }),
        trusted_ca: Some(file(trusted, "ca.pem")),
        ..TlsSettings::default()
    }
}

/// The flags that give a member its certificates.
pub fn flags(world: &World, member: NodeId) -> Vec<(&'static str, String)> {
    if !is_encrypted(world) {
        return Vec::new();
    }
    let [client, peer] = Side::BOTH.map(|side| side.folder(member));
    vec![
        ("cert-file", format!("{client}/cert.pem")),
        ("key-file", format!("{client}/key.pem")),
        ("trusted-ca-file", format!("{client}/ca.pem")),
        ("client-crl-file", format!("{client}/revoked.crl")),
        ("peer-cert-file", format!("{peer}/cert.pem")),
        ("peer-key-file", format!("{peer}/key.pem")),
        ("peer-trusted-ca-file", format!("{peer}/ca.pem")),
        ("peer-crl-file", format!("{peer}/revoked.crl")),
    ]
}

/// The network of a client on machine `node`.
pub fn client_net(world: &World, node: NodeId) -> SecureNet<SimRuntime> {
    let name = world.name(node);
    let own = if world.has_file(&format!("{name}/cert.pem")) { &name } else { CLIENTS };
    let settings = if is_encrypted(world) { settings(own, CLIENTS) } else { TlsSettings::default() };
    SecureNet::new(world.net_of(node), settings).expect("the run's own certificates")
}

/// The address of a member's port.
pub fn address(world: &World, member: NodeId, port: u16) -> String {
    let scheme = if is_encrypted(world) { "https" } else { "http" };
    format!("{scheme}://{}", member.address(port))
}
