//! The report of `etched util du`, as text and as JSON.

use serde_json::{Value, json};

use crate::cli::util::allowances;
use crate::cli::util::report::{aligned, api_name, count, printable};
use crate::state::insight::pb::{Space, SpaceRow, UsageResponse};
use crate::state::insight::{size, total_bytes};

const BAR_CELLS: usize = 12;

pub(super) struct Report {
    pub source: String,
    pub usage: UsageResponse,
    /// Of a database in etcd's format, which has free and half-empty pages.
    pub file_bytes: Option<u64>,
    pub note: Option<String>,
}

impl Report {
    fn total(&self) -> Space {
        self.usage.total.unwrap_or_default()
    }

    /// Keys outside the prefix, leases, v2 users and roles, and the size of an empty store.
    fn other_bytes(&self) -> u64 {
        self.usage.db_size.saturating_sub(total_bytes(self.total()))
    }

    fn revision(&self) -> i64 {
        self.usage.header.unwrap_or_default().revision
    }

    pub fn json(&self) -> Value {
        let figures = |it: Space| {
            json!({
                "keys": it.keys,
                "versions": it.versions,
                "live_bytes": it.live_bytes,
                "history_bytes": it.history_bytes,
            })
        };
        let rows = |rows: &[SpaceRow], name: &str| {
            Value::from_iter(rows.iter().map(|row| {
                let mut object = figures(row.space.unwrap_or_default());
                (object[name], object["api"]) = (printable(&row.name).into(), api_name(row.v2).into());
                if row.depth > 0 {
                    object["depth"] = row.depth.into();
                }
                object
            }))
        };
        json!({
            "source": printable(&self.source),
            "revision": self.revision(),
            "compact_revision": self.usage.compact_revision,
            "db_size": self.usage.db_size,
            "table_bytes": Some(self.usage.table_bytes).filter(|bytes| *bytes > 0),
            "file_bytes": self.file_bytes,
            "note": self.note,
            "total": figures(self.total()),
            "other_bytes": self.other_bytes(),
            "prefixes": rows(&self.usage.prefixes, "prefix"),
            "allowances": allowances::json(&self.usage.allowances),
            "largest_keys": rows(&self.usage.largest_keys, "key"),
            "most_rewritten_keys": rows(&self.usage.most_rewritten_keys, "key"),
        })
    }

    pub fn text(&self, prefix: &[u8], listed_keys: usize) -> String {
        let heading = |name| ["SHARE", "", "LIVE", "HISTORY", "KEYS", "VERSIONS", name].map(str::to_owned);
        let all = if prefix.is_empty() { "(all keys)".to_owned() } else { printable(prefix) };
        let mut rows = vec![heading("PREFIX"), self.cells(self.total(), all)];
        rows.extend(self.usage.prefixes.iter().map(|row| self.row(row)));
        for (name, keys) in [
            ("LARGEST KEYS", &self.usage.largest_keys),
            ("MOST REWRITTEN KEYS", &self.usage.most_rewritten_keys),
        ] {
            if !keys.is_empty() {
                rows.extend([Default::default(), heading(name)]);
                rows.extend(keys.iter().take(listed_keys).map(|row| self.row(row)));
            }
        }
        let table: String =
            aligned(&rows, &[1, 6]).iter().map(|line| format!("{}\n", line.trim_end())).collect();
        let quotas: String =
            allowances::table(&self.usage.allowances).iter().map(|line| format!("{line}\n")).collect();
        format!("{}\n{table}{}{quotas}", self.summary(), if quotas.is_empty() { "" } else { "\n" })
    }

    fn summary(&self) -> String {
        let compacted = match self.usage.compact_revision {
            0 => "never compacted".to_owned(),
            revision => format!("compacted to {revision}"),
        };
        let [all, live, history, other] =
            [self.usage.db_size, self.total().live_bytes, self.total().history_bytes, self.other_bytes()]
                .map(size);
        let mut text = format!("{} at revision {}, {compacted}\n", printable(&self.source), self.revision());
        text += &format!("DB SIZE {all} = {live} live (█) + {history} history (░) + {other} other\n");
        if self.usage.table_bytes > 0 {
            text += &format!(
                "These sizes are uncompressed, as quotas count them. On disk, the tables take {}, beside the log.\n",
                size(self.usage.table_bytes)
            );
        }
        if let Some(bytes) = self.file_bytes {
            text += &format!(
                "These are the sizes on Etched. In etcd's format, with its free pages, the file has {}.\n",
                size(bytes)
            );
        }
        text.extend(self.note.iter().map(|note| printable(note) + "\n"));
        text
    }

    fn row(&self, row: &SpaceRow) -> [String; 7] {
        let (indent, api) = ("  ".repeat(row.depth.min(32) as usize), if row.v2 { "(v2) " } else { "" });
        self.cells(row.space.unwrap_or_default(), format!("{indent}{api}{}", printable(&row.name)))
    }

    fn cells(&self, space: Space, name: String) -> [String; 7] {
        let share = |bytes: u64| (bytes as f64 / total_bytes(self.total()).max(1) as f64).min(1.0);
        let [live, all] =
            [space.live_bytes, total_bytes(space)].map(|it| (share(it) * BAR_CELLS as f64).round() as usize);
        let (percent, bar) = (100.0 * share(total_bytes(space)), "█".repeat(live) + &"░".repeat(all - live));
        [
            format!("{percent:.1}%"),
            bar,
            size(space.live_bytes),
            size(space.history_bytes),
            count(space.keys),
            count(space.versions),
            name,
        ]
    }
}
