//! The services that have buckets. Their addresses and credentials are in the variables that their own tools read.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{BackoffConfig, RetryConfig};

use super::runtime_http::RuntimeHttp;
use super::system_http::SystemHttp;
use super::{Bucket, Client, Credentials, Place};
use crate::runtime::{Machine, Runtime};
use crate::tls::{FileFlag, SecureNet, TlsSettings};

/// Variables of S3 that the library reads as they are.
const S3_VARIABLES: [&str; 16] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL_STS",
    "AWS_REGION",
    "AWS_REQUEST_PAYER",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SERVER_SIDE_ENCRYPTION",
    "AWS_SESSION_TOKEN",
    "AWS_SSE_KMS_KEY_ID",
    "AWS_VIRTUAL_HOSTED_STYLE_REQUEST",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
];

/// A kind of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    S3,
    Google,
    Azure,
}

impl Service {
    pub const ALL: [Service; 3] = [Service::S3, Service::Google, Service::Azure];

    /// What its URLs begin with.
    pub fn scheme(self) -> &'static str {
        match self {
            Service::S3 => "s3://",
            Service::Google => "gs://",
            Service::Azure => "az://",
        }
    }
}

/// Opens the folder `prefix` of a bucket. Sends no request. Errors: one line with the remedy.
pub(crate) fn open<M: Machine>(
    machine: &M,
    service: Service,
    bucket: &str,
    prefix: &str,
) -> Result<Bucket<M::Runtime>, String> {
    let url = format!("{}{bucket}", service.scheme());
    let failed = |error: &dyn std::fmt::Display| format!("cannot use the bucket {url}: {error}");
    let variable = |name: &str| machine.variable(name).filter(|value| !value.is_empty());
    let bundle = variable("AWS_CA_BUNDLE").filter(|_| service == Service::S3);
    let net = secure_net(machine.net(), bundle.map(|path| FileFlag { flag: "AWS_CA_BUNDLE", path }))?;
    let Some(thread) = machine.library_thread("backup").map_err(|error| failed(&error))? else {
        if service != Service::S3 {
            return Err(failed(&"this machine reaches only S3"));
        }
        return on_runtime(s3(bucket, variable)?, net, url, prefix);
    };
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(3), ..BackoffConfig::default() };
    let retry = RetryConfig { backoff, max_retries: 10, retry_timeout: Duration::from_secs(120) };
    let http = SystemHttp::new(&net).map_err(|error| failed(&error))?;
    let client = match service {
        Service::S3 => s3(bucket, variable)?.with_retry(retry).with_http_connector(http).build().map(shared),
        Service::Google => {
            let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket);
            builder.with_retry(retry).with_http_connector(http).build().map(shared)
        }
        Service::Azure => {
            let builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket);
            builder.with_retry(retry).with_http_connector(http).build().map(shared)
        }
    };
    Bucket::with_client(client.map_err(|error| failed(&error))?, url, prefix, Some(thread))
}

/// See [`Bucket::new`].
pub(super) fn open_place<R: Runtime>(
    net: R::Net,
    place: Place,
    credentials: Credentials,
    authorities: Option<FileFlag>,
) -> Result<Bucket<R>, String> {
    let builder = s3(&place.bucket, |name| match name {
        "AWS_ACCESS_KEY_ID" => Some(credentials.access_key.clone()),
        "AWS_SECRET_ACCESS_KEY" => Some(credentials.secret_key.clone()),
        "AWS_SESSION_TOKEN" => credentials.session_token.clone(),
        "AWS_REGION" => Some(place.region.clone()),
        "AWS_ENDPOINT_URL" => Some(place.endpoint.clone()),
        _ => None,
    });
    on_runtime(builder?, secure_net(net, authorities)?, format!("s3://{}", place.bucket), &place.prefix)
}

fn secure_net<R: Runtime>(net: R::Net, trusted_ca: Option<FileFlag>) -> Result<SecureNet<R>, String> {
    SecureNet::new(net, TlsSettings { trusted_ca, ..TlsSettings::default() })
        .map_err(|error| error.to_string())
}

fn shared(client: impl object_store::ObjectStore) -> Client {
    Arc::new(client)
}

/// Without retries, for which the library would wait on tokio's clock.
fn on_runtime<R: Runtime>(
    builder: AmazonS3Builder,
    net: SecureNet<R>,
    url: String,
    prefix: &str,
) -> Result<Bucket<R>, String> {
    let builder = builder.with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
    let client = builder.with_http_connector(RuntimeHttp::new(net)).build();
    let client = client.map_err(|error| format!("cannot use the bucket {url}: {error}"))?;
    Bucket::with_client(shared(client), url, prefix, None)
}

fn s3(bucket: &str, variable: impl Fn(&str) -> Option<String>) -> Result<AmazonS3Builder, String> {
    // Not every service deletes several objects in one request.
    let mut builder = AmazonS3Builder::new().with_bucket_name(bucket).with_disable_bulk_delete(true);
    for name in S3_VARIABLES {
        let key: AmazonS3ConfigKey = name.to_ascii_lowercase().parse().map_err(|error| format!("{error}"))?;
        if let Some(value) = variable(name) {
            if value.contains(char::is_control) {
                return Err(format!(
                    "the variable {name} contains a line break or another control character; remove it"
                ));
            }
            builder = builder.with_config(key, value);
        }
    }
    let is = |name: &str, value: &str| variable(name).is_some_and(|given| given.eq_ignore_ascii_case(value));
    if !is("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required") && !mutant!(BucketChecksumOmitted) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    let sources = ["ACCESS_KEY_ID", "WEB_IDENTITY_TOKEN_FILE", "CONTAINER_CREDENTIALS_FULL_URI"];
    let mut sources = sources.into_iter().chain(["CONTAINER_CREDENTIALS_RELATIVE_URI"]);
    if is("AWS_EC2_METADATA_DISABLED", "true")
        && sources.all(|name| variable(&format!("AWS_{name}")).is_none())
    {
        return Err("a backup in S3 needs credentials, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            .to_owned());
    }
    let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
    let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
    let endpoint =
        endpoint.unwrap_or_else(|| format!("s3.{}.amazonaws.com", region.as_deref().unwrap_or("us-east-1")));
    let (scheme, host) = endpoint.trim_end_matches('/').split_once("://").unwrap_or(("https", &endpoint));
    let endpoint = match is("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true") {
        true => format!("{scheme}://{bucket}.{host}"),
        false => format!("{scheme}://{host}"),
    };
    // The library panics at a URL that one of these refuses.
    let url = format!("{endpoint}/{bucket}");
    if url.parse::<http::Uri>().is_err() || url.parse::<reqwest::Url>().is_err() {
        return Err(format!(
            "{url:?} is not a valid URL; correct the bucket name, AWS_ENDPOINT_URL or AWS_REGION"
        ));
    }
    Ok(builder.with_endpoint(endpoint))
}
