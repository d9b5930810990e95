//! Three members with a backup and users, their faults, and the model that follows their writes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use etched::runtime::WallTime;
use etched_proto::{authpb, etcdserverpb as pb};
use etched_testkit::Request;
use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::Value;
use sim_check::Checked;
use sim_member::program::run_util;

use super::client::Client;
use super::model::{Store, end_of, list};
use crate::drill::examiner::{Examined, Examiner, pause};
use crate::drill::startup::program::Program;

pub const NAMES: [&str; 3] = ["m1", "m2", "m3"];
/// Each user has a role of its name, which may read and write this prefix.
const USERS: [(&str, &str); 4] = [("root", "/"), ("ops", "/"), ("a", "/a/"), ("b", "/b/")];
/// Time in which all running members apply a small change that one has acknowledged.
pub const SPREAD_MS: u64 = 150;
/// Longer than an election, an upload to the backup, and the wait of a previewed write until it is applied.
pub const SETTLE_MS: u64 = 700;

/// Who has made a revision, and when.
pub struct Origin {
    pub user: Option<&'static str>,
    pub member: Option<usize>,
    pub cause: &'static str,
    pub time: RangeInclusive<WallTime>,
    /// The members that were running then, and have not lost power since.
    pub witnesses: BTreeSet<usize>,
}

pub struct Site {
    pub programs: [Program; 3],
    pub store: Store,
    /// Of the revisions that were written one at a time.
    pub origins: BTreeMap<i64, Origin>,
    pub backup_url: String,
    pub has_auth: bool,
    /// The member that is down, or about to lose power.
    pub down: Option<usize>,
    /// Whether a write may get lost, so that it must be repeated.
    pub is_unsteady: bool,
    clients: BTreeMap<(usize, &'static str), Client>,
}

impl Site {
    pub async fn new(it: &Examiner, has_auth: bool) -> Examined<Site> {
        let share = it.run.world.add_node("backup share");
        it.run.world.start(share, std::future::pending());
        let backup_url = format!("file://{}", share.mount_point());
        let mut programs = NAMES.map(|name| Program::new(it, name));
        let members = programs.each_ref().map(Program::entry).join(",");
        for program in &mut programs {
            let clock = it.run.world.clock(program.host.node);
            clock.jump_wall(now(it).0 as i64 - clock.unix_ns() as i64);
            program.set("backup-url", &backup_url).set("backup-interval", "250ms");
            program.set("snapshot-count", "15").set("snapshot-catchup-entries", "10");
            program.set("initial-cluster", &members).start();
        }
        let (store, origins, clients) = Default::default();
        let mut site = Site {
            programs,
            store,
            origins,
            backup_url,
            has_auth: false,
            down: None,
            is_unsteady: false,
            clients,
        };
        site.connect(it, &[0, 1, 2]).await?;
        if has_auth {
            for (user, prefix) in USERS {
                site.add_user(it, user, user).await?;
                let (key, range_end) = (prefix.into(), end_of(prefix));
                let perm = Some(authpb::Permission { perm_type: 2, key, range_end });
                let grant = pb::AuthRoleGrantPermissionRequest { name: user.to_owned(), perm };
                site.client(0, "root").ask::<()>(it, "Auth/RoleGrantPermission", &grant).await?;
            }
            site.client(0, "root").ask::<()>(it, "Auth/AuthEnable", &()).await?;
            site.has_auth = true;
            site.connect(it, &[0, 1, 2]).await?;
        }
        Ok(site)
    }

