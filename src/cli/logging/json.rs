//! Log lines as etcd writes them: JSON with `level`, `ts`, `caller`, `msg`, then the event's fields.

use std::fmt;

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::source_path;
use crate::runtime::WallTime;

/// The form of the lines.
pub struct EtcdJson {
    pub clock: fn() -> WallTime,
}

/// The message and the other fields of a log event.
struct Fields {
    message: String,
    others: Map<String, Value>,
}

impl Fields {
    fn put(&mut self, field: &Field, value: Value) {
        if field.name() == "message" {
            self.message = value.as_str().map_or_else(|| value.to_string(), str::to_string);
        } else if ["level", "ts", "caller", "msg"].contains(&field.name()) && !mutant!(FieldHidesLevel) {
            // Of two equal keys, readers of JSON keep the last one.
            self.others.insert(format!("field-{}", field.name()), value);
        } else {
            self.others.insert(field.name().replace('_', "-"), value);
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, Value::String(format!("{value:?}")));
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, Value::String(value.to_string()));
    }
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value.into());
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value.into());
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value.into());
    }
}

impl<S, N> FormatEvent<S, N> for EtcdJson
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let metadata = event.metadata();
        let mut fields = Fields { message: String::new(), others: Map::new() };
        event.record(&mut fields);
        let level = metadata.level().as_str().to_ascii_lowercase();
        let time = (self.clock)().to_string();
        let file = source_path::shortened(metadata.file().unwrap_or("")).trim_start_matches("src/");
        let line = metadata.line().unwrap_or(0);
        let message = Value::from(fields.message);
        write!(out, r#"{{"level":"{level}","ts":"{time}","caller":"{file}:{line}","msg":{message}"#)?;
        for (name, value) in fields.others {
            write!(out, ",{}:{value}", Value::from(name))?;
        }
        writeln!(out, "}}")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use crate::cli::logging::file::LogFile;
    use crate::cli::logging::subscriber;
    use crate::config::log::LogSettings;
    use crate::os::{OsHost, OsRuntime};

    #[test]
    fn a_field_does_not_hide_the_level_of_its_line() {
        let path = std::env::temp_dir().join(format!("etched-{}-fields.log", std::process::id()));
        let file = LogFile::open(&OsHost, &path, None).expect("writable");
        let log = subscriber::new::<OsRuntime>(&LogSettings::default(), Mutex::new(file));
        tracing::dispatcher::with_default(&log, || tracing::warn!(level = 2, msg = "other", "raised"));
        let line: serde_json::Value =
            serde_json::from_slice(&std::fs::read(&path).expect("there")).expect("JSON");
        std::fs::remove_file(path).expect("removed");
        assert_eq!(
            (&line["level"], &line["msg"], &line["field-level"]),
            (&"warn".into(), &"raised".into(), &2.into())
        );
    }
}
