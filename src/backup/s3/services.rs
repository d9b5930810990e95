//! The services that have buckets. Their addresses and credentials are in the variables that their own tools read.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::path::Path;
use object_store::{BackoffConfig, RetryConfig};
use tokio::runtime::Handle;

use super::checked_http::Checked;
use super::literal_prefix::{LiteralPrefix, STAND_IN};
use super::runtime_http::RuntimeHttp;
use super::system_http::SystemHttp;
use super::variables::{self, is_url, message, without_secrets, without_user};
use super::{Bucket, Client, Library};
use crate::runtime::{Machine, Runtime};
use crate::transport::tls::{FileFlag, SecureNet, TlsSettings};

const RETRIES: usize = 10;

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
    let failed = |error: &dyn std::fmt::Display| unusable(service, bucket, error);
    let variable = |name: &str| machine.variable(name).filter(|value| !value.is_empty());
    let bundle = variable("AWS_CA_BUNDLE").filter(|_| service == Service::S3);
    let net = secure_net(machine.net(), bundle.map(|path| FileFlag { flag: "AWS_CA_BUNDLE", path }))?;
    let thread = machine.library_thread("backup").map_err(|error| failed(&error))?;
    let (path, thread) = match (Path::parse(prefix), thread) {
        (Ok(path), Some(thread)) => (path, thread),
        (_, thread) if service == Service::S3 => {
            return on_runtime(s3(bucket, variable)?, net, thread, bucket, prefix);
        }
        (Err(error), _) => return Err(failed(&format!("its prefix is not usable: {error}"))),
        (Ok(_), None) => return Err(failed(&"this machine reaches only S3")),
    };
    let retry = retry(RETRIES);
    let http = Checked(SystemHttp::new(&net).map_err(|error| failed(&error))?);
    let client = match service {
        Service::S3 => {
            check_token_file::<M::Runtime>(variable)?;
            s3(bucket, variable)?.with_retry(retry).with_http_connector(http).build().map(shared)
        }
        Service::Google => {
            let builder = variables::google(variable)?.with_bucket_name(bucket);
            builder.with_retry(retry).with_http_connector(http).build().map(shared)
        }
        Service::Azure => {
            let builder = variables::azure(variable)?.with_container_name(bucket);
            builder.with_retry(retry).with_http_connector(http).build().map(shared)
        }
    };
    let (client, bucket, prefix) =
        (client.map_err(|error| failed(&error))?, bucket.to_owned(), path.to_string());
    Ok(Bucket { client, service, bucket, prefix, path, thread: Some(thread), runtime: PhantomData })
}

fn retry(max_retries: usize) -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(3), ..BackoffConfig::default() };
    RetryConfig { backoff, max_retries, retry_timeout: Duration::from_secs(120) }
}

fn unusable(service: Service, bucket: &str, error: &dyn std::fmt::Display) -> String {
    format!("cannot use the bucket {}{bucket}: {}", service.scheme(), message(&error.to_string()))
}

/// The library puts this file into a header as it is. A file that is missing may still appear.
fn check_token_file<R: Runtime>(variable: impl Fn(&str) -> Option<String>) -> Result<(), String> {
    const NAME: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
    let path = variable(NAME).filter(|_| variable("AWS_ACCESS_KEY_ID").is_none());
    match path.and_then(|path| R::read_file(&path).ok()) {
        Some(token) if token.iter().any(u8::is_ascii_control) => {
            Err(format!("the file in {NAME} contains a line break or another control character; remove it"))
        }
        _ => Ok(()),
    }
}

fn secure_net<R: Runtime>(net: R::Net, trusted_ca: Option<FileFlag>) -> Result<SecureNet<R>, String> {
    SecureNet::new(net, TlsSettings { trusted_ca, ..TlsSettings::default() })
        .map_err(|error| error.to_string())
}

fn shared(client: impl Library) -> Client {
    Arc::new(client)
}

