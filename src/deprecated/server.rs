//! Names that `server` had in earlier releases.

#[doc(hidden)]
#[deprecated(note = "use `convert`")]
pub mod translate {
    pub use super::super::convert::*;
}

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Executor<R> = super::http::hyper_adapter::Executor<R>;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type HyperIo<S> = super::http::hyper_adapter::HyperIo<S>;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Timer<R> = super::http::hyper_adapter::Timer<R>;

#[doc(hidden)]
#[deprecated(note = "use `grpc_client::GrpcChannel`")]
pub type GrpcChannel = crate::grpc_client::GrpcChannel;

#[doc(hidden)]
#[deprecated(note = "use `grpc_client::GrpcChannelError`")]
pub type GrpcChannelError = crate::grpc_client::GrpcChannelError;
