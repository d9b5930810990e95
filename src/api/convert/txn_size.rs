//! The memory that a transaction takes once it is decoded: two bytes on the wire can become hundreds.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::types::Error;

/// Approximate memory of a comparison or an operation, in its decoded and its converted form.
const ELEMENT_BYTES: usize = 512;
/// Elements that are a part of the fixed charge of a request.
const FREE_ELEMENTS: usize = 8;
/// The decoder refuses deeper nesting.
const MAX_DEPTH: usize = 64;

/// Numbers of `TxnRequest.compare`, `TxnRequest.failure` and `RequestOp.request_txn`.
const COMPARE: u32 = 1;
const FAILURE: u32 = 3;
const REQUEST_TXN: u32 = 4;

/// The bytes to charge before `message`, a TxnRequest, is decoded. Errors: TooManyOps (etcd:T1).
pub fn decoded_bytes(message: &[u8], max_ops: usize) -> Result<usize, Error> {
    let mut lists = [0; FAILURE as usize + 1];
    let elements = count(message, 0, &mut lists);
    match lists.iter().any(|length| *length > max_ops) {
        true => Err(Error::TooManyOps),
        false => Ok(elements.saturating_sub(FREE_ELEMENTS) * ELEMENT_BYTES),
    }
}

/// The elements of a transaction and those nested in it. Counts its own ones in `lists`, by their field.
fn count(txn: &[u8], depth: usize, lists: &mut [usize; FAILURE as usize + 1]) -> usize {
    let mut elements = 0;
    for (number, element) in messages(txn).filter(|(number, _)| *number <= FAILURE) {
        lists[number as usize] += 1;
        elements += 1;
        if number != COMPARE && depth < MAX_DEPTH {
            let nested = messages(element).filter(|(number, _)| *number == REQUEST_TXN);
            elements += nested.map(|(_, txn)| count(txn, depth + 1, &mut Default::default())).sum::<usize>();
        }
    }
    elements
}

/// The fields of `message` that have a length. Ends where the decoder would fail.
fn messages(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (number, kind) = decode_key(&mut message).ok()?;
            if kind == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                return Some((number, message.split_off(..length)?));
            }
            skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb as pb;
    use prost::Message;

    use super::*;

    fn txn(ops: usize, of: Option<pb::request_op::Request>) -> pb::TxnRequest {
        let failure = vec![pb::RequestOp { request: of }; ops];
        pb::TxnRequest { compare: vec![pb::Compare::default()], success: Vec::new(), failure }
    }

    #[test]
    fn nested_elements_count() {
        let nested = txn(10, Some(pb::request_op::Request::RequestTxn(txn(1000, None)))).encode_to_vec();
        let elements = 1 + 10 * (1 + 1 + 1000);
        assert_eq!(decoded_bytes(&nested, 10), Ok((elements - FREE_ELEMENTS) * ELEMENT_BYTES));
        // An unknown number and an unknown group hide nothing.
        let hidden = [&[0x28, 1, 0x2b, 0x2c], &nested[..]].concat();
        assert_eq!(decoded_bytes(&hidden, 10), decoded_bytes(&nested, 10));
        assert_eq!(decoded_bytes(&nested, 9), Err(Error::TooManyOps));
        assert!(size_of::<pb::RequestOp>() + size_of::<crate::types::RequestOp>() <= ELEMENT_BYTES);
    }
}
