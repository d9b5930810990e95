//! How a member's cost grows with its data and its clients. The seed chooses one dimension or a pair. Two members get
//! them at sizes n and 10 n and go through the same operations, whose [steps](sim_world::cost) are compared.

mod client;
mod dimensions;
mod operations;
mod requests;
mod subject;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use etched::mutants::blocks;
use etched::runtime::{Runtime, Task};
use etched_proto::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use sim_check::Checked;
use sim_world::SimRuntime;
use sim_world::cost::busiest_block;

use super::examiner::{Examined, Examiner, RANGE, now_ms, pause, range};
use client::{Client, Done};
use dimensions::{DIMENSIONS, Dimension};
use subject::Subject;

/// The longest that a get may take while the member works for other clients.
const MAX_WAIT_MS: u64 = 100;
/// A member that takes fewer steps in [`QUIET_MS`] has finished its background work.
const QUIET_STEPS: u64 = 50_000;
const QUIET_MS: u64 = 100;
/// A pair runs at this fraction of the sizes that its dimensions have alone.
const PAIR_DIVISOR: u64 = 5;

type Action = for<'a> fn(&'a mut Subject) -> BoxFuture<'a, Done>;

/// How the cost of an operation may grow with n.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    LogN,
    NLogN,
}

impl Order {
    /// The most steps at 10 n, given those at n. The logarithm grows by a half from n = 100 on, and by less later. The
    /// constants cover background work that only the larger member happens to do meanwhile.
    fn limit(self, steps: u64) -> u64 {
        match self {
            Order::LogN => steps * 3 / 2 + 500,
            Order::NLogN => steps * 15 + 200_000,
        }
    }
}

/// What an operation has cost.
struct Cost {
    name: String,
    order: Order,
    steps: u64,
    /// How often it has executed each block.
    counts: Vec<u64>,
}

/// Each dimension alone, and then each pair.
fn cases() -> Vec<Vec<&'static Dimension>> {
    let pairs = DIMENSIONS.iter().enumerate().flat_map(|(position, first)| {
        DIMENSIONS[position + 1..].iter().map(move |second| vec![first, second])
    });
    DIMENSIONS.iter().map(|dimension| vec![dimension]).chain(pairs).collect()
}

pub async fn compare(it: &mut Examiner) -> Checked {
    let mut cases = cases();
    assert_eq!(cases.len(), 136, "the gate and the manual must name one seed for each case");
    let case = cases.swap_remove((it.run.world.seed() % cases.len() as u64) as usize);
    let names = case.iter().map(|dimension| dimension.name).collect::<Vec<_>>().join(" and ");
    it.run.world.let_turns_take_time();
    etched::mutants::use_usual_sizes();
    let (small, large) = (measure(it, &case, 1).await?, measure(it, &case, 10).await?);
    let mut excesses = Vec::new();
    for (small, large) in small.iter().zip(&large) {
        let line = format!("{} takes {} steps instead of {}", large.name, large.steps, small.steps);
        it.run.world.note(it.node, &line);
        if large.steps > small.order.limit(small.steps) {
            let factor = if small.order == Order::LogN { 1 } else { 10 };
            let counts = large.counts.iter().zip(&small.counts);
            let block = busiest_block(counts.map(|(large, small)| large.saturating_sub(factor * small)));
            excesses.push(format!("{line}, mostly at {block}"));
        }
    }
    if excesses.is_empty() {
        return Ok(());
    }
    Err(it.failure(format!("with ten times the {names}, {}", excesses.join("; "))))
}

