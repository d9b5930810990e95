//! Certificate chains against the verdicts of Go's `crypto/x509`, which `tests/certificates/run` records.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use serde_json::Value;

use super::*;
use crate::transport::tls::verify::{Conditions, Trust, Verifier};
use crate::transport::tls::x509::Pool;

const TABLE: &str = include_str!("../../../../tests/certificates/chains.txt");
/// The start of 2030, the time of Go's verdicts.
const NOW: u64 = 1_893_456_000;
/// Go accepts these chains. Etched refuses them as insecure (docs/reference/differences.md).
const STRICTER: [&str; 5] = [
    "version 1 anchor with CA:FALSE",
    "signed by pinned: version 1",
    "signed by pinned: version 2",
    "signature: RSA-1024",
    "signature: P-224",
];

#[derive(Clone)]
struct Case {
    about: String,
    trusted: Vec<CertificateDer<'static>>,
    presented: Vec<CertificateDer<'static>>,
    key: String,
    host: String,
    /// The common name, if a client with this chain is accepted.
    client: Option<String>,
    /// Whether the server `host` with this chain is accepted.
    server: bool,
}

fn cases(table: &str) -> Vec<Case> {
    let lines = |kind: &'static str| table.lines().filter_map(move |line| line.strip_prefix(kind));
    let decoded = |kind| lines(kind).map(|text| STANDARD.decode(text).expect("base64")).collect::<Vec<_>>();
    let (certificates, key) = (decoded("certificate "), pem("PRIVATE KEY", &decoded("key ")[0]));
    let case = |line| {
        let case: Value = serde_json::from_str(line).expect("JSON");
        let text = |field: &str| case[field].as_str().map(str::to_owned);
        let certificate =
            |number: &Value| certificates[number.as_u64().expect("a number") as usize].clone().into();
        let list = |field: &str| case[field].as_array().expect("a list").iter().map(certificate).collect();
        let is_secure = !STRICTER.iter().any(|about| case["about"] == *about);
        Case {
            about: text("about").expect("a name"),
            trusted: list("trusted"),
            presented: list("presented"),
            key: key.clone(),
            host: text("host").expect("a host"),
            client: text("client").filter(|_| is_secure),
            server: case["server"] == true && is_secure,
        }
    };
    lines("case ").map(case).collect()
}

fn case(about: &str) -> Case {
    cases(TABLE).into_iter().find(|case| case.about == about).expect(about)
}

fn bundle(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|der| pem("CERTIFICATE", der)).collect()
}

impl Case {
    fn verifier(&self) -> Arc<Verifier> {
        let trusted = Arc::new(Pool::read(bundle(&self.trusted).as_bytes()).0);
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        Verifier::new(
            Conditions {
                trust: Trust { trusted, ..Trust::default() },
                host: self.host.clone(),
                ..Conditions::default()
            },
            algorithms,
        )
    }

    /// The common name, or the reason for the refusal.
    fn as_client(&self, now: u64) -> Result<String, String> {
        let (verifier, now) = (self.verifier(), UnixTime::since_unix_epoch(Duration::from_secs(now)));
        match verifier.verify_client_cert(&self.presented[0], &self.presented[1..], now) {
            Ok(_) => Ok(Certificate::parse(&self.presented[0]).expect("verified").subject.common_name),
            Err(error) => Err(verifier.explain(io::Error::other(error)).to_string()),
        }
    }

    fn is_valid_server(&self) -> bool {
        let host = ServerName::try_from(self.host.as_str()).expect("a host");
        let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW));
        self.verifier().verify_server_cert(&self.presented[0], &self.presented[1..], &host, &[], now).is_ok()
    }

    /// A side that presents the chain and accepts anybody, and a side that verifies it. `None` if one does not start.
    fn sides(&self, folder: &Folder, version: TlsVersion) -> Option<[SecureNet<OsRuntime>; 2]> {
        let chain = Issued { certificate: bundle(&self.presented), key: self.key.clone(), serial: 0 };
        let certificate = folder.issued("chain", &chain);
        let both = TlsSettings { certificate, versions: (version, version), ..TlsSettings::default() };
        let trusted_ca = Some(folder.write("trusted", bundle(&self.trusted)));
        let verifying = TlsSettings { trusted_ca, client_cert_auth: true, ..both.clone() };
        let presenting = TlsSettings { accepts_any_server: true, ..both };
        Some([SecureNet::new(OsNet, presenting).ok()?, SecureNet::new(OsNet, verifying).ok()?])
    }
}

