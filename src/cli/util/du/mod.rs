//! `etched util du`: what fills a store, by prefix.

mod files;
mod output;

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use futures_util::TryStreamExt;
use rand_chacha::rand_core::Rng;

use super::client::{Client, add_variables, explain, explain_all};
use super::flags::Given;
use super::host::UtilHost;
use super::report;
use crate::api::client::{CallError, GrpcChannel, OperatorClient};
use crate::etcd::import::InputFile;
use crate::runtime::Runtime;
use crate::state::insight::{Grouping, pb};
use output::Report;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// Of each kind, in a text without `--limit`. The prefixes then stay on the screen.
const LISTED_KEYS: usize = 5;

/// The text to print. Errors: one line with the remedy.
pub(super) async fn run(host: &impl UtilHost, mut given: Given) -> Result<String, String> {
    let is_endpoint = |text: &str| {
        let has_port = text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        (text.contains("://") || has_port) && host.status(Path::new(text)).is_err()
    };
    let path = match (&given.paths.clone()[..], given.text("endpoints")) {
        ([], _) => None,
        ([endpoint], None) if is_endpoint(endpoint) => {
            given.set("endpoints", endpoint.clone());
            None
        }
        ([path], None) => Some(path.clone()),
        _ => {
            return Err(
                "specify one endpoint, data directory or snapshot file; to choose keys, use --prefix"
                    .to_owned(),
            );
        }
    };
    add_variables(host, &mut given);
    let ((sent, grouping), is_json) = (report::grouping(&given)?, report::is_json(&given)?);
    let report = match path {
        Some(path) => files::measure(host, &path, &grouping).await?,
        None => ask(host, &given, pb::UsageRequest { grouping: Some(sent.clone()) }, &grouping).await?,
    };
    let listed_keys = given.text("limit").map_or(LISTED_KEYS, |_| grouping.limit());
    Ok(if is_json { format!("{}\n", report.json()) } else { report.text(&sent.prefix, listed_keys) })
}

/// Asks the first endpoint that responds. All members have the same data.
async fn ask<H: UtilHost>(
    host: &H,
    given: &Given,
    request: pb::UsageRequest,
    grouping: &Grouping,
) -> Result<Report, String> {
    let (client, mut errors) = (Client::new(host, given, COMMAND_TIMEOUT).await?, Vec::new());
    for url in &client.endpoints {
        let progress = host.progress("waiting for the member", None);
        match client.dial(url).await {
            Ok(channel) => {
                match client.call(&channel, Duration::ZERO, |it| it.usage(request.clone())).await {
                    Ok(usage) => {
                        return Ok(Report { source: url.clone(), usage, file_bytes: None, note: None });
                    }
                    Err(CallError::Unimplemented) => {
                        drop(progress);
                        let file = download(host, &client, &channel, url).await?;
                        return files::measure_snapshot(host, &file, url, grouping);
                    }
                    Err(error) => errors.push(error),
                }
            }
            Err(error) => errors.push(error),
        }
    }
    Err(explain_all(client.endpoints.iter().zip(&errors)))
}

/// Only a snapshot shows the history of a server without the Insight service.
async fn download<H: UtilHost>(
    host: &H,
    client: &Client<H::Runtime>,
    channel: &GrpcChannel,
    url: &str,
) -> Result<InputFile<H::File>, String> {
    let _progress = host.progress("downloading a snapshot", None);
    let folder = host.temporary_folder();
    let path = folder.join(format!("etched-du-{:016x}", H::Runtime::rng("temporary file").next_u64()));
    let unwritable = |error| {
        format!("cannot save a snapshot in {}: {error}; set TMPDIR to another directory", folder.display())
    };
    host.create_file(&path, &[]).map_err(unwritable)?;
    let (writer, file) = (host.append(&path, 0o600), InputFile::open(host, &path));
    // It is going to have secrets, so not even a killed process may leave it behind.
    host.remove_file(&path).map_err(unwritable)?;
    let ((mut writer, _), file) = (writer.map_err(unwritable)?, file?);
    let failed = |error| explain(url, &error);
    let mut chunks = client.call(channel, Duration::ZERO, OperatorClient::snapshot).await.map_err(failed)?;
    while let Some(chunk) = client.within(Duration::ZERO, chunks.try_next()).await.map_err(failed)? {
        writer.write_all(&chunk.blob).map_err(unwritable)?;
    }
    writer.flush().and_then(|()| file.grown()).map_err(unwritable)
}
