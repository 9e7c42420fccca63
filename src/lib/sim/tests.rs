//! The fixed seeds, the replay test, and the proof that the checkers detect planted bugs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{UnwindSafe, catch_unwind};

use super::bug::{Bug, PLANTED};
use super::report::{Invariant, Scenario, Summary};
use super::seeds::requested_seeds;
use super::simulation::Simulation;
use crate::broker::partition::planted::DriverBug;

/// The seeds of the test of the invariants, unless `KLOG_SIM_SEEDS` is set.
const QUICK_SEEDS: Range<u64> = 0..20;
/// Enough seeds to reach every scenario.
const SLOW_SEEDS: Range<u64> = 0..200;

/// A failed run. `invariant` is `None` for a panic.
struct Failure {
    invariant: Option<Invariant>,
    message: String,
}

fn run(seed: u64, bug: Option<Bug>) -> Result<Summary, Failure> {
    run_world(|| Simulation::new(seed, bug))
}

fn run_with_share_group(seed: u64, bug: Option<Bug>) -> Result<Summary, Failure> {
    run_world(|| Simulation::new(seed, bug).with_share_group())
}

fn run_with_streams_group(seed: u64, bug: Option<Bug>) -> Result<Summary, Failure> {
    run_world(|| Simulation::new(seed, bug).with_streams_group())
}

fn run_with_stale_replicas(seed: u64, bug: Option<Bug>) -> Result<Summary, Failure> {
    run_world(|| Simulation::new(seed, bug).with_stale_replicas())
}

fn run_world(simulation: impl FnOnce() -> Simulation + UnwindSafe) -> Result<Summary, Failure> {
    match catch_unwind(|| simulation().run()) {
        Ok(result) => result.map_err(|violation| Failure {
            invariant: Some(violation.invariant),
            message: violation.to_string(),
        }),
        Err(panic) => {
            let text = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied());
            Err(Failure {
                invariant: None,
                message: format!("panic: {}", text.unwrap_or_default()),
            })
        }
    }
}

fn seeds() -> Range<u64> {
    requested_seeds().unwrap_or(SLOW_SEEDS)
}

#[test]
fn invariants_hold_1_of_4() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 0);
}

#[test]
fn invariants_hold_2_of_4() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 1);
}

#[test]
fn invariants_hold_3_of_4() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 2);
}

