//! The data directory of a member that begins with the data of etcd, and the flags that describe the member.

use super::flags::Given;
use super::host::UtilHost;
use crate::backup::archive::{Archive, ArchivedValues};
use crate::backup::snapshot::Content;
use crate::config::options::{self, Options};
use crate::config::v2::ENABLE_FLAG;
use crate::config::{arguments, member_list};
use crate::node::directory::{DataDirectory, paths};
use crate::node::{Restored, restore};
use crate::state::v2;
use crate::types::Raise;

/// The flag that names the directory.
pub(super) const DATA_DIR: &str = "data-dir";

/// Flags of `etched` that describe the new member.
const MEMBER_FLAGS: [&str; 6] =
    ["name", DATA_DIR, "wal-dir", "initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"];

/// Flags that concern the revision.
const BUMP_REVISION: &str = "bump-revision";
const MARK_COMPACTED: &str = "mark-compacted";

/// The member, as `etched` would read its flags.
pub(super) fn options(host: &impl UtilHost, given: &Given) -> Result<Options, String> {
    let member = MEMBER_FLAGS.iter().filter_map(|name| Some(format!("--{name}={}", given.text(name)?)));
    let values = arguments::read(member, [], |_| Err(std::io::ErrorKind::Unsupported.into()));
    let mut options = options::parse_for(&values, host.processors(), |_| false)
        .map_err(|problems| problems.join("\netched util: "))?;
    host.adjust(&mut options);
    if paths::is_unused(host, &options.data_dir) { Ok(options) } else { Err(not_empty(&options)) }
}

fn not_empty(options: &Options) -> String {
    format!("--data-dir: {} is not empty; specify a new directory", options.data_dir.display())
}

/// By how much the new cluster raises its revision at least. `None` if it keeps it, which only `--bump-revision=0` or data
/// that `lacks_nothing` allows. As in etcd, a raise needs `--mark-compacted`; here it is the default, too.
pub(super) fn raise(given: &Given, lacks_nothing: bool) -> Result<Option<u64>, String> {
    let bump: Option<u64> = given.parsed(BUMP_REVISION, "an integer from 0 on")?;
    let compacted: Option<bool> = given.parsed(MARK_COMPACTED, "true or false")?;
    match (bump, compacted) {
        (Some(0), Some(true)) => Err("--mark-compacted needs a --bump-revision above 0".to_owned()),
        (Some(0), _) => Ok(None),
        (Some(1..), Some(false)) => {
            Err("--bump-revision needs --mark-compacted: the revisions in between do not exist".to_owned())
        }
        (Some(bump), _) if bump > Raise::LIMIT / 2 => Err(format!("the revision cannot be bumped by {bump}")),
        (Some(bump), _) => Ok(Some(bump)),
        (None, _) if lacks_nothing => Ok(None),
        (None, Some(false)) => Err(format!(
            "--{MARK_COMPACTED}=false would reuse revisions that clients may have seen; remove it, or add \
             --{BUMP_REVISION}=0 if no client has used the cluster since this data was saved"
        )),
        (None, _) => Ok(Some(0)),
    }
}

/// A flag in `given` that describes a new directory.
pub(super) fn any_flag(given: &Given) -> Option<&'static str> {
    MEMBER_FLAGS.into_iter().chain([BUMP_REVISION, MARK_COMPACTED]).find(|name| given.text(name).is_some())
}

/// Writes the data directory, and returns the text to print. See [`raise`]. The large values of the content may be in a
/// continuous `backup`.
pub(super) async fn write<H: UtilHost>(
    host: &H,
    (content, v2): (Content, v2::Store),
    backup: Option<(&Archive, ArchivedValues)>,
    raise: Option<u64>,
    options: &Options,
) -> Result<String, String> {
    let v2_note = v2
        .summary()
        .map_or(String::new(), |it| format!("The v2 API has {it}; serve them with --{ENABLE_FLAG}.\n"));
    let (revision, path) = (content.revision, options.data_dir.display());
    let _progress = host.progress("writing the data directory", None);
    let mut claim = host.claim(options).await?;
    // Another process may have used the directory while the data was read.
    if paths::has_member(host, &options.data_dir) {
        return Err(not_empty(options));
    }
    let restored =
        restore::<H::Runtime>(&claim.arrange()?, &options.node, (content, v2), backup, raise).await;
    let Restored { member_id, cluster_id } = restored.map_err(|error| error.to_string())?;
    claim.keep();
    let members: Vec<String> = options.node.initial_cluster.iter().map(member_list::write).collect();
    let next = match &members[..] {
        [only] => {
            format!("It is the only member ({only}). Start it, and add others with empty data directories.")
        }
        _ => format!(
            "Create the data directories of all members ({}) from the same data, then start them.",
            members.join(",")
        ),
    };
    let name = &options.node.name;
    let raised = match raise {
        Some(_) => format!("The revision was {revision}. The first start raises it, so clients will resync."),
        None => format!("The revision is {revision}, as before."),
    };
    Ok(format!(
        "{path} holds the data for member {name} ({member_id:x}) of the new cluster {cluster_id:x}.\n{raised}\n{v2_note}{next}\n"
    ))
}
