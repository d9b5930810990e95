//! The list of mutants, one file for each module of the product, and which of them is active.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Declares the mutants of one module: description, name at the hook, id, the scenario that finds the mutant,
/// and the invariants (sim/data/invariants.md) that it breaks. Without invariants, any check but
/// `cluster:no-panic` may find it, and the description may name one that it is known to break.
macro_rules! mutants {
    ($($(#[doc = $about:literal])+ $name:ident => $id:literal, $scenario:literal,
       [$($invariant:literal),* $(,)?];)*) => {
        $(
            $(#[doc = $about])+
            #[allow(non_upper_case_globals)]
            pub(crate) static $name: super::Definition = super::Definition {
                id: $id,
                about: concat!($($about),+),
                module: module_path!(),
                scenario: $scenario,
                invariants: &[$($invariant),*],
                is_active: std::sync::atomic::AtomicBool::new(false),
                reached: std::sync::atomic::AtomicU64::new(0),
            };
        )*
        pub(super) const ALL: &[super::Mutant] = &[$(super::Mutant(&$name)),*];
    };
}

mod auth;
mod backup;
mod checkpoint;
mod config;
mod embed;
mod lease;
mod members;
mod mvcc;
mod node;
mod raft;
mod server;
mod simulator;
mod state;
mod takeover;
mod tls;
mod wal;
mod watch;

pub(crate) use {
    auth::*, backup::*, checkpoint::*, config::*, embed::*, lease::*, members::*, mvcc::*, node::*, raft::*,
    server::*, state::*, takeover::*, tls::*, wal::*, watch::*,
};

/// All mutants by module.
const MODULES: &[&[Mutant]] = &[
    auth::ALL,
    backup::ALL,
    checkpoint::ALL,
    config::ALL,
    embed::ALL,
    lease::ALL,
    members::ALL,
    mvcc::ALL,
    node::ALL,
    raft::ALL,
    server::ALL,
    simulator::ALL,
    state::ALL,
    takeover::ALL,
    tls::ALL,
    wal::ALL,
    watch::ALL,
];

/// What the registry says of a mutant, and its state in this process.
pub(crate) struct Definition {
    id: &'static str,
    about: &'static str,
    module: &'static str,
    scenario: &'static str,
    invariants: &'static [&'static str],
    is_active: AtomicBool,
    reached: AtomicU64,
}

impl Definition {
    /// Whether the mutant is active in this process.
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Whether the mutant is active. Counts how often its hook was reached.
    pub(crate) fn reach(&self) -> bool {
        let is_active = self.is_active();
        if is_active {
            self.reached.fetch_add(1, Ordering::Relaxed);
        }
        is_active
    }
}

/// A mutant of the registry.
#[derive(Clone, Copy)]
pub struct Mutant(&'static Definition);

impl Mutant {
    /// All mutants, sorted by module.
    pub fn all() -> impl Iterator<Item = Mutant> + Clone {
        MODULES.iter().copied().flatten().copied()
    }

    /// The mutant with this id.
    pub fn find(id: &str) -> Option<Mutant> {
        Mutant::all().find(|mutant| mutant.id() == id)
    }

    /// Id on the command line.
    pub fn id(self) -> &'static str {
        self.0.id
    }

    /// The bug in a sentence or two.
    pub fn about(self) -> &'static str {
        self.0.about.trim()
    }

    /// The module of `src/` with the hook.
    pub fn module(self) -> &'static str {
        self.0.module.rsplit("::").next().unwrap_or(self.0.module)
    }

    /// The scenario that finds the mutant.
    pub fn scenario(self) -> &'static str {
        self.0.scenario
    }

    /// The invariants (sim/data/invariants.md) that the mutant breaks. A run finds the mutant if its verdict
    /// names one of them.
    pub fn invariants(self) -> &'static [&'static str] {
        self.0.invariants
    }

    /// How often this process reached the mutant's hook while the mutant was active.
    pub fn reached(self) -> u64 {
        self.0.reached.load(Ordering::Relaxed)
    }
}

impl PartialEq for Mutant {
    fn eq(&self, other: &Mutant) -> bool {
        self.id() == other.id()
    }
}

impl Eq for Mutant {}

impl fmt::Debug for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

/// The hook of a mutant of the simulator itself: whether the one with this id is active.
pub fn in_simulator(id: &str) -> bool {
    simulator::ALL.iter().find(|mutant| mutant.id() == id).expect("a mutant of the simulator").0.reach()
}

/// Activates `mutant`, or none, in this process. Called before the members start.
pub fn activate(mutant: Option<Mutant>) {
    for other in Mutant::all() {
        other.0.is_active.store(mutant == Some(other), Ordering::Relaxed);
    }
}
