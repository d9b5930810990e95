//! A sample as one JSON object.

use serde_json::{Value, json};

use super::sample::{COLUMNS, Member, Rates, Sample, Subject, Table, Unit};
use super::view::View;
use crate::cli::util::allowances;
use crate::cli::util::report::api_name;

pub(super) fn of(sample: &Sample, view: &View) -> Value {
    let rows = |table: &Table, names: fn(&Subject) -> Value| {
        Value::from_iter(
            table
                .first(view.column, view.limit)
                .into_iter()
                .map(|(subject, rates)| with_rates(names(subject), rates)),
        )
    };
    let [hosts, clients, prefixes] = &sample.tables;
    json!({
        "time": sample.time.to_string(),
        "members": Value::from_iter(sample.members.iter().map(member)),
        "allowances": allowances::json(&sample.allowances),
        "problems": sample.problems,
        "total": with_rates(json!({}), &sample.total),
        "hosts": rows(hosts, |it| json!({ "host": it.name, "user": it.user })),
        "clients": rows(clients, |it| json!({ "address": it.name, "user": it.user })),
        "prefixes": rows(prefixes, |it| json!({ "prefix": it.name, "api": api_name(it.is_v2) })),
    })
}

fn with_rates(mut object: Value, rates: &Rates) -> Value {
    for (column, rate) in COLUMNS.iter().zip(rates) {
        object[column.json] = if column.unit == Unit::Count {
            json!(*rate as u64)
        } else {
            json!((rate * 100.0).round() / 100.0)
        };
    }
    object
}

fn member(member: &Member) -> Value {
    json!({
        "id": format!("{:x}", member.id),
        "name": member.name,
        "role": member.role,
        "lag": member.lag,
        "db_size": member.db_size,
        "fsync_microseconds": member.fsync_microseconds,
        "round_trip_microseconds": Value::from_iter(member.round_trip_microseconds.iter().cloned()),
    })
}
