//! Reads the command line of `etched util` with clap, which also writes the help and suggests flags.

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction};

use super::commands::{Action, COMMANDS, Command, Flag, overview};
use super::flags::Given;
use crate::config::flags::edit_distance;

const OPERANDS: &str = "operands";
const HELP: [&str; 3] = ["--help", "-help", "-h"];
/// As in etcdctl and etcdutl.
const SHORT_NAMES: [(&str, char); 2] = [("write-out", 'w'), ("discovery-srv", 'd')];
const HELP_COLUMNS: usize = 80;
/// The last value of a repeated flag counts, as in Go, except for those that decide which data or revisions survive.
const UNREPEATABLE: [&str; 4] = ["at", "bump-revision", "cluster-id", "revert"];
/// An empty value of these is more likely an unset shell variable than a wish for the default.
const NEVER_EMPTY: [&str; 2] = ["data-dir", "output"];

/// Why no command runs.
#[derive(Debug)]
pub(super) enum Stop {
    Help(String),
    /// The exit code, and one line.
    Invalid(u8, String),
}

/// `is_dir` tells a directory whose name begins with a dash from a flag.
pub(super) fn parse(arguments: &[&str], is_dir: impl Fn(&str) -> bool) -> Result<(Action, Given), Stop> {
    let words = match arguments {
        ["help", rest @ ..] => [rest, &["--help"]].concat(),
        ["restore", ..] => [&["backup"], arguments].concat(),
        _ => arguments.to_vec(),
    };
    let rest_of = |command: &Command| words.strip_prefix(&Vec::from_iter(command.name.split(' '))[..]);
    let Some((command, rest)) = COMMANDS.iter().find_map(|command| Some((command, rest_of(command)?))) else {
        return Err(without_command(&words));
    };
    let asks_for_help = rest.iter().any(|word| HELP.contains(word));
    let is_only_path = command.flags().next().is_none() && matches!(rest, [path] if is_dir(path));
    let mut given = Given::default();
    match command.action {
        Action::Preflight if asks_for_help => {
            return Err(Stop::Help(parser(command).render_help().to_string()));
        }
        // The server's parser reads etcd's flags.
        action if action == Action::Preflight || is_only_path && !asks_for_help => {
            given.paths = rest.iter().map(ToString::to_string).collect();
        }
        _ => {
            read(command, rest, &mut given).map_err(|error| explain(command, &error))?;
            check_meaning(command, rest, &given).map_err(|problem| invalid(command, &problem))?;
        }
    }
    if matches!(command.action, Action::LogDump | Action::CheckpointDump) && given.paths.len() != 1 {
        return Err(Stop::Invalid(2, format!("specify one directory: {}", command.synopsis())));
    }
    Ok((command.action, given))
}

fn read(command: &Command, arguments: &[&str], given: &mut Given) -> Result<(), clap::Error> {
    let mut matches = parser(command).try_get_matches_from(with_two_dashes(command, arguments))?;
    given.paths = matches.remove_many(OPERANDS).into_iter().flatten().collect();
    for flag in command.flags() {
        if let Some(values) = matches.remove_many::<String>(flag.name) {
            given.set(flag.name, Vec::from_iter(values).join(","));
        }
    }
    Ok(())
}

/// Refuses what parses, but is unlikely to be what the operator means.
fn check_meaning(command: &Command, arguments: &[&str], given: &Given) -> Result<(), String> {
    if given.paths.iter().any(String::is_empty) {
        return Err("an operand is empty;".to_owned());
    }
    let words = with_two_dashes(command, arguments);
    let names = |word: &str, flag: &Flag| {
        word.strip_prefix("--").and_then(|it| it.split('=').next()) == Some(flag.name)
    };
    for flag in command.flags() {
        let (name, Some(value)) = (flag.name, given.text(flag.name)) else { continue };
        let is_a_flag = name != "password" && command.flags().any(|other| names(value, other));
        if is_a_flag && words.contains(&format!("--{name}"))
            || value.is_empty() && NEVER_EMPTY.contains(&name)
        {
            return Err(format!("--{name} needs a value: --{name}=VALUE;"));
        }
        if UNREPEATABLE.contains(&name) && words.iter().filter(|word| names(word, flag)).count() > 1 {
            return Err(format!("--{name} is given more than once;"));
        }
    }
    Ok(())
}

