//! Handshakes over real sockets, and the files of certificates.

mod chains;
mod files;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use etched_testkit::certificates::{Authority, Issued};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::x509::Certificate;
use super::{CertificateFiles, FileFlag, SecureNet, SecureStream, TlsSettings, TlsVersion, self_signed};
use crate::os::{OsNet, OsRuntime};
use crate::runtime::{Listener, Net, Runtime, Stream, timeout};

/// The certificates of one side, in a folder of its own.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Folder {
        let path = std::env::temp_dir().join(format!("etched-tls-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a folder");
        Folder(path)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> FileFlag {
        let path = self.0.join(name);
        std::fs::write(&path, content).expect("a file");
        FileFlag { flag: "a-flag", path: path.display().to_string() }
    }

    fn issued(&self, name: &str, issued: &Issued) -> Option<CertificateFiles> {
        let certificate = self.write(&format!("{name}.pem"), &issued.certificate);
        Some(CertificateFiles { certificate, key: self.write(&format!("{name}.key"), &issued.key) })
    }

    /// A side with this certificate that trusts `authority` and needs certificates.
    fn settings(&self, name: &str, issued: &Issued, authority: &Authority) -> TlsSettings {
        TlsSettings {
            certificate: self.issued(name, issued),
            trusted_ca: Some(self.write(&format!("{name}.ca"), &authority.certificate)),
            client_cert_auth: true,
            checks_address: true,
            ..TlsSettings::default()
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    use base64::Engine as _;
    let lines: Vec<_> =
        der.chunks(48).map(|line| base64::engine::general_purpose::STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let limited = async { timeout::<OsRuntime, _>(Duration::from_secs(60), future).await };
    runtime.block_on(limited).expect("the test ends in time")
}

fn net(settings: TlsSettings) -> SecureNet<OsRuntime> {
    SecureNet::new(OsNet, settings).expect("usable files")
}

type Outcome = (io::Result<Option<Arc<str>>>, io::Result<[u8; 4]>);

/// Connects `client` to `server`. Returns the user that the server sees, and what it then sends to the client.
async fn connect(server: &SecureNet<OsRuntime>, client: &SecureNet<OsRuntime>) -> Outcome {
    let mut listener = server.listen("https://127.0.0.1:0").await.expect("a port");
    let address = format!("https://{}", listener.local_address());
    let accepted = async {
        let mut stream = listener.accept().await?;
        stream.establish().await?;
        stream.write_all(b"ping").await?;
        stream.flush().await?;
        Ok(stream.user_name())
    };
    let dialled = async {
        let mut stream: SecureStream<OsRuntime> = client.dial(&address).await?;
        let mut received = [0; 4];
        stream.read_exact(&mut received).await.map(|_| received)
    };
    futures_util::future::join(accepted, dialled).await
}

fn refusal(outcome: Outcome) -> String {
    let (accepted, received) = outcome;
    assert!(received.is_err(), "the client is served");
    accepted.expect_err("the server refuses").to_string()
}

#[test]
fn both_sides_know_each_other_by_certificate() {
    let (folder, mut authority) = (Folder::new("mutual"), Authority::new(1));
    let settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
    let server = net(settings.clone());
    let alice = folder.settings("alice", &authority.issue("alice", &[]), &authority);
    block_on(async {
        let (user, received) = connect(&server, &net(alice.clone())).await;
        assert_eq!(
            (user.expect("accepted").as_deref(), received.expect("served")),
            (Some("alice"), *b"ping")
        );
        for versions in [(TlsVersion::Tls12, TlsVersion::Tls12), (TlsVersion::Tls13, TlsVersion::Tls13)] {
            let (user, _) = connect(&server, &net(TlsSettings { versions, ..alice.clone() })).await;
            assert_eq!(user.expect("accepted").as_deref(), Some("alice"), "{versions:?}");
        }
        let anonymous = TlsSettings { certificate: None, ..alice.clone() };
        assert!(refusal(connect(&server, &net(anonymous)).await).contains("no certificate"));
        let mut other = Authority::new(2);
        let foreign = TlsSettings {
            certificate: folder.issued("foreign", &other.issue("alice", &[])),
            ..alice.clone()
        };
        assert!(refusal(connect(&server, &net(foreign)).await).contains("is an unknown CA"));
        let elsewhere = folder.settings("elsewhere", &authority.issue("alice", &["127.0.0.2"]), &authority);
        assert!(refusal(connect(&server, &net(elsewhere)).await).contains("not for 127.0.0.1"));
        let named = TlsSettings { allowed_names: vec!["bob".into()], ..settings.clone() };
        assert!(refusal(connect(&net(named), &net(alice.clone())).await).contains("none of the allowed"));
        let hosts = TlsSettings { allowed_hosts: vec!["bob".into()], ..settings };
        assert!(refusal(connect(&net(hosts), &net(alice)).await).contains("none of the allowed"));
    });
}

#[test]
fn clients_refuse_servers_that_they_do_not_trust() {
    let (folder, mut authority) = (Folder::new("server"), Authority::new(3));
    let alice = folder.settings("alice", &authority.issue("alice", &[]), &authority);
    let wrong_host = folder.settings("host", &authority.issue("server", &["127.0.0.2"]), &authority);
    let mut other = Authority::new(4);
    let unknown = folder.issued("unknown", &other.issue("server", &["127.0.0.1"]));
    let unknown = TlsSettings { certificate: unknown, ..wrong_host.clone() };
    block_on(async {
        for (settings, fault) in [(wrong_host, "not valid for name"), (unknown, "is an unknown CA")] {
            let (_, received) = connect(&net(settings), &net(alice.clone())).await;
            let error = received.expect_err("refused").to_string();
            assert!(error.contains(fault), "{error}");
        }
    });
}

#[test]
fn files_are_read_again_for_each_handshake() {
    let (folder, mut authority) = (Folder::new("rotation"), Authority::new(5));
    let (first, second) = (authority.issue("alice", &[]), authority.issue("alice", &[]));
    let mut settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
    settings.revocation_list = Some(folder.write("list", authority.revoke(&[])));
    let (server, client) = (net(settings), net(folder.settings("alice", &first, &authority)));
    block_on(async {
        assert!(connect(&server, &client).await.1.is_ok());
        folder.write("list", authority.revoke(&[first.serial]));
        assert!(refusal(connect(&server, &client).await).contains("is revoked"));
        folder.write("alice.pem", &second.certificate);
        assert!(
            refusal(connect(&server, &client).await).contains("is revoked"),
            "the key is still the first one"
        );
        folder.write("alice.key", &second.key);
        assert!(connect(&server, &client).await.1.is_ok());
        let next = Authority::new(6);
        folder.write("server.ca", &next.certificate);
        assert!(refusal(connect(&server, &client).await).contains("is an unknown CA"));
    });
}

#[test]
fn a_revoked_server_is_not_dialled() {
    let (folder, mut authority) = (Folder::new("revoked-server"), Authority::new(11));
    let issued = authority.issue("server", &["127.0.0.1"]);
    let mut settings = folder.settings("alice", &authority.issue("alice", &[]), &authority);
    settings.revocation_list = Some(folder.write("list", authority.revoke(&[issued.serial])));
    let (server, client) = (net(folder.settings("server", &issued, &authority)), net(settings));
    for (list, fault) in [(None, "is revoked"), (Some("unreadable"), "no DER or PEM CRL")] {
        list.into_iter().for_each(|list| drop(folder.write("list", list)));
        let error = block_on(connect(&server, &client)).1.expect_err("refused").to_string();
        assert!(error.contains(fault), "{error}");
    }
}

#[test]
fn a_member_with_only_https_dials_no_plain_url() {
    block_on(async {
        let listener = OsNet.listen("127.0.0.1:0").await.expect("a port");
        let strict = net(TlsSettings { dials_only_tls: true, ..TlsSettings::default() });
        let error = strict.dial(&listener.local_address()).await.err().expect("refused").to_string();
        assert!(error.contains("is not encrypted"), "{error}");
    });
}

#[test]
fn named_suites_of_tls_1_3_exclude_its_others() {
    let (folder, mut authority) = (Folder::new("tls13-suites"), Authority::new(1));
    let issued = authority.issue("member", &["127.0.0.1"]);
    let with = |suite: &str| {
        net(TlsSettings {
            cipher_suites: vec![suite.to_owned()],
            ..folder.settings("member", &issued, &authority)
        })
    };
    let (weak, strong) = ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384");
    assert!(block_on(connect(&with(strong), &with(strong))).1.is_ok());
    assert!(block_on(connect(&with(strong), &with(weak))).1.is_err());
}

#[test]
fn a_pinned_certificate_cannot_issue_others() {
    let (folder, mut authority, mut pinned) =
        (Folder::new("pinned"), Authority::new(1), Authority::not_a_ca(3));
    let settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
    folder.write("server.ca", format!("{}{}", authority.certificate, pinned.certificate));
    let forged = net(folder.settings("root", &pinned.issue("root", &[]), &authority));
    assert!(refusal(block_on(connect(&net(settings), &forged))).contains("is not a CA"));
}

#[test]
fn a_plain_client_is_refused() {
    let (folder, mut authority) = (Folder::new("plain"), Authority::new(7));
    let server = net(folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority));
    block_on(async {
        let mut listener = server.listen("https://127.0.0.1:0").await.expect("a port");
        let mut plain = OsNet.dial(&listener.local_address()).await.expect("a connection");
        plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.expect("sent");
        let mut accepted = listener.accept().await.expect("accepted");
        assert!(accepted.establish().await.is_err());
        drop(accepted);
        let mut answer = Vec::new();
        let _ = plain.read_to_end(&mut answer).await;
        assert!(answer.len() < 10, "an alert at most");
        let encrypted = net(TlsSettings::default()).listen("https://127.0.0.1:0").await;
        assert!(encrypted.is_err(), "https needs a certificate");
    });
}

#[test]
fn a_port_can_have_both_schemes() {
    let (folder, mut authority) = (Folder::new("both"), Authority::new(10));
    let settings = folder.settings("server", &authority.issue("server", &["127.0.0.1"]), &authority);
    let client = net(folder.settings("alice", &authority.issue("alice", &[]), &authority));
    block_on(async {
        let mut listener = net(settings).listen("https+http://127.0.0.1:0").await.expect("a port");
        for (scheme, user) in [("https", Some("alice")), ("http", None)] {
            let address = format!("{scheme}://{}", listener.local_address());
            let dialled = async {
                let mut stream = client.dial(&address).await.expect("a connection");
                stream.write_all(b"PRI").await.expect("sent");
                stream.flush().await.expect("sent");
                let mut received = [0; 4];
                stream.read_exact(&mut received).await.map(|_| received).expect("an answer")
            };
            let accepted = async {
                let mut stream = listener.accept().await.expect("accepted");
                stream.establish().await.expect("established");
                let mut received = [0; 3];
                stream.read_exact(&mut received).await.expect("received");
                stream.write_all(b"pong").await.expect("sent");
                stream.flush().await.expect("sent");
                (stream.user_name(), received)
            };
            let ((seen, sent), answer) = futures_util::future::join(accepted, dialled).await;
            assert_eq!((seen.as_deref(), &sent, &answer), (user, b"PRI", b"pong"), "{scheme}");
        }
    });
}

/// etcd's automatic certificates are their own authority.
#[test]
fn a_certificate_that_signs_itself_is_accepted_by_who_trusts_it() {
    let folder = Folder::new("self");
    let now = i64::try_from(OsRuntime::wall_time().0 / 1_000_000_000).expect("a time");
    let (certificate, key) = self_signed(&["127.0.0.1".to_owned()], now, 1000).expect("a certificate");
    let issued = Issued { certificate: certificate.clone(), key, serial: 0 };
    let files = folder.issued("self", &issued);
    let server = TlsSettings { certificate: files, accepts_any_server: true, ..TlsSettings::default() };
    let client = TlsSettings { trusted_ca: Some(folder.write("ca", certificate)), ..TlsSettings::default() };
    block_on(async {
        assert!(connect(&net(server.clone()), &net(client)).await.1.is_ok());
        assert!(connect(&net(server.clone()), &net(server)).await.1.is_ok(), "members accept any");
    });
}

#[test]
fn errors_name_the_flag_the_file_and_the_fault() {
    let (folder, mut authority) = (Folder::new("errors"), Authority::new(8));
    let (one, two) = (authority.issue("one", &[]), authority.issue("two", &[]));
    let good = folder.settings("good", &one, &authority);
    let swapped = Issued { key: two.key, ..one.clone() };
    let missing = FileFlag { flag: "a-flag", path: "/nowhere".to_owned() };
    let cases = [
        (TlsSettings { certificate: folder.issued("swapped", &swapped), ..good.clone() }, "does not match"),
        (
            TlsSettings { trusted_ca: Some(missing), ..good.clone() },
            "--a-flag /nowhere: the file does not exist",
        ),
        (TlsSettings { trusted_ca: Some(folder.write("empty", "")), ..good.clone() }, "no certificate found"),
        (TlsSettings { revocation_list: Some(folder.write("list", "x")), ..good }, "no DER or PEM CRL"),
    ];
    for (settings, fault) in cases {
        let error = SecureNet::<OsRuntime>::new(OsNet, settings).err().expect(fault).to_string();
        assert!(error.contains(fault) && error.contains("--a-flag"), "{error}");
    }
}

#[test]
fn fields_of_certificates() {
    use rustls::pki_types::{CertificateDer, pem::PemObject};
    let mut authority = Authority::new(9);
    let issued = authority.issue_until("alice", &["a.example", "::1", "10.0.0.1"], 2050);
    let der = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).expect("PEM");
    let parsed = Certificate::parse(&der).expect("valid");
    assert_eq!(parsed.to_string(), "certificate 'CN=alice' (serial 0x2)");
    assert_eq!(parsed.validity.1, 2_524_608_000);
    assert_eq!(parsed.alt_names().dns_names, ["a.example"]);
    assert_eq!(
        parsed.alt_names().addresses,
        ["::1", "10.0.0.1"].map(|ip| ip.parse::<std::net::IpAddr>().expect("an address"))
    );
    for length in 0..der.len() {
        assert!(Certificate::parse(&der[..length]).is_err());
    }
}

/// The bytes of a handshake between two processes whose randomness and time are those of `Memory`.
fn flights() -> Vec<Vec<u8>> {
    use std::marker::PhantomData;

    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};

    use super::provider::{FromRuntime, client_provider, for_client, provider};
    use super::verify::{Conditions, Verifier};
    use crate::runtime::memory::Memory;

    let mut authority = Authority::new(40);
    let issued = authority.issue("server", &["127.0.0.1"]);
    let pem = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("PEM");
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).expect("PEM");
    let provider = Arc::new(provider::<Memory>(&TlsSettings::default()));
    let clock = Arc::new(FromRuntime::<Memory>(PhantomData));
    let conditions = Conditions { accepts_any_server: true, ..Conditions::default() };
    let any_server = Verifier::new(conditions, provider.signature_verification_algorithms);
    let of_client = Arc::new(client_provider::<Memory>(&TlsSettings::default()));
    let client = rustls::ClientConfig::builder_with_details(of_client, clock.clone())
        .with_protocol_versions(rustls::ALL_VERSIONS)
        .expect("versions")
        .dangerous()
        .with_custom_certificate_verifier(any_server)
        .with_no_client_auth();
    let host = ServerName::try_from("127.0.0.1").expect("a name");
    let mut client = rustls::ClientConnection::new(client.into(), host).expect("a client");
    let mut sent = Vec::new();
    client.write_tls(&mut sent).expect("written");
    let provider = Arc::new(for_client(&provider, &super::client_hello::groups(&sent)));
    let server = rustls::ServerConfig::builder_with_details(provider, clock)
        .with_protocol_versions(rustls::ALL_VERSIONS)
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![pem(&issued.certificate)], key)
        .expect("a certificate");
    let mut server = rustls::ServerConnection::new(server.into()).expect("a server");
    let mut flights = Vec::new();
    while client.is_handshaking() || server.is_handshaking() {
        while client.wants_write() {
            client.write_tls(&mut sent).expect("written");
        }
        server.read_tls(&mut &sent[..]).expect("read");
        server.process_new_packets().expect("valid");
        flights.push(std::mem::take(&mut sent));
        while server.wants_write() {
            server.write_tls(&mut sent).expect("written");
        }
        client.read_tls(&mut &sent[..]).expect("read");
        client.process_new_packets().expect("valid");
        flights.push(std::mem::take(&mut sent));
    }
    flights
}

#[test]
fn a_handshake_repeats() {
    let (first, second) = (flights(), flights());
    let lengths: Vec<usize> = first.iter().map(Vec::len).collect();
    assert_eq!(lengths.len(), 4, "the server takes the client's first key");
    for (number, (one, other)) in first.iter().zip(&second).enumerate() {
        let difference = one.iter().zip(other).position(|(one, other)| one != other);
        assert_eq!(difference, None, "message {number} of {lengths:?}");
    }
}
