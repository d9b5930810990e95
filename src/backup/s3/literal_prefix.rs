//! Prefixes in S3 that the library cannot express, such as `a//b` and `a/../b`. To S3 they are plain text, and release
//! 0.1.1 wrote backups there.
//!
//! The library gets [`STAND_IN`] as its prefix. Here the real one replaces it, and the request is signed again.

use std::io;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{HMAC_SHA256, Key, sign};
use data_encoding::HEXLOWER;
use futures_util::future::BoxFuture;
use http::header::AUTHORIZATION;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub(super) const STAND_IN: &str = "~PREFIX~";
/// The bytes that a signed path has as percent escapes.
static ESCAPED: AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// A connector, or one of its clients. They must send paths as they are, which reqwest does not.
pub(super) struct LiteralPrefix<T> {
    inner: T,
    /// Encoded for a URL.
    prefix: Arc<str>,
    secret_key: Arc<str>,
}

impl<T> std::fmt::Debug for LiteralPrefix<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "LiteralPrefix({})", self.prefix)
    }
}

impl<T> LiteralPrefix<T> {
    pub fn new(inner: T, prefix: &str, secret_key: &str) -> Self {
        let prefix = utf8_percent_encode(prefix, &ESCAPED).to_string();
        LiteralPrefix { inner, prefix: prefix.into(), secret_key: secret_key.into() }
    }

    /// Changes the path, and the signature of version 4. Requests about objects have no query.
    fn redirect(&self, request: &mut HttpRequest) -> Option<()> {
        let url = request.uri().to_string();
        let host = reqwest::Url::parse(&url).ok()?.authority().to_owned();
        *request.uri_mut() = url.replacen(STAND_IN, &self.prefix, 1).parse().ok()?;
        let header = |name: &str| match name {
            "host" => Some(host.as_str()),
            _ => request.headers().get(name)?.to_str().ok(),
        };
        let (unsigned, _) = header("authorization")?.rsplit_once("Signature=")?;
        let (credential, names) = unsigned.trim_end_matches([',', ' ']).split_once(", SignedHeaders=")?;
        let scope = &credential[credential.rmatch_indices('/').nth(3)?.0 + 1..];
        let lines = names.split(';').map(|name| Some(format!("{name}:{}\n", header(name)?.trim())));
        let (lines, content) = (lines.collect::<Option<String>>()?, header("x-amz-content-sha256")?);
        let canonical =
            format!("{}\n{}\n\n{lines}\n{names}\n{content}", request.method(), request.uri().path());
        let hash = HEXLOWER.encode(digest(&SHA256, canonical.as_bytes()).as_ref());
        let text = format!("AWS4-HMAC-SHA256\n{}\n{scope}\n{hash}", header("x-amz-date")?);
        let step =
            |key: Vec<u8>, part: &str| sign(&Key::new(HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec();
        let key = scope.split('/').fold(format!("AWS4{}", self.secret_key).into_bytes(), step);
        let authorization =
            format!("{unsigned}Signature={}", HEXLOWER.encode(&step(key, &text))).parse().ok()?;
        request.headers_mut().insert(AUTHORIZATION, authorization);
        Some(())
    }
}

impl<T: HttpConnector> HttpConnector for LiteralPrefix<T> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let (prefix, secret_key) = (self.prefix.clone(), self.secret_key.clone());
        Ok(HttpClient::new(LiteralPrefix { inner: self.inner.connect(options)?, prefix, secret_key }))
    }
}

impl HttpService for LiteralPrefix<HttpClient> {
    fn call<'a: 'b, 'b>(
        &'a self,
        mut request: HttpRequest,
    ) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            if request.uri().path().contains(STAND_IN) && self.redirect(&mut request).is_none() {
                return Err(HttpError::new(HttpErrorKind::Unknown, io::Error::other("it cannot be signed")));
            }
            self.inner.execute(request).await
        })
    }
}