/// Go takes one dash or two before any name, where clap would read `-name` as four letters.
fn with_two_dashes(command: &Command, arguments: &[&str]) -> Vec<String> {
    let (mut words, mut arguments) = (Vec::new(), arguments.iter().copied());
    while let Some(argument) = arguments.next() {
        let Some(body) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
            words.push(argument.to_owned());
            continue;
        };
        let (name, value) = body.split_at(body.find('=').unwrap_or(body.len()));
        let flag = command
            .flags()
            .find(|flag| flag.name == name || short_name(flag).is_some_and(|it| name.chars().eq([it])));
        words.push(match flag {
            Some(flag) => format!("--{}{value}", flag.name),
            None if matches!(argument, "-" | "-h" | "-wjson" | "-wtable" | "-wsimple" | "-wfields") => {
                argument.to_owned()
            }
            None => format!("--{body}"),
        });
        let takes_next = flag.is_some_and(|flag| flag.value.is_some() && value.is_empty());
        let verbatim = if argument == "--" { usize::MAX } else { usize::from(takes_next) };
        words.extend(arguments.by_ref().take(verbatim).map(str::to_owned));
    }
    words
}

fn short_name(flag: &Flag) -> Option<char> {
    SHORT_NAMES.iter().find(|(name, _)| *name == flag.name).map(|(_, short)| *short)
}

fn parser(command: &Command) -> clap::Command {
    let argument = |flag: &Flag| {
        let argument = Arg::new(flag.name).long(flag.name).short(short_name(flag)).help(flag.help);
        match flag.value {
            Some(value) if flag.name == "endpoints" => argument.value_name(value).action(ArgAction::Append),
            Some(value) => argument.value_name(value).allow_hyphen_values(true),
            None => {
                argument.value_name("BOOL").num_args(0..=1).require_equals(true).default_missing_value("true")
            }
        }
    };
    clap::Command::new(command.name)
        .no_binary_name(true)
        .args_override_self(true)
        .about(format!("{}.\n\n{}", command.summary, wrapped(command.details)))
        .override_usage(command.synopsis() + if command.flags().next().is_some() { " [OPTIONS]" } else { "" })
        .after_help(format!("Example:\n  etched util {} {}", command.name, command.example))
        .arg(Arg::new(OPERANDS).action(ArgAction::Append).hide(true))
        .args(command.flags().map(argument))
}

fn wrapped(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < HELP_COLUMNS => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// clap's own errors take several lines, and may quote a password.
fn explain(command: &Command, error: &clap::Error) -> Stop {
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
    let flag = argument.split([' ', '=']).next().unwrap_or_default().escape_debug();
    let problem = match (error.kind(), error.get(ContextKind::SuggestedArg)) {
        (ErrorKind::DisplayHelp, _) => return Stop::Help(error.to_string()),
        (ErrorKind::UnknownArgument, Some(meant)) => format!("unknown flag {flag}; did you mean {meant}?"),
        (ErrorKind::UnknownArgument, None) => format!("unknown flag {flag};"),
        (ErrorKind::InvalidValue, _) => format!("{flag} needs a value: {flag}=VALUE;"),
        (other, _) => format!("{flag}: {other};"),
    };
    invalid(command, &problem)
}

fn invalid(command: &Command, problem: &str) -> Stop {
    Stop::Invalid(1, format!("{problem} see etched util {} --help", command.name))
}

fn without_command(words: &[&str]) -> Stop {
    let typed: Vec<&str> = words.iter().copied().take_while(|word| !word.starts_with('-')).take(2).collect();
    let is_in_group =
        |command: &&Command| typed.is_empty() || command.name.split(' ').next() == Some(typed[0]);
    let group: Vec<String> = COMMANDS.iter().filter(is_in_group).map(Command::synopsis).collect();
    if typed.len() < 2 && !group.is_empty() {
        return match words.iter().any(|word| HELP.contains(word)) {
            true => Stop::Help(format!(
                "Commands for operators.\n\nUsage:\n{}\nEach has its own --help.\n\nExample:\n  etched util du backup.db\n",
                overview()
            )),
            false => Stop::Invalid(2, format!("specify a command: {}", group.join(", "))),
        };
    }
    let hint = similar_name(&typed).map(|meant| format!(" did you mean {meant}?")).unwrap_or_default();
    let shown = &typed[..if group.is_empty() { 1 } else { 2 }];
    Stop::Invalid(2, format!("unknown command {:?};{hint} see etched util --help", shown.join(" ")))
}

/// clap compares single words, and its measure misses swapped letters in a name as short as `top`.
fn similar_name(typed: &[&str]) -> Option<&'static str> {
    let distance = |name: &str| {
        let typed = typed[..name.split(' ').count().min(typed.len())].join(" ");
        edit_distance(&typed, name, 2.max(name.len() / 3).min(name.len() - 1))
    };
    let near = COMMANDS.iter().filter_map(|command| Some((distance(command.name)?, command.name)));
    near.min_by_key(|(distance, _)| *distance).map(|(_, name)| name)
}

