//! The log line of an administrative change or a large delete, which every member writes when it applies the change. The member that
//! serves the request may fail before it can log the request.

use crate::state::insight::history::{Author, cause_name};
use crate::state::insight::{Escaped, Quoted, quoted_urls, shortened};
use crate::state::{Applied, State, v2};
use crate::types::{
    Access, AlarmCause, AlarmChange, AuthCommand, Command, DowngradeStep, Envelope, KeyRange, MemberChange,
    RequestId, Response, ResponseOp, RuleChange, TxnResponse,
};

/// A revision that deletes this many keys is logged.
const LOGGED_DELETES: usize = 100;

/// The name of a change, and its subject. Each logged field is named here, so that no password hash slips in.
type Change = (&'static str, String);

/// Logs the entry at `index`, which has led to `state`, if it is administrative.
pub(in crate::node) fn log_change(state: &State, index: u64, envelope: &Envelope) {
    let Some(change) = describe(&envelope.command) else { return };
    let view = state.view();
    let user = envelope.caller.and_then(|caller| view.auth().user_by_id(caller.user));
    write_line(change, user.map(|user| &*user.name), envelope.request_id, Some(index));
}

/// Logs each revision of a command that has deleted many keys.
pub(in crate::node) fn log_large_delete(state: &State, envelope: &Envelope, applied: &Applied) {
    let Some(author) = Author::of(envelope).filter(|_| applied.events.len() >= LOGGED_DELETES) else {
        return;
    };
    let mut rest = &applied.events[..];
    // One revision may have millions of events, so they are not visited.
    while let Some(revision) = rest.first().map(|first| first.kv.revision().main) {
        let events;
        (events, rest) = rest.split_at(rest.partition_point(|event| event.kv.revision().main == revision));
        let keys = match &applied.response {
            Ok(Response::Txn(txn)) => deleted_by(txn),
            _ => events.len(),
        };
        if keys >= LOGGED_DELETES {
            tracing::info!(
                keys,
                first_key = events
                    .iter()
                    .find(|it| it.kv.is_tombstone())
                    .map(|it| Escaped(&shortened(it.kv.key())).to_string()),
                revision,
                cause = cause_name(author.cause),
                user = author.user.map(|_| Escaped(author.user_name(state).as_bytes()).to_string()),
                via_member = format!("{:x}", author.member),
                "deleted many keys"
            );
        }
    }
}

fn deleted_by(txn: &TxnResponse) -> usize {
    let deleted = |op: &ResponseOp| match op {
        ResponseOp::DeleteRange(_, response) => response.deleted as usize,
        ResponseOp::Txn(_, nested) => deleted_by(nested),
        ResponseOp::Put(..) | ResponseOp::Range(..) => 0,
    };
    txn.responses.iter().map(deleted).sum()
}

/// [`log_change`] for a successful command of the v2 API.
pub(in crate::node) fn log_v2_change(request_id: RequestId, command: &v2::Command) {
    let v2::Command::Auth(caller, change) = command else { return };
    let change = match change {
        v2::AuthChange::PutUser { user, .. } => ("v2 user set", name(&user.name)),
        v2::AuthChange::DeleteUser(user) => ("v2 user delete", name(user)),
        v2::AuthChange::AddRole(role) => ("v2 role add", name(&role.name)),
        v2::AuthChange::UpdateRole { name: role, .. } => ("v2 role update", name(role)),
        v2::AuthChange::DeleteRole(role) => ("v2 role delete", name(role)),
        v2::AuthChange::Enable(true) => ("v2 auth enable", String::new()),
        v2::AuthChange::Enable(false) => ("v2 auth disable", String::new()),
    };
    let user = match caller {
        v2::Caller::User { name, .. } => Some(name.as_str()),
        v2::Caller::Guest | v2::Caller::Unverified => None,
    };
    write_line(change, user, request_id, None);
}

fn write_line((change, subject): Change, user: Option<&str>, request_id: RequestId, index: Option<u64>) {
    tracing::info!(
        change,
        subject,
        user = user.map(|name| Escaped(&shortened(name.as_bytes())).to_string()),
        via_member = format!("{:x}", request_id.member),
        index,
        "applied an administrative change"
    );
}

fn describe(command: &Command) -> Option<Change> {
    match command {
        Command::Auth(command) => describe_auth(command),
        Command::Rule(change) => Some(describe_rule(change)),
        Command::Members(change) => describe_members(change),
        Command::Compaction(request) => Some(("compaction", format!("revision:{}", request.revision))),
        Command::Alarm(AlarmChange::Raise(alarm)) if alarm.cause == AlarmCause::Operator => {
            Some(("alarm activate", format!("alarm:{} memberID:{:x}", alarm.kind, alarm.member)))
        }
        Command::Alarm(AlarmChange::Disarm { kind, member }) => {
            Some(("alarm disarm", format!("alarm:{kind} memberID:{member:x}")))
        }
        Command::Downgrade(DowngradeStep::Enable(target)) => {
            Some(("downgrade enable", format!("version:{target}")))
        }
        Command::Downgrade(DowngradeStep::End) => Some(("downgrade end", String::new())),
        _ => None,
    }
}

fn name(name: &str) -> String {
    format!("name:{}", Quoted(name))
}

fn describe_rule(change: &RuleChange) -> Change {
    let (action, subject) = match change {
        RuleChange::Quota { prefix, .. } => ("quota set", format!("prefix:{}", Quoted(prefix))),
        RuleChange::Limits { user, .. } => ("limit set", name(user)),
    };
    (
        action,
        change.settings().into_iter().fold(subject, |text, (name, value)| format!("{text} {name}:{value}")),
    )
}

fn describe_auth(command: &AuthCommand) -> Option<Change> {
    let with_role = |user: &str, role: &str| format!("{} role:{}", name(user), Quoted(role));
    let with_range = |role: &str, range: &KeyRange| {
        format!("{} key:{} range_end:{}", name(role), Quoted(&range.key), Quoted(&range.range_end))
    };
    Some(match command {
        AuthCommand::Authenticate { .. } => return None,
        AuthCommand::Enable => ("auth enable", String::new()),
        AuthCommand::Disable => ("auth disable", String::new()),
        AuthCommand::UserAdd { name: user, .. } => ("user add", name(user)),
        AuthCommand::UserDelete { name: user } => ("user delete", name(user)),
        AuthCommand::UserChangePassword { name: user, .. } => ("user passwd", name(user)),
        AuthCommand::UserGrantRole { user, role } => ("user grant-role", with_role(user, role)),
        AuthCommand::UserRevokeRole { user, role } => ("user revoke-role", with_role(user, role)),
        AuthCommand::RoleAdd { name: role } => ("role add", name(role)),
        AuthCommand::RoleDelete { name: role } => ("role delete", name(role)),
        AuthCommand::RoleGrantPermission { role, permission } => {
            let access = match permission.access {
                Access::Read => "READ",
                Access::Write => "WRITE",
                Access::ReadWrite => "READWRITE",
            };
            ("role grant-permission", format!("{} permType:{access}", with_range(role, &permission.range)))
        }
        AuthCommand::RoleRevokePermission { role, range } => {
            ("role revoke-permission", with_range(role, range))
        }
    })
}

fn describe_members(change: &MemberChange) -> Option<Change> {
    let with_urls = |id: u64, urls: &[String]| format!("ID:{id:x} peerURLs:{}", quoted_urls(urls));
    Some(match change {
        MemberChange::Bootstrap(_) => return None,
        MemberChange::Add(member) => (
            "member add",
            format!("{} isLearner:{}", with_urls(member.id, &member.peer_urls), member.is_learner),
        ),
        MemberChange::Remove(id) => ("member remove", format!("ID:{id:x}")),
        MemberChange::Promote(id) => ("member promote", format!("ID:{id:x}")),
        MemberChange::Update { id, peer_urls } => ("member update", with_urls(*id, peer_urls)),
        MemberChange::Replace { lost, member } => {
            ("member replace", format!("lostID:{lost:x} {}", with_urls(member.id, &member.peer_urls)))
        }
        MemberChange::KeepOnly(id) => ("force new cluster", format!("ID:{id:x}")),
    })
}
