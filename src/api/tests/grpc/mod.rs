//! gRPC's protocol: message framing and metadata, tested with requests that the generated clients cannot
//! send.

mod framing;
mod gzip;
mod metadata;

use std::convert::Infallible;

use bytes::Bytes;
use http::Request;
use http_body_util::StreamBody;
use tonic::body::Body;
use tower::Service;

use super::*;

const PUT: &str = "/etcdserverpb.KV/Put";

/// A body of one DATA frame for each of `frames`.
fn body(frames: Vec<Vec<u8>>) -> Body {
    let frames =
        frames.into_iter().map(|data| Ok::<_, Infallible>(http_body::Frame::data(Bytes::from(data))));
    Body::new(StreamBody::new(futures_util::stream::iter(frames)))
}
