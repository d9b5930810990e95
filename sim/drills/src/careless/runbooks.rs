//! The procedures of docs/operate/ as lists of steps, and the ways in which the operator strays from them.

use sim_world::rng::RandomStream;

use super::steps::Step;
use crate::disaster::console::Mishap;

pub fn restart(at: usize) -> Vec<Step> {
    vec![Step::Stop(vec![at]), Step::Start(at)]
}

pub fn add_member(at: usize) -> Vec<Step> {
    vec![Step::Add(at), Step::Configure(at), Step::Start(at), Step::Wait { ms: 1000 }]
}

pub fn replace_member(at: usize) -> Vec<Step> {
    [vec![Step::Remove(at), Step::Stop(vec![at]), Step::SetAside(at)], add_member(at)].concat()
}

/// `command` begins the command that restores each member.
pub fn restore(members: &[usize], command: &str) -> Vec<Step> {
    let restore = |at: &usize| Step::Restore { at: *at, command: command.to_owned(), mishap: Mishap::None };
    let mut steps = vec![Step::Stop(members.to_vec())];
    steps.extend(members.iter().flat_map(|at| [Step::SetAside(*at), restore(at)]));
    steps.extend(members.iter().copied().map(Step::Start));
    steps
}

/// Continues on machine `at`, with the data of `sources`.
pub fn recover_quorum(members: &[usize], at: usize, sources: Vec<usize>) -> Vec<Step> {
    let steps = vec![
        Step::Stop(members.to_vec()),
        Step::Compare(sources.clone()),
        Step::Recover { at, sources, mishap: Mishap::None },
        Step::Start(at),
    ];
    [steps, add_others(members, at)].concat()
}

pub fn force_new_cluster(members: &[usize], at: usize) -> Vec<Step> {
    let force =
        vec![Step::Stop(members.to_vec()), Step::SetForce(at), Step::Start(at), Step::Wait { ms: 1000 }];
    [force, vec![Step::UnsetForce(at)], restart(at), add_others(members, at)].concat()
}

pub fn repair_log(at: usize) -> Vec<Step> {
    vec![Step::Stop(vec![at]), Step::Compare(vec![at]), Step::TruncateLog(at), Step::Start(at)]
}

fn add_others(members: &[usize], first: usize) -> Vec<Step> {
    let others = members.iter().copied().filter(|at| *at != first);
    others.flat_map(|at| [vec![Step::SetAside(at)], add_member(at)].concat()).collect()
}

/// Makes up to three changes to a runbook. Returns each in words.
pub fn garble(steps: &mut Vec<Step>, random: &mut RandomStream) -> Vec<String> {
    (0..random.below(4)).map(|_| change(steps, random)).collect()
}

fn change(steps: &mut Vec<Step>, random: &mut RandomStream) -> String {
    let [at, other] = [(); 2].map(|()| random.below(steps.len() as u64) as usize);
    let (number, other_number) = (at + 1, other + 1);
    match (random.below(6), &mut steps[at]) {
        (0..=2, Step::Restore { mishap, .. } | Step::Recover { mishap, .. }) => {
            *mishap = Mishap::PowerCut(random.log_uniform(1, 60));
            format!("interrupt step {number}")
        }
        (0, step) => {
            let step = step.clone();
            steps.insert(at.max(other), step);
            format!("repeat step {number}")
        }
        (1, _) => {
            let done = steps[..=at].to_vec();
            steps.splice(..0, done);
            format!("start over after step {number}")
        }
        (2, _) => {
            steps.truncate(number);
            format!("give up after step {number}")
        }
        (3, step) => {
            *step = Step::Wait { ms: 0 };
            format!("skip step {number}")
        }
        _ => {
            let step = steps.remove(at);
            steps.insert(other, step);
            format!("take step {number} as step {other_number}")
        }
    }
}
