//! What messages advise an operator to do. Commands stand in single quotes, ready for a shell, and `tests/runbooks`
//! follows each of them.

mod damage;

pub(super) use damage::Damage;

use std::fmt::Display;

use crate::types::Member;

/// `text` as one word of a shell command.
pub(crate) fn shell_word(text: impl Display) -> String {
    let text = text.to_string();
    if !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/._-:,=+@%".contains(c)) {
        return text;
    }
    let escaped = ['\\', '"', '$', '`'].iter().fold(text, |text, c| text.replace(*c, &format!("\\{c}")));
    format!("\"{escaped}\"")
}

/// The steps after `etcdctl member add`.
const JOIN: &str = "then start this one with an empty data directory, --initial-cluster-state=existing and the \
                    --initial-cluster that the command prints";

fn member_add(member: Option<&Member>) -> String {
    let Some(member) = member else { return "'etcdctl member add NAME --peer-urls=URL'".to_owned() };
    let (name, urls) = (shell_word(&member.name), shell_word(member.peer_urls.join(",")));
    let kind = if member.is_learner { " --learner" } else { "" };
    format!("'etcdctl member add {name} --peer-urls={urls}{kind}'")
}

/// How to replace `member`, or a member that is not known.
pub(super) fn replace(member: Option<&Member>) -> String {
    let id = member.map_or("ID".to_owned(), |member| format!("{:x}", member.id));
    format!("run 'etcdctl member remove {id}' and {} on another member, {JOIN}", member_add(member))
}

/// For a member that has forgotten what it acknowledged. It cannot know whether the others are old copies too, and
/// then its directory may be the best that is left.
pub(super) fn lost_data(id: u64, member: Option<&Member>) -> String {
    format!(
        "member {id:x} has already been bootstrapped, but its data directory is empty, an old copy, left \
         from another cluster, or was abandoned because its data differed from the other members'; check --data-dir, and delete no directory \
         until the cluster serves again; if the other members have a quorum, {}; otherwise, as when all members \
         were restored from backups, stop them all, run 'etched util recover DIR...' with a copy of each data \
         directory and follow its advice (docs/operate/recover.md, \"Quorum loss\")",
        replace(member)
    )
}

/// For a member whose data directory `path` has entries that the quorum has forgotten.
pub(super) fn newer_than_quorum(path: &str) -> String {
    format!(
        "a quorum of the members runs on old copies of their data directories, and lacks acknowledged writes that \
         {path} has, so this member has left the cluster; to get those writes back, stop all members and {}; to \
         give them up, replace this member (docs/operate/members.md, \"Replace a member\")",
        recover(path)
    )
}

/// For a member that was removed.
pub(super) fn removed(id: u64, member: Option<&Member>) -> String {
    format!(
        "member {id:x} has been permanently removed from the cluster; to rejoin, run {} on another member \
         unless it is already listed, {JOIN}",
        member_add(member)
    )
}

/// How to go on with the data in `path` without the cluster that it belongs to.
pub(super) fn recover(path: &str) -> String {
    format!("run 'etched util recover {}' and follow its advice", shell_word(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_word_as_its_text() {
        for text in ["/var/lib/etcd", "a b", "$HOME `id` \"x\" \\ it's; *", "", "http://[::1]:2380"] {
            let script = format!("printf '<%s>' {}", shell_word(text));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("<{text}>"));
        }
    }
}
