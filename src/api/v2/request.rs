//! A request of the v2 API: its credentials, its method, and its body within the limits of any request.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use http_body::Body;
use serde_json::Value;
use tonic::Status;

use super::response::{Refused, plain};
use crate::api::grpc::request_buffer::RequestBuffer;
use crate::api::grpc::status::{max_message_bytes, status};
use crate::api::http::request_body::RequestBody;
use crate::node::sharing::account::Charge;
use crate::node::v2::{Credentials, V2Session};
use crate::runtime::Runtime;
use crate::types::Error;

/// A form escapes a byte as three.
const FORM_FACTOR: usize = 3;
/// Parsed JSON takes up to this many times its text: two bytes become an element.
const JSON_FACTOR: usize = 32;
const MAX_JSON_BYTES: usize = 256 * 1024;

pub(super) struct Call<R: Runtime> {
    pub session: V2Session<R>,
    pub head: Parts,
    pub body: RequestBody,
}

pub(super) fn credentials(headers: &HeaderMap) -> Credentials {
    let Some(given) = headers.get(header::AUTHORIZATION).filter(|given| !given.is_empty()) else {
        return Credentials::None;
    };
    let basic = || {
        let (_, encoded) =
            given.to_str().ok()?.split_once(' ').filter(|(kind, _)| kind.eq_ignore_ascii_case("basic"))?;
        let text = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
        let (name, password) = text.split_once(':')?;
        Some(Credentials::Basic { name: name.to_owned(), password: password.to_owned() })
    };
    basic().unwrap_or(Credentials::Malformed)
}

/// The field of a JSON object, whatever its case, as in Go. `null` without it.
pub(super) fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    fields.find(|(own, _)| own.eq_ignore_ascii_case(name)).map_or(&Value::Null, |(_, value)| value)
}

/// The inner `None` stands for `null`, the outer one for anything but a list of strings.
pub(super) fn strings(list: &Value) -> Option<Option<Vec<String>>> {
    serde_json::from_value(list.clone()).ok()
}

impl<R: Runtime> Call<R> {
    /// `allowed` has commas and no spaces.
    pub fn allow(&self, allowed: &'static str) -> Result<&'static str, Refused> {
        allowed.split(',').find(|method| *method == self.head.method).ok_or_else(|| {
            let mut response = plain(405, "Method Not Allowed\n");
            response.headers_mut().insert(header::ALLOW, HeaderValue::from_static(allowed));
            response.into()
        })
    }

    /// Without its parameters.
    pub fn content_type(&self) -> String {
        let given = self.head.headers.get(header::CONTENT_TYPE).map_or(&[][..], HeaderValue::as_bytes);
        String::from_utf8_lossy(given).split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
    }

    /// The body, with a charge for its decoded copies.
    pub async fn read_form(&mut self) -> Result<(Bytes, Charge), Error> {
        let max_bytes = max_message_bytes(self.session.node());
        let body = self.read(FORM_FACTOR * max_bytes).await?;
        self.body.memory().reserve(2 * body.len()).map(|charge| (body, charge))
    }

    /// The body with its charge, or why it is not JSON.
    pub async fn read_json(&mut self) -> Result<(Result<Value, serde_json::Error>, Charge), Error> {
        let body = self.read(MAX_JSON_BYTES).await?;
        self.body
            .memory()
            .reserve(JSON_FACTOR * body.len())
            .map(|charge| (serde_json::from_slice(&body), charge))
    }

    /// Errors: RequestTooLarge; TooManyRequests and Timeout if it arrives too slowly.
    async fn read(&mut self, max_bytes: usize) -> Result<Bytes, Error> {
        let mut buffer = RequestBuffer::new(self.body.memory(), self.session.context.origin());
        let reading = poll_fn(|cx| {
            loop {
                let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                    return Poll::Ready(Err(ready!(buffer.poll_refused(0, cx))));
                };
                let data = match frame {
                    None => return Poll::Ready(buffer.finish()),
                    Some(frame) => frame.map_err(|_| status(Error::Timeout))?.into_data().unwrap_or_default(),
                };
                self.session.node().note_received(data.len());
                if buffer.bytes().len() + data.len() > max_bytes {
                    return Poll::Ready(Err(status(Error::RequestTooLarge)));
                }
                buffer.extend(&data, max_bytes)?;
            }
        });
        reading
            .await
            .map_err(|status: Status| Error::from_text(status.message()).unwrap_or(Error::TooManyRequests))
    }
}
