//! What this repository's binary, tests, benchmarks and `etched-embed` need of the private modules.

pub use crate::api::client::{GrpcChannel, KeysClient};
pub use crate::api::convert;
pub use crate::cli::{Options, main};
pub use crate::state::members::id::{cluster_id, member_id};
pub use crate::state::{Applied, State, View, watch};
pub use crate::store::codec::{envelope, frame, peer};
pub use crate::transport::tls::{SecureNet, TlsSettings, TlsVersion};
