//! Members in a program whose host has only a network and one folder, as in other simulators.

use std::sync::{Arc, Mutex};

use etched::embed::{Error, Exit};
use sim_check::Checked;
use sim_member::embedded::start_on_plain_host;
use sim_world::lock;

use super::super::examiner::{Examiner, pause};
use super::joins::{added_learner, expect_joined};
use super::program::{Program, expect_words, found};

type Outcome = Option<Result<Vec<String>, Error>>;

/// Checks the flags of `program` and starts a member with them. Returns the result of `Member::ready`, if it has one
/// within `limit_ms`.
async fn start(program: &Program, limit_ms: u64) -> Outcome {
    let (host, arguments, outcome) = (program.host.clone(), program.arguments(), Arc::new(Mutex::new(None)));
    let slot = outcome.clone();
    program.kill();
    program.host.world.start(host.node, async move {
        let started = start_on_plain_host(&host, arguments);
        let ready = match &started {
            Ok(member) => member.ready().await,
            Err(error) => Err(error.clone()),
        };
        *lock(&slot) = Some(ready);
        std::future::pending().await
    });
    for _ in 0..limit_ms / 10 {
        if lock(&outcome).is_some() {
            break;
        }
        pause(10).await;
    }
    lock(&outcome).take()
}

/// Flags that need more of the host are refused.
pub async fn missing_features(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    let usual = program.flags.clone();
    for (flag, value, words) in [
        ("peer-auto-tls", "true", "--peer-auto-tls: cannot write"),
        ("discovery-srv", "example.org", "cannot look up _etcd-server-ssl._tcp.example.org"),
        ("backup-url", "file:///backups", "cannot use the backup directory /backups"),
    ] {
        program.flags.clone_from(&usual);
        program.set(flag, value);
        if flag == "peer-auto-tls" {
            program.set("listen-peer-urls", &usual["listen-peer-urls"].replace("http:", "https:"));
        }
        expect_words(
            it,
            &format!("the start with --{flag}"),
            &format!("{:?}", start(&program, 5000).await),
            words,
        )?;
    }
    it.expect("the files of refused starts", program.files(), Vec::new())
}

/// A member that was first started as a founder asks for a restart, and then joins. It cannot return without its data.
pub async fn late_flag(it: &mut Examiner) -> Checked {
    let (founder, mut new, id) = added_learner(it).await?;
    it.expect("the start as a founder of another cluster", start(&new, 500).await, None)?;
    new.set("initial-cluster-state", "existing");
    it.expect("the start with the flag", start(&new, 5000).await, Some(Err(Error::Ended(Exit::Restart))))?;
    new.host.world.power_cut(new.host.node);
    it.expect(
        "the files after that",
        Vec::from_iter(new.files().into_iter().filter(|path| path != "LOCK")),
        vec![],
    )?;
    it.expect("the restart", start(&new, 5000).await, Some(Ok(vec![new.client_address()])))?;
    expect_joined(it, &founder, id).await?;
    founder.kill();

    let [_a, _b, c] = found(it, ["a", "b", "c"]).await?;
    c.kill();
    c.host.world.disk(c.host.node).wipe();
    let refusal = format!("{:?}", start(&c, 10_000).await);
    expect_words(it, "the start of a founder without its data", &refusal, "Refused(")
}
