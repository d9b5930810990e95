//! What users other than root may do and see.

use etched_proto::etcdserverpb as pb;
use sim_check::Checked;
use tonic::body::Body;

use super::client::{Client, DENIED};
use super::quotas::allowances;
use super::site::{SPREAD_MS, Site, report, util};
use crate::drill::examiner::{Examiner, message, pause, put, range};

/// Each command, and the role that may run it.
const COMMANDS: [(&str, &str); 6] = [
    ("du", "inspect"),
    ("top --interval=1s", "inspect"),
    ("history --prefix=/a/", "root"),
    ("undo --prefix=/a/ --at=1", "root"),
    ("quota set /a/ --keys=1", "root"),
    ("limit set a --leases=1", "root"),
];

/// Each method, a request, and the role that may send it.
fn calls() -> Vec<(&'static str, Body, &'static str)> {
    let alarm = |action| message(&pb::AlarmRequest { action, member_id: 1, alarm: 1 });
    vec![
        ("Maintenance/HashKV", message(&()), "inspect"),
        ("Maintenance/Snapshot", message(&()), "snapshot"),
        ("KV/Compact", message(&pb::CompactionRequest { revision: 1, physical: false }), "compact"),
        ("Maintenance/Defragment", message(&()), "compact"),
        ("Maintenance/Alarm", alarm(1), "alarm"),
        ("Maintenance/Alarm", alarm(2), "alarm"),
        ("KV/Range", message(&range("/a/k")), "root"),
        ("KV/Put", message(&put("/a/k", 1)), "root"),
        ("Auth/RoleAdd", message(&pb::AuthRoleAddRequest { name: "r".to_owned() }), "root"),
        ("Auth/AuthDisable", message(&()), "root"),
        ("Cluster/MemberRemove", message(&pb::MemberRemoveRequest { id: 1 }), "root"),
    ]
}

/// Each built-in role allows its task and no other, and nothing to a user that is read-only.
pub async fn operators(it: &mut Examiner) -> Checked {
    let site = Site::new(it, true).await?;
    for user in ["inspect", "snapshot", "compact", "alarm"] {
        site.add_user(it, user, &format!("etched:{user}")).await?;
        let member = site.any_member(it);
        let client = Client::connect(it, &site.programs[member], Some(user)).await?;
        for (access, task) in [("full", user), ("read-only", "")] {
            site.report(it, &format!("limit set {user} --access={access}")).await?;
            pause(SPREAD_MS).await;
            for (method, body, role) in calls() {
                let error = client.fetch(method, &[], body).await.err();
                let error = error.as_ref().map_or("", |status| status.message());
                let expected = if role == task { "" } else { DENIED };
                it.expect(&format!("the error of {method} for {user}, {access}"), error, expected)?;
            }
            for (command, role) in COMMANDS {
                let result = util(it, &format!("{command} {}", site.flags(user, &[member]))).await;
                it.expect(
                    &format!("{command} for {user}, {access}: {result:?}"),
                    result.is_ok(),
                    role == task,
                )?;
            }
        }
    }
    Ok(())
}

/// A tenant sees its own prefix, quotas and limits, and no others.
pub async fn tenants(it: &mut Examiner) -> Checked {
    let site = Site::new(it, true).await?;
    site.add_user(it, "inspect", "etched:inspect").await?;
    for rule in
        ["quota set /", "quota set /a/", "quota set /a/x/", "quota set /b/", "limit set a", "limit set b"]
    {
        site.report(it, &format!("{rule} --bytes=1MB")).await?;
    }
    pause(SPREAD_MS).await;
    let member = site.any_member(it);
    for command in ["du", "history"] {
        for (prefix, is_own) in [("/a/", true), ("/a/x", true), ("/a", false), ("/b/", false), ("/", false)] {
            let result =
                util(it, &format!("{command} --prefix={prefix} {}", site.flags("a", &[member]))).await;
            it.expect(&format!("{command} of {prefix} for a tenant: {result:?}"), result.is_ok(), is_own)?;
        }
    }
    for (user, command, owner, expected) in [
        ("a", "quota list", "prefix", "/a/ /a/x/"),
        ("a", "du --prefix=/a/", "prefix", "/a/ /a/x/"),
        ("a", "limit list", "user", "a"),
        ("inspect", "quota list", "prefix", "/ /a/ /a/x/ /b/"),
        ("inspect", "limit list", "user", "a b"),
    ] {
        let rows =
            allowances(&report(it, &format!("{command} {}", site.flags(user, &[member]))).await?, owner);
        let owners = Vec::from_iter(rows.iter().filter_map(|row| row[owner].as_str())).join(" ");
        it.expect(&format!("what {command} shows to {user}"), owners.as_str(), expected)?;
    }
    Ok(())
}
