//! Clients whose server name (SNI) is no host name, such as `etcd:2379`. Go serves them; rustls has no option for that.
//!
//! A member does not need the name. So rustls gets the ClientHello with another type for that extension, and skips it.
//! The transcript must have what the client sent, so the hashes of such a connection put the type back.

use std::sync::LazyLock;

use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider, aws_lc_rs};
use rustls::pki_types::ServerName;
use rustls::{SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite};

use super::client_hello::{RECORD_HEAD_BYTES, extension};

const SERVER_NAME: [u8; 2] = [0, 0];
/// A type of extension for private use.
const HIDDEN: [u8; 2] = [0xff, 0xe7];

/// Hides the server name in the ClientHello that `record` begins with, if rustls would refuse it. Returns whether it has.
pub fn hide_invalid(record: &mut [u8]) -> bool {
    let Some(hello) = record.get_mut(RECORD_HEAD_BYTES..) else { return false };
    let Some((at, names)) = extension(hello, SERVER_NAME) else { return false };
    // The length of the list, the kind of its first name, and the length of that.
    let is_valid = names.get(5..).is_none_or(|name| ServerName::try_from(name).is_ok());
    if is_valid || extension(hello, HIDDEN).is_some() {
        return false;
    }
    hello[at..at + 2].copy_from_slice(&HIDDEN);
    true
}

/// Handshake messages as they were before [`hide_invalid`].
pub fn restored(messages: &[u8]) -> Vec<u8> {
    let mut restored = messages.to_vec();
    if let Some((at, _)) = extension(messages, HIDDEN) {
        restored[at..at + 2].copy_from_slice(&SERVER_NAME);
    }
    restored
}

/// `provider` for a connection whose server name is hidden.
pub fn restoring(provider: &CryptoProvider) -> CryptoProvider {
    static SUITES: LazyLock<Vec<SupportedCipherSuite>> =
        LazyLock::new(|| aws_lc_rs::ALL_CIPHER_SUITES.iter().map(|suite| restoring_suite(*suite)).collect());
    let same = |chosen: &SupportedCipherSuite| SUITES.iter().copied().find(|it| it.suite() == chosen.suite());
    CryptoProvider {
        cipher_suites: provider.cipher_suites.iter().filter_map(same).collect(),
        ..provider.clone()
    }
}

/// Leaks the suite, because rustls takes only static ones.
fn restoring_suite(suite: SupportedCipherSuite) -> SupportedCipherSuite {
    let common = |common: &CipherSuiteCommon| CipherSuiteCommon {
        hash_provider: Box::leak(Box::new(RestoringHash(common.hash_provider))),
        ..*common
    };
    match suite {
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
    }
}

struct RestoringHash(&'static dyn Hash);

impl Hash for RestoringHash {
    fn start(&self) -> Box<dyn Context> {
        Box::new(RestoringContext(self.0.start()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(&restored(data))
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

/// rustls adds whole messages to it.
struct RestoringContext(Box<dyn Context>);

impl Context for RestoringContext {
    fn fork_finish(&self) -> Output {
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(RestoringContext(self.0.fork()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(&restored(data));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::server::Acceptor;

    use super::*;

    #[test]
    fn a_name_with_a_port_is_hidden_from_rustls_and_stays_in_the_transcript() {
        let config = rustls::ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().expect("versions");
        let config = config.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth();
        let name = ServerName::try_from("etcd-x2379").expect("a name");
        let mut sent = Vec::new();
        let mut client = rustls::ClientConnection::new(Arc::new(config), name).expect("a client");
        client.write_tls(&mut sent).expect("memory");
        assert!(!hide_invalid(&mut sent.clone()));

        let at = sent.windows(5).position(|bytes| bytes == b"x2379").expect("the name");
        sent[at] = b':';
        let is_accepted = |mut record: &[u8]| {
            let mut acceptor = Acceptor::default();
            acceptor.read_tls(&mut record).is_ok() && matches!(acceptor.accept(), Ok(Some(_)))
        };
        let mut hidden = sent.clone();
        assert!(hide_invalid(&mut hidden) && is_accepted(&hidden) && !is_accepted(&sent));
        let suite = restoring(&aws_lc_rs::default_provider()).cipher_suites[0];
        let hash = |suite: SupportedCipherSuite, record: &[u8]| {
            let mut context = suite.tls13().expect("TLS 1.3").common.hash_provider.start();
            context.update(&record[RECORD_HEAD_BYTES..]);
            context.finish().as_ref().to_vec()
        };
        assert_eq!(hash(suite, &hidden), hash(aws_lc_rs::default_provider().cipher_suites[0], &sent));
    }
}
