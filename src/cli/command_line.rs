//! What a command line asks for, unless it is one of `etched util`.

use crate::config::flags;
use crate::embed::{Config, Error, GIT_SHA, Host, VERSION};
use crate::types::limits::ETCD_VERSION;

/// The result of a command line that starts no member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Printed {
    /// The exit code.
    pub code: u8,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub errors: String,
}

/// The member to start on `host`, or what to print instead.
pub fn read_command_line<H: Host>(
    host: H,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
) -> Result<Config<H>, Printed> {
    if let Some(proxy) = arguments.first().filter(|first| ["grpc-proxy", "gateway"].contains(&first.as_str()))
    {
        let errors = format!(
            "etched: {proxy} is not part of Etched; the etcd binary serves it and works in front of Etched, so keep \
             that binary or image for this command (docs/operate/move-from-etcd.md)\n"
        );
        return Err(Printed { code: 2, errors, ..Printed::default() });
    }
    let values = Config::<H>::values(arguments, variables);
    if values.is_on("help") {
        return Err(Printed { out: flags::help(&super::util::overview()), ..Printed::default() });
    }
    if values.is_on("version") {
        return Err(Printed { out: version(), ..Printed::default() });
    }
    match Config::from_values(host, &values) {
        Ok(config) if values.is_on("check-config") => Err(check(&config)),
        read => read.map_err(|error| refusal(String::new(), &error)),
    }
}

fn check(config: &Config<impl Host>) -> Printed {
    let errors = config.options.warnings.iter().map(|it| format!("etched: warning: {it}\n")).collect();
    match config.check() {
        Ok(()) => Printed { code: 0, out: "the configuration is valid\n".to_owned(), errors },
        Err(error) => refusal(errors, &error),
    }
}

/// The problems of a configuration, after its `warnings`.
fn refusal(warnings: String, error: &Error) -> Printed {
    let problems = error.to_string().replace('\n', "\netched: ");
    Printed { code: 2, out: String::new(), errors: format!("{warnings}etched: {problems}\n") }
}

/// The lines of `etcd --version`, and Etched's own version.
fn version() -> String {
    let (os, arch) = (std::env::consts::OS, std::env::consts::ARCH);
    format!(
        "etcd Version: {ETCD_VERSION}\nGit SHA: {GIT_SHA}\nGo Version: none (Rust)\nGo OS/Arch: {os}/{arch}\n\
         Etched Version: {VERSION}\n"
    )
}
