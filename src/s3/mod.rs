//! Backups in a bucket of any service that speaks S3.
//!
//! The service needs little of S3: PutObject, GetObject, ListObjectsV2 and DeleteObject, with the bucket in the path and
//! signatures of version 4. So this is a client of its own on hyper instead of a library with dozens of crates.

mod connection;
mod listing;
mod sign;

use std::fmt;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method, Request, StatusCode};
use http_body_util::Full;

use crate::archive::ObjectStore;
use crate::runtime::{Runtime, timeout};
use crate::tls::{FileFlag, SecureNet, TlsError, TlsSettings};
use connection::{Connections, Response};
use listing::{Listing, element};
use sign::{Call, encoded, sha256_hex};

pub use sign::Credentials;

/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Content from this length on is hashed on another thread.
const LARGE_BYTES: usize = 64 * 1024;

/// Where a bucket is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The service, as `https://HOST` or `http://HOST:PORT`.
    pub endpoint: String,
    /// The region in signatures.
    pub region: String,
    /// The bucket.
    pub bucket: String,
    /// The folder of the backup in the bucket; empty for none.
    pub prefix: String,
}

/// A folder in a bucket.
pub struct Bucket<R: Runtime> {
    connections: Connections<R>,
    /// The value of the header `host`.
    host: String,
    credentials: Credentials,
    place: Place,
}

impl<R: Runtime> fmt::Debug for Bucket<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.place.bucket, self.place.prefix)
    }
}

impl<R: Runtime> Bucket<R> {
    /// `authorities` is a file with the certificates that sign the service's. Without it they are the machine's.
    pub fn new(
        net: R::Net,
        place: Place,
        credentials: Credentials,
        authorities: Option<FileFlag>,
    ) -> Result<Self, TlsError> {
        let net = SecureNet::new(net, TlsSettings { trusted_ca: authorities, ..TlsSettings::default() })?;
        let (scheme, host) = place.endpoint.split_once("://").unwrap_or(("https", &place.endpoint));
        let host = host.trim_end_matches('/').to_owned();
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let port = match (has_port, scheme) {
            (true, _) => "",
            (false, "http") => ":80",
            (false, _) => ":443",
        };
        let connections = Connections::new(net, format!("{scheme}://{host}{port}"));
        Ok(Bucket { connections, host, credentials, place })
    }

    /// The path of an object, encoded.
    fn path(&self, name: &str) -> String {
        let Place { bucket, prefix, .. } = &self.place;
        let separator = if prefix.is_empty() { "" } else { "/" };
        format!("/{}", encoded(&format!("{bucket}/{prefix}{separator}{name}"), "/"))
    }

    /// Sends a request. Errors: those of the service, with its reason; a missing object is of kind `NotFound`.
    async fn call(&self, method: Method, path: String, query: &str, content: Bytes) -> io::Result<Bytes> {
        let hash = if content.len() >= LARGE_BYTES {
            let content = content.clone();
            R::spawn_blocking("hash", move || sha256_hex(&content)).await.map_err(io::Error::other)?
        } else {
            sha256_hex(&content)
        };
        let call = Call {
            method: method.as_str(),
            path: &path,
            query,
            host: &self.host,
            content_hash: &hash,
            time: &sign::time(R::wall_time()),
        };
        let headers = call.headers(&self.credentials, &self.place.region);
        let uri = if query.is_empty() { path.clone() } else { format!("{path}?{query}") };
        let request = || {
            let mut request = Request::builder().method(method.clone()).uri(&uri);
            for (name, value) in &headers {
                request = request.header(*name, value);
            }
            request.body(Full::new(content.clone())).map_err(io::Error::other)
        };
        let answer = timeout::<R, _>(TIMEOUT, self.connections.send(request)).await;
        let Response { status, body } = answer.ok_or_else(|| {
            let message = format!("{} did not answer in {} s", self.place.endpoint, TIMEOUT.as_secs());
            io::Error::new(io::ErrorKind::TimedOut, message)
        })??;
        if status.is_success() {
            return Ok(body);
        }
        let text = String::from_utf8_lossy(&body);
        let part = |name| element(&text, name).unwrap_or_default();
        let message =
            format!("{} answered {status} {} {}", self.place.endpoint, part("Code"), part("Message"));
        // A missing bucket is no missing object.
        let is_missing = status == StatusCode::NOT_FOUND && part("Code") != "NoSuchBucket";
        let kind = if is_missing { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
        Err(io::Error::new(kind, message.trim_end().to_owned()))
    }

    async fn list_all(&self, folder: &str) -> io::Result<Vec<String>> {
        let Place { bucket, prefix, .. } = &self.place;
        let parts = [prefix.as_str(), folder].into_iter().filter(|part| !part.is_empty());
        let prefix: String = parts.map(|part| format!("{part}/")).collect();
        let (mut names, mut next) = (Vec::new(), None);
        loop {
            // Sorted, as the signature needs them.
            let from = next
                .as_deref()
                .map_or(String::new(), |token| format!("continuation-token={}&", encoded(token, "")));
            let query = format!("{from}delimiter=%2F&list-type=2&prefix={}", encoded(&prefix, ""));
            let path = format!("/{}", encoded(bucket, ""));
            let answer = self.call(Method::GET, path, &query, Bytes::new()).await?;
            let listing = Listing::parse(&String::from_utf8_lossy(&answer));
            let inside = listing.names.iter().filter_map(|name| name.strip_prefix(&prefix));
            names.extend(inside.map(|name| name.trim_end_matches('/').to_owned()));
            next = listing.next;
            if next.is_none() || mutant!(BucketListsOnePage) {
                break;
            }
        }
        names.sort();
        Ok(names)
    }
}

impl<R: Runtime> ObjectStore for Bucket<R> {
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.call(Method::PUT, self.path(name), "", content.into()).await?;
            Ok(())
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        Box::pin(async move { Ok(self.call(Method::GET, self.path(name), "", Bytes::new()).await?.into()) })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(self.list_all(folder))
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.call(Method::DELETE, self.path(name), "", Bytes::new()).await {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            }
        })
    }
}
