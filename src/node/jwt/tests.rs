//! Signed tokens: algorithms, claims, keys and refusals.

use std::path::PathBuf;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, ECDSA_P521_SHA512_FIXED_SIGNING,
    EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair, RsaKeyPair,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;
use crate::os::OsRuntime;

/// Files that end with the test.
struct Files(PathBuf);

impl Files {
    fn new(name: &str) -> Files {
        let path = std::env::temp_dir().join(format!("etched-jwt-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).expect("created");
        Files(path)
    }

    fn write(&self, name: &str, content: &[u8]) -> Option<String> {
        let path = self.0.join(name);
        std::fs::write(&path, content).expect("written");
        Some(path.display().to_string())
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der)).into_bytes()
}

/// A private key and its public half in PEM, for a method.
fn key_pair(method: &str) -> (Vec<u8>, Vec<u8>) {
    let ecdsa = |algorithm: &'static EcdsaSigningAlgorithm| {
        let pair = EcdsaKeyPair::generate(algorithm).expect("generated");
        let public = pair.public_key().as_der().expect("encoded").as_ref().to_vec();
        (pair.to_pkcs8v1().expect("encoded").as_ref().to_vec(), public)
    };
    let (private, public) = match method {
        "ES256" => ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING),
        "ES384" => ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING),
        "ES512" => ecdsa(&ECDSA_P521_SHA512_FIXED_SIGNING),
        "EdDSA" => {
            let pair = Ed25519KeyPair::generate().expect("generated");
            let public = pair.public_key().as_der().expect("encoded").as_ref().to_vec();
            (pair.to_pkcs8v1().expect("encoded").as_ref().to_vec(), public)
        }
        _ => {
            let pair = RsaKeyPair::generate(KeySize::Rsa2048).expect("generated");
            let public = pair.public_key().as_der().expect("encoded").as_ref().to_vec();
            (pair.as_der().expect("encoded").as_ref().to_vec(), public)
        }
    };
    (pem("PRIVATE KEY", &private), pem("PUBLIC KEY", &public))
}

fn settings(method: &str, private_key: Option<String>, public_key: Option<String>) -> JwtSettings {
    let sign_method = SignMethod::find(method).expect("known");
    JwtSettings { sign_method, public_key, private_key, ttl_seconds: 60 }
}

fn ann() -> Claims {
    Claims { user: "ann".into(), auth_revision: 7 }
}

/// etcd:A15.
#[test]
fn every_method_signs_and_verifies() {
    let files = Files::new("methods");
    let rsa = key_pair("RS256");
    for method in "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA".split(' ') {
        let (private, public) = if method.starts_with('E') { key_pair(method) } else { rsa.clone() };
        let (private, public) = (files.write("key", &private), files.write("key.pub", &public));
        let signer = Jwt::<OsRuntime>::open(settings(method, private, None)).expect(method);
        let verifier = Jwt::<OsRuntime>::open(settings(method, None, public)).expect(method);
        let token = signer.sign(&ann()).expect(method);
        assert_eq!(signer.verify(&token), Some(ann()), "{method}");
        assert_eq!(verifier.verify(&token), Some(ann()), "{method}");
        assert_eq!(verifier.sign(&ann()), None, "{method}: there is no private key");
        let (signed, signature) = token.rsplit_once('.').expect("three parts");
        let forged = signed.replacen('e', "f", 1);
        assert_eq!(verifier.verify(&format!("{forged}.{signature}")), None, "{method}");
    }
}

/// As a library of another language made it.
#[test]
fn reads_tokens_of_others() {
    let files = Files::new("others");
    let jwt = Jwt::<OsRuntime>::open(settings("HS256", files.write("secret", b"shared secret\n"), None));
    let jwt = jwt.expect("valid");
    // Claims: {"username": "ann", "revision": 7, "exp": 4102444800}.
    let token = "eyJ0eXAiOiAiSldUIiwgImFsZyI6ICJIUzI1NiJ9.eyJ1c2VybmFtZSI6ICJhbm4iLCAicmV2aXNpb24iOiA3LCAiZXhwIjogNDEwMjQ0NDgwMH0.T2Aq_Os9AnQue-UJ69UrL4HmLLNbankFYUihS1YMf0E";
    assert_eq!(jwt.verify(token), Some(ann()));
    // The same with the algorithm "none" and without a signature.
    let unsigned =
        "eyJhbGciOiAibm9uZSJ9.eyJ1c2VybmFtZSI6ICJhbm4iLCAicmV2aXNpb24iOiA3LCAiZXhwIjogNDEwMjQ0NDgwMH0.";
    for bad in [unsigned, "", ".", "..", "a.b.c", &token[1..], &token[..token.len() - 2]] {
        assert_eq!(jwt.verify(bad), None, "{bad}");
    }
}

#[test]
fn tokens_expire() {
    let key = Key::Shared(aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, b"secret"));
    let method = SignMethod::find("HS256").expect("known");
    let token = token::sign(method, &key, &ann(), 100).expect("signed");
    assert_eq!(token::verify(method, &key, &token, 99), Some(ann()));
    assert_eq!(token::verify(method, &key, &token, 100), None);
    let other = SignMethod::find("HS512").expect("known");
    assert_eq!(token::verify(other, &key, &token, 99), None, "the method is not the token's choice");
}

#[test]
fn unusable_keys_are_named() {
    let files = Files::new("unusable");
    let ((private, _), (_, other_public)) = (key_pair("ES256"), key_pair("ES256"));
    let (private, other_public) = (files.write("key", &private), files.write("other.pub", &other_public));
    let empty = files.write("empty", b"");
    let cases = [
        (settings("ES384", private.clone(), None), "priv-key=", "needs a P-384 key"),
        (settings("RS256", private.clone(), None), "priv-key=", "needs an RSA key"),
        (settings("ES256", private, other_public), "pub-key=", "does not match priv-key"),
        (settings("HS256", empty.clone(), None), "priv-key=", "is empty"),
        (settings("ES256", empty, None), "priv-key=", "no unencrypted PEM private key"),
        (settings("ES256", Some("/missing".into()), None), "priv-key=/missing", "cannot read the file"),
    ];
    for (settings, file, fault) in cases {
        let error = Jwt::<OsRuntime>::open(settings).err().expect(fault);
        assert!(
            error.starts_with("--auth-token: ") && error.contains(file) && error.contains(fault),
            "{error}"
        );
    }
}

#[test]
fn a_changed_key_replaces_the_old_one() {
    let files = Files::new("changed");
    let path = files.write("secret", b"one");
    let jwt = Jwt::<OsRuntime>::open(settings("HS256", path, None)).expect("valid");
    let old = jwt.sign(&ann()).expect("signed");
    files.write("secret", b"");
    jwt.read_again();
    assert_eq!(jwt.verify(&old), Some(ann()), "an empty file is a half replaced one");
    files.write("secret", b"two");
    jwt.read_again();
    assert_eq!(jwt.verify(&old), None);
    assert_eq!(jwt.verify(&jwt.sign(&ann()).expect("signed")), Some(ann()));
}
