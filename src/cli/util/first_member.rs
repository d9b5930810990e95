//! `etched util backup restore --members-file`: a restore that can run before every start of every member.
//!
//! Only the first listed member restores, as a cluster by itself, which the others then join. It does so only while all
//! of them are empty. Otherwise a lost volume would bring the backup's state back as a second cluster.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use super::client::tls_settings;
use super::flags::Given;
use super::host::UtilHost;
use super::new_directory::DATA_DIR;
use crate::config::member_list;
use crate::node::directory::paths;
use crate::node::{InitialMember, is_empty_member};
use crate::runtime::Runtime;
use crate::transport::tls::{SecureNet, TlsSettings};

/// Time for which the other members are asked, and the pause between two rounds.
const PATIENCE: Duration = Duration::from_mins(1);
const PAUSE: Duration = Duration::from_secs(1);

/// Describes the member to restore in `given`, or returns why there is nothing to restore. Errors: one line.
pub(super) async fn prepare<H: UtilHost>(host: &H, given: &mut Given) -> Result<Option<String>, String> {
    let Some(path) = given.text(member_list::FILE_FLAG) else { return Ok(None) };
    let (Some(name), Some(data_dir)) = (given.text("name"), given.text(DATA_DIR)) else {
        return Err("--members-file needs the member's --name and --data-dir; specify both".to_owned());
    };
    if ["initial-cluster", "initial-advertise-peer-urls"].iter().any(|flag| given.text(flag).is_some()) {
        return Err(
            "--members-file has the peer URLs; remove --initial-cluster and --initial-advertise-peer-urls"
                .into(),
        );
    }
    let members = member_list::parse_file(path, H::Runtime::read_file(path))?;
    let (first, others) = members.split_first().expect("a list is not empty");
    let reason = if first.name != name {
        format!("this member gets the data from {}", first.name)
    } else if !paths::is_unused(host, Path::new(data_dir)) {
        format!("{data_dir} is not empty")
    } else if let Some(other) = member_with_data(host, given, others).await? {
        sometimes!("a restore yields to a running cluster");
        format!("{other} already belongs to a cluster")
    } else {
        given.set("initial-cluster", member_list::write(first));
        given.set("initial-advertise-peer-urls", first.peer_urls.join(","));
        return Ok(None);
    };
    Ok(Some(format!("Nothing was restored, because {reason}.\n")))
}

/// The name of one of `members` that belongs to a cluster. `None` if all are empty. Errors: some do not tell.
async fn member_with_data<H: UtilHost>(
    host: &H,
    given: &Given,
    members: &[InitialMember],
) -> Result<Option<String>, String> {
    let tls = TlsSettings { protocols: TlsSettings::default().protocols, ..tls_settings(given)? };
    let net = SecureNet::<H::Runtime>::new(host.net(), tls).map_err(|error| error.to_string())?;
    let (_progress, mut doubt) = (host.progress("waiting for the other members", None), String::new());
    let deadline = H::Runtime::now() + PATIENCE;
    while H::Runtime::now() < deadline {
        let answers = join_all(members.iter().map(|member| is_empty_member(&net, member))).await;
        if let Some((member, _)) = members.iter().zip(&answers).find(|(_, is_empty)| **is_empty == Ok(false))
        {
            return Ok(Some(member.name.clone()));
        }
        let Some(reason) = answers.into_iter().find_map(Result::err) else { return Ok(None) };
        doubt = reason;
        H::Runtime::sleep(PAUSE).await;
    }
    Err(format!(
        "cannot tell whether the other members have data: {doubt}; start all members in --members-file, and for TLS \
         pass --cacert, --cert and --key"
    ))
}
