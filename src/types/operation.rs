//! The kinds of requests that etcd's metrics tell apart.

use super::{AuthCommand, Command};

macro_rules! operations {
    ($($name:ident)*) => {
        /// A kind of request. The variants have etcd's names.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation {
            $($name),*
        }

        impl Operation {
            /// The names, in the order of the variants.
            pub const NAMES: &[&str] = &[$(stringify!($name)),*];
        }
    };
}

operations! {
    Range ReadonlyTxn Put DeleteRange Txn Compaction LeaseGrant LeaseRevoke Alarm
    Authenticate AuthEnable AuthDisable
    AuthUserAdd AuthUserDelete AuthUserChangePassword AuthUserGrantRole AuthUserRevokeRole
    AuthRoleAdd AuthRoleDelete AuthRoleGrantPermission AuthRoleRevokePermission
}

impl Operation {
    /// `None` for a command that etcd does not have, or does not time.
    pub fn of(command: &Command) -> Option<Operation> {
        Some(match command {
            Command::Put(_) => Operation::Put,
            Command::DeleteRange(_) => Operation::DeleteRange,
            Command::Txn(_) => Operation::Txn,
            Command::Compaction(_) => Operation::Compaction,
            Command::LeaseGrant { .. } => Operation::LeaseGrant,
            Command::LeaseRevoke { .. } => Operation::LeaseRevoke,
            Command::Alarm(_) => Operation::Alarm,
            Command::Auth(change) => match change {
                AuthCommand::Authenticate { .. } => Operation::Authenticate,
                AuthCommand::Enable => Operation::AuthEnable,
                AuthCommand::Disable => Operation::AuthDisable,
                AuthCommand::UserAdd { .. } => Operation::AuthUserAdd,
                AuthCommand::UserDelete { .. } => Operation::AuthUserDelete,
                AuthCommand::UserChangePassword { .. } => Operation::AuthUserChangePassword,
                AuthCommand::UserGrantRole { .. } => Operation::AuthUserGrantRole,
                AuthCommand::UserRevokeRole { .. } => Operation::AuthUserRevokeRole,
                AuthCommand::RoleAdd { .. } => Operation::AuthRoleAdd,
                AuthCommand::RoleDelete { .. } => Operation::AuthRoleDelete,
                AuthCommand::RoleGrantPermission { .. } => Operation::AuthRoleGrantPermission,
                AuthCommand::RoleRevokePermission { .. } => Operation::AuthRoleRevokePermission,
            },
            _ => return None,
        })
    }
}
