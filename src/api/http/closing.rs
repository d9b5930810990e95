//! Tells the connections that the server ends, which are logged, from those whose client has gone away.

use std::error::Error;
use std::io;

/// The reason why a connection broke.
pub type ConnectionError = Box<dyn Error + Send + Sync>;

/// The error with which the server ends a connection. h2 keeps only the kind and the text of an I/O error, and the kind is
/// the one with which TLS refuses a client.
pub fn closed(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Why the server has ended the connection. `None` if the client has.
pub fn reason(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref::<h2::Error>() {
        return error.get_io().map_or_else(|| error.is_library().then(|| error.to_string()), |it| reason(it));
    }
    if let Some(error) = error.downcast_ref::<hyper::Error>() {
        return if error.is_parse() { Some(error.to_string()) } else { reason(error.source()?) };
    }
    error
        .downcast_ref()
        .filter(|it: &&io::Error| it.kind() == io::ErrorKind::InvalidData)
        .map(ToString::to_string)
}
