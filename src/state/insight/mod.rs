//! What fills a store and who loads it, by prefix and by client, in bounded memory.

mod grouping;
mod ranking;
mod tally;
#[cfg(test)]
mod tests;
mod text;
mod usage;

pub(crate) use etched_proto::etchedpb as pb;
pub(crate) use grouping::{Api, Grouping, MAX_DEPTH};
pub(crate) use tally::{MAX_WINDOW, Sender, Tally, figures};
pub(crate) use text::{Escaped, Quoted, quoted_list, quoted_urls, shortened, size, unescaped};
pub(crate) use usage::{largest_prefixes, total_bytes, usage};
