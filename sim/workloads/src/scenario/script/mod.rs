//! The script of a scenario: steps that wait for an event or a time, and then act on members chosen by role.

mod cast;
mod expectation;
mod step;

use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};
use sim_world::NodeId;
use toml::Spanned;

pub use cast::Cast;
pub use expectation::{Branch, Expectation, ExpectedFields, ExpectedLeader, ExpectedOutcome};
pub use step::Step;

pub const MAX_STEPS: usize = 10_000;

/// A step in a plan, where repetitions are written out so that `shrink` can drop each of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedStep {
    /// Position in the whole script, from 1. It labels the step's random choices.
    pub number: u64,
    /// Line in the scenario's file.
    pub line: usize,
    pub step: Step,
}

/// Checks the steps that were read from `text`, and writes their repetitions out.
pub fn expand(
    text: &str,
    steps: &[Spanned<Step>],
    rounds: Option<NonZeroU16>,
    members: u32,
    duration_ms: u64,
) -> Result<Vec<PlannedStep>, String> {
    let times = |count: Option<NonZeroU16>| 0..count.map_or(1, NonZeroU16::get);
    let mut cast = Cast::new((1..=members).map(NodeId).collect());
    let (mut planned, mut earliest_ms) = (Vec::new(), 0);
    for spanned in times(rounds).flat_map(|_| steps) {
        let line = 1 + text[..spanned.span().start].matches('\n').count();
        let located = |error: String| format!("the step at line {line}: {error}");
        let mut step = spanned.get_ref().clone();
        step.check(&mut cast).map_err(located)?;
        let mut end_ms = 0;
        for _ in times(step.repeat.take()) {
            earliest_ms = u64::from(step.at_ms).max(earliest_ms + u64::from(step.after_ms));
            end_ms = earliest_ms + step.holds_ms.map_or(0, |ms| u64::from(ms.get()));
            if !step.background {
                earliest_ms = end_ms;
            }
            planned.push(PlannedStep { number: planned.len() as u64 + 1, line, step: step.clone() });
        }
        if end_ms >= duration_ms {
            return Err(located(format!(
                "it waits until {end_ms} ms; raise `duration_ms` from {duration_ms}"
            )));
        }
        if planned.len() > MAX_STEPS {
            return Err(located(format!("more than {MAX_STEPS} steps; lower `repeat` or `rounds`")));
        }
    }
    Ok(planned)
}
