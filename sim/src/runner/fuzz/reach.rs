//! The blocks and probes that a search has reached, and the effort that each block has had.

use std::collections::BTreeSet;

use etched::mutants::blocks::{Block, Kind};
use sim_world::rng::RandomStream;

use super::weighted::weighted;
use crate::build_info;
use crate::runner::executed::{self, Executed};

/// The most unreached blocks that a report lists.
const LISTED: usize = 40;

#[derive(Clone, Copy, Debug, Default)]
struct Effort {
    /// The cost of all runs that executed the block, and of those that aimed at it.
    spent: u64,
    /// The cost of the cheapest run that executed it, without and with faults that the search controls.
    cheapest: [Option<u64>; 2],
    /// The highest count in one run.
    most: u64,
}

#[derive(Debug)]
pub struct Reach {
    pub blocks: Vec<Block>,
    /// Positions of blocks. Empty if the search has no focus.
    pub focus: BTreeSet<usize>,
    pub probes: BTreeSet<String>,
    efforts: Vec<Effort>,
}

impl Reach {
    pub fn new(blocks: Vec<Block>, focus: BTreeSet<usize>) -> Reach {
        Reach { efforts: vec![Effort::default(); blocks.len()], blocks, focus, probes: BTreeSet::new() }
    }

    /// Counts a run. Returns the blocks that it is the first or by far the cheapest to execute, and those in focus that it
    /// has executed more often than any other.
    pub fn add(&mut self, executed: &Executed, cost: u64, is_steerable: bool) -> Vec<usize> {
        let mut records = Vec::new();
        for block in executed.blocks().take_while(|block| *block < self.blocks.len()) {
            let effort = &mut self.efforts[block];
            effort.spent += cost;
            let cheapest = &mut effort.cheapest[usize::from(is_steerable)];
            if cheapest.is_none_or(|cheapest| cost < cheapest * 2 / 3) {
                *cheapest = Some(cost);
                records.push(block);
            }
        }
        for block in &self.focus {
            let (most, count) = (&mut self.efforts[*block].most, executed.count(*block));
            records.extend((count > std::mem::replace(most, count.max(*most))).then_some(*block));
        }
        records
    }

    /// The blocks that some run has executed.
    pub fn known(&self) -> Executed {
        Executed::from_counts(&self.efforts.iter().map(|effort| effort.spent).collect::<Vec<_>>())
    }

    /// The share of the focus that a run has executed, of the part that any run has.
    pub fn relevance(&self, executed: &Executed) -> f64 {
        let own = self.focus.iter().filter(|block| executed.count(**block) > 0).count();
        (1 + own) as f64 / (1 + self.reached_in_focus()) as f64
    }

    pub fn reached_in_focus(&self) -> usize {
        self.focus.iter().filter(|block| self.efforts[**block].spent > 0).count()
    }

    /// A reached block to aim at.
    pub fn choose(&self, random: &mut RandomStream) -> Option<usize> {
        let candidates: Vec<usize> = match self.focus.is_empty() {
            true => (0..self.efforts.len()).filter(|block| self.is_steerable(*block)).collect(),
            false => self.focus.iter().copied().filter(|block| self.efforts[*block].spent > 0).collect(),
        };
        self.choose_among(&candidates, random)
    }

    /// One of these reached blocks. As in FairFuzz (ASE 2018), those that few runs execute are preferred.
    pub fn choose_among(&self, candidates: &[usize], random: &mut RandomStream) -> Option<usize> {
        // A drill does much the same with every seed.
        let weight = |block: &usize| if self.is_steerable(*block) { 4.0 } else { 1.0 } / self.efforts[*block].spent as f64;
        Some(candidates[weighted(&candidates.iter().map(weight).collect::<Vec<_>>(), random)?])
    }

    fn is_steerable(&self, block: usize) -> bool {
        self.efforts[block].cheapest[1].is_some()
    }

