//! The command line and the environment, spelled as for etcd: one or two dashes, `=` or a space before the value, the
//! last one wins; `ETCD_DATA_DIR` for `--data-dir`. With a configuration file both are ignored, unless the
//! member would lose one of its [`protections`].

use std::io;

use super::values::{FlagValues, Ignored};
use super::{config_file, flags, protections};

/// Flags that are never read from the environment.
const COMMAND_LINE_ONLY: [&str; 4] = ["check-config", "config-file", "help", "version"];
/// Flags that count beside a configuration file.
const BESIDE_A_FILE: [&str; 3] = ["check-config", "help", "version"];
/// Flags whose second value would silently drop the protections of the first.
const ONLY_ONCE: [&str; 3] = ["client-crl-file", "config-file", "peer-crl-file"];
const FILE_VARIABLE: &str = "ETCD_CONFIG_FILE";
const KEY_VARIABLE: &str = "ETCD_BACKUP_KEY_FILE";

/// Reads arguments (without the program's name), environment variables, and the configuration file that they name,
/// with `read_file`.
pub fn read(
    arguments: impl IntoIterator<Item = String>,
    variables: impl IntoIterator<Item = (String, String)>,
    read_file: impl FnOnce(&str) -> io::Result<String>,
) -> FlagValues {
    // An empty variable counts as unset.
    let is_set = |(_, value): &(String, String)| !value.is_empty() || mutant!(EmptyVariableCounts);
    let (all, empty): (Vec<_>, Vec<_>) = variables.into_iter().partition(is_set);
    let variables: Vec<_> = all.iter().filter(|(name, _)| name.starts_with("ETCD_")).cloned().collect();
    let mut values = read_arguments(arguments.into_iter());
    let variable = variables.iter().find(|(name, _)| name == FILE_VARIABLE).map(|(_, value)| value.as_str());
    let path = values.given("config-file").filter(|path| !path.is_empty()).or(variable).map(str::to_owned);
    match &path {
        Some(path) => values = read_file_instead(values, &variables, path, read_file),
        None => read_variables(&mut values, variables),
    }
    // The backup refuses an empty key, instead of going on in cleartext.
    if empty.iter().any(|(name, _)| name == KEY_VARIABLE)
        && let Some(flag) = flags::find(&flag_name(KEY_VARIABLE))
        && values.given(flag.name).is_none()
    {
        values.set(flag, String::new(), &format!("set as {KEY_VARIABLE}"));
    }
    for (variable, value) in all {
        let ignored = ignored_variable(&values, &variable, value, path.as_deref());
        values.ignored.extend(ignored);
    }
    protections::check(&mut values);
    values.check_effects();
    values
}

fn read_arguments(mut arguments: impl Iterator<Item = String>) -> FlagValues {
    let mut values = FlagValues::default();
    let mut next = arguments.next();
    while let Some(argument) = next.take() {
        // As in Go, `--` ends the flags. Etched takes no other arguments.
        let is_end = argument == "--";
        let Some(argument) = (if is_end { arguments.next() } else { Some(argument) }) else { break };
        next = arguments.next();
        let body = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
        let Some(body) = body.filter(|body| !body.is_empty() && !is_end) else {
            values.problems.add(format!("unexpected argument {argument:?}; flags begin with --"));
            if is_end { break } else { continue }
        };
        let (name, value) = body.split_once('=').map_or((body, None), |(name, value)| (name, Some(value)));
        let gate = flags::gate_instead_of(name);
        let flag = flags::find(if gate.is_some() { "feature-gates" } else { name });
        let needs_value = gate.is_none() && !flag.is_some_and(flags::Flag::is_switch);
        // The word after an unknown flag is probably its value. A flag follows one whose shell variable was empty.
        let is_value =
            |next: &mut String| if flag.is_some() { !is_flag(next) } else { !next.starts_with('-') };
        let value = match value {
            None if needs_value => next.take_if(is_value).inspect(|_| next = arguments.next()),
            None => Some("true".to_owned()),
            Some(value) => Some(value.to_owned()),
        };
        match (flag, value) {
            (None, _) => values.problems.add(unknown(name)),
            (Some(_), None) => values.problems.add(format!("--{name} needs a value: --{name}=VALUE")),
            (Some(flag), Some(value))
                if ONLY_ONCE.contains(&flag.name)
                    && values.given(flag.name).is_some_and(|it| it != value) =>
            {
                values.problems.add(format!("--{name} is given twice; merge the files into one"));
            }
            (Some(flag), Some(value)) => {
                let value = gate.map_or(value.clone(), |gate| format!("{gate}={value}"));
                values.set(flag, value, &given_as(flag, name));
            }
        }
    }
    values
}

