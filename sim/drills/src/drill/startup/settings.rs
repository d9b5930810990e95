//! What command lines, variables and configuration files mean, by the reference and by recordings of etcd.

use std::collections::{BTreeMap, BTreeSet};

use etched::cli::{FlagValues, read};
use serde_json::{Value, json};
use sim_check::Checked;
use sim_member::program::read_command_line;

use super::super::examiner::Examiner;

const COMMAND_LINES: &str = include_str!("../../../data/command-lines.txt");
const RECORDED_FILES: &str = include_str!("../../../data/config-files.txt");
const FILE: &str = "etcd.yml";

/// The options that a command line gives, or the text of its refusal.
fn parse(it: &Examiner, command: &str) -> Result<String, String> {
    let words = command.split_whitespace().map(|word| word.replace('␣', " "));
    let (variables, arguments): (Vec<String>, Vec<String>) =
        words.partition(|word| word.starts_with("ETCD_"));
    let variables = variables.iter().filter_map(|word| word.split_once('='));
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    match read_command_line(it.cluster.host(it.node), arguments, variables) {
        Ok(config) => Ok(format!("{:?}", config.options)),
        Err(printed) => Err(format!("exit {}: {}{}", printed.code, printed.errors, printed.out)),
    }
}

/// The cases of `command-lines.txt`, whose head describes their form.
pub async fn command_lines(it: &mut Examiner) -> Checked {
    let mut faults = Vec::new();
    for case in COMMAND_LINES.split("\n$").skip(1) {
        let (command, rest) = case.split_once('\n').unwrap_or((case, ""));
        let marked = |mark: &'static str| rest.lines().filter_map(move |line| line.strip_prefix(mark));
        let file: String = marked("| ").flat_map(|line| [line, "\n"]).collect();
        let command =
            if file.is_empty() { command.to_owned() } else { format!("--config-file={FILE}{command}") };
        it.run.world.write_file(FILE, file.clone().into_bytes());
        let (text, mark) = match parse(it, &command) {
            Ok(options) if marked("2 ").chain(marked("0 ")).next().is_none() => (options, "= "),
            Err(error) if error.starts_with("exit 2") && marked("2 ").next().is_some() => (error, "2 "),
            Err(printed) if printed.starts_with("exit 0") && marked("0 ").next().is_some() => (printed, "0 "),
            other => {
                faults.push(format!("`{command}` {file:?} gives {:?}", other.map(|_| "options")));
                continue;
            }
        };
        let missing = marked(mark).flat_map(|line| line.split(" & ")).filter(|part| !text.contains(part));
        let wrong = Vec::from_iter(missing.chain(marked("! ").filter(|part| text.contains(part))));
        if !wrong.is_empty() {
            let shown = if mark == "= " { "" } else { &text };
            faults.push(format!("`{command}` {file:?} is wrong about {wrong:?} {shown:.300}"));
        }
    }
    it.expect("the misread command lines", faults.join("\n").as_str(), "")
}

/// Each file sets the flags that etcd takes from it and no others, or is refused as by etcd.
pub async fn recorded_files(it: &mut Examiner) -> Checked {
    let case = |case: &'static str| {
        let (title, rest) = case.split_once('\n')?;
        let (text, flags) = rest.split_once("\n=> ")?;
        Some((title, text, serde_json::from_str::<Option<BTreeMap<String, Value>>>(flags).ok()?))
    };
    let cases = Vec::from_iter(RECORDED_FILES.split("\n=== ").filter_map(case));
    it.expect_in("the number of recorded files", cases.len(), 40..)?;
    let names =
        BTreeSet::from_iter(cases.iter().flat_map(|(.., flags)| flags.iter().flat_map(BTreeMap::keys)));
    let defaults = FlagValues::default();
    for (title, text, flags) in &cases {
        let saved = text.replace('\n', it.random.pick(&["\n", "\r\n", "\r"]).copied().unwrap_or_default());
        let marked = format!("\u{feff}{saved}");
        let bytes = match it.random.below(3) {
            0 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            1 => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            _ => saved.clone().into_bytes(),
        };
        it.run.world.write_file(FILE, bytes);
        // Problems of flags together do not name the file.
        let error = parse(it, &format!("--config-file={FILE}")).err().unwrap_or_default();
        // Unlike etcd, a member also refuses a file in which a protection has no effect.
        let is_refused = error.lines().any(|line| line.contains(FILE) && !line.contains("would be ignored"));
        it.expect(&format!("whether {title:?} is refused ({error})"), is_refused, flags.is_none())?;
        let Some(flags) = flags else { continue };
        let values = read([format!("--config-file={FILE}")], [], |_| Ok(saved));
        for name in &names {
            let expected = flags.get(*name).cloned().unwrap_or_else(|| json!(defaults.text(name)));
            let found = if expected.is_array() { json!(values.list(name)) } else { json!(values.text(name)) };
            if found != expected {
                return it.expect(&format!("--{name} in {title:?}"), found, expected);
            }
        }
    }
    Ok(())
}