    pub async fn add_user(&self, it: &Examiner, user: &str, role: &str) -> Checked {
        let (root, user, role) = (self.client(0, "root"), user.to_owned(), role.to_owned());
        let add = pb::AuthUserAddRequest { name: user.clone(), password: user.clone(), ..Default::default() };
        root.ask::<()>(it, "Auth/UserAdd", &add).await?;
        root.ask::<()>(it, "Auth/RoleAdd", &pb::AuthRoleAddRequest { name: role.clone() }).await?;
        root.ask(it, "Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user, role }).await
    }

    /// Waits until `members` serve, and connects all users to them.
    pub async fn connect(&mut self, it: &Examiner, members: &[usize]) -> Checked {
        for member in members {
            self.programs[*member].expect_ready(it).await?;
        }
        pause(SETTLE_MS).await;
        for &member in members {
            for (user, _) in USERS {
                let client =
                    Client::connect(it, &self.programs[member], self.has_auth.then_some(user)).await?;
                self.clients.insert((member, user), client);
            }
            self.client(member, "root").ask::<()>(it, "KV/Range", &list("/none/")).await?;
        }
        Ok(())
    }

    pub fn client(&self, member: usize, user: &'static str) -> &Client {
        &self.clients[&(member, user)]
    }

    pub fn running(&self) -> Vec<usize> {
        (0..3).filter(|member| self.down != Some(*member)).collect()
    }

    pub fn any_member(&self, it: &mut Examiner) -> usize {
        *it.random.pick(&self.running()).expect("a quorum")
    }

    pub async fn stop(&mut self, it: &Examiner, member: usize) -> Checked {
        pause(SETTLE_MS).await;
        self.down = Some(member);
        self.programs[member].stop(it).await
    }

    /// Cuts the power of `member` after `delay_ms`.
    pub fn cut(&mut self, it: &Examiner, member: usize, delay_ms: u64) {
        let (world, node) = (&it.run.world, self.programs[member].host.node);
        world.call_at(world.now_ns() + delay_ms * 1_000_000, move |world| world.power_cut(node));
        self.origins.values_mut().for_each(|origin| _ = origin.witnesses.remove(&member));
        self.down = Some(member);
    }

    /// Starts the member that is down.
    pub async fn heal(&mut self, it: &Examiner) -> Checked {
        let Some(member) = self.down.take() else { return Ok(()) };
        self.programs[member].start();
        self.connect(it, &[member]).await
    }

    /// Stops all members, or cuts their power, and starts them again.
    pub async fn restart_all(&mut self, it: &Examiner, is_clean: bool) -> Checked {
        for member in 0..3 {
            if is_clean { self.stop(it, member).await? } else { self.cut(it, member, 0) }
        }
        pause(10).await;
        self.down = None;
        self.programs.iter_mut().for_each(|program| _ = program.start());
        self.connect(it, &[0, 1, 2]).await
    }

    /// Sends `requests` at once to any member. Their outcomes must be the model's for some order.
    pub async fn write(&mut self, it: &mut Examiner, requests: &[Request]) -> Checked {
        let needs_root = matches!(requests, [Request::Compact(_)]);
        let (member, user) =
            (self.any_member(it), if needs_root || it.random.coin() { "root" } else { "ops" });
        let (client, began, before) = (self.client(member, user), now(it), self.store.revision());
        let calls = requests.iter().map(|request| match self.is_unsteady {
            true => client.insist(request, it.random.word() | 1).boxed(),
            false => client.send(request).boxed(),
        });
        let calls: Vec<_> = calls.collect();
        let outcomes = it.wait("responses", join_all(calls).unit_error()).await?;
        let Some(store) = self.store.clone().explain(&Vec::from_iter(requests.iter().zip(&outcomes))) else {
            let alone = Vec::from_iter(requests.iter().map(|request| self.store.after(request).1));
            let quotas = self.store.quotas.iter().map(|(it, limit)| (it, self.store.used(it.0, it.1), limit));
            let quotas = Vec::from_iter(quotas);
            return Err(it.failure(format!(
                "the outcomes are {outcomes:?}, and each alone would be {alone:?}, with {quotas:?}: {requests:?}"
            )));
        };
        self.store = store;
        if let ([request], true) = (requests, self.store.revision() > before) {
            let cause = if matches!(request, Request::LeaseRevoke(_)) { "lease revoke" } else { "request" };
            let (user, member) = (self.has_auth.then_some(user), Some(member));
            let origin = Origin {
                user,
                member,
                cause,
                time: began..=now(it),
                witnesses: self.running().into_iter().collect(),
            };
            self.origins.insert(self.store.revision(), origin);
        }
        Ok(())
    }

    /// The flags with which `user` reaches `members`.
    pub fn flags(&self, user: &str, members: &[usize]) -> String {
        let endpoints = Vec::from_iter(members.iter().map(|member| self.programs[*member].client_address()));
        let login = if self.has_auth { format!(" --user={user}:{user}") } else { String::new() };
        format!("--endpoints={}{login}", endpoints.join(","))
    }

    /// The JSON of a command that root runs, and that must succeed.
    pub async fn report(&self, it: &Examiner, command: &str) -> Examined<Value> {
        report(it, &format!("{command} {}", self.flags("root", &self.running()))).await
    }

    /// Every running member must have the model's keys.
    pub async fn expect_keys(&self, it: &Examiner) -> Checked {
        let expected = Vec::from_iter(self.store.records("/", self.store.revision()).into_values());
        for member in self.running() {
            let found: pb::RangeResponse =
                self.client(member, "root").ask(it, "KV/Range", &list("/")).await?;
            it.expect("the revision", found.header.unwrap_or_default().revision, self.store.revision())?;
            it.expect("the keys", &found.kvs, &expected)?;
        }
        Ok(())
    }
}

/// The right time of day.
pub fn now(it: &Examiner) -> WallTime {
    WallTime(it.run.world.clock(it.node).unix_ns().into())
}

/// Runs `etched util`. Returns its JSON, or its error.
pub async fn util(it: &Examiner, line: &str) -> Result<Value, String> {
    let (words, mut out) = (Vec::from_iter(line.split_whitespace().chain(["-w", "json"])), Vec::new());
    match run_util(&it.cluster.host(it.node), &words, &mut out).await {
        (0, None) => Ok(serde_json::from_slice(&out).unwrap_or_default()),
        (_, error) => Err(error.unwrap_or_default()),
    }
}

pub async fn report(it: &Examiner, line: &str) -> Examined<Value> {
    util(it, line).await.map_err(|error| it.failure(format!("{line}: {error}")))
}
