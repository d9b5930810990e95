//! Backups in a bucket of S3, Google Cloud Storage or Azure Blob Storage, through the crate `object_store`.
//!
//! - `services`: the variables of each service.
//! - `system_http`: requests in production, with proxies and retries, on a thread of their own.
//! - `runtime_http`: requests on the network of any runtime, such as the simulator's.

mod runtime_http;
mod services;
mod system_http;

use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use tokio::runtime::Handle;

use crate::archive::ObjectStore;
use crate::runtime::{AbortOnDrop, Runtime};
use crate::tls::{FileFlag, TlsError};

pub(crate) use services::{Service, open};

type Client = Arc<dyn object_store::ObjectStore>;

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

/// What a service knows its user by.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// Id of the key.
    pub access_key: String,
    /// The key.
    pub secret_key: String,
    /// Belongs to temporary keys.
    pub session_token: Option<String>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.access_key)
    }
}

/// A folder in a bucket.
pub struct Bucket<R: Runtime> {
    client: Client,
    /// The URL of the bucket.
    url: String,
    prefix: Path,
    /// Where requests run, unless in the caller's task.
    thread: Option<Handle>,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> fmt::Debug for Bucket<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.url, self.prefix)
    }
}

impl<R: Runtime> Bucket<R> {
    /// A bucket of S3 on `net`, whose requests are not repeated. `authorities` is a file with the certificates that sign
    /// the service's. Without it they are the machine's.
    pub fn new(
        net: R::Net,
        place: Place,
        credentials: Credentials,
        authorities: Option<FileFlag>,
    ) -> Result<Self, TlsError> {
        services::open_place(net, place, credentials, authorities).map_err(TlsError)
    }

    fn with_client(
        client: Client,
        url: String,
        prefix: &str,
        thread: Option<Handle>,
    ) -> Result<Self, String> {
        let prefix =
            Path::parse(prefix).map_err(|error| format!("the prefix in {url} is not usable: {error}"))?;
        Ok(Bucket { client, url, prefix, thread, runtime: PhantomData })
    }

    /// Runs a request about `name`. A missing object is an error of kind `NotFound`.
    fn call<T: Send + 'static, F: Future<Output = object_store::Result<T>> + Send + 'static>(
        &self,
        name: &str,
        request: impl FnOnce(Client, Path) -> F,
    ) -> BoxFuture<'_, io::Result<T>> {
        let request =
            request(self.client.clone(), self.prefix.parts().chain(Path::from(name).parts()).collect());
        Box::pin(async move {
            let Some(thread) = &self.thread else { return request.await.map_err(failure) };
            let task = thread.spawn(request);
            let abort = task.abort_handle();
            let _abort = AbortOnDrop::new(move || abort.abort());
            task.await.map_err(io::Error::other)?.map_err(failure)
        })
    }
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
    io::Error::new(kind, text.replace(['\r', '\n'], " "))
}

impl<R: Runtime> ObjectStore for Bucket<R> {
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        self.call(name, async |client, path| client.put(&path, content.into()).await.map(drop))
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        self.call(name, async |client, path| Ok(client.get(&path).await?.bytes().await?.into()))
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.call(folder, async |client, folder| {
            let listed = client.list_with_delimiter(Some(&folder)).await?;
            let paths =
                listed.objects.into_iter().map(|object| object.location).chain(listed.common_prefixes);
            // Some tools store an empty object for the folder itself.
            let inside = paths.filter(|path| *path != folder);
            let mut names: Vec<String> =
                inside.filter_map(|path| path.filename().map(str::to_owned)).collect();
            names.sort();
            mutant!(BucketListsOnePage => names.truncate(2));
            Ok(names)
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.call(name, async |client, path| client.delete(&path).await).await {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            }
        })
    }
}
