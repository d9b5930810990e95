//! The flags for the log.

use std::path::PathBuf;

use serde_json::{Map, Value};

use super::values::{FlagValues, Problems};

const MEGABYTE: u64 = 1024 * 1024;

/// The log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// `debug`, `info`, `warn`, `error`, `panic` or `fatal`.
    pub(crate) level: String,
    /// Whether lines are JSON.
    pub(crate) is_json: bool,
    /// Where the lines go, each output once.
    pub(crate) outputs: Vec<LogOutput>,
    /// When a file is full, and what happens with it then.
    pub(crate) rotation: Option<Rotation>,
}

/// Where log lines go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogOutput {
    Stderr,
    Stdout,
    File(PathBuf),
}

/// A full file gets the time as a part of its name, and a new one begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rotation {
    /// Maximum size of a file, except for a single longer line.
    pub max_bytes: u64,
    /// Days after which a full file is removed; 0 for never.
    pub max_days: u64,
    /// Maximum number of full files; 0 for no maximum.
    pub max_files: usize,
    /// Whether full files are compressed with gzip.
    pub compresses: bool,
}

impl Default for LogSettings {
    fn default() -> Self {
        LogSettings {
            level: "info".to_owned(),
            is_json: true,
            outputs: vec![LogOutput::Stderr],
            rotation: None,
        }
    }
}

/// The settings that the flags ask for.
pub fn settings(values: &FlagValues, problems: &mut Problems, warnings: &mut Vec<String>) -> LogSettings {
    let mut outputs = Vec::new();
    for name in values.list("log-outputs") {
        let output = match name.as_str() {
            "default" | "stderr" => LogOutput::Stderr,
            "stdout" => LogOutput::Stdout,
            "systemd/journal" => {
                let line =
                    "--log-outputs=systemd/journal: the log goes to standard error, which systemd collects";
                warnings.push(line.to_owned());
                LogOutput::Stderr
            }
            path => LogOutput::File(PathBuf::from(path)),
        };
        if !outputs.contains(&output) {
            outputs.push(output);
        }
    }
    if outputs.is_empty() {
        outputs.push(LogOutput::Stderr);
    }
    let rotation = if values.is_on("enable-log-rotation") {
        let files = outputs.iter().filter(|output| matches!(output, LogOutput::File(_))).count();
        if files != 1 {
            let line = format!("--enable-log-rotation needs one file in --log-outputs, not {files}");
            problems.add_for(&["enable-log-rotation"], line);
        }
        problems.keep(&[], rotation(values.text("log-rotation-config-json"), warnings))
    } else {
        None
    };
    let is_json = values.text("log-format") == "json";
    LogSettings { level: values.text("log-level").to_owned(), is_json, outputs, rotation }
}

/// Reads the JSON of the Go library lumberjack, whose names may have capital letters.
fn rotation(text: &str, warnings: &mut Vec<String>) -> Result<Rotation, String> {
    const FLAG: &str = "--log-rotation-config-json";
    let object: Map<String, Value> = serde_json::from_str(text)
        .map_err(|_| format!("{FLAG} must be a JSON object such as {{\"maxsize\": 100}}, not {text:?}"))?;
    let field =
        |name: &str| object.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    let number = |name: &str| match field(name) {
        None | Some(Value::Null) => Ok(0),
        Some(value) => {
            value.as_u64().ok_or_else(|| format!("{FLAG}: {name} must be an integer, not {value}"))
        }
    };
    let switch = |name: &str| match field(name) {
        None | Some(Value::Null) => Ok(false),
        Some(value) => {
            value.as_bool().ok_or_else(|| format!("{FLAG}: {name} must be true or false, not {value}"))
        }
    };
    if switch("localtime")? {
        warnings.push(format!("{FLAG}: localtime has no effect: rotated file names use UTC"));
    }
    let megabytes = match number("maxsize")? {
        0 => 100,
        megabytes => megabytes,
    };
    Ok(Rotation {
        max_bytes: megabytes.saturating_mul(MEGABYTE),
        max_days: number("maxage")?,
        max_files: usize::try_from(number("maxbackups")?).unwrap_or(usize::MAX),
        compresses: switch("compress")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_is_read_as_lumberjack_reads_it() {
        let read = |text| rotation(text, &mut Vec::new());
        let default = Rotation { max_bytes: 100 * MEGABYTE, max_days: 0, max_files: 0, compresses: false };
        assert_eq!(read("{}"), Ok(default));
        let given = Rotation { max_bytes: MEGABYTE, max_days: 7, max_files: 3, compresses: false };
        assert_eq!(read(r#"{"MaxSize": 1, "maxage": 7, "maxbackups": 3, "localtime": false}"#), Ok(given));
        for (text, part) in
            [("[]", "JSON object"), (r#"{"maxsize": "1"}"#, "maxsize"), (r#"{"compress": 1}"#, "compress")]
        {
            assert!(read(text).expect_err(part).contains(part));
        }
        let mut warnings = Vec::new();
        let both = rotation(r#"{"compress": true, "localtime": true}"#, &mut warnings);
        assert_eq!(both, Ok(Rotation { compresses: true, ..default }));
        assert_eq!(warnings.len(), 1, "{warnings:?}");
    }
}