#[test]
fn invariants_hold_4_of_4() {
    check_seeds(requested_seeds().unwrap_or(QUICK_SEEDS), 3);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_1_of_4() {
    check_seeds(SLOW_SEEDS, 0);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_2_of_4() {
    check_seeds(SLOW_SEEDS, 1);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_3_of_4() {
    check_seeds(SLOW_SEEDS, 2);
}

#[test]
#[ignore = "tests/slow runs it"]
fn many_seeds_pass_4_of_4() {
    check_seeds(SLOW_SEEDS, 3);
}

/// Runs every fourth seed, so that four threads can share the range.
fn check_seeds(seeds: Range<u64>, first: usize) {
    let mut failures = Vec::new();
    let mut acked = 0;
    let mut count = 0;
    let mut reached = BTreeMap::<Scenario, u32>::new();
    for seed in seeds.clone().skip(first).step_by(4) {
        count += 1;
        match run(seed, None) {
            Ok(summary) => {
                acked += summary.acked_count;
                summary
                    .scenarios
                    .into_iter()
                    .for_each(|scenario| *reached.entry(scenario).or_default() += 1);
            }
            Err(Failure { message, .. }) => failures.push(format!(
                "KLOG_SIM_SEEDS={seed} cargo test --lib sim::tests::invariants  # {message}"
            )),
        }
    }
    eprintln!("{count} seeds, {acked} records acknowledged, seeds per scenario: {reached:?}");
    assert!(
        failures.is_empty(),
        "{} of {count} seeds failed:\n{}",
        failures.len(),
        failures.join("\n")
    );
    if seeds == SLOW_SEEDS {
        assert!(acked > 20 * count, "the producers made too little progress");
        assert!(
            Scenario::ALL.iter().all(|scenario| reached.contains_key(scenario)),
            "a scenario was never reached"
        );
    }
}

/// In this seed, a dead process's registration arrives after that of its successor.
#[test]
fn node_registers_again_after_a_delayed_registration() {
    assert_eq!(run(9240, None).err().map(|failure| failure.message), None);
}

#[test]
#[ignore = "tests/slow runs it"]
fn storage_faults_are_repaired() {
    let mut failures = Vec::new();
    let mut repairs_count = 0;
    for seed in if seeds() == SLOW_SEEDS { 0..40 } else { seeds() } {
        match catch_unwind(|| Simulation::new(seed, None).with_storage_faults().run()) {
            Ok(Ok(summary)) => repairs_count += summary.repairs_count,
            Ok(Err(violation)) => failures.push(format!("KLOG_SIM_SEEDS={seed}: {violation}")),
            Err(_) => failures.push(format!("KLOG_SIM_SEEDS={seed}: panic")),
        }
    }
    eprintln!("{repairs_count} repairs");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(repairs_count >= 40 || seeds() != SLOW_SEEDS, "too few faults were injected");
}

#[test]
#[ignore = "tests/slow runs it"]
fn stale_replicas_change_no_data() {
    let mut failures = Vec::new();
    let mut reached = BTreeMap::<Scenario, u32>::new();
    for seed in if seeds() == SLOW_SEEDS { 0..40 } else { seeds() } {
        match run_with_stale_replicas(seed, None) {
            Ok(summary) => summary
                .scenarios
                .into_iter()
                .for_each(|scenario| *reached.entry(scenario).or_default() += 1),
            Err(Failure { message, .. }) => {
                failures.push(format!("KLOG_SIM_SEEDS={seed}: {message}"))
            }
        }
    }
    eprintln!("seeds per scenario: {reached:?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(
        Scenario::STALE.iter().all(|scenario| reached.contains_key(scenario))
            || seeds() != SLOW_SEEDS,
        "a scenario was never reached"
    );
}

#[test]
#[ignore = "tests/slow runs it"]
fn share_group_invariants_hold() {
    let mut accepted_count = 0;
    for seed in if seeds() == SLOW_SEEDS { 0..16 } else { seeds() } {
        let summary = run_with_share_group(seed, None)
            .unwrap_or_else(|failure| panic!("KLOG_SIM_SEEDS={seed}: {}", failure.message));
        accepted_count += summary.accepted_count;
    }
    eprintln!("{accepted_count} accepts confirmed");
    assert!(
        accepted_count >= 600 || seeds() != SLOW_SEEDS,
        "the share group made too little progress"
    );
}

#[test]
#[ignore = "tests/slow runs it"]
fn streams_group_invariants_hold() {
    for seed in requested_seeds().unwrap_or(0..16) {
        let failure = run_with_streams_group(seed, None).err();
        assert_eq!(failure.map(|failure| failure.message), None, "KLOG_SIM_SEEDS={seed}");
    }
}

/// In these seeds the last ISR member loses power, and the only ELR member crashes before it learns
/// its new broker epoch.
#[test]
fn a_crash_during_registration_loses_no_records() {
    for seed in [3264, 3965] {
        assert_eq!(run(seed, None).err().map(|failure| failure.message), None, "seed {seed}");
    }
}

#[test]
fn a_seed_replays_the_same_trace() {
    let hash = |seed| Simulation::new(seed, None).traced().run().expect("no violation").trace_hash;
    let first = hash(7);
    assert_ne!(hash(8), first);
    assert_eq!(hash(7), first);
}

/// A panic or a violation of another invariant does not count. The tests above show that the same
/// seeds pass without the bug.
#[test]
#[ignore = "tests/slow runs it"]
fn every_planted_bug_violates_its_invariant() {
    let mut missed = Vec::new();
    for &(bug, expected, known_seed) in PLANTED {
        let needs_share_group = matches!(
            expected,
            Invariant::ShareDelivery | Invariant::ShareExclusion | Invariant::ShareAcceptance
        );
        let run = match bug {
            Bug::Driver(DriverBug::StaleReplicaKept) => run_with_stale_replicas,
            Bug::ActiveTasksForgotten => run_with_streams_group,
            _ if needs_share_group => run_with_share_group,
            _ => run,
        };
        let mut others = Vec::new();
        let found = std::iter::once(known_seed).chain(seeds()).find_map(|seed| {
            let failure = run(seed, Some(bug)).err()?;
            if failure.invariant != Some(expected) {
                others.push((seed, failure.invariant));
                return None;
            }
            Some((seed, failure.message))
        });
        match found {
            Some((seed, message)) => {
                eprintln!("{bug:?}: seed {seed}: {}", message.lines().next().unwrap_or_default())
            }
            None => missed.push(format!(
                "{bug:?} never violated {expected:?}; other failures by seed: {others:?}"
            )),
        }
    }
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}