/// Runs a new member through all operations, with `scale` times the usual size of each dimension of `case`.
async fn measure(it: &Examiner, case: &[&Dimension], scale: u64) -> Examined<Vec<Cost>> {
    let mut subject = Subject::start(it, scale).await.map_err(|error| it.failure(error))?;
    let divisor = if case.len() == 1 { 1 } else { PAIR_DIVISOR };
    let size = |dimension: &Dimension| scale * (dimension.size / divisor);
    let mut costs = Vec::new();
    for dimension in case {
        subject.n = size(dimension);
        costs.push(bulk(it, &mut subject, format!("adding {}", dimension.name), dimension.add).await?);
    }
    costs.push(
        bulk(it, &mut subject, "a checkpoint".to_owned(), |it| Box::pin(operations::defragment(it))).await?,
    );
    for (name, action) in operations::SMALL {
        costs.push(small(it, &mut subject, name, *action).await?);
    }
    for (name, action) in operations::LARGE {
        costs.push(bulk(it, &mut subject, (*name).to_owned(), *action).await?);
    }
    for dimension in case {
        subject.n = size(dimension);
        if let Some(action) = dimension.halve {
            costs.push(bulk(it, &mut subject, format!("removing {}", dimension.name), action).await?);
        }
    }
    for (name, action) in operations::LAST {
        costs.push(bulk(it, &mut subject, (*name).to_owned(), *action).await?);
    }
    let restart = metered(it, &mut subject, "a restart", Order::NLogN, |it| Box::pin(it.restart()));
    costs.push(restart.await?);
    for (name, action) in operations::AFTER_RESTART {
        costs.push(bulk(it, &mut subject, (*name).to_owned(), *action).await?);
    }
    Ok(costs)
}

/// The least cost of a few attempts, which leaves out background work.
async fn small(it: &Examiner, subject: &mut Subject, name: &str, action: Action) -> Examined<Cost> {
    let mut least = metered(it, subject, name, Order::LogN, action).await?;
    for _ in 0..2 {
        pause(QUIET_MS).await;
        let cost = metered(it, subject, name, Order::LogN, action).await?;
        least = std::cmp::min_by_key(least, cost, |cost| cost.steps);
    }
    Ok(least)
}

/// Also checks that the member goes on serving another client.
async fn bulk(it: &Examiner, subject: &mut Subject, name: String, action: Action) -> Examined<Cost> {
    let longest_ms = Arc::new(AtomicU64::new(0));
    let bystander = keep_reading(subject.bystander.clone(), longest_ms.clone());
    let cost = metered(it, subject, &name, Order::NLogN, action).await?;
    drop(bystander);
    it.expect_in(
        &format!("the ms for a get during {name}"),
        longest_ms.load(Ordering::Relaxed),
        ..=MAX_WAIT_MS,
    )?;
    Ok(cost)
}

/// Reads one key again and again, and keeps the longest time that this has taken. A failure counts as endless.
fn keep_reading(client: Client, longest_ms: Arc<AtomicU64>) -> Task<()> {
    SimRuntime::spawn("bystander", async move {
        let request = pb::RangeRequest { serializable: true, ..range("/bystander") };
        loop {
            let began_ms = now_ms();
            let waited_ms = client.call(RANGE, &request).await.map_or(u64::MAX, |_| now_ms() - began_ms);
            longest_ms.fetch_max(waited_ms, Ordering::Relaxed);
            pause(20).await;
        }
    })
}

async fn metered(
    it: &Examiner,
    subject: &mut Subject,
    name: &str,
    order: Order,
    action: Action,
) -> Examined<Cost> {
    it.run.world.note(it.node, name);
    let (steps, counts) = (subject.steps(), blocks::counts());
    action(subject).await.map_err(|error| it.failure(format!("{name}: {error}")))?;
    if order == Order::NLogN {
        let mut earlier = 0;
        while subject.steps() - std::mem::replace(&mut earlier, subject.steps()) > QUIET_STEPS {
            pause(QUIET_MS).await;
        }
    }
    let counts = blocks::counts().into_iter().zip(counts).map(|(after, before)| after - before).collect();
    Ok(Cost { name: name.to_owned(), order, steps: subject.steps() - steps, counts })
}
