//! `/v2/stats`: the member, its followers, and the operations on its store.

use super::json::Json;
use super::request::Call;
use super::response::{Refused, Served, json, marked, message};
use super::tracking::Routine;
use crate::node::Node;
use crate::node::v2::Statistics;
use crate::runtime::{Role, Runtime};

pub(super) fn serve<R: Runtime>(
    call: &Call<R>,
    page: fn(&Node<R>, Statistics) -> Result<Json, Refused>,
) -> Served {
    call.allow("GET")?;
    Ok(json(200, page(call.session.node(), call.session.statistics())?.take()))
}

pub(super) fn own<R: Runtime>(node: &Node<R>, statistics: Statistics) -> Result<Json, Refused> {
    Ok(Json::of(|json| {
        json.field("name").string(&node.config().name);
        json.field("id").id(node.member_id());
        json.field("state").string(if statistics.role == Role::Leader {
            "StateLeader"
        } else {
            "StateFollower"
        });
        json.field("startTime").time(statistics.started);
        json.field("leaderInfo").object(|json| {
            json.field("leader").string(statistics.leader.map_or(String::new(), |id| format!("{id:x}")));
            json.field("uptime")
                .string(duration((R::wall_time().0 - statistics.leader_since.0).max(0) / 1_000_000));
            json.field("startTime").time(statistics.leader_since);
        });
        json.field("recvAppendRequestCnt").literal(statistics.received_appends);
        json.field("sendAppendRequestCnt")
            .literal(statistics.links.iter().map(|(_, it)| it.sent_appends).sum::<u64>());
    }))
}

/// In Go's notation.
fn duration(ms: i128) -> String {
    let (hours, minutes, seconds) = (ms / 3_600_000, ms / 60_000 % 60, (ms % 60_000) as f64 / 1000.0);
    match (hours, minutes) {
        (0, 0) => format!("{seconds}s"),
        (0, _) => format!("{minutes}m{seconds}s"),
        _ => format!("{hours}h{minutes}m{seconds}s"),
    }
}

pub(super) fn leader<R: Runtime>(node: &Node<R>, statistics: Statistics) -> Result<Json, Refused> {
    if statistics.leader != Some(node.member_id()) {
        return Err(marked(message(403, "not current leader"), Routine));
    }
    let followers = |json: &mut Json| {
        for (id, link) in &statistics.links {
            let latency = link.latency;
            let [average, squares] =
                [latency.sum, latency.sum_of_squares].map(|sum| sum / latency.count.max(1) as f64);
            json.field(&format!("{id:x}")).object(|json| {
                json.field("latency").object(|json| {
                    json.field("current").literal(latency.last);
                    json.field("average").literal(average);
                    json.field("standardDeviation").literal((squares - average * average).max(0.0).sqrt());
                    json.field("minimum").literal(latency.least);
                    json.field("maximum").literal(latency.most);
                });
                json.field("counts").object(|json| {
                    json.field("fail").literal(link.failed_sends);
                    json.field("success").literal(link.sent_appends);
                });
            });
        }
    };
    Ok(Json::of(|json| {
        json.field("leader").id(node.member_id());
        json.field("followers").object(followers);
    }))
}

pub(super) fn store<R: Runtime>(_: &Node<R>, statistics: Statistics) -> Result<Json, Refused> {
    Ok(Json::of(|json| statistics.store.iter().for_each(|(name, count)| json.field(name).literal(count))))
}