#[test]
fn verdicts_are_those_of_go() {
    let other = std::env::var("ETCHED_CHAINS").map(|path| std::fs::read_to_string(path).expect("a table"));
    let cases = cases(other.as_deref().unwrap_or(TABLE));
    assert!(!cases.is_empty());
    let mut differences = Vec::new();
    for case in cases {
        let (client, server) = (case.as_client(NOW), case.is_valid_server());
        if (client.as_ref().ok(), server) != (case.client.as_ref(), case.server) {
            differences.push(format!(
                "{}: {client:?}, {server}; Go: {:?}, {}",
                case.about, case.client, case.server
            ));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn handshakes_follow_the_verdicts_in_both_directions() {
    let folder = Folder::new("chains");
    for case in cases(TABLE).iter().filter(|case| case.host == "127.0.0.1") {
        for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
            let outcome = case.sides(&folder, version).map(|[presenting, verifying]| {
                let user = block_on(connect(&verifying, &presenting)).0.ok();
                let is_served = block_on(connect(&presenting, &verifying)).1.is_ok();
                (user.map(|user| user.unwrap_or_default().to_string()), is_served)
            });
            assert_eq!(
                outcome.unwrap_or_default(),
                (case.client.clone(), case.server),
                "{} in {version:?}",
                case.about
            );
        }
    }
}

#[test]
fn a_refusal_names_the_certificate_and_the_reason() {
    for (about, reason) in [
        (
            "signed by pinned: CA:FALSE",
            "'CN=root' (serial 0x1) is not trusted: certificate 'CN=leaf' (serial 0x1) is not a CA",
        ),
        ("anchor: expired", "'CN=anchor' (serial 0x1) expired on Jan  1 00:00:00 2010"),
        ("anchor: serverAuth", "'CN=anchor' (serial 0x1) lacks the extended key usage clientAuth"),
        ("anchor: other network", "do not allow '127.0.0.1'"),
        ("intermediate: digitalSignature", "'CN=middle0' (serial 0x1) lacks the key usage keyCertSign"),
        ("leaf: unknown critical extension", "critical extension 1.2.3"),
        ("missing intermediate", "'CN=middle0' is an unknown CA"),
        ("signature: RSA with SHA-1", "insecure"),
        ("13 intermediates of one name", "100 signature checks"),
    ] {
        let refusal = case(about).as_client(NOW).expect_err(about);
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn validity_includes_its_first_and_last_second() {
    for case in ["anchor: expired", "leaf: version 1, expired"].map(case) {
        let (first, last) = (946_684_800, 1_262_304_000);
        assert_eq!(
            [first - 1, first, last, last + 1].map(|now| case.as_client(now).is_ok()),
            [false, true, true, false]
        );
    }
}

#[test]
fn a_chain_with_a_changed_byte_is_refused() {
    for case in [
        "leaf: version 1",
        "leaf: own network",
        "leaf: keyCertSign",
        "policy 1 mapped: 2",
        "signature: RSA-PSS",
    ]
    .map(case)
    {
        for (which, original) in case.presented.iter().enumerate() {
            for (at, bits) in (0..original.len()).flat_map(|at| [(at, 1), (at, 0x20), (at, 0x80)]) {
                let (mut changed, mut der) = (case.clone(), original.to_vec());
                der[at] ^= bits;
                changed.presented[which] = der.into();
                assert!(changed.as_client(NOW).is_err(), "{}: byte {at} of certificate {which}", case.about);
            }
        }
    }
}

#[test]
fn a_certificate_is_of_no_use_without_its_key() {
    use rustls::pki_types::PrivateKeyDer;
    use rustls::pki_types::pem::PemObject;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};

    let (folder, case) = (Folder::new("possession"), case("leaf: nothing special"));
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let key =
        PrivateKeyDer::from_pem_slice(Authority::new(1).issue("other", &[]).key.as_bytes()).expect("PEM");
    let key = provider.key_provider.load_private_key(key).expect("a key");
    let config = rustls::ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("versions")
        .dangerous()
        .with_custom_certificate_verifier(case.verifier())
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(
            case.presented.clone(),
            key,
        ))));
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    for version in [TlsVersion::Tls12, TlsVersion::Tls13] {
        let [_, server] = case.sides(&folder, version).expect("usable files");
        block_on(async {
            let mut listener = server.listen("https://127.0.0.1:0").await.expect("a port");
            let stream = OsNet.dial(&listener.local_address()).await.expect("a connection");
            let dialled = connector.connect("127.0.0.1".try_into().expect("a host"), stream);
            let accepted = async { listener.accept().await?.establish().await };
            let error = futures_util::future::join(accepted, dialled).await.0.expect_err("refused");
            assert!(error.to_string().contains("did not sign the handshake"), "{error}");
        });
    }
}
