//! The responses of all members for one window, added up. All text in it is printable.

use std::collections::BTreeMap;

use crate::cli::util::report::printable;
use crate::runtime::WallTime;
use crate::state::insight::pb::{ActivityResponse, Allowance, Load, MemberState, Setting};
use crate::state::insight::{figures, fullest};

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
    /// The fullest first. Their names are not printable yet.
    pub allowances: Vec<Allowance>,
}

impl Sample {
    pub fn new(time: WallTime, responses: &[&ActivityResponse], problems: Vec<String>) -> Sample {
        let mut sample = Sample {
            time,
            members: members(responses),
            problems,
            total: Rates::default(),
            tables: Default::default(),
            allowances: allowances(responses),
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
        sample.problems.extend(differing_settings(responses));
        sample
    }
}

/// Each quota and limit with its highest use on any member.
fn allowances(responses: &[&ActivityResponse]) -> Vec<Allowance> {
    let mut rows = Vec::from_iter(responses.iter().flat_map(|it| &it.allowances));
    rows.sort_by_key(|row| row.used);
    let highest =
        BTreeMap::from_iter(rows.into_iter().map(|row| ((&row.prefix, &row.user, &row.resource), row)));
    fullest(highest.into_values().cloned(), usize::MAX)
}

/// A line for each flag on which the members disagree with each other or with the cluster. The rarest value comes first.
fn differing_settings(responses: &[&ActivityResponse]) -> Vec<String> {
    let (mut flags, mut overruled) = (BTreeMap::<_, BTreeMap<_, Vec<_>>>::new(), BTreeMap::new());
    for response in responses {
        for Setting { flag, value, cluster_value } in &response.settings {
            let names = flags.entry(flag).or_default().entry(value).or_default();
            names.push(name_of(&response.members, responder(response)));
            names.sort();
            overruled.extend((!cluster_value.is_empty()).then_some((flag, cluster_value)));
        }
    }
    flags.retain(|flag, values| values.len() > 1 || overruled.contains_key(flag));
    let line = |(flag, values): (&String, BTreeMap<&String, Vec<String>>)| {
        let mut values = Vec::from_iter(values);
        values.sort_by_key(|(_, names)| names.len());
        let own = values.iter().map(|(value, names)| format!("{} on {}", printable(value), names.join(", ")));
        let cluster = overruled.get(flag).map(|value| format!("the cluster uses {}", printable(value)));
        format!("--{} differs: {}", printable(flag), Vec::from_iter(own.chain(cluster)).join("; "))
    };
    flags.into_iter().map(line).collect()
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

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb::ResponseHeader;

    use super::*;

    fn response(member_id: u64, settings: [(&str, &str, &str); 3]) -> ActivityResponse {
        let setting = |(flag, value, cluster_value): (&str, &str, &str)| Setting {
            flag: flag.to_owned(),
            value: value.to_owned(),
            cluster_value: cluster_value.to_owned(),
        };
        ActivityResponse {
            header: Some(ResponseHeader { member_id, ..Default::default() }),
            members: vec![MemberState { member_id, name: format!("m{member_id}"), ..Default::default() }],
            settings: settings.map(setting).into(),
            ..Default::default()
        }
    }

    #[test]
    fn settings_that_differ_are_problems() {
        let with = |id, quota| {
            response(id, [("backup-url", "none", "s3://b"), ("max-txn-ops", "128", ""), ("quota", quota, "")])
        };
        // A member of an earlier release reports no settings.
        let responses = [with(3, "1"), with(2, "2"), with(1, "1"), ActivityResponse::default()];
        let expected = [
            "--backup-url differs: none on m1, m2, m3; the cluster uses s3://b",
            "--quota differs: 2 on m2; 1 on m1, m3",
        ];
        assert_eq!(Sample::new(WallTime(0), &responses.each_ref(), Vec::new()).problems, expected);
    }
}
