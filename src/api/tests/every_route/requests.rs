//! Large data of each kind, and for each route a request that asks for as much of it as its fields allow.

use bytes::Bytes;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_proto::{DESCRIPTORS, authpb};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, Value};

use super::clients::{Route, Transport};
use crate::api::gateway::ROUTES;
use crate::api::grpc::framing::message_prefix;
use crate::api::tests::*;
use crate::node::api::RequestContext;

const LEASE: i64 = 7;
const VALUES: i64 = 8;
/// Of the delete of all values, which is one watch response.
const DELETE_REVISION: i64 = VALUES + 2;

/// Writes what is missing, because the member is new or the last request has changed it.
pub async fn restore_data(member: &Member) {
    crate::tests::BUFFER_BYTES.set(1 << 20);
    let (mut kv, before) = (member.kv().await, member.node.view());
    if before.revision() == 1 {
        put_values(member).await;
        let all = pb::DeleteRangeRequest { key: "big/".into(), range_end: "big0".into(), prev_kv: false };
        kv.delete_range(all).await.expect("a delete");
    }
    put_values(member).await;
    if before.leases().get(LEASE).is_none() {
        member.node.lease_grant(LEASE, 100_000, RequestContext::default()).await.expect("a lease");
        for number in 0..5 {
            let key = format!("leased/{number}{}", "k".repeat(100_000));
            kv.put(pb::PutRequest { lease: LEASE, ..put(&key, "") }).await.expect("a put");
        }
    }
    let mut auth = AuthClient::new(member.channel().await);
    if auth.role_add(pb::AuthRoleAddRequest { name: "big".into() }).await.is_ok() {
        for number in 0..50 {
            let perm =
                Some(authpb::Permission { key: format!("{number:04000}").into(), ..Default::default() });
            auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "big".into(), perm })
                .await
                .expect("a permission");
        }
    }
    if before.v2().bytes() < 1_000_000 {
        for key in ["a", "b"] {
            v2::call(
                member,
                &format!("PUT /v2/keys/big/{key}?noValueOnSuccess=true value={}", "v".repeat(500_000)),
            )
            .await;
        }
    }
    if member.node.view().revision() != before.revision() {
        member.node.defragment_files(RequestContext::default()).await.expect("the values leave memory");
    }
}

async fn put_values(member: &Member) {
    let mut kv = member.kv().await;
    for key in (0..VALUES).map(|number| format!("big/{number}")) {
        let request = crate::types::RangeRequest::newest(crate::types::KeyRange::single(key.clone()));
        if member.node.view().range(&request).expect("a range").kvs.iter().all(|it| it.value_len() == 0) {
            kv.put(put(&key, &"v".repeat(1_000_000))).await.expect("a put");
        }
    }
}

fn request(descriptor: MessageDescriptor) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        let value = match (field.name(), field.kind()) {
            ("key", Kind::Bytes) => Value::Bytes("big/0".into()),
            ("range_end", Kind::Bytes) => Value::Bytes("big0".into()),
            ("name", Kind::Bytes) => Value::Bytes("big".into()),
            ("role", Kind::String) => Value::String("big".into()),
            ("ID", Kind::Int64) => Value::I64(LEASE),
            ("start_revision", _) => Value::I64(DELETE_REVISION),
            ("prev_kv" | "keys", Kind::Bool) => Value::Bool(true),
            ("success" | "request_range" | "create_request", Kind::Message(inner)) => {
                Value::Message(request(inner))
            }
            _ => continue,
        };
        message.set_field(&field, if field.is_list() { Value::List(vec![value]) } else { value });
    }
    message
}

fn methods() -> Vec<MethodDescriptor> {
    let pool = DescriptorPool::decode(DESCRIPTORS).expect("descriptors");
    pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
}

pub fn grpc() -> Vec<Route> {
    let route = |method: MethodDescriptor| {
        let (name, message) = (method.name().to_owned(), request(method.input()).encode_to_vec());
        let target = format!("/{}/{name}", method.parent_service().full_name());
        let body = [&message_prefix(message.len())[..], &message].concat().into();
        Route { name, transport: Transport::Grpc, method: "POST", target, body }
    };
    methods().into_iter().map(route).collect()
}

pub fn gateway(transport: Transport) -> Vec<Route> {
    let methods = methods();
    let route = |(path, service, name): &(&str, &str, &str)| {
        let method =
            methods.iter().find(|it| it.full_name() == format!("{service}.{name}")).expect("a method");
        let body = serde_json::to_vec(&request(method.input())).expect("JSON").into();
        Route { name: (*name).to_owned(), transport, method: "POST", target: format!("/v3/{path}"), body }
    };
    ROUTES.iter().map(route).collect()
}

/// These routers are `match` expressions, so their paths are read from the source.
pub fn plain() -> Vec<Route> {
    const SOURCES: [&str; 3] = [
        include_str!("../../v2/mod.rs"),
        include_str!("../../services/monitoring/mod.rs"),
        include_str!("../../services/http_endpoints.rs"),
    ];
    const VARIANTS: [(&str, &str); 8] = [
        ("GET", ""),
        ("GET", "?recursive=true"),
        ("GET", "/big/a"),
        ("GET", "?wait=true&recursive=true&waitIndex=4"),
        ("GET", "?wait=true&recursive=true&waitIndex=4&stream=true"),
        ("PUT", "/big/a?prevValue=other"),
        ("PUT", "/big/a?refresh=true&ttl=100000"),
        ("DELETE", "/big/a"),
    ];
    let mut routes = Vec::new();
    let texts = SOURCES.iter().flat_map(|source| source.split('"'));
    for path in texts.filter(|text| text.starts_with('/') && !text.contains(char::is_whitespace)) {
        for ((method, rest), transport) in
            VARIANTS.iter().flat_map(|it| [(it, Transport::Http1), (it, Transport::Http2)])
        {
            routes.push(Route {
                name: path.to_owned(),
                transport,
                method,
                target: format!("{path}{rest}"),
                body: Bytes::new(),
            });
        }
    }
    routes
}
