//! The fixed seeds, the replay test, and the planted bugs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::host::simulated::probes::{Branch, PlantedBug};
use crate::sim::report::Invariant;
use crate::sim::seeds::requested_seeds;

use super::run::run;

/// The seeds to run unless `KLOG_SIM_SEEDS` is set.
const QUICK_SEEDS: Range<u64> = 0..2;
/// Enough seeds to reach many rare branches.
const SLOW_SEEDS: Range<u64> = 0..12;

/// Each bug, the invariant that it must violate, and a seed that finds it.
const PLANTED: &[(PlantedBug, Invariant, u64)] = &[
    (PlantedBug::UnfencedProposal, Invariant::SameMetadata, 2 << 32 | 175),
    (PlantedBug::SilentConnectionKept, Invariant::Liveness, 2 << 32 | 10),
    (PlantedBug::HandoverMissed, Invariant::Containment, 7 << 32 | 174),
    (PlantedBug::ExtraFetchAfterIsrChange, Invariant::Containment, 4 << 32 | 214),
    (PlantedBug::GroupLogNotReplayed, Invariant::GroupOwnership, 4 << 32 | 75),
    (PlantedBug::OneMarkerEnough, Invariant::Atomicity, 60),
    (PlantedBug::CommitConfirmedEarly, Invariant::CommittedState, 0),
    (PlantedBug::UncommittedLogServed, Invariant::Atomicity, 39 << 32 | 67),
    (PlantedBug::TrimNotStored, Invariant::Trim, 2 << 32 | 52),
    (PlantedBug::AcknowledgedBeforeSync, Invariant::CommittedReads, 69),
    (PlantedBug::JournalRetiredEarly, Invariant::CommittedReads, 120),
];
/// How many variations of a known seed's plan are tried. A change of the broker's tasks changes how
/// a seed plays out, but not its plan.
const VARIATIONS_COUNT: u64 = 60;

#[test]
fn invariants_hold_1_of_2() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 0);
}

#[test]
fn invariants_hold_2_of_2() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 1);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_1_of_2() {
    check_seeds(SLOW_SEEDS, 0);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_2_of_2() {
    check_seeds(SLOW_SEEDS, 1);
}

/// Runs every second seed, so that two threads can share the range. A single seed prints its log.
fn check_seeds(seeds: Range<u64>, first: usize) {
    let prints_log = seeds.end - seeds.start == 1;
    let mut failures = Vec::new();
    let mut seeds_count = 0;
    let mut lossless_count = 0;
    let mut simulated_time = Duration::ZERO;
    let mut branches: BTreeMap<Branch, u32> =
        Branch::ALL.iter().map(|branch| (*branch, 0)).collect();
    for seed in seeds.clone().skip(first).step_by(2) {
        let outcome = run(seed, requested_bug().map(|(bug, _)| bug));
        if prints_log {
            eprint!("{}", outcome.log);
        }
        if let Some(violation) = outcome.violation {
            let replay =
                format!("KLOG_SIM_SEEDS={seed} cargo test --lib sim::servers::tests::invariants");
            eprintln!("{replay}  # {violation}");
            failures.push(seed);
        }

        seeds_count += 1;
        lossless_count += u32::from(outcome.kept_all_data);
        simulated_time += outcome.simulated_time;
        for branch in outcome.branches {
            *branches.entry(branch).or_default() += 1;
        }
    }

    eprintln!(
        "{seeds_count} seeds, {lossless_count} without a step that may lose data, {} simulated \
         seconds, seeds per branch: {branches:?}",
        simulated_time.as_secs()
    );
    assert!(failures.is_empty(), "failed seeds: {failures:?}");
    if seeds == SLOW_SEEDS {
        let reached_count = branches.values().filter(|count| **count > 0).count();
        assert!(2 * lossless_count >= seeds_count, "few runs have checked the clients' histories");
        assert!(4 * reached_count >= branches.len(), "the faults have had few effects");
    }
}

/// In this seed, a node becomes a coordinator right after the sync of that log has failed.
#[test]
fn coordinator_of_a_failed_log_does_not_reload_in_a_loop() {
    assert_eq!(run(217, None).violation.map(|violation| violation.to_string()), None);
}

#[test]
#[ignore = "tests/slow runs it"]
fn a_seed_replays_the_same_events() {
    let mut hashes = Vec::new();
    for seed in requested_seeds().unwrap_or(100..103) {
        let first = run(seed, None);
        let second = run(seed, None);
        let mut lines = first.log.lines().zip(second.log.lines());
        let difference = lines.find(|(one, other)| one != other);
        let hash = first.trace_hash;
        assert_eq!(
            second.trace_hash, hash,
            "seed {seed}; with KLOG_SIM_LOG=trace, the first difference is {difference:#?}"
        );
        assert!(!hashes.contains(&hash), "seed {seed} repeats another");
        hashes.push(hash);
    }
}

/// The general workload finds each bug.
#[test]
#[ignore = "tests/slow runs it"]
fn planted_bugs_are_found() {
    let mut missed = Vec::new();
    for &(bug, expected, known_seed) in PLANTED {
        let plan = known_seed & u64::from(u32::MAX);
        let variations = (0..VARIATIONS_COUNT).map(|variation| variation << 32 | plan);
        match std::iter::once(known_seed).chain(variations).find(|seed| finds(bug, expected, *seed))
        {
            Some(seed) => eprintln!("{bug:?}: seed {seed}"),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "search for new seeds of {missed:?}; see CONTRIBUTING.md");
}

/// Prints each seed that finds the bug in `KLOG_SIM_BUG`, and how many variations of it do.
#[test]
#[ignore = "a tool for updating PLANTED"]
fn search_for_a_planted_bug() {
    const SAMPLES_COUNT: u64 = 8;
    let (bug, expected) = requested_bug().expect("KLOG_SIM_BUG names a bug");
    for seed in requested_seeds().unwrap_or(0..2_000) {
        if !finds(bug, expected, seed) {
            continue;
        }
        let variations = (1..=SAMPLES_COUNT).map(|variation| variation << 32 | seed);
        let found_count = variations.filter(|seed| finds(bug, expected, *seed)).count();
        eprintln!("{bug:?}: seed {seed}, and {found_count} of {SAMPLES_COUNT} variations");
        if found_count > 0 {
            return;
        }
    }
    panic!("no plan finds {bug:?} reliably");
}

/// Returns the bug that `KLOG_SIM_BUG` names, and its invariant.
fn requested_bug() -> Option<(PlantedBug, Invariant)> {
    let name = std::env::var("KLOG_SIM_BUG").ok()?;
    let planted = PLANTED.iter().find(|(bug, ..)| format!("{bug:?}").contains(&name));
    let &(bug, expected, _) = planted.expect("PLANTED has the bug");
    Some((bug, expected))
}

/// A seed counts only if it passes without the bug.
fn finds(bug: PlantedBug, expected: Invariant, seed: u64) -> bool {
    let Some(violation) = run(seed, Some(bug)).violation else { return false };
    eprintln!("{bug:?}, seed {seed}: {violation}");
    violation.invariant == expected && run(seed, None).violation.is_none()
}
