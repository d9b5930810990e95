//! Encodes the records of a snapshot, for a peer or a backup. It copies the packs of the tables where it can.

use std::sync::Arc;

use bytes::Bytes;

use super::codec::block::WholePacks;
use super::codec::{Encoding, block_chunk, snapshot};
use super::values::{Caching, LoadError, Values};
use crate::runtime::Runtime;
use crate::types::KeyValue;

/// The chunks of `records`, which [`snapshot::next_run`] has chosen.
pub(crate) async fn encode_rows<R: Runtime>(
    values: &Values<R>,
    records: Arc<[KeyValue]>,
    encoding: Encoding,
) -> Result<Vec<Bytes>, LoadError> {
    let (whole, others) = if encoding == Encoding::Compressed && WholePacks::may_exist(&records) {
        let records = records.clone();
        let split = move || {
            let whole = WholePacks::read(&records);
            let others = (0..records.len()).filter(|at| whole.place_of(*at).is_none());
            let others: Arc<[KeyValue]> = others.map(|at| records[at].clone()).collect();
            (whole, others)
        };
        apart::<R, _>(split).await
    } else {
        (WholePacks::default(), records.clone())
    };
    let loaded = values.load(&others, Caching::Bypass).await?;
    let encode = move || match encoding {
        Encoding::Plain => vec![snapshot::rows_chunk(&loaded)],
        Encoding::Compressed => block_chunk::encode(&records, &whole, &loaded),
    };
    Ok(apart::<R, _>(encode).await)
}

async fn apart<R: Runtime, T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    R::spawn_blocking("snapshot", work).await.unwrap_or_else(|_| R::crash("encoding a snapshot panicked"))
}