fn is_flag(argument: &str) -> bool {
    let name = argument.trim_start_matches('-').split('=').next().unwrap_or_default();
    argument.starts_with('-') && flags::find(name).is_some()
}

/// The name of `flag` on the command line if it is not its own.
fn given_as(flag: &flags::Flag, name: &str) -> String {
    if flag.name == name { String::new() } else { format!("set as --{name}") }
}

fn unknown(name: &str) -> String {
    let hint = flags::nearest(name).map(|near| format!(" did you mean --{near}?")).unwrap_or_default();
    format!("unknown flag --{};{hint} see etched --help", name.escape_debug())
}

fn read_variables(values: &mut FlagValues, variables: Vec<(String, String)>) {
    let arguments: Vec<&str> = values.names().collect();
    for (variable, value) in variables {
        let name = flag_name(&variable);
        let place = format!("set as {variable}");
        match (flags::gate_instead_of(&name), flags::find(&name)) {
            (Some(gate), _) => {
                if let Some(flag) = flags::find("feature-gates") {
                    values.set(flag, format!("{gate}={value}"), &place);
                }
            }
            (None, Some(flag)) if arguments.contains(&flag.name) => {
                values.problems.add(format!("{variable} and --{name} are both set; remove one of them"));
            }
            (None, Some(flag)) if !COMMAND_LINE_ONLY.contains(&flag.name) => values.set(flag, value, &place),
            _ => values.warnings.push(format!("unrecognized environment variable {variable}")),
        }
    }
}

fn flag_name(variable: &str) -> String {
    variable.trim_start_matches("ETCD_").to_ascii_lowercase().replace('_', "-")
}

/// The protection that `variable` asks for in vain, because it is misspelled or there is a configuration `file`.
fn ignored_variable(
    values: &FlagValues,
    variable: &str,
    value: String,
    file: Option<&str>,
) -> Option<Ignored> {
    let (prefix, name) = variable.split_once(['_', '-'])?;
    let prefix = prefix.to_ascii_uppercase();
    let is_near =
        flags::edit_distance(&prefix, "ETCD", 1).is_some() && prefix.chars().all(char::is_alphabetic);
    if !is_near && prefix != "ETCHED" || is_service_link(name) {
        return None;
    }
    let exact = flags::find(&flag_name(variable)).filter(|_| variable.starts_with("ETCD_")).map(|it| it.name);
    let flag =
        exact.or_else(|| protections::meant_by(name, values)).filter(|it| protections::is_protection(it))?;
    let remedy = match file {
        Some(_) if flag == "config-file" => return None,
        Some(path) => instead_in_file(flag, path),
        None if exact.is_some() => return None,
        None => format!("rename it to ETCD_{} or unset it", flag.to_ascii_uppercase().replace('-', "_")),
    };
    let place = format!("the variable {}", variable.escape_debug());
    Some(Ignored { place, flag, value, is_exact: exact.is_some(), remedy })
}

/// Whether Kubernetes or Docker sets this variable for a service whose name begins with `etcd`.
fn is_service_link(name: &str) -> bool {
    name.ends_with("SERVICE_HOST") || name.split('_').any(|word| word == "PORT")
}

fn instead_in_file(flag: &str, path: &str) -> String {
    format!("only the configuration file {path:?} counts, so {}", config_file::advice(flag))
}

