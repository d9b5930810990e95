//! What messages advise an operator to do. Commands stand in single quotes, ready for a shell, and `tests/runbooks`
//! follows each of them.

mod damage;

pub(super) use damage::Damage;

use crate::types::{Member, member_add_command};
pub(crate) use crate::types::{shell_path, shell_word};

/// The steps after `etcdctl member add`.
const JOIN: &str = "then start this one with an empty data directory, --initial-cluster-state=existing and the \
                    --initial-cluster that the command prints";

fn member_add(member: Option<&Member>) -> String {
    match member {
        Some(member) => member_add_command(&member.name, &member.peer_urls, member.is_learner),
        None => member_add_command("NAME", &["URL".to_owned()], false),
    }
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
    format!("run 'etched util recover {}' and follow its advice", shell_path(path))
}
