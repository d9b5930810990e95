//! The CAs that the machine trusts. As in Go, `SSL_CERT_FILE` and `SSL_CERT_DIR` name others.

use std::sync::Mutex;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::OsRuntime;
use crate::runtime::{Instant, Runtime, lock};

/// Time for which the files are not read again. There may be hundreds.
const KEPT: Duration = Duration::from_secs(10);

/// The readable certificates, in PEM. Blocks.
pub fn of_system() -> Vec<u8> {
    static LAST: Mutex<Option<(Instant, Vec<u8>)>> = Mutex::new(None);
    let (mut last, now) = (lock(&LAST), OsRuntime::now());
    last.take_if(|(read, _)| now - *read > KEPT);
    let block =
        |der| format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
    let read = || rustls_native_certs::load_native_certs().certs.into_iter().map(block).collect::<String>();
    last.get_or_insert_with(|| (now, read().into_bytes())).1.clone()
}