/// The values in the file at `path`. Of the command line only its problems and [`BESIDE_A_FILE`] count, as in etcd.
fn read_file_instead(
    arguments: FlagValues,
    variables: &[(String, String)],
    path: &str,
    read_file: impl FnOnce(&str) -> io::Result<String>,
) -> FlagValues {
    let mut values = arguments.without_values();
    let beside = BESIDE_A_FILE.into_iter().filter(|name| arguments.is_on(name));
    beside.filter_map(flags::find).for_each(|flag| values.set(flag, "true".to_owned(), ""));
    match read_file(path) {
        Ok(text) => config_file::read(&mut values, path, &text),
        Err(error) => values.problems.add(format!("--config-file: cannot read {path:?}: {error}")),
    }
    let shadowed = || arguments.names().filter(|name| !COMMAND_LINE_ONLY.contains(name));
    values.ignored.extend(shadowed().filter(|flag| protections::is_protection(flag)).map(|flag| Ignored {
        place: format!("the flag --{flag}"),
        flag,
        value: arguments.text(flag).to_owned(),
        is_exact: true,
        remedy: instead_in_file(flag, path),
    }));
    let flags = shadowed().map(|name| format!("--{name}"));
    let variables = variables.iter().map(|(name, _)| name.clone()).filter(|name| name != FILE_VARIABLE);
    let ignored: Vec<String> = flags.chain(variables).collect();
    if !ignored.is_empty() {
        let ignored = ignored.join(", ");
        values.warnings.push(format!(
            "using the configuration in {path:?}; these other settings are ignored: {ignored}"
        ));
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(arguments: &[&str], variables: &[(&str, &str)]) -> FlagValues {
        let arguments = arguments.iter().map(|one| one.to_string());
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        read(arguments, variables, |path| match path {
            "etcd.yml" => Ok("name: from-file\nlog-level: warn".to_owned()),
            _ => Err(io::ErrorKind::NotFound.into()),
        })
    }

    fn problems(arguments: &[&str], variables: &[(&str, &str)]) -> String {
        values(arguments, variables).problems.or(()).err().unwrap_or_default().join("\n")
    }

    #[test]
    fn accepts_all_spellings_and_the_last_one_wins() {
        let values = values(&["-name", "a", "--name=b", "--max-wals", "0", "--unsafe-no-fsync"], &[]);
        assert_eq!(values.given("name"), Some("b"));
        assert_eq!(values.given("max-wals"), Some("0"));
        assert!(values.is_on("unsafe-no-fsync"));
    }

    #[test]
    fn old_names_set_the_current_flag() {
        let arguments = values(&["--experimental-compaction-batch-limit=5"], &[]);
        assert_eq!(arguments.given("compaction-batch-limit"), Some("5"));
        let variables = values(&[], &[("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s")]);
        assert_eq!(variables.given("watch-progress-notify-interval"), Some("5s"));
        let gates = values(
            &["--feature-gates=AllBeta=false", "--experimental-initial-corrupt-check"],
            &[("ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED", "true")],
        );
        let expected = "AllBeta=false,InitialCorruptCheck=true,CompactHashCheck=true";
        assert_eq!(gates.given("feature-gates"), Some(expected));
    }

    #[test]
    fn errors_name_the_fault_and_the_remedy() {
        let error = problems(&["--nmae=x"], &[]);
        assert!(error.contains("--nmae") && error.contains("did you mean --name"), "{error}");
        let error = problems(&["--no-such-flag"], &[]);
        assert_eq!(error, "unknown flag --no-such-flag; see etched --help");
        assert!(problems(&["--name"], &[]).contains("--name=VALUE"));
        assert!(problems(&["x"], &[]).contains("unexpected argument"));
        assert!(problems(&["--config-file=missing"], &[]).contains("cannot read \"missing\""));
    }

    #[test]
    fn variables_set_flags_and_conflict_with_arguments() {
        let data_dir = values(&[], &[("ETCD_DATA_DIR", "/x"), ("ETCD_WHAT", "1"), ("PATH", "p")]);
        assert_eq!(data_dir.given("data-dir"), Some("/x"));
        assert_eq!(data_dir.warnings, ["unrecognized environment variable ETCD_WHAT"]);
        let switch = values(&["--name=a"], &[("ETCD_NAME", ""), ("ETCD_UNSAFE_NO_FSYNC", "1")]);
        assert!(switch.given("name") == Some("a") && switch.is_on("unsafe-no-fsync"));
        assert!(problems(&[], &[("ETCD_UNSAFE_NO_FSYNC", "yes")]).contains("ETCD_UNSAFE_NO_FSYNC"));
        let error = problems(&["--name=a"], &[("ETCD_NAME", "b")]);
        assert!(error.contains("ETCD_NAME") && error.contains("--name"), "{error}");
    }

    #[test]
    fn a_file_replaces_flags_and_variables() {
        for (arguments, variables) in [
            (&["--name=a", "--config-file=etcd.yml", "--check-config"][..], &[("ETCD_MAX_WALS", "x")][..]),
            (&["--name=a", "--check-config"], &[("ETCD_MAX_WALS", "x"), (FILE_VARIABLE, "etcd.yml")]),
        ] {
            let values = values(arguments, variables);
            assert_eq!((values.given("name"), values.given("max-wals")), (Some("from-file"), None));
            assert!(values.is_on("check-config") && values.problems.clone().or(()).is_ok());
            let [warning] = &values.warnings[..] else { panic!("one warning: {values:?}") };
            assert!(warning.ends_with("are ignored: --name, ETCD_MAX_WALS"), "{warning}");
        }
    }
}
