//! A client whose server name (SNI) has a port, as some gRPC libraries send it. rustls takes only host names, so it gets
//! a stand-in, which is replaced in all that it sends, hashes and signs.

use std::sync::{Arc, LazyLock};

use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::crypto::{CipherSuiteCommon, aws_lc_rs};
use rustls::sign::{Signer, SigningKey};
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme, SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite,
};

pub const STAND_IN: &str = "member-port2379";
const NAME: &str = "member-one:2379";

/// `bytes` with the real name.
pub fn renamed(bytes: &[u8]) -> Vec<u8> {
    let mut renamed = bytes.to_vec();
    if let Some(at) = bytes.windows(STAND_IN.len()).position(|part| part == STAND_IN.as_bytes()) {
        renamed[at..at + NAME.len()].copy_from_slice(NAME.as_bytes());
    }
    renamed
}

/// All cipher suites, with the real name in their transcripts.
pub static SUITES: LazyLock<Vec<SupportedCipherSuite>> = LazyLock::new(|| {
    let common = |it: &CipherSuiteCommon| CipherSuiteCommon {
        hash_provider: Box::leak(Box::new(Renaming(it.hash_provider))),
        ..*it
    };
    let renaming = |suite: &SupportedCipherSuite| match *suite {
        SupportedCipherSuite::Tls12(it) => {
            SupportedCipherSuite::Tls12(Box::leak(Box::new(Tls12CipherSuite {
                common: common(&it.common),
                ..*it
            })))
        }
        SupportedCipherSuite::Tls13(it) => {
            SupportedCipherSuite::Tls13(Box::leak(Box::new(Tls13CipherSuite {
                common: common(&it.common),
                ..*it
            })))
        }
    };
    aws_lc_rs::ALL_CIPHER_SUITES.iter().map(renaming).collect()
});

/// A hash or a key whose input gets the real name.
#[derive(Debug)]
pub struct Renaming<T>(pub T);

impl Hash for Renaming<&'static dyn Hash> {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Renaming(self.0.start()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(&renamed(data))
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

impl Context for Renaming<Box<dyn Context>> {
    fn fork_finish(&self) -> Output {
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Renaming(self.0.fork()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(&renamed(data));
    }
}

impl SigningKey for Renaming<Arc<dyn SigningKey>> {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(Renaming(self.0.choose_scheme(offered)?)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl Signer for Renaming<Box<dyn Signer>> {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.0.sign(&renamed(message))
    }

    fn scheme(&self) -> SignatureScheme {
        self.0.scheme()
    }
}
