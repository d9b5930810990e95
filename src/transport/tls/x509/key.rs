//! Public keys and the signatures on certificates.

use rustls::pki_types::{AlgorithmIdentifier, SignatureVerificationAlgorithm, alg_id};
use x509_parser::asn1_rs::{Any, Class};
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::{OID_NIST_HASH_SHA256, OID_NIST_HASH_SHA384, OID_NIST_HASH_SHA512};
use x509_parser::signature_algorithm::SignatureAlgorithm;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::decode::{sequence, whole};

/// The mask generation function of RSA-PSS, 1.2.840.113549.1.1.8.
const MGF1: [u8; 9] = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 8];

/// Acceptable algorithms. Those of rustls exclude MD5, SHA-1 and RSA keys below 2048 bits.
pub type Algorithms = [&'static dyn SignatureVerificationAlgorithm];

/// The key of a certificate's subject.
#[derive(Debug)]
pub struct PublicKey {
    /// The whole SubjectPublicKeyInfo.
    pub der: Vec<u8>,
    algorithm: Vec<u8>,
    bits: Vec<u8>,
}

impl PublicKey {
    pub(super) fn parse(info: &SubjectPublicKeyInfo<'_>) -> Option<PublicKey> {
        let algorithm = sequence(&whole(info.raw)?)?.first()?.data.to_vec();
        let key = &info.subject_public_key;
        (key.unused_bits == 0).then(|| PublicKey {
            der: info.raw.to_vec(),
            algorithm,
            bits: key.data.to_vec(),
        })
    }

    /// Whether this key has made `signature`.
    pub fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        algorithm.public_key_alg_id().as_ref() == self.algorithm
            && algorithm.verify_signature(&self.bits, message, signature).is_ok()
    }
}

/// The signature of a certificate's issuer.
#[derive(Debug)]
pub struct Signature {
    message: Vec<u8>,
    algorithm: Vec<u8>,
    bits: Vec<u8>,
}

impl Signature {
    /// `None` unless the signed part names the same algorithm as the envelope.
    pub(super) fn parse(certificate: &X509Certificate<'_>, signed_algorithm: &Any<'_>) -> Option<Signature> {
        let [_, algorithm, bits]: [Any<'_>; 3] = sequence(&whole(certificate.as_raw())?)?.try_into().ok()?;
        if sequence(&algorithm).is_none() || bits.class() != Class::Universal {
            return None;
        }
        let (signed, value) = (&certificate.tbs_certificate, &certificate.signature_value);
        (signed_algorithm.data == algorithm.data && value.unused_bits == 0).then(|| Signature {
            message: signed.as_ref().to_vec(),
            algorithm: canonical_pss(certificate).as_deref().unwrap_or(algorithm.data).to_vec(),
            bits: value.data.to_vec(),
        })
    }

    /// Whether `key` has made it. `None` if its algorithm is not among `algorithms`.
    pub fn is_by(&self, key: &PublicKey, algorithms: &Algorithms) -> Option<bool> {
        let mut named =
            algorithms.iter().filter(|one| one.signature_alg_id().as_ref() == self.algorithm).peekable();
        named.peek()?;
        Some(named.any(|one| key.has_signed(*one, &self.message, &self.bits)))
    }
}

/// The parameters of RSA-PSS have several encodings, of which rustls knows one.
fn canonical_pss(certificate: &X509Certificate<'_>) -> Option<AlgorithmIdentifier> {
    let Ok(SignatureAlgorithm::RSASSA_PSS(pss)) = (&certificate.signature_algorithm).try_into() else {
        return None;
    };
    let (hash, canonical) = match pss.salt_length() {
        32 => (OID_NIST_HASH_SHA256, alg_id::RSA_PSS_SHA256),
        48 => (OID_NIST_HASH_SHA384, alg_id::RSA_PSS_SHA384),
        64 => (OID_NIST_HASH_SHA512, alg_id::RSA_PSS_SHA512),
        _ => return None,
    };
    let mask = pss.mask_gen_algorithm().ok()?;
    let has_one_hash = *pss.hash_algorithm_oid() == hash && mask.hash == hash;
    (has_one_hash && mask.mgf.as_bytes() == MGF1 && pss.trailer_field() == 1).then_some(canonical)
}
