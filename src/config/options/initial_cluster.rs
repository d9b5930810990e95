//! The members of a new cluster.

use super::super::values::{FlagValues, Problems};
use super::super::{member_list, urls};
use crate::node::InitialMember;
use crate::runtime::may_be_same_url;
use crate::types::Url;

/// Members at bootstrap. Without `--initial-cluster` this member is the only one. `None` if the flags contradict each
/// other.
///
/// The peer URLs of this member must be the same in `--initial-cluster` and `--initial-advertise-peer-urls`.
pub fn members(values: &FlagValues, problems: &mut Problems) -> Option<Vec<InitialMember>> {
    let own_name = values.text("name");
    let own_urls = urls::split(values.text("initial-advertise-peer-urls"));
    let Some(value) = values.given("initial-cluster").filter(|value| !value.is_empty()) else {
        return Some(vec![InitialMember { name: own_name.to_owned(), peer_urls: own_urls }]);
    };
    let members = member_list::parse(value).map_err(|fault| format!("--initial-cluster: {fault}"));
    let mut members = problems.keep(&["initial-cluster"], members)?;
    let is_joining = values.text("initial-cluster-state") == "existing";
    // The list only tells a joining member whom to ask. Its own entry counts if the cluster does not know these URLs.
    let advertised = InitialMember { name: own_name.to_owned(), peer_urls: own_urls.clone() };
    if is_joining && values.given("initial-advertise-peer-urls").is_some() && !members.contains(&advertised) {
        members.insert(0, advertised);
    }
    let Some(own) = members.iter().find(|member| member.name == own_name) else {
        let own = own_urls.join(",");
        let list =
            if member_list::file(values).is_some() { member_list::FILE_FLAG } else { "initial-cluster" };
        let line = format!("--{list} does not include this member; add {own_name}={own}");
        problems.add_for(&["initial-advertise-peer-urls"], line);
        return None;
    };
    // As in etcd, a member that joins takes its URLs from the cluster.
    if listens_everywhere(values) || is_joining {
        return Some(members);
    }
    // The start resolves names.
    let has_like = |url: &String| own_urls.iter().any(|other| may_be_same_url(url, other));
    let may_resolve = values.given("initial-advertise-peer-urls").is_some()
        && own.peer_urls.len() == own_urls.len()
        && own.peer_urls.iter().all(has_like);
    if let Some(line) = other_own_urls(own, &own_urls).filter(|_| !may_resolve) {
        problems.add_for(&["initial-advertise-peer-urls"], line);
    }
    Some(members)
}

/// How long a new member listens before it begins a cluster: members dial a missing one every second. One without any
/// peer flags is alone on localhost, and starts at once.
pub fn founding_wait_ms(values: &FlagValues) -> u64 {
    let flags = ["listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"];
    if flags.iter().any(|flag| values.given(flag).is_some()) { 1200 } else { 0 }
}

/// The problem if `own`, this member in `--initial-cluster`, has other URLs than the `advertised` ones.
pub fn other_own_urls(own: &InitialMember, advertised: &[String]) -> Option<String> {
    let sorted = |urls: &[String]| {
        let mut urls = urls.to_vec();
        urls.sort();
        urls.join(",")
    };
    let (name, in_cluster, advertised) = (&own.name, sorted(&own.peer_urls), sorted(advertised));
    (in_cluster != advertised).then(|| {
        format!(
            "--initial-cluster has {name}={in_cluster} but --initial-advertise-peer-urls is {advertised}; make them \
             the same"
        )
    })
}

/// Whether this member has no advertised peer URL and listens on all addresses. etcd then advertises the machine's
/// own address, and here the URLs in `--initial-cluster` count.
fn listens_everywhere(values: &FlagValues) -> bool {
    let listens = urls::split(values.text("listen-peer-urls"));
    values.given("initial-advertise-peer-urls").is_none()
        && listens.iter().any(|url| Url::of_address(url).host() == "0.0.0.0")
}
