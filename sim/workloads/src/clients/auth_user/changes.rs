//! Changes of users and roles, by the administrator and by users who may not make them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etched::runtime::timeout;
use etched_proto::authpb;
use etched_proto::authpb::permission::Type;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_testkit::Response;
use etched_testkit::users::{Change, Permission};
use sim_check::Outcome;
use sim_world::SimRuntime;

use super::tokens::{HeldToken, passwords_of};
use super::{AuthUser, ROLES};
use crate::clients::session::{CALL_TIMEOUT, Metadata, outcome_of};
use crate::clients::transport::Channel;

impl AuthUser {
    /// Requests a change, mostly without the role root.
    pub(super) async fn change_without_right(&mut self) {
        let users = [self.name.clone()];
        let change = if self.random.below(4) == 0 { Change::Disable } else { self.draw_change(&users) };
        let token = self.draw_token();
        let outcome = self.change(&change, token.as_ref()).await;
        self.react(token.as_ref(), &outcome).await;
    }

    pub(super) async fn change(&mut self, change: &Change, token: Option<&HeldToken>) -> Outcome {
        let Some(channel) = self.session.connect().await else { return Outcome::Unknown };
        let op = self.session.next_op();
        let metadata = Metadata::new(op).token(token.map(|token| token.text.as_str()));
        let caller = self.caller(token);
        self.session.run.checks().on_auth_change(op, caller, change.clone());
        let sent = send(AuthClient::new(channel), change, &metadata);
        let outcome = match timeout::<SimRuntime, _>(CALL_TIMEOUT, sent).await {
            // The checks ignore the content of the response.
            Some(Ok(())) => Outcome::Response(Response::Put(pb::PutResponse::default())),
            Some(Err(status)) => outcome_of(&status),
            None => Outcome::Unknown,
        };
        self.session.observe_clock();
        self.session.run.check(|checks| checks.on_auth_change_return(op, &outcome));
        outcome
    }

    /// A change of one of `users`, or of a role.
    pub(super) fn draw_change(&mut self, users: &[String]) -> Change {
        let user = self.random.pick(users).cloned().unwrap_or_default();
        let custom = &ROLES[..ROLES.len() - 1];
        let role = (*self.random.pick(custom).unwrap_or(&ROLES[0])).to_string();
        match self.random.below(32) {
            0..11 => {
                let (read, write) = match self.random.below(4) {
                    0 => (true, false),
                    1 => (false, true),
                    _ => (true, true),
                };
                Change::Grant(role, Permission { read, write, range: self.draw_range() })
            }
            11..16 => Change::Revoke(role, self.draw_range()),
            16..19 => Change::UserGrantRole(user, role),
            19 if self.random.coin() => Change::UserGrantRole(user, "root".to_string()),
            19 | 20 => Change::UserRevokeRole(user, role),
            21..23 => Change::UserRevokeRole(user, "root".to_string()),
            23 => Change::RoleDelete(role),
            24 => Change::RoleAdd(role),
            25 => Change::UserDelete(user),
            26 => {
                let password = passwords_of(&user)[0].clone();
                Change::UserAdd(user, Some(password))
            }
            27..31 => {
                let password = self.random.pick(&passwords_of(&user)).cloned().unwrap_or_default();
                Change::UserChangePassword(user, password)
            }
            _ if self.random.coin() && self.enables => Change::Enable,
            _ => Change::Disable,
        }
    }
}

/// The fields `password` and `hashedPassword`. For half of the users the client hashes the password itself.
fn plain_or_hashed(name: &str, password: String) -> (String, String) {
    if password.is_empty() || name.bytes().last().is_none_or(|last| last % 2 == 0) {
        return (password, String::new());
    }
    let hash = bcrypt::hash_with_salt(password, 4, [7; 16]).expect("a valid cost");
    (String::new(), STANDARD.encode(hash.format_for_version(bcrypt::Version::TwoA)))
}

async fn send(
    mut auth: AuthClient<Channel>,
    change: &Change,
    metadata: &Metadata,
) -> Result<(), tonic::Status> {
    macro_rules! call {
        ($method:ident, $message:expr) => {
            auth.$method(metadata.request($message)).await.map(|_| ())
        };
    }
    match change.clone() {
        Change::Enable => call!(auth_enable, pb::AuthEnableRequest {}),
        Change::Disable => call!(auth_disable, pb::AuthDisableRequest {}),
        Change::UserAdd(name, password) => {
            let options = Some(authpb::UserAddOptions { no_password: password.is_none() });
            let (password, hashed_password) = plain_or_hashed(&name, password.unwrap_or_default());
            call!(user_add, pb::AuthUserAddRequest { name, password, options, hashed_password })
        }
        Change::UserChangePassword(name, password) => {
            let (password, hashed_password) = plain_or_hashed(&name, password);
            call!(user_change_password, pb::AuthUserChangePasswordRequest { name, password, hashed_password })
        }
        Change::UserDelete(name) => call!(user_delete, pb::AuthUserDeleteRequest { name }),
        Change::UserGrantRole(user, role) => {
            call!(user_grant_role, pb::AuthUserGrantRoleRequest { user, role })
        }
        Change::UserRevokeRole(name, role) => {
            call!(user_revoke_role, pb::AuthUserRevokeRoleRequest { name, role })
        }
        Change::RoleAdd(name) => call!(role_add, pb::AuthRoleAddRequest { name }),
        Change::RoleDelete(role) => call!(role_delete, pb::AuthRoleDeleteRequest { role }),
        Change::Grant(name, Permission { read, write, range: (key, range_end) }) => {
            let perm_type = match (read, write) {
                (true, true) => Type::Readwrite,
                (true, false) => Type::Read,
                _ => Type::Write,
            };
            let perm = authpb::Permission {
                perm_type: perm_type.into(),
                key: key.into(),
                range_end: range_end.into(),
            };
            call!(role_grant_permission, pb::AuthRoleGrantPermissionRequest { name, perm: Some(perm) })
        }
        Change::Revoke(role, (key, range_end)) => {
            let (key, range_end) = (key.into(), range_end.into());
            call!(role_revoke_permission, pb::AuthRoleRevokePermissionRequest { role, key, range_end })
        }
    }
}
