//! Users' text in the commands that messages suggest.

use std::fmt::Display;

/// `text` as one word of a command. An interactive shell expands `!` even in double quotes, and messages put single
/// quotes around the whole command, so each special character is escaped by itself.
pub(crate) fn shell_word(text: impl Display) -> String {
    let escaped = |(at, c): (usize, char)| match c {
        // zsh expands a word that begins with it.
        '=' if at == 0 => "\\=".to_owned(),
        '\'' => "\"'\"".to_owned(),
        _ if c.is_alphanumeric() || "/._-:,=+@%".contains(c) => c.to_string(),
        _ if c.is_ascii_control() => format!("$'\\{:03o}'", u32::from(c)),
        _ if c.is_control() => format!("$'\\u{:04x}'", u32::from(c)),
        _ => format!("\\{c}"),
    };
    let word: String = text.to_string().char_indices().map(escaped).collect();
    if word.is_empty() { "\"\"".to_owned() } else { word }
}

/// The same for a path, which no program may take for a flag.
pub(crate) fn shell_path(path: impl Display) -> String {
    let word = shell_word(path);
    if word.starts_with('-') { format!("./{word}") } else { word }
}

/// The command that adds a member, in the quotes of a message.
pub(crate) fn member_add_command(name: &str, peer_urls: &[String], is_learner: bool) -> String {
    let (name, urls) = (shell_word(name), shell_word(peer_urls.join(",")));
    let flags = format!("--peer-urls={urls}{}", if is_learner { " --learner" } else { "" });
    let arguments =
        if name.starts_with('-') { format!("{flags} -- {name}") } else { format!("{name} {flags}") };
    format!("'etcdctl member add {arguments}'")
}

/// The command that cuts the damaged end off the log in `path`, in the quotes of a message.
pub(crate) fn truncate_log_command(path: &str) -> String {
    format!("'etched util recover {} --truncate-log'", shell_path(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_word_as_its_text() {
        let texts =
            ["/var/lib/etcd", "a b", "$HOME `id` \"x\" \\ it's; *", "", "http://[::1]:2380", "~", "#é€{a,b}"];
        for text in texts {
            let script = format!("printf '<%s>' {}", shell_word(text));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("<{text}>"));
        }
    }

    #[test]
    fn neither_a_terminal_nor_the_program_reads_more_into_it() {
        assert_eq!(shell_word("old!data"), r"old\!data");
        assert_eq!(shell_word("a\nb\tc\x1b"), r"a$'\012'b$'\011'c$'\033'");
        assert_eq!(shell_path("-data"), "./-data");
        assert!(member_add_command("-a", &["http://a:1".into()], true).ends_with(" --learner -- -a'"));
    }
}