/// A bucket of S3 on the runtime's network. Retries need a `thread`, because the library waits on tokio's clock.
fn on_runtime<R: Runtime>(
    builder: AmazonS3Builder,
    net: SecureNet<R>,
    thread: Option<Handle>,
    bucket: &str,
    prefix: &str,
) -> Result<Bucket<R>, String> {
    let builder = builder.with_retry(retry(if thread.is_some() { RETRIES } else { 0 }));
    let (service, http) = (Service::S3, Checked(RuntimeHttp::new(net)));
    let (builder, prefix, path) = match Path::parse(prefix) {
        Ok(path) => (builder.with_http_connector(http), path.to_string(), path),
        Err(_) => {
            let secret_key =
                builder.get_config_value(&AmazonS3ConfigKey::SecretAccessKey).ok_or_else(|| {
                    let reason =
                        format!("the prefix {prefix:?} needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
                    unusable(service, bucket, &reason)
                })?;
            let builder = builder.with_http_connector(LiteralPrefix::new(http, prefix, &secret_key));
            (builder, prefix.to_owned(), Path::parse(STAND_IN).expect("a plain name"))
        }
    };
    let client = shared(builder.build().map_err(|error| unusable(service, bucket, &error))?);
    Ok(Bucket { client, service, bucket: bucket.to_owned(), prefix, path, thread, runtime: PhantomData })
}

/// Whether the library finds credentials before it turns to the instance's metadata service.
fn has_credentials(variable: impl Fn(&str) -> Option<String>) -> bool {
    let sources: [&[&str]; 4] = [
        &["AWS_ACCESS_KEY_ID"],
        &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
        &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
        &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
    ];
    sources.iter().any(|names| names.iter().all(|name| variable(name).is_some()))
}

fn s3(bucket: &str, variable: impl Fn(&str) -> Option<String>) -> Result<AmazonS3Builder, String> {
    // Not every service deletes several objects in one request.
    let mut builder = AmazonS3Builder::new().with_bucket_name(bucket).with_disable_bulk_delete(true);
    for name in S3_VARIABLES {
        let key: AmazonS3ConfigKey = name.to_ascii_lowercase().parse().map_err(|error| format!("{error}"))?;
        if let Some(value) = variable(name) {
            let check = match name {
                "AWS_CONTAINER_CREDENTIALS_FULL_URI" | "AWS_ENDPOINT_URL_STS" => variables::url,
                "AWS_DEFAULT_REGION" | "AWS_REGION" => variables::word,
                _ => variables::line,
            };
            builder = builder.with_config(key, check(name, &value)?);
        }
    }
    let is = |name: &str, value: &str| {
        variable(name).is_some_and(|given| given.trim().eq_ignore_ascii_case(value))
    };
    if !is("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required") {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        let endpoint = variables::url("AWS_EC2_METADATA_SERVICE_ENDPOINT", &endpoint)?;
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    if is("AWS_EC2_METADATA_DISABLED", "true") && !has_credentials(&variable) {
        return Err("a backup in S3 needs credentials, because AWS_EC2_METADATA_DISABLED is set: \
            AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, AWS_WEB_IDENTITY_TOKEN_FILE with AWS_ROLE_ARN, or \
            AWS_CONTAINER_CREDENTIALS_FULL_URI with AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
            .to_owned());
    }
    let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
    let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
    let endpoint = endpoint.as_deref().map(without_user);
    let endpoint =
        endpoint.unwrap_or_else(|| format!("s3.{}.amazonaws.com", region.as_deref().unwrap_or("us-east-1")));
    let (scheme, host) = endpoint.trim_end_matches('/').split_once("://").unwrap_or(("https", &endpoint));
    let endpoint = match is("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true") {
        true => format!("{scheme}://{bucket}.{host}"),
        false => format!("{scheme}://{host}"),
    };
    let url = format!("{endpoint}/{bucket}");
    if !is_url(&url) {
        let url = without_secrets(&url);
        return Err(format!(
            "{url:?} is not a valid URL; correct the bucket name, AWS_ENDPOINT_URL or AWS_REGION"
        ));
    }
    Ok(builder.with_endpoint(endpoint))
}