/// The arguments of a valid command.
#[cfg(test)]
pub(super) fn given(command: &str, arguments: &[&str]) -> Given {
    let words: Vec<&str> = command.split(' ').chain(arguments.iter().copied()).collect();
    parse(&words, |_| false).expect("a valid command line").1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::memory::transcript;

    fn stop(line: &str) -> Stop {
        parse(&Vec::from_iter(line.split(' ')), |_| false).expect_err(line)
    }

    #[test]
    fn released_spellings_keep_their_meaning() {
        let words = [
            "-name",
            "-h",
            "a",
            "--data-dir=x",
            "-data-dir=-y",
            "-keep-uncertain",
            "b",
            "--mark-compacted=false",
            "--wal-dir=",
        ];
        let read = given("recover", &words);
        let values =
            ["name", "data-dir", "keep-uncertain", "mark-compacted", "wal-dir"].map(|name| read.text(name));
        assert_eq!(values, ["-h", "-y", "true", "false", ""].map(Some));
        assert_eq!(read.paths, ["a", "b"]);
        for words in [&["-w", "json"][..], &["--w=json"], &["-w=json"], &["-write-out", "json"], &["-wjson"]]
        {
            assert_eq!(given("snapshot status", words).text("write-out"), Some("json"), "{words:?}");
        }
        assert_eq!(given("restore", &["--at", "7"]).text("at"), Some("7"));
        assert_eq!(given("preflight", &["-name", "a"]).paths, ["-name", "a"]);
        assert_eq!(parse(&["downgrade", "-d"], |_| true).expect("a directory").1.paths, ["-d"]);
    }

    #[test]
    fn ambiguous_arguments_are_refused() {
        for (line, expected) in [
            ("recover a --data-dir --name=b", "--data-dir needs a value"),
            ("recover a --data-dir=", "--data-dir needs a value"),
            ("recover  --data-dir=b", "an operand is empty"),
            ("export a --output --discard-v2", "--output needs a value"),
            ("snapshot restore a --bump-revision=9 -bump-revision 0", "more than once"),
            ("restore file:///a --at=5 --at=7", "more than once"),
        ] {
            assert!(matches!(stop(line), Stop::Invalid(1, error) if error.contains(expected)), "{line}");
        }
    }

    #[test]
    fn each_command_has_help_with_an_example_that_parses() {
        for Command { name, example, .. } in COMMANDS {
            for line in
                HELP.map(|help| format!("{name} x {help}")).into_iter().chain([format!("help {name}")])
            {
                assert!(
                    matches!(stop(&line), Stop::Help(text) if text.contains(&format!("{name} {example}"))),
                    "{line}"
                );
            }
            given(name, &Vec::from_iter(example.split(' ')));
        }
    }

    #[test]
    fn typos_get_suggestions() {
        for (line, code, expected) in [
            ("snapshot restroe x", 2, "did you mean snapshot restore?"),
            ("snapshto status x", 2, "did you mean snapshot status?"),
            ("recvoer dir", 2, "did you mean recover?"),
            ("tpo", 2, "did you mean top?"),
            ("backup", 2, "etched util backup verify URL"),
            ("du --pasword=secret", 1, "unknown flag --pasword; did you mean --password?"),
            ("recover -datadir x", 1, "did you mean --data-dir?"),
            ("downgrade --force", 1, "unknown flag --force;"),
            ("export d --output", 1, "--output needs a value"),
        ] {
            let stop = stop(line);
            assert!(
                matches!(&stop, Stop::Invalid(found, text) if *found == code && text.contains(expected)),
                "{stop:?}"
            );
        }
    }

    #[test]
    fn the_reference_page_is_current() {
        let row = |flag: &Flag| {
            let short = short_name(flag).map(|short| format!("`-{short}`, ")).unwrap_or_default();
            let value = flag.value.map(|value| format!("={}", value.replace('|', "\\|"))).unwrap_or_default();
            format!("| {short}`--{}{value}` | {}. |\n", flag.name, flag.help)
        };
        let section = |command @ Command { name, summary, details, example, .. }: &Command| {
            let (synopsis, rows) = (command.synopsis(), String::from_iter(command.flags().map(row)));
            let head = if rows.is_empty() { "" } else { "\n| Flag | Meaning |\n|---|---|\n" };
            format!(
                "\n## {name}\n\n`{synopsis}`\n\n{summary}. {details}\n\n```text\netched util {name} {example}\n```\n{head}{rows}"
            )
        };
        transcript::check("docs/reference/util.md", |page| {
            page.split("\n## ").next().unwrap_or_default().to_owned()
                + &String::from_iter(COMMANDS.iter().map(section))
        });
    }
}
