//! A certificate authority for tests. Its keys and signatures follow from a number, so a simulated handshake is the same
//! in each run.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer, KeyIdMethod,
    KeyPair, KeyUsagePurpose, PKCS_ED25519, RevokedCertParams, SerialNumber, date_time_ymd,
};

/// A key of Ed25519 in PKCS #8, before its 32 secret bytes.
const ED25519_HEAD: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];

/// See the head of this file.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// Its certificate in PEM.
    pub certificate: String,
    number: u64,
    issued: u64,
}

/// A certificate with its key, both in PEM.
#[derive(Clone, Debug)]
pub struct Issued {
    pub certificate: String,
    pub key: String,
    pub serial: u64,
}

fn key(authority: u64, number: u64) -> KeyPair {
    let mut secret = [7; 32];
    secret[..8].copy_from_slice(&authority.to_le_bytes());
    secret[8..16].copy_from_slice(&number.to_le_bytes());
    let der = [&ED25519_HEAD[..], &secret].concat();
    KeyPair::from_pkcs8_der_and_sign_algo(&der.as_slice().into(), &PKCS_ED25519).expect("a key")
}

impl Authority {
    /// The authority with this number.
    pub fn new(number: u64) -> Authority {
        Authority::marked(number, IsCa::Ca(BasicConstraints::Unconstrained))
    }

    /// An issuer whose own certificate says `CA:FALSE`. Nobody may accept what it signs.
    pub fn not_a_ca(number: u64) -> Authority {
        Authority::marked(number, IsCa::ExplicitNoCa)
    }

    fn marked(number: u64, is_ca: IsCa) -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, format!("authority {number}"));
        params.is_ca = is_ca;
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.serial_number = Some(SerialNumber::from(1));
        let key = key(number, 0);
        let certificate = params.self_signed(&key).expect("a certificate").pem();
        Authority { issuer: Issuer::new(params, key), certificate, number, issued: 1 }
    }

    /// A certificate for a user or member called `common_name` on `hosts` (names or IP addresses).
    pub fn issue(&mut self, common_name: &str, hosts: &[&str]) -> Issued {
        self.issue_until(common_name, hosts, 4000)
    }

    /// Like [`Authority::issue`]. The serial number decides the key.
    pub fn issue_numbered(&mut self, serial: u64, common_name: &str, hosts: &[&str]) -> Issued {
        self.issued = serial - 1;
        self.issue(common_name, hosts)
    }

    /// Like [`Authority::issue`]. The certificate expires when the year begins.
    pub fn issue_until(&mut self, common_name: &str, hosts: &[&str], year: i32) -> Issued {
        self.issued += 1;
        let hosts: Vec<String> = hosts.iter().map(|host| host.to_string()).collect();
        let mut params = CertificateParams::new(hosts).expect("hosts");
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.serial_number = Some(SerialNumber::from(self.issued));
        params.not_after = date_time_ymd(year, 1, 1);
        let key = key(self.number, self.issued);
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate").pem();
        Issued { certificate, key: key.serialize_pem(), serial: self.issued }
    }

    /// A revocation list of the certificates with these serial numbers, in DER.
    pub fn revoke(&self, serials: &[u64]) -> Vec<u8> {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: date_time_ymd(2025, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2025, 1, 1),
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).expect("a list").der().to_vec()
    }
}
