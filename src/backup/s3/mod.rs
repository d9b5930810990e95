//! Backups in a bucket of S3, Google Cloud Storage or Azure Blob Storage, through the crate `object_store`.
//!
//! - `services`: the client of each service. `variables` checks its settings.
//! - `checked_http`, `listing`: which answers count as a success.
//! - `progress`: when a request times out.
//! - `system_http`: requests in production, with proxies and retries, on a thread of their own.
//! - `runtime_http`: requests on the network of any runtime, such as the simulator's.

mod checked_http;
mod listing;
mod literal_prefix;
mod progress;
mod runtime_http;
mod services;
mod system_http;
mod variables;
mod xml;

use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use object_store::ObjectStoreExt;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use tokio::runtime::Handle;

use crate::backup::archive::ObjectStore;
use crate::runtime::{AbortOnDrop, Runtime, SideJob};
use checked_http::{RawPage, WantsPage};
use listing::Listing;

pub(crate) use services::{Service, open};
pub(crate) use variables::without_secrets;

/// The library's client of a bucket.
trait Library: object_store::ObjectStore + PaginatedListStore {}

impl<T: object_store::ObjectStore + PaginatedListStore> Library for T {}

type Client = Arc<dyn Library>;

/// A folder in a bucket.
pub struct Bucket<R: Runtime> {
    client: Client,
    service: Service,
    bucket: String,
    /// The folder of the backup, and the library's name for it.
    prefix: String,
    path: Path,
    /// Where requests run, unless in the caller's task.
    thread: Option<Handle>,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> fmt::Debug for Bucket<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}/{}", self.service.scheme(), self.bucket, self.prefix)
    }
}

impl<R: Runtime> Bucket<R> {
    /// Runs a request. A missing object is an error of kind `NotFound`.
    async fn call<T: Send + 'static>(
        &self,
        request: impl Future<Output = object_store::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let Some(thread) = &self.thread else { return without_panic(request).await };
        let task = thread.spawn(without_panic(request));
        let abort = task.abort_handle();
        let _abort = AbortOnDrop::new(move || abort.abort());
        task.await.map_err(io::Error::other)?
    }

    fn object(&self, name: &str) -> (Client, Path) {
        (self.client.clone(), self.path.parts().chain(Path::from(name).parts()).collect())
    }

    async fn list_pages(&self, folder: &str) -> io::Result<Vec<String>> {
        let parts =
            [&self.prefix[..], folder].map(|it| if it.is_empty() { String::new() } else { format!("{it}/") });
        let (prefix, mut listing, mut page_token) = (parts.concat(), Listing::default(), None);
        loop {
            let mut options =
                PaginatedListOptions { delimiter: Some("/".into()), page_token, ..Default::default() };
            options.extensions.insert(WantsPage);
            let (client, wanted) = (self.client.clone(), Some(prefix.clone()).filter(|it| !it.is_empty()));
            let listed =
                self.call(async move { client.list_paginated(wanted.as_deref(), options).await }).await;
            // A missing folder has an empty listing, so no failure may pass for a missing object.
            let mut extensions = listed.map_err(io::Error::other)?.result.extensions;
            let page = extensions.remove::<RawPage>().map(|page| page.0).unwrap_or_default();
            page_token = listing.add(self.service, &prefix, &page).map_err(|reason| {
                io::Error::other(format!(
                    "the service's listing of {self:?}/{folder} is not usable: {reason}"
                ))
            })?;
            if page_token.is_none() {
                return Ok(listing.names.into_iter().collect());
            }
        }
    }
}

/// The library panics at a credential that does not fit into a header, also at one that a service has just issued.
async fn without_panic<T>(request: impl Future<Output = object_store::Result<T>>) -> io::Result<T> {
    const REASON: &str =
        "the request cannot be built; check the credentials and endpoints for stray characters";
    SideJob::Backup.attempt(request).await.map_err(|_| io::Error::other(REASON))?.map_err(failure)
}

fn failure(error: object_store::Error) -> io::Error {
    let mut text = error.to_string();
    // A missing bucket is no missing object.
    let has_bucket = !["NoSuchBucket", "ContainerNotFound"].iter().any(|code| text.contains(code));
    let is_missing = has_bucket && matches!(error, object_store::Error::NotFound { .. });
    // Only the last cause says that a connection was refused, or why a certificate was.
    let causes = std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    if let Some(cause) = causes.last().map(ToString::to_string).filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    let kind = if is_missing { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
    io::Error::new(kind, variables::message(&text))
}

impl<R: Runtime> ObjectStore for Bucket<R> {
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        let (client, path) = self.object(name);
        Box::pin(self.call(async move { client.put(&path, content.into()).await.map(drop) }))
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        let (client, path) = self.object(name);
        Box::pin(self.call(async move { Ok(client.get(&path).await?.bytes().await?.into()) }))
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(self.list_pages(folder))
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let (client, path) = self.object(name);
        Box::pin(async move {
            match self.call(async move { client.delete(&path).await }).await {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            }
        })
    }
}
