//! Responses with stored values. One write can wake thousands of them, so they share the value, and each has one small
//! chunk of its JSON at a time.

use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use http::Response;
use http_body::Frame;
use http_body_util::StreamBody;
use tonic::body::Body;

use super::json::Json;
use super::response::{json, respond};
use crate::api::http::door::{FRAME_OVERHEAD_BYTES, SMALL_BYTES};
use crate::api::http::paid::{Paid, paid};
use crate::node::sharing::account::Charge;
use crate::node::sharing::budgets::ClientMemory;
use crate::node::sharing::kept_values::KeptValue;
use crate::runtime::channel::oneshot;
use crate::runtime::{Runtime, yield_to_io};
use crate::types::Error;

const CHUNK_BYTES: usize = 16 * 1024;

/// A response with one object.
pub(super) fn one<R: Runtime>(status: u16, mut object: Json, client: &ClientMemory) -> Response<Body> {
    if object.len() <= SMALL_BYTES {
        return json(status, object.take());
    }
    all::<R>(status, stream::iter([object]), client)
}

/// A response with each of `objects`. Without memory, its connection is closed.
pub(super) fn all<R: Runtime>(
    status: u16,
    objects: impl Stream<Item = Json> + Send + 'static,
    client: &ClientMemory,
) -> Response<Body> {
    let client = client.clone();
    let frames = objects.flat_map(move |object| {
        stream::try_unfold(Sender::new(object, &client), |sender| async move {
            let mut sender = sender.ok_or(Error::TooManyRequests)?;
            Ok::<_, Error>(sender.next_chunk::<R>().await?.map(|chunk| (Frame::data(chunk), Some(sender))))
        })
    });
    paid(StreamBody::new(frames), |body| respond(status, "application/json", Body::new(body)))
}

struct Sender {
    object: Json,
    client: ClientMemory,
    /// For what `object` keeps in memory.
    _kept: (Vec<Arc<KeptValue>>, Charge),
    /// Completes when the socket has accepted the last chunk.
    unsent: Option<oneshot::Receiver<()>>,
}

impl Sender {
    fn new(object: Json, client: &ClientMemory) -> Option<Sender> {
        let values = object.values().map(|value| client.keep(value)).collect::<Option<_>>()?;
        let text = client.grant(object.len() - object.values().map(|value| value.len()).sum::<usize>())?;
        Some(Sender { object, client: client.clone(), _kept: (values, text), unsent: None })
    }

    async fn next_chunk<R: Runtime>(&mut self) -> Result<Option<Paid>, Error> {
        if self.object.len() == 0 {
            return Ok(None);
        }
        if let Some(unsent) = self.unsent.take() {
            let _ = unsent.await;
            yield_to_io::<R>().await;
        }
        let bytes = self.object.max_len().min(knob!(CHUNK_BYTES, 100));
        let charge = self.client.grant(bytes + FRAME_OVERHEAD_BYTES).ok_or(Error::TooManyRequests)?;
        let (mut chunk, (guard, unsent)) = (String::with_capacity(bytes), oneshot::channel());
        self.object.drain(&mut chunk, knob!(CHUNK_BYTES, 100));
        self.unsent = Some(unsent);
        Ok(Some(Paid::by_charge(chunk, charge).keeping(guard)))
    }
}
