//! The client that administers users: it adds users and roles, enables authentication, changes users, roles
//! and permissions, and disables authentication at the end.

use std::time::Duration;

use etched::runtime::Runtime;
use etched_testkit::Failure;
use etched_testkit::users::{Change, Permission};
use sim_check::Outcome;
use sim_world::{NodeId, SimRuntime};

use super::tokens::passwords_of;
use super::{AuthUser, ROLES, WITHOUT_PASSWORD, user_name};
use crate::run_context::RunContext;

const ROOT: &str = "root";

/// A client that administers the users of the clients `users` until the run is over and authentication is
/// disabled.
pub async fn run(context: RunContext, node: NodeId, number: u64, enables: bool, users: Vec<u64>) {
    let mut admin = AuthUser::new(&context, node, number, enables, ROOT.to_string());
    let users: Vec<String> = users.into_iter().map(user_name).collect();
    for change in setup(&users) {
        admin.change_until_applied(&change).await;
    }
    if enables {
        admin.change_until_applied(&Change::Enable).await;
    }
    admin.log_in().await;
    while !context.is_over() {
        let pause = 1 + admin.random.below(400);
        SimRuntime::sleep(Duration::from_millis(pause)).await;
        let change = admin.draw_change(&users);
        admin.change_as_root(&change).await;
    }
    admin.change_until_applied(&Change::Disable).await;
}

/// A second administrator, who changes one user in quick succession while that user and the first administrator work.
pub async fn run_rival(context: RunContext, node: NodeId, number: u64, users: Vec<u64>) {
    let mut rival = AuthUser::new(&context, node, number, false, ROOT.to_string());
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(rival.random.between(500, 2000))).await;
        let user = user_name(*rival.random.pick(&users).expect("there are users"));
        // The tokens and roles of the deleted user must not pass to its namesake.
        let password = rival.random.pick(&passwords_of(&user)).cloned();
        let mut changes = vec![Change::UserDelete(user.clone()), Change::UserAdd(user.clone(), password)];
        changes.truncate(if rival.random.coin() { 2 } else { 0 });
        changes.push(Change::UserGrantRole(user.clone(), ROLES[rival.random.below(2) as usize].into()));
        changes.push(rival.draw_change(&[user]));
        for change in changes.iter().filter(|change| !matches!(change, Change::Disable) && !context.is_over())
        {
            rival.change_as_root(change).await;
        }
    }
}

/// The changes before authentication is enabled. The last user has no roles.
fn setup(users: &[String]) -> Vec<Change> {
    let add = |name: &str| Change::UserAdd(name.to_string(), Some(passwords_of(name)[0].clone()));
    let mut changes = vec![add(ROOT), Change::UserGrantRole(ROOT.into(), ROOT.into())];
    changes.push(Change::UserAdd(WITHOUT_PASSWORD.into(), None));
    changes.extend(ROLES.iter().map(|role| Change::RoleAdd((*role).into())));
    changes.extend(users.iter().map(|user| add(user)));
    for (user, role) in users.iter().rev().skip(1).zip(&ROLES) {
        changes.push(Change::UserGrantRole(user.clone(), (*role).into()));
    }
    for (role, write, key, end) in
        [("one", true, "u/", "u0"), ("two", true, "v/", "v0"), ("three", false, "\0", "\0")]
    {
        let range = (key.into(), end.into());
        changes.push(Change::Grant(role.into(), Permission { read: true, write, range }));
    }
    changes
}

impl AuthUser {
    async fn change_as_root(&mut self, change: &Change) -> Outcome {
        let token = self.token.clone();
        let outcome = self.change(change, token.as_ref()).await;
        self.react(token.as_ref(), &outcome).await;
        outcome
    }

    /// Sends a change until it is applied or turns out to have been applied. Gives up if its user or role is missing:
    /// as long as authentication is disabled, every client may delete them.
    async fn change_until_applied(&mut self, change: &Change) {
        loop {
            match &self.change_as_root(change).await {
                Outcome::Response(_) => return,
                Outcome::Failure(Failure { text, .. })
                    if text.ends_with("already exists") || text.ends_with("not found") =>
                {
                    return;
                }
                _ => {}
            }
            SimRuntime::sleep(Duration::from_millis(50)).await;
            if self.session.run.is_broken() {
                return;
            }
        }
    }
}
