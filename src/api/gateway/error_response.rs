//! The gateway's responses to requests that fail.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use tonic::body::Body;
use tonic::{Code, Status};

use super::json_writer::{TextForm, write_text};

/// The response to a call that failed before its first message.
pub fn error_response(status: &Status, is_stream: bool) -> Response<Body> {
    let json = if is_stream { stream_error(status) } else { error(status, TextForm::Plain).into() };
    let mut response = Response::new(Body::new(Full::new(json)));
    *response.status_mut() = http_status(status.code());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if status.code() == Code::Unauthenticated
        && !is_stream
        && let Ok(reason) = HeaderValue::from_str(status.message())
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, reason);
    }
    response
}

/// The last line of a stream that failed.
pub fn stream_error(status: &Status) -> Bytes {
    [b"{\"error\":", &error(status, TextForm::ForHtml)[..], b"}\n"].concat().into()
}

/// A `google.rpc.Status`.
fn error(status: &Status, text: TextForm) -> Vec<u8> {
    let mut json = format!("{{\"code\":{}", status.code() as i32).into_bytes();
    if !status.message().is_empty() {
        json.extend_from_slice(b",\"message\":");
        write_text(status.message(), text, &mut json);
    }
    json.push(b'}');
    json
}

fn http_status(code: Code) -> StatusCode {
    let number = match code {
        Code::Ok => 200,
        Code::Cancelled => 499,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::ResourceExhausted => 429,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
    };
    StatusCode::from_u16(number).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
