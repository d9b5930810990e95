//! Quotas and limits with their use, as a table and as JSON.

use serde_json::{Value, json};

use super::report::{aligned, count, printable};
use crate::state::insight::pb::Allowance;
use crate::state::insight::{share, size};

pub(super) fn json(rows: &[Allowance]) -> Value {
    Value::from_iter(rows.iter().map(|row| {
        let mut object =
            json!({ "resource": printable(&row.resource), "used": row.used, "limit": row.limit });
        match row.user.is_empty() {
            true => object["prefix"] = printable(&row.prefix).into(),
            false => object["user"] = printable(&row.user).into(),
        }
        object
    }))
}

/// The heading and the rows. Nothing if there is no row.
pub(super) fn table(rows: &[Allowance]) -> Vec<String> {
    let heading =
        (!rows.is_empty()).then(|| ["FULL", "USED", "LIMIT", "OF", "PREFIX or user"].map(str::to_owned));
    aligned(&Vec::from_iter(heading.into_iter().chain(rows.iter().map(cells))), &[3, 4])
}

fn cells(row: &Allowance) -> [String; 5] {
    let name =
        if row.user.is_empty() { printable(&row.prefix) } else { format!("user {}", printable(&row.user)) };
    let figures =
        |text: fn(u64) -> String| [format!("{:.0}%", 100.0 * share(row)), text(row.used), text(row.limit)];
    let ([full, used, limit], unit) = match (row.resource.as_str(), row.user.is_empty()) {
        ("bytes", true) => (figures(size), ""),
        ("bytes", false) => (figures(size), "/s"),
        ("requests", _) => (figures(count), "/s"),
        ("keys" | "leases" | "watchers", _) => (figures(count), ""),
        _ => (Default::default(), ""),
    };
    [full, used, limit, printable(&row.resource) + unit, name]
}
