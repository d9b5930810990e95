//! What fills a store, who loads it and who has written it, by prefix and by client, in bounded memory.

mod allowances;
mod grouping;
pub(crate) mod history;
mod ranking;
mod tally;
#[cfg(test)]
mod tests;
mod text;
mod usage;

pub(crate) use allowances::{fullest, quota_allowances, share};
pub(crate) use etched_proto::etchedpb as pb;
pub(crate) use grouping::{Api, Grouping, MAX_DEPTH};
pub(crate) use tally::{MAX_WINDOW, Sender, Tally, figures};
pub(crate) use text::{Escaped, Quoted, quoted_list, quoted_urls, shortened, size, unescaped};
pub(crate) use usage::{largest_prefixes, total_bytes, usage};
