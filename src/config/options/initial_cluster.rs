//! The members of a new cluster.

use super::super::values::{FlagValues, Problems};
use super::super::{member_list, urls};
use crate::node::InitialMember;

/// Members at bootstrap. Without `--initial-cluster` this member is the only one. `None` if the flags contradict each
/// other.
///
/// The peer URLs of this member must be the same in `--initial-cluster` and `--initial-advertise-peer-urls`.
pub fn members(values: &FlagValues, problems: &mut Problems) -> Option<Vec<InitialMember>> {
    let own_name = values.text("name");
    let own_urls = urls::split(values.text("initial-advertise-peer-urls"));
    let Some(value) = values.given("initial-cluster") else {
        return Some(vec![InitialMember { name: own_name.to_owned(), peer_urls: own_urls }]);
    };
    let members = member_list::parse(value).map_err(|fault| format!("--initial-cluster: {fault}"));
    let members = problems.keep(&["initial-cluster"], members)?;
    let Some(own) = members.iter().find(|member| member.name == own_name) else {
        let own = own_urls.join(",");
        let line = format!("--initial-cluster does not name this member; add {own_name}={own}");
        problems.add_for(&["initial-advertise-peer-urls"], line);
        return None;
    };
    if listens_everywhere(values) {
        return Some(members);
    }
    let sorted = |urls: &[String]| {
        let mut urls = urls.to_vec();
        urls.sort();
        urls.join(",")
    };
    let (in_cluster, advertised) = (sorted(&own.peer_urls), sorted(&own_urls));
    if in_cluster != advertised {
        let line = format!(
            "--initial-cluster has {own_name}={in_cluster} but --initial-advertise-peer-urls is {advertised}; \
             make them the same"
        );
        problems.add_for(&["initial-advertise-peer-urls"], line);
    }
    Some(members)
}

/// Whether this member has no advertised peer URL and listens on all addresses. etcd then advertises the machine's
/// own address, and here the URLs in `--initial-cluster` count.
fn listens_everywhere(values: &FlagValues) -> bool {
    let listens = urls::split(values.text("listen-peer-urls"));
    values.given("initial-advertise-peer-urls").is_none()
        && listens.iter().any(|url| url.contains("://0.0.0.0:"))
}
