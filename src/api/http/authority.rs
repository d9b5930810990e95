//! Requests whose `:authority` or `:path` is no part of a URI, such as those of etcd's Go client 3.5.0 with
//! `#initially=[URLS]`. h2 resets them, and Go's servers do not.
//!
//! Their header blocks are decoded here and passed on as literals, so h2's dynamic table stays empty. That must begin
//! with the first request of a connection.

use http::uri::Authority;
use loona_hpack::Decoder;

use super::door::MAX_HEAD_BYTES;
use super::huffman::{with_plain_strings, write_string};
use super::target::push_escaped;

/// The default of HTTP/2, which the server keeps.
const TABLE_BYTES: usize = 4096;
/// Longest header block, before and after it is decoded. h2 ends the connection at the same size.
pub const MAX_BLOCK_BYTES: usize = 4 * MAX_HEAD_BYTES;
/// Stands for a refused authority. No host has this name (RFC 2606).
const REPLACEMENT: &[u8] = b"unknown.invalid";

/// Repairs the header blocks of one connection.
pub struct Repairer(Decoder<'static>);

/// The fields of a header block in a form that h2 accepts.
pub struct Repaired {
    /// Without indexing.
    pub literals: Vec<u8>,
    /// Whether this request needed a repair, or later ones of its client may. Those who post name a fixed method.
    pub is_needed: bool,
}

impl Repairer {
    pub fn new() -> Self {
        let mut decoder = Decoder::new();
        decoder.set_max_allowed_table_size(TABLE_BYTES);
        Repairer(decoder)
    }

    /// `None` if the block is malformed or too long.
    pub fn repair(&mut self, block: &[u8]) -> Option<Repaired> {
        let (mut literals, mut is_needed) = (Vec::with_capacity(256), false);
        let decoded = self.0.decode_with_cb(&with_plain_strings(block)?, |name, value| {
            if literals.len() > MAX_BLOCK_BYTES {
                return;
            }
            let mut path = Vec::new();
            let repaired: &[u8] = match &*name {
                b":authority" if Authority::try_from(&*value).is_err() => REPLACEMENT,
                b":path" => {
                    value.iter().for_each(|byte| push_escaped(*byte, &mut path));
                    &path
                }
                _ => &value,
            };
            is_needed |= repaired != &*value || *name == *b":method" && *value != *b"POST";
            literals.push(0);
            write_string(&name, &mut literals);
            write_string(repaired, &mut literals);
        });
        (decoded.is_ok() && literals.len() <= MAX_BLOCK_BYTES).then_some(Repaired { literals, is_needed })
    }
}
