//! Asks all members about the history, and combines their answers.
//!
//! A member's time for a revision is late if it has lagged, and anything if its clock is wrong. A quorum has applied each
//! revision promptly, so the median is right unless two members are wrong about the same one.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::cli::util::client::advertised_url;
use crate::cli::util::link::Link;
use crate::runtime::Runtime;
use crate::state::insight::pb::write::Cause;
use crate::state::insight::pb::{HistoryRequest, HistoryResponse, MemberState, Moment, Write};

/// The response of one member, completed and corrected by those of the others that can be reached.
pub(super) async fn ask_all<R: Runtime>(
    link: &Link<R>,
    request: HistoryRequest,
) -> Result<HistoryResponse, String> {
    let first = link.call(|it| it.history(request.clone())).await.map_err(|error| link.explain(&error))?;
    let (header, client) = (first.header.unwrap_or_default(), &link.client);
    let last_revision = if request.last_revision == 0 { header.revision } else { request.last_revision };
    let request = &HistoryRequest { last_revision, ..request };
    let ask = async |url: String| {
        let channel = client.dial(&url).await.ok()?;
        client.call(&channel, Duration::ZERO, |it| it.history(request.clone())).await.ok()
    };
    let is_other = |member: &&MemberState| member.member_id != header.member_id && !member.is_learner;
    let mut urls = Vec::from_iter(
        first.members.iter().filter(is_other).filter_map(|it| advertised_url(it, &client.endpoints)),
    );
    // The operator may not reach the advertised URLs.
    urls.extend(client.endpoints.iter().filter(|_| client.endpoints.len() > 1).cloned());
    urls.sort();
    urls.dedup();
    let responses = join_all(urls.into_iter().map(ask)).await.into_iter().flatten();
    let mut others = BTreeMap::from_iter(responses.filter_map(|it| Some((it.header?.member_id, it))));
    others.retain(|id, it| {
        *id != header.member_id && it.header.is_some_and(|it| it.cluster_id == header.cluster_id)
    });
    Ok(combined(first, &Vec::from_iter(others.into_values())))
}

fn combined(first: HistoryResponse, others: &[HistoryResponse]) -> HistoryResponse {
    let all = || std::iter::once(&first).chain(others);
    let write = |write: &Write| {
        let find = |it: &HistoryResponse| {
            it.writes
                .binary_search_by_key(&write.revision, |it| it.revision)
                .ok()
                .map(|at| it.writes[at].clone())
        };
        let known = Vec::from_iter(all().filter_map(find).filter(|it| it.cause() != Cause::Unknown));
        let mut times = Vec::from_iter(known.iter().filter_map(|it| it.time_ms));
        times.sort_unstable();
        let time_ms = times.get(times.len().saturating_sub(1) / 2).copied();
        Write { time_ms, ..known.into_iter().next().unwrap_or_else(|| write.clone()) }
    };
    let moment = |at: usize| {
        let moments = || all().filter_map(|it| it.moments.get(at).copied());
        let narrowest = moments().map(|it| it.latest.saturating_sub(it.earliest)).min();
        let mut best =
            Vec::from_iter(moments().filter(|it| Some(it.latest.saturating_sub(it.earliest)) == narrowest));
        // A member that has lagged names an earlier revision.
        best.sort_by_key(|it: &Moment| it.latest);
        best[best.len() / 2]
    };
    let (writes, moments) =
        (first.writes.iter().map(write).collect(), (0..first.moments.len()).map(moment).collect());
    HistoryResponse { writes, moments, ..first }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(time_ms: Option<i64>, user: &str, (earliest, latest): (i64, i64)) -> HistoryResponse {
        let cause = if user.is_empty() { Cause::Unknown } else { Cause::Request };
        let write =
            Write { revision: 7, time_ms, user: user.to_owned(), cause: cause.into(), ..Write::default() };
        HistoryResponse {
            writes: vec![write],
            moments: vec![Moment { earliest, latest }],
            ..Default::default()
        }
    }

    #[test]
    fn one_wrong_clock_lagging_member_or_missing_note_does_not_matter() {
        let right = || response(Some(1000), "ann", (7, 7));
        let (early, late) = (response(Some(5), "ann", (9, 9)), response(Some(9000), "ann", (3, 3)));
        let without_notes = response(None, "", (0, 9));
        for odd in [early, late.clone(), without_notes.clone()] {
            assert_eq!(combined(odd.clone(), &[right(), right()]), right());
            assert_eq!(combined(right(), &[right(), odd]), right());
        }
        assert_eq!(combined(without_notes, &[late, right()]), right());
    }
}
