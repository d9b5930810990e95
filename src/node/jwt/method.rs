//! The signing methods of `--auth-token=jwt`, by their names in RFC 7518.

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, ECDSA_P521_SHA512_FIXED_SIGNING,
    EcdsaSigningAlgorithm, RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384,
    RSA_PKCS1_2048_8192_SHA512, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512,
    RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RSA_PSS_SHA256,
    RSA_PSS_SHA384, RSA_PSS_SHA512, RsaParameters, RsaSignatureEncoding,
};

/// The cryptography of a method.
#[derive(Clone, Copy, Debug)]
pub(super) enum Algorithm {
    Hmac(hmac::Algorithm),
    Rsa(&'static RsaSignatureEncoding, &'static RsaParameters),
    Ecdsa(&'static EcdsaSigningAlgorithm),
    EdDsa,
}

use Algorithm::{Ecdsa, EdDsa, Hmac, Rsa};

const METHODS: [(&str, Algorithm); 13] = [
    ("RS256", Rsa(&RSA_PKCS1_SHA256, &RSA_PKCS1_2048_8192_SHA256)),
    ("RS384", Rsa(&RSA_PKCS1_SHA384, &RSA_PKCS1_2048_8192_SHA384)),
    ("RS512", Rsa(&RSA_PKCS1_SHA512, &RSA_PKCS1_2048_8192_SHA512)),
    ("PS256", Rsa(&RSA_PSS_SHA256, &RSA_PSS_2048_8192_SHA256)),
    ("PS384", Rsa(&RSA_PSS_SHA384, &RSA_PSS_2048_8192_SHA384)),
    ("PS512", Rsa(&RSA_PSS_SHA512, &RSA_PSS_2048_8192_SHA512)),
    ("ES256", Ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING)),
    ("ES384", Ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING)),
    ("ES512", Ecdsa(&ECDSA_P521_SHA512_FIXED_SIGNING)),
    ("HS256", Hmac(hmac::HMAC_SHA256)),
    ("HS384", Hmac(hmac::HMAC_SHA384)),
    ("HS512", Hmac(hmac::HMAC_SHA512)),
    ("EdDSA", EdDsa),
];

/// A signing method.
#[derive(Clone, Copy, Debug)]
pub struct SignMethod {
    /// Its name.
    pub name: &'static str,
    pub(super) algorithm: Algorithm,
}

impl SignMethod {
    /// The method called `name`. Errors: the names of all methods.
    pub fn find(name: &str) -> Result<SignMethod, String> {
        let found = METHODS.into_iter().find(|(known, _)| *known == name);
        let names = || METHODS.map(|(name, _)| name).join(", ");
        found.map(|(name, algorithm)| SignMethod { name, algorithm }).ok_or_else(names)
    }
}

impl PartialEq for SignMethod {
    fn eq(&self, other: &SignMethod) -> bool {
        self.name == other.name
    }
}
