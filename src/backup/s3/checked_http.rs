//! What lies between the library and every connection: it bounds answers, finds errors that have the status of a
//! success, and takes listings past the library to `listing`.

use std::io;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, StatusCode};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::xml::Element;
use crate::backup::archive::MAX_OBJECT_BYTES;

/// Pages have up to 5,000 entries.
const MAX_PAGE_BYTES: usize = 16 * 1024 * 1024;
/// What the library reads as an empty page of any service.
const EMPTY_PAGE: &str = "<Page><Blobs></Blobs></Page>";

/// The extension of a request for a listing.
#[derive(Clone, Copy)]
pub(super) struct WantsPage;

/// The extension of its response.
#[derive(Clone)]
pub(super) struct RawPage(pub Bytes);

/// A connector, or one of its clients.
#[derive(Debug)]
pub(super) struct Checked<T>(pub T);

impl<T: HttpConnector> HttpConnector for Checked<T> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Checked(self.0.connect(options)?)))
    }
}

fn refused(reason: String) -> HttpError {
    HttpError::new(HttpErrorKind::Decode, io::Error::other(reason))
}

fn is_listing(request: &HttpRequest) -> bool {
    request.extensions().get::<WantsPage>().is_some()
}

fn is_object(request: &HttpRequest) -> bool {
    request.method() == Method::GET && !is_listing(request)
}

/// The longest answer that a connection may read for `request`.
pub(super) fn answer_limit(request: &HttpRequest) -> usize {
    if is_object(request) { MAX_OBJECT_BYTES } else { MAX_PAGE_BYTES }
}

impl Checked<HttpClient> {
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (is_listing, is_object) = (is_listing(&request), is_object(&request));
        let (mut head, body) = self.0.execute(request).await?.into_parts();
        let content = body.bytes().await?;
        if is_object || !head.status.is_success() {
            return Ok(HttpResponse::from_parts(head, content.into()));
        }
        if is_listing {
            if head.status != StatusCode::OK {
                return Err(refused(format!("a listing has the status {}", head.status)));
            }
            head.extensions.insert(RawPage(content));
            return Ok(HttpResponse::from_parts(head, EMPTY_PAGE.to_owned().into()));
        }
        match Element::parse(&content).filter(|root| root.name == "Error") {
            Some(error) => {
                Err(refused(format!("the answer is the error {:?}", error.text_of("Code").unwrap_or(""))))
            }
            None => Ok(HttpResponse::from_parts(head, content.into())),
        }
    }
}

impl HttpService for Checked<HttpClient> {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(self.send(request))
    }
}
