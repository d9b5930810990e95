//! Errors as gRPC statuses with etcd's codes and texts (sim/data/api.md).

use tonic::{Code, Status};

use crate::node::{Node, ValueError};
use crate::runtime::Runtime;
use crate::types::Error;
use crate::types::limits::GRPC_OVERHEAD_BYTES;

/// The status of an error.
pub fn status(error: Error) -> Status {
    mutant!(CompactedIsInvalidArgument if error == Error::Compacted =>
        return Status::new(Code::InvalidArgument, error.text()));
    Status::new(Code::from_i32(error.code() as i32), error.text())
}

/// The status of a response that lacks values.
pub fn value_status(ValueError { error, advice }: ValueError) -> Status {
    advice.map_or_else(|| status(error), |advice| Status::data_loss(format!("{error}: {advice}")))
}

/// The same for a value that a write returns. The text of [`Error::Corrupt`] would mean that nothing has changed.
pub fn value_status_after_write(ValueError { error, advice }: ValueError) -> Status {
    let applied = |advice| Status::data_loss(format!("etcdserver: the request was applied, but {advice}"));
    advice.map_or_else(|| status(error), applied)
}

/// The status of an error of a write without puts. etcd never refuses one for space, so no client matches on the text.
pub fn delete_status(error: Error) -> Status {
    let advice = "a member has too little memory to delete these keys at once; compact, then delete them in \
                  steps of about 1,000 keys and compact after each step";
    match error {
        Error::NoSpace => Status::resource_exhausted(format!("{error}: {advice}")),
        _ => status(error),
    }
}

/// The status of an error in the Lock and Election services. In etcd these services use a client of their
/// own, so errors of the store arrive with the code Unknown (etcd:E6).
pub fn embedded_client_status(error: Error) -> Status {
    match error {
        Error::DeadlineExceeded | Error::RequestCanceled | Error::Stopped => status(error),
        _ => Status::new(Code::Unknown, error.text()),
    }
}

/// Largest message a client may send (etcd:M7), and the size from which watch responses are split.
pub fn max_message_bytes<R: Runtime>(node: &Node<R>) -> usize {
    node.config().max_request_bytes + GRPC_OVERHEAD_BYTES
}

/// The status of a path whose method does not exist.
pub fn unknown_method(path: &str) -> Status {
    let (service, method) = path.trim_start_matches('/').rsplit_once('/').unwrap_or_default();
    Status::unimplemented(format!("unknown method {method} for service {service}"))
}
