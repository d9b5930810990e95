//! JSON Web Tokens, after RFC 7515 and RFC 7518.

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair, RsaSignatureEncoding, UnparsedPublicKey,
    VerificationAlgorithm,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use sim_world::rng::RandomStream;

use super::{ed25519_key, pem};

/// The methods whose signature follows from key and message.
pub const DETERMINISTIC_METHODS: [&str; 7] = ["HS256", "HS384", "HS512", "EdDSA", "RS256", "RS384", "RS512"];
/// The methods that sign with the machine's entropy. Their tokens must stay off the simulated network.
pub const RANDOMIZED_METHODS: [&str; 6] = ["ES256", "ES384", "ES512", "PS256", "PS384", "PS512"];
/// Keys that protect nothing, in PKCS #8. RSA keys cannot be derived from a seed.
const RSA_KEYS: [&[u8]; 2] = [include_bytes!("test-rsa-0.der"), include_bytes!("test-rsa-1.der")];

#[derive(Debug)]
enum Signer {
    Hmac(Box<hmac::Key>),
    Rsa(RsaKeyPair, &'static RsaSignatureEncoding, &'static dyn VerificationAlgorithm),
    Ecdsa(EcdsaKeyPair, &'static dyn VerificationAlgorithm),
    Ed25519(Ed25519KeyPair),
}

/// A key for one method.
#[derive(Debug)]
pub struct Key {
    method: String,
    signer: Signer,
    /// The content of `priv-key`.
    pub private_file: String,
}

impl Key {
    /// Two different keys for `method`.
    pub fn two(method: &str) -> [Key; 2] {
        [0, 1].map(|number| Key::new(method, number))
    }

    fn new(method: &str, number: usize) -> Key {
        let secret = format!("secret {number}\n");
        let shared =
            |algorithm| (Signer::Hmac(hmac::Key::new(algorithm, secret.as_bytes()).into()), secret.clone());
        let rsa = |encoding, parameters: &'static dyn VerificationAlgorithm| {
            let pair = RsaKeyPair::from_pkcs8(RSA_KEYS[number]).expect("a key");
            // PKCS #1 is what follows the head of PKCS #8.
            let (label, head) = [("PRIVATE KEY", 0), ("RSA PRIVATE KEY", 26)][number];
            (Signer::Rsa(pair, encoding, parameters), pem(label, &RSA_KEYS[number][head..]))
        };
        let ecdsa = |signing, verifying: &'static dyn VerificationAlgorithm| {
            let pair = EcdsaKeyPair::generate(signing).expect("a key");
            let file = pem("PRIVATE KEY", pair.to_pkcs8v1().expect("DER").as_ref());
            (Signer::Ecdsa(pair, verifying), file)
        };
        let (signer, private_file) = match method {
            "HS256" => shared(hmac::HMAC_SHA256),
            "HS384" => shared(hmac::HMAC_SHA384),
            "HS512" => shared(hmac::HMAC_SHA512),
            "RS256" => rsa(&signature::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => rsa(&signature::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => rsa(&signature::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => rsa(&signature::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => rsa(&signature::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => rsa(&signature::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => {
                ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, &signature::ECDSA_P256_SHA256_FIXED)
            }
            "ES384" => {
                ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, &signature::ECDSA_P384_SHA384_FIXED)
            }
            "ES512" => {
                ecdsa(&signature::ECDSA_P521_SHA512_FIXED_SIGNING, &signature::ECDSA_P521_SHA512_FIXED)
            }
            _ => {
                let der = ed25519_key(&number.to_string());
                let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).expect("a key");
                (Signer::Ed25519(pair), pem("PRIVATE KEY", &der))
            }
        };
        Key { method: method.to_owned(), signer, private_file }
    }

    /// The content of `pub-key`. `None` for a shared secret.
    pub fn public_file(&self) -> Option<String> {
        let der = match &self.signer {
            Signer::Hmac(_) => return None,
            Signer::Rsa(pair, ..) => pair.public_key().as_der(),
            Signer::Ecdsa(pair, _) => pair.public_key().as_der(),
            Signer::Ed25519(pair) => pair.public_key().as_der(),
        };
        Some(pem("PUBLIC KEY", der.expect("DER").as_ref()))
    }

    /// A token with these claims.
    pub fn sign(&self, claims: &Value) -> String {
        self.sign_as(&self.method, claims)
    }

    fn sign_as(&self, method: &str, claims: &Value) -> String {
        let message = format!("{}.{}", encode(&json!({ "alg": method, "typ": "JWT" })), encode(claims));
        let (bytes, entropy) = (message.as_bytes(), SystemRandom::new());
        let signature = match &self.signer {
            Signer::Hmac(key) => hmac::sign(key, bytes).as_ref().to_vec(),
            Signer::Rsa(pair, encoding, _) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(*encoding, &entropy, bytes, &mut signature).expect("a signature");
                signature
            }
            Signer::Ecdsa(pair, _) => pair.sign(&entropy, bytes).expect("a signature").as_ref().to_vec(),
            Signer::Ed25519(pair) => pair.sign(bytes).as_ref().to_vec(),
        };
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// The claims of a token that this key has signed.
    pub fn claims(&self, token: &str) -> Option<Value> {
        let (message, signed) = token.rsplit_once('.')?;
        let (bytes, signed) = (message.as_bytes(), URL_SAFE_NO_PAD.decode(signed).ok()?);
        let verify = |algorithm, key: &[u8]| UnparsedPublicKey::new(algorithm, key).verify(bytes, &signed);
        let verified = match &self.signer {
            Signer::Hmac(key) => hmac::verify(key, bytes, &signed),
            Signer::Rsa(pair, _, algorithm) => verify(*algorithm, pair.public_key().as_ref()),
            Signer::Ecdsa(pair, algorithm) => verify(*algorithm, pair.public_key().as_ref()),
            Signer::Ed25519(pair) => verify(&signature::ED25519, pair.public_key().as_ref()),
        };
        let (header, claims) = message.split_once('.').filter(|_| verified.is_ok())?;
        decode(claims).filter(|_| decode(header).is_some_and(|header| header["alg"] == self.method))
    }

    /// A token that would be valid with these claims, but for one flaw.
    pub fn flawed(&self, claims: &Value, random: &mut RandomStream) -> String {
        let with = |name: &str, value: Value| {
            let mut claims = claims.clone();
            claims[name] = value;
            claims
        };
        let unsigned = |token: String| token[..=token.rfind('.').unwrap_or(0)].to_owned();
        match random.below(10) {
            0 => self.sign_as(if self.method == "HS256" { "HS512" } else { "HS256" }, claims),
            1 => unsigned(self.sign_as("none", claims)),
            2 => unsigned(self.sign(claims)),
            3 => self.sign(claims).replace(&encode(claims), &encode(&with("exp", json!(4e9)))),
            4 => self.sign(claims) + "AAAA",
            5 => self.sign(&with("exp", json!(1))),
            6 => self.sign(&with("exp", json!("never"))),
            7 => self.sign(&with("nbf", json!(4e9))),
            8 => self.sign(&json!({ "username": claims["username"] })),
            _ => self.sign(&json!({ "revision": claims["revision"] })),
        }
    }
}

fn encode(part: &Value) -> String {
    URL_SAFE_NO_PAD.encode(part.to_string())
}

fn decode(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}
