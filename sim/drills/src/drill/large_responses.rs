//! Responses that are split into several messages.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::watch_request::RequestUnion;
use prost::Message;
use sim_check::Checked;
use sim_workloads::clients::transport::plain;

use super::examiner::*;
use super::sizes::message_limit;

/// The messages in the body of a response.
fn messages<M: Message + Default>(it: &Examiner, mut body: &[u8]) -> Examined<Vec<M>> {
    let mut messages = Vec::new();
    while let Some(([_, length @ ..], rest)) = body.split_first_chunk::<5>() {
        let (bytes, rest) = rest.split_at(rest.len().min(u32::from_be_bytes(*length) as usize));
        messages.push(M::decode(bytes).map_err(|error| it.failure(error.to_string()))?);
        body = rest;
    }
    Ok(messages)
}

/// etcd:RS2, etcd:W15, with slightly more data than fits into the largest message. Expensive, so in few seeds.
pub async fn split(it: &mut Examiner) -> Checked {
    if it.random.below(3) != 0 {
        return Ok(());
    }
    let (limit, value_bytes) = (message_limit(it), it.shape.max_request_bytes / 2);
    let keys = limit / value_bytes + 1;
    for number in 0..keys {
        it.call("a put", Request::Put(put(&format!("large/{number:03}"), value_bytes)), "").await?;
    }
    let all = pb::RangeRequest { range_end: "large0".into(), ..range("large/") };
    let reply = it.grpc("/etcdserverpb.KV/RangeStream", &[], message(&all)).await?;
    let chunks: Vec<pb::RangeStreamResponse> = messages(it, &reply.body)?;
    let records = chunks.into_iter().map(|chunk| chunk.range_response.unwrap_or_default().kvs.len());
    let expected: Vec<usize> = (0..keys).step_by(2).map(|first| 2.min(keys - first)).collect();
    it.expect("the records in each chunk", records.filter(|count| *count > 0).collect(), expected)?;
    let (key, range_end, http) = (all.key, all.range_end, it.connect().await?);
    let [whole, split] = [false, true].map(|fragment| {
        let (key, range_end) = (key.clone(), range_end.clone());
        let create = pb::WatchCreateRequest { key, range_end, fragment, prev_kv: true, ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        start(&http, plain::grpc(WATCH, &[("grpc-timeout", "300m")], message(&create)))
    });
    pause(SLACK_MS).await;
    let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
    it.call("a delete", Request::DeleteRange(delete), "").await?;
    let whole: Vec<pb::WatchResponse> = messages(it, &it.finish("events", whole).await?.0.body)?;
    let split: Vec<pb::WatchResponse> = messages(it, &it.finish("fragments", split).await?.0.body)?;
    let flags = |responses: &[pb::WatchResponse]| responses.iter().map(|it| it.fragment).collect::<Vec<_>>();
    it.expect("`fragment` without the option", flags(&whole), vec![false, false])?;
    it.expect("`fragment` with the option", flags(&split), vec![false, true, false])?;
    it.expect_in("the bytes of a fragment", split[1].encoded_len(), limit - value_bytes - 100..limit)?;
    let events = split.iter().flat_map(|response| &response.events);
    it.expect(
        "the events, and whether the fragments have them",
        (whole[1].events.len(), events.eq(&whole[1].events)),
        (keys, true),
    )
}
