//! Automatic certificates (`--auto-tls`, `--peer-auto-tls`).

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P521_SHA512,
};

/// A certificate for `hosts` that signs itself, and its key, both in PEM. Its fields are those of etcd's, and it is
/// valid from now for that many seconds.
pub fn self_signed(hosts: &[String], now: i64, seconds: i64) -> Result<(String, String), rcgen::Error> {
    let mut certificate = CertificateParams::new(hosts)?;
    certificate.distinguished_name.remove(DnType::CommonName);
    certificate.distinguished_name.push(DnType::OrganizationName, "etcd");
    certificate.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    certificate.key_usages =
        vec![KeyUsagePurpose::KeyEncipherment, KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::CrlSign];
    certificate.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let at = |seconds: i64| epoch + std::time::Duration::from_secs(seconds.max(0).unsigned_abs());
    (certificate.not_before, certificate.not_after) = (at(now), at(now.saturating_add(seconds)));
    let key = KeyPair::generate_for(&PKCS_ECDSA_P521_SHA512)?;
    Ok((certificate.self_signed(&key)?.pem(), key.serialize_pem()))
}
