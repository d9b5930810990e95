//! The responses of all members for one window, added up. All text in it is printable.

use std::collections::BTreeMap;

use crate::cli::util::report::printable;
use crate::runtime::WallTime;
use crate::state::insight::figures;
use crate::state::insight::pb::{ActivityResponse, Load, MemberState};

#[derive(Clone, Copy)]
pub(super) struct Column {
    /// For `--sort`. Its first letter is the key that sorts by it.
    pub name: &'static str,
    pub heading: &'static str,
    pub json: &'static str,
    pub unit: Unit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    PerSecond,
    BytesPerSecond,
    Count,
}

/// In the order of [`figures`].
pub(super) const COLUMNS: [Column; 6] = [
    Column { name: "requests", heading: "REQ/s", json: "requests_per_second", unit: Unit::PerSecond },
    Column { name: "errors", heading: "ERR/s", json: "errors_per_second", unit: Unit::PerSecond },
    Column { name: "in", heading: "IN/s", json: "received_bytes_per_second", unit: Unit::BytesPerSecond },
    Column { name: "out", heading: "OUT/s", json: "sent_bytes_per_second", unit: Unit::BytesPerSecond },
    Column { name: "keys", heading: "KEYS/s", json: "scanned_keys_per_second", unit: Unit::PerSecond },
    Column { name: "watchers", heading: "WATCHERS", json: "watchers", unit: Unit::Count },
];

pub(super) type Rates = [f64; COLUMNS.len()];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject {
    /// An address or a prefix.
    pub name: String,
    pub user: String,
    pub is_v2: bool,
}

#[derive(Default)]
pub(super) struct Table(BTreeMap<Subject, Rates>);

impl Table {
    /// The heaviest rows by `column`, and among equals by the other columns.
    pub fn first(&self, column: usize, limit: usize) -> Vec<(&Subject, &Rates)> {
        let mut rows: Vec<_> = self.0.iter().collect();
        // Rates are not negative, so their bits have their order.
        rows.sort_by_key(|(_, rates)| std::cmp::Reverse((rates[column].to_bits(), rates.map(f64::to_bits))));
        rows.truncate(limit);
        rows
    }
}

pub(super) struct Member {
    pub id: u64,
    pub name: String,
    pub role: &'static str,
    /// Committed entries that it has not applied. Known only if it has responded, like the size.
    pub lag: Option<u64>,
    pub db_size: Option<u64>,
    /// Known if a member that has responded reaches it.
    pub fsync_microseconds: Option<u32>,
    /// By the name of the other member.
    pub round_trip_microseconds: Vec<(String, u32)>,
}

pub(super) struct Sample {
    pub time: WallTime,
    pub members: Vec<Member>,
    pub problems: Vec<String>,
    pub total: Rates,
    /// Hosts, clients and prefixes.
    pub tables: [Table; 3],
}

impl Sample {
    pub fn new(time: WallTime, responses: &[&ActivityResponse], problems: Vec<String>) -> Sample {
        let mut sample = Sample {
            time,
            members: members(responses),
            problems,
            total: Rates::default(),
            tables: Default::default(),
        };
        for response in responses {
            let seconds = response.window_microseconds.max(1) as f64 / 1e6;
            add(&mut sample.total, response.total, seconds);
            for (table, rows) in
                sample.tables.iter_mut().zip([&response.hosts, &response.clients, &response.prefixes])
            {
                for row in rows {
                    let subject =
                        Subject { name: printable(&row.name), user: printable(&row.user), is_v2: row.v2 };
                    add(table.0.entry(subject).or_default(), row.load, seconds);
                }
            }
            let name = name_of(&response.members, responder(response));
            sample
                .problems
                .extend(response.errors.iter().map(|error| format!("{name}: {}", printable(error))));
        }
        let missing: Vec<&str> =
            sample.members.iter().filter(|it| it.lag.is_none()).map(|it| &*it.name).collect();
        sample.problems.extend(
            (!missing.is_empty()).then(|| format!("the load of {} is not included", missing.join(", "))),
        );
        sample
    }
}

fn add(rates: &mut Rates, load: Option<Load>, seconds: f64) {
    for ((rate, figure), column) in rates.iter_mut().zip(figures(load.unwrap_or_default())).zip(COLUMNS) {
        *rate += figure as f64 / if column.unit == Unit::Count { 1.0 } else { seconds };
    }
}

fn responder(response: &ActivityResponse) -> u64 {
    response.header.unwrap_or_default().member_id
}

/// A member has no name until it has started.
fn name_of(members: &[MemberState], id: u64) -> String {
    let named = members.iter().find(|member| member.member_id == id && !member.name.is_empty());
    named.map_or_else(|| format!("{id:x}"), |member| printable(&member.name))
}

fn members(responses: &[&ActivityResponse]) -> Vec<Member> {
    let Some(newest) = responses.iter().max_by_key(|it| it.raft_index) else { return Vec::new() };
    let led = responses.iter().filter(|it| it.leader != 0).max_by_key(|it| it.header.map(|it| it.raft_term));
    let member = |listed: &MemberState| {
        let id = listed.member_id;
        let own = responses.iter().find(|it| responder(it) == id);
        let measured = own
            .into_iter()
            .chain(responses)
            .flat_map(|it| &it.members)
            .find(|it| it.member_id == id && it.is_measured);
        let round_trips = measured.into_iter().flat_map(|it| &it.round_trips);
        let mut round_trips: Vec<_> =
            round_trips.map(|it| (name_of(&newest.members, it.member_id), it.microseconds)).collect();
        round_trips.sort();
        let is_reached = newest.members.iter().flat_map(|it| &it.round_trips).any(|it| it.member_id == id);
        Member {
            id,
            name: name_of(&newest.members, id),
            role: match listed.is_learner {
                _ if led.is_some_and(|it| it.leader == id) => "leader",
                _ if measured.is_none() && !is_reached => "unreachable",
                true => "learner",
                false => "follower",
            },
            lag: own.map(|own| newest.raft_index.saturating_sub(own.raft_applied_index)),
            db_size: own.map(|own| own.db_size),
            fsync_microseconds: measured.map(|it| it.fsync_microseconds),
            round_trip_microseconds: round_trips,
        }
    };
    let mut members: Vec<Member> = newest.members.iter().map(member).collect();
    members.sort_by(|left, right| left.name.cmp(&right.name));
    members
}