    /// Counts a run that aimed at `block`, so that one that is hard to reach again does not get all runs.
    pub fn charge(&mut self, block: usize, cost: u64) {
        self.efforts[block].spent += cost;
    }

    pub fn focused_files(&self) -> BTreeSet<&'static str> {
        self.focus.iter().map(|block| self.blocks[*block].file).collect()
    }

    /// The file and text of each probe that no run has hit, in the focus if there is one.
    pub fn missed_probes(&self) -> Vec<(&'static str, &'static str)> {
        let (files, all) = (self.focused_files(), build_info::get().marks.iter().copied());
        all.filter(|(file, text)| (files.is_empty() || files.contains(file)) && !self.probes.contains(*text))
            .collect()
    }

    /// What was not reached. Without a focus, probes are listed only on request.
    pub fn report(&self, lists_probes: bool) -> String {
        let probes = self.missed_probes();
        let listed = probes.iter().filter(|_| lists_probes || !self.focus.is_empty());
        let mut text: String =
            listed.map(|(file, text)| format!("  probe not hit: {file}: {text}\n")).collect();
        let (in_focus, place): (Vec<usize>, _) = match self.focus.is_empty() {
            true => ((0..self.blocks.len()).collect(), "src/"),
            false => (self.focus.iter().copied().collect(), "focus"),
        };
        let (outcomes, code): (Vec<usize>, Vec<usize>) =
            in_focus.into_iter().partition(|block| self.blocks[*block].kind == Kind::Outcome);
        let is_missed = |block: &&usize| self.efforts[**block].spent == 0;
        if !self.focus.is_empty() {
            let missed = executed::list(code.iter().filter(is_missed).map(|block| &self.blocks[*block]));
            text += &listing(missed.iter().map(|block| format!("not executed: {block}")).collect());
            text += &listing(
                outcomes.iter().filter(is_missed).filter_map(|it| self.describe_missed(*it)).collect(),
            );
        }
        let reached =
            |all: &[usize]| format!("{} of {}", all.len() - all.iter().filter(is_missed).count(), all.len());
        text + &format!(
            "executed {} blocks in {place}, and {} outcomes of conditions; {} coverage probes were not hit\n",
            reached(&code),
            reached(&outcomes),
            probes.len()
        )
    }

    /// A line for an outcome that a condition has never had although it was evaluated. Of a comparison, only equality is
    /// worth one, because many can never be less or greater.
    fn describe_missed(&self, outcome: usize) -> Option<String> {
        let Block { file, lines, function, .. } = &self.blocks[outcome];
        let (function, name) = function.rsplit_once("::")?;
        let others = match name {
            "false" => [outcome + 1; 2],
            "true" => [outcome - 1; 2],
            "equal" => [outcome - 1, outcome + 1],
            _ => return None,
        };
        let was_evaluated = others.iter().any(|other| self.efforts[*other].spent > 0);
        was_evaluated.then(|| format!("never {name}: {file}:{} in {function}", lines.start()))
    }
}

fn listing(lines: Vec<String>) -> String {
    let rest = (lines.len() > LISTED).then(|| format!("and {} more", lines.len() - LISTED));
    lines.into_iter().take(LISTED).chain(rest).map(|line| format!("  {line}\n")).collect()
}

#[test]
fn the_aim_is_the_rare_block_in_focus() {
    let mut reach = Reach::new(etched::mutants::blocks::all(), BTreeSet::from([0, 1, 2]));
    let mut add = |counts: &[u64], cost| !reach.add(&Executed::from_counts(counts), cost, true).is_empty();
    assert!(add(&[1, 1, 0, 1], 10) && !add(&[1], 1_000_000) && add(&[1], 5) && add(&[2], 10));
    assert!(!add(&[0, 0, 0, 9], 10), "counts matter only in focus");
    let mut random = RandomStream::new(1, "test", 0, 0, 0);
    assert!((0..50).all(|_| reach.choose(&mut random) == Some(1)));
    assert!(reach.report(false).contains("executed 2 of 3 blocks in focus"));
}
