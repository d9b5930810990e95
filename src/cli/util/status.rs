//! `etched util snapshot status`: the summary of a snapshot file, in the forms of `etcdutl`.

use std::path::Path;

use serde_json::json;

use super::flags::Given;
use super::host::UtilHost;
use crate::backup::bbolt::Source;
use crate::backup::snapshot::{self, Data, Status};
use crate::etcd::import::InputFile;
use crate::state::insight::size;

/// The text to print. Errors: one line.
pub(super) fn run(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let [path] = &given.paths[..] else {
        return Err("specify one file: etched util snapshot status FILE".to_owned());
    };
    let form = given.text("write-out").unwrap_or("simple");
    let show: fn(&Status) -> String = match form {
        "simple" => |status| cells(status).join(", "),
        "fields" => fields,
        "json" => json,
        "table" => table,
        other => return Err(format!("--write-out must be simple, fields, json or table, not {other:?}")),
    };
    let file = InputFile::open(host, Path::new(path))?;
    let _progress = host.progress("reading the snapshot", Some(file.file_bytes()));
    let status = snapshot::status(&Data::of(&file));
    let status = status.map_err(|error| format!("{path} is not an etcd snapshot: {error}"))?;
    Ok(show(&status) + "\n")
}

fn cells(status: &Status) -> [String; 5] {
    let Status { hash, revision, keys, bytes, version } = status;
    [format!("{hash:x}"), revision.to_string(), keys.to_string(), size(*bytes), version.clone()]
}

fn fields(status: &Status) -> String {
    let Status { hash, revision, keys, bytes, version } = status;
    format!(
        "\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {keys}\n\"Size\" : {bytes}\n\"Version\" : {version}"
    )
}

fn json(status: &Status) -> String {
    let Status { hash, revision, keys, bytes, version } = status;
    let pairs = [
        ("hash", json!(hash)),
        ("revision", json!(revision)),
        ("totalKey", json!(keys)),
        ("totalSize", json!(bytes)),
        ("version", json!(version)),
    ];
    let pairs = pairs.map(|(name, value)| format!("\"{name}\":{value}"));
    format!("{{{}}}", pairs.join(","))
}

fn table(status: &Status) -> String {
    let cells = cells(status);
    let heads = ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"];
    let widths: Vec<usize> = cells.iter().zip(heads).map(|(cell, head)| cell.len().max(head.len())).collect();
    let line = |[left, middle, right]: [&str; 3]| {
        let columns: Vec<String> = widths.iter().map(|width| "─".repeat(width + 2)).collect();
        format!("{left}{}{right}", columns.join(middle))
    };
    let heads = widths.iter().zip(heads).map(|(&width, head)| format!(" {head:^width$} "));
    let row = widths.iter().zip(&cells).map(|(&width, cell)| format!(" {cell:>width$} "));
    let (heads, row) = (heads.collect::<Vec<_>>().join("│"), row.collect::<Vec<_>>().join("│"));
    let [top, between, bottom] = [["┌", "┬", "┐"], ["├", "┼", "┤"], ["└", "┴", "┘"]].map(line);
    format!("{top}\n│{heads}│\n{between}\n│{row}│\n{bottom}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::util::parser::given;

    #[test]
    fn forms_are_those_of_etcdutl() {
        let status =
            Status { hash: 0xfe01_cf57, revision: 4, keys: 3, bytes: 24_576, version: "3.7.0".to_owned() };
        assert_eq!(cells(&status).join(", "), "fe01cf57, 4, 3, 25 kB, 3.7.0");
        assert_eq!(
            json(&status),
            r#"{"hash":4261531479,"revision":4,"totalKey":3,"totalSize":24576,"version":"3.7.0"}"#
        );
        assert!(fields(&status).ends_with("\"Size\" : 24576\n\"Version\" : 3.7.0"));
        assert!(table(&status).contains("│ fe01cf57 │        4 │          3 │      25 kB │   3.7.0 │"));
        assert_eq!([0, 999, 1000, 9_960, 1_250_000].map(size), ["0 B", "999 B", "1.0 kB", "10 kB", "1.3 MB"]);
    }

    #[test]
    fn bad_input_gets_one_line() {
        let error = |arguments: &[&str]| {
            run(&crate::os::OsHost, given("snapshot status", arguments)).expect_err("an error")
        };
        assert!(error(&[]).contains("FILE"));
        assert!(error(&["x", "--write-out=protobuf"]).contains("protobuf"));
        assert!(error(&["/no/such/file"]).contains("/no/such/file"));
        assert!(error(&["/"]).contains("directory"));
    }
}
