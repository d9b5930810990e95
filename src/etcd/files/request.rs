//! A request in etcd's log: the message `InternalRaftRequest`, or a bare request of the v2 API.

use bytes::Bytes;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

const V2: u32 = 2;
const HEADER: u32 = 100;

/// The user who has sent a request.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RequestHeader {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub user: String,
    /// The auth revision at which etcd has checked the user's token.
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct V2Request {
    #[prost(string, tag = "2")]
    pub method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub path: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub value: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub is_directory: bool,
    #[prost(bytes = "vec", tag = "6")]
    pub prev_value: Vec<u8>,
    #[prost(uint64, tag = "7")]
    pub prev_index: u64,
    #[prost(bool, optional, tag = "8")]
    pub prev_exist: Option<bool>,
    /// Unix time in nanoseconds; 0 without a TTL.
    #[prost(int64, tag = "9")]
    pub expiration: i64,
    #[prost(bool, tag = "12")]
    pub is_recursive: bool,
    /// The leader's time in a `SYNC`, which expires keys.
    #[prost(int64, tag = "15")]
    pub time: i64,
    #[prost(bool, tag = "17")]
    pub is_refresh: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct EtcdRequest {
    pub header: RequestHeader,
    /// The number of the field that has the request; 0 for none.
    pub kind: u32,
    pub body: Bytes,
}

impl EtcdRequest {
    /// `None` if `data` is no message.
    pub fn parse(data: &Bytes) -> Option<EtcdRequest> {
        let (mut rest, mut request) = (data.clone(), EtcdRequest::default());
        while !rest.is_empty() {
            let (field, wire_type) = decode_key(&mut rest).ok()?;
            if wire_type != WireType::LengthDelimited {
                skip_field(wire_type, field, &mut rest, DecodeContext::default()).ok()?;
                continue;
            }
            let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            let body = (length <= rest.len()).then(|| rest.split_to(length))?;
            match field {
                HEADER => request.header = RequestHeader::decode(body).ok()?,
                // A bare request has its method here.
                V2 if body.iter().all(u8::is_ascii_uppercase) => {
                    return Some(EtcdRequest { kind: V2, body: data.clone(), ..request });
                }
                _ => (request.kind, request.body) = (field, body),
            }
        }
        Some(request)
    }

    /// Whether `data` begins with a field that only requests of the v2 API have.
    pub(super) fn may_be_v2(data: &[u8]) -> bool {
        data.first().is_some_and(|key| u32::from(key >> 3) <= V2)
    }

    pub fn v2(&self) -> Option<V2Request> {
        (self.kind == V2).then(|| V2Request::decode(self.body.clone()).ok())?
    }
}
