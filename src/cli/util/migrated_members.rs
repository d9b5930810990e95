//! The members of the cluster that `etched util migrate` writes: etcd's, unless the flags name others.

use super::flags::Given;
use crate::config::member_list;
use crate::node::{InitialMember, NodeConfig};
use crate::types::{Member, member_add_command};

/// The flag that allows a cluster with fewer members than etcd's.
pub(super) const FORCE: &str = "force-new-cluster";
const NAME: &str = "name";
const URLS: &str = "initial-advertise-peer-urls";
const CLUSTER: &str = "initial-cluster";

/// Adds the flags that are not given, from etcd's `members`. The directory belongs to `owner`. Returns notes to print.
pub(super) fn complete(given: &mut Given, members: &[Member], owner: u64) -> Result<String, String> {
    let voters: Vec<InitialMember> =
        members.iter().filter(|member| !member.is_learner).map(|member| initial(member, members)).collect();
    let list = voters.iter().map(member_list::write).collect::<Vec<_>>().join(",");
    if given.is_on(FORCE)? {
        return Ok(String::new());
    }
    if let Some(cluster) = given.text(CLUSTER) {
        // A member that has joined later, or before others, has such flags.
        if member_list::parse(cluster).is_ok_and(|cluster| cluster.len() < voters.len()) {
            return Err(format!(
                "--{CLUSTER} has fewer members than etcd's cluster ({list}), so they would form separate \
                 clusters; remove the flag, or add --{FORCE} if the others are permanently lost"
            ));
        }
        return Ok(String::new());
    }
    let own = own_member(given, members, owner)?;
    if own.is_learner {
        return Err(format!(
            "this member is a learner; migrate the voters ({list}), run {}, and start it with an empty data directory",
            add_learner(own, members)
        ));
    }
    let own = initial(own, members);
    if voters.len() > 1 {
        given.set(CLUSTER, list);
    }
    if voters.len() > 1 || given.text(NAME).is_none() {
        given.set(NAME, own.name);
    }
    if given.text(URLS).is_none() {
        given.set(URLS, own.peer_urls.join(","));
    }
    let note =
        |learner| format!("A learner was left out. Add it again with {}.\n", add_learner(learner, members));
    Ok(members.iter().filter(|member| member.is_learner).map(note).collect())
}

/// Whether the new member is the voter `owner` of etcd's `members`, in a cluster that has room for all voters.
pub(super) fn is_one_of_all(new: &NodeConfig, members: &[Member], owner: u64) -> bool {
    let own = new.initial_cluster.iter().filter(|initial| initial.name == new.name);
    let urls: Vec<&String> = own.flat_map(|own| &own.peer_urls).collect();
    let voters = || members.iter().filter(|member| !member.is_learner);
    let by_url = voters().find(|voter| voter.peer_urls.iter().any(|url| urls.contains(&url)));
    let meant = by_url.or_else(|| voters().find(|voter| voter.name == new.name));
    meant.is_some_and(|meant| meant.id == owner) && new.initial_cluster.len() >= voters().count()
}

/// The member that the flags name, because a directory may be a copy from another machine. Without flags, its owner.
fn own_member<'m>(given: &Given, members: &'m [Member], owner: u64) -> Result<&'m Member, String> {
    let fits = |member: &&Member| match (given.text(URLS), given.text(NAME)) {
        _ if members.len() == 1 => true,
        (Some(urls), _) => urls.split(',').any(|url| member.peer_urls.iter().any(|own| own == url)),
        (None, Some(name)) => member.name == name,
        (None, None) => true,
    };
    let fitting: Vec<&Member> = members.iter().filter(fits).collect();
    let own = fitting.iter().find(|member| fitting.len() == 1 || member.id == owner);
    own.copied().ok_or_else(|| {
        let listed: Vec<String> =
            members.iter().map(|it| member_list::write(&initial(it, members))).collect();
        format!(
            "cannot tell which of etcd's members ({}) this is; pass its --{URLS}, or describe the new \
             cluster with --{NAME}, --{URLS} and --{CLUSTER}",
            listed.join(",")
        )
    })
}

/// `member` under a name that `--initial-cluster` can tell from the others. It publishes its own when it starts.
fn initial(member: &Member, all: &[Member]) -> InitialMember {
    let is_unique = all.iter().filter(|other| other.name == member.name).count() == 1;
    let is_usable = is_unique && member.is_started() && !member.name.contains([',', '=', ' ']);
    let name = if is_usable { member.name.clone() } else { format!("{:x}", member.id) };
    InitialMember { name, peer_urls: member.peer_urls.clone() }
}

fn add_learner(learner: &Member, all: &[Member]) -> String {
    let InitialMember { name, peer_urls } = initial(learner, all);
    member_add_command(&name, &peer_urls, true)
}
