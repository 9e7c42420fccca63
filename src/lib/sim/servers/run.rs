//! One run: the start, the faults, the recovery and the final checks.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};
use tracing::Level;

use crate::host::simulated::probes::{self, Branch, PlantedBug};
use crate::host::simulated::{self, network};
use crate::host::{self, JoinSet};
use crate::os::{disk_space, sys};
use crate::sim::report::{Invariant, Violation};

use super::plan::{Plan, millis};
use super::world::{Phase, World};
use super::{containment, convergence, faults, log, nodes, operator, workloads};

/// How long a cluster without faults may take to start, to recover, or to serve the last requests.
const PHASE_TIMEOUT: Duration = Duration::from_secs(60);
/// A run that takes longer has hung.
const RUN_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a recovered cluster must stay so. A node that has just been cut off does not know yet.
const STABLE_FOR: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After a restore, the operator runs an unclean election this often while the cluster recovers.
const ELECTION_INTERVAL: Duration = Duration::from_secs(5);

pub struct Outcome {
    pub violation: Option<Violation>,
    pub log: String,
    pub trace_hash: u64,
    pub simulated_time: Duration,
    pub branches: BTreeSet<Branch>,
    /// Whether the run checked the clients' histories to its end.
    pub kept_all_data: bool,
}

/// Runs the plan that the low 32 bits of `seed` draw. The high bits vary only how it plays out.
pub fn run(seed: u64, bug: Option<PlantedBug>) -> Outcome {
    simulate(seed, bug, Plan::draw, phases)
}

/// Runs `script` until it returns or an invariant is violated.
pub fn simulate<F: Future<Output = ()> + Send + 'static>(
    seed: u64,
    bug: Option<PlantedBug>,
    plan: fn() -> Plan,
    script: fn(Arc<World>) -> F,
) -> Outcome {
    // Several simulations of five nodes can run at once.
    sys::raise_descriptor_limit();
    let level = std::env::var("KLOG_SIM_LOG").ok().and_then(|level| level.parse().ok());
    let dir = temporary_dir();
    let path = dir.path().to_owned();
    let main = move || async move {
        let _log = log::capture(level.unwrap_or(Level::INFO));
        if let Some(bug) = bug {
            bug.plant();
        }
        let world = Arc::new(World::new(plan(), path));
        world.plan.log();
        simulated::with_random(|random| *random = fastrand::Rng::with_seed(!seed));
        host::select! {
            _ = host::spawn(script(Arc::clone(&world))) => (),
            () = world.violated() => (),
            () = sleep(RUN_TIMEOUT) => world.violate(Invariant::Liveness, "the run does not end"),
            () = simulated::busy_loop() => {
                world.violate(Invariant::Liveness, "a task is in a busy loop");
            }
        }
        outcome_of(&world)
    };
    simulated::run(seed & u64::from(u32::MAX), main).expect("only the tasks of a run can panic")
}

fn outcome_of(world: &World) -> Outcome {
    let panic =
        log::first_panic().map(|details| Violation { invariant: Invariant::NodesStayUp, details });
    let log = log::take().replace(&*world.dir.to_string_lossy(), "");
    // Only an entry of an earlier release may need this repair.
    let repair = log.lines().find(|line| line.contains("event=metadata_repaired"));
    let repair = repair
        .map(|line| Violation { invariant: Invariant::SameMetadata, details: line.to_owned() });
    Outcome {
        violation: panic.or(repair).or(world.take_violation()),
        log,
        trace_hash: simulated::trace_hash(),
        simulated_time: simulated::elapsed(),
        branches: probes::reached(),
        kept_all_data: !world.may_have_lost_data(),
    }
}

/// Prefers a file system in memory, where the nodes' many syncs cost nothing.
fn temporary_dir() -> TempDir {
    let memory = Path::new("/dev/shm");
    if disk_space(memory).is_ok_and(|space| space.bytes_usable >= 1 << 30)
        && let Ok(dir) = tempfile::tempdir_in(memory)
    {
        return dir;
    }
    tempfile::tempdir().expect("creates a directory")
}

async fn phases(world: Arc<World>) {
    start(&world).await;
    within_deadline(&world, "the creation of the topics", workloads::create_topics(&world)).await;

    world.enter(Phase::Faults);
    let mut clients = workloads::start(&world);
    let operating = world.new_client_machine().spawn(operator::operate(Arc::clone(&world)));
    clients.push(("the operator", operating));
    let mut watchers = JoinSet::new();
    watchers.spawn(containment::watch(Arc::clone(&world)));
    sleep(millis(0..=2_000)).await;
    let injecting = host::spawn(faults::inject(Arc::clone(&world)));
    sleep(world.plan.fault_phase).await;

    world.enter(Phase::Recovery);
    let _ = injecting.await;
    wait_until_healthy(&world).await;

    world.enter(Phase::End);
    for (name, client) in clients {
        within_deadline(&world, name, client).await;
    }
    wait_until_healthy(&world).await;
    convergence::check_files(&world);
}

/// Starts the nodes within a second, and waits until all serve.
pub async fn start(world: &Arc<World>) {
    network::set_window(world.plan.window_bytes);
    for machine in world.plan.nodes() {
        host::spawn(nodes::keep_running(Arc::clone(world), machine));
        sleep(millis(0..=200)).await;
    }
    wait_until_healthy(world).await;
}

pub async fn wait_until_healthy(world: &Arc<World>) {
    let deadline = Instant::now() + PHASE_TIMEOUT;
    let mut elections = JoinSet::new();
    let mut healthy_since = None;
    let mut next_election = Instant::now() + ELECTION_INTERVAL;
    loop {
        let now = Instant::now();
        match convergence::check_metadata(world) {
            Ok(()) if now >= *healthy_since.get_or_insert(now) + STABLE_FOR => return,
            Ok(()) => (),
            Err(reason) if now >= deadline => world.violate(Invariant::Liveness, reason),
            Err(_) => healthy_since = None,
        }
        if now >= next_election && world.may_have_lost_data() {
            next_election = now + ELECTION_INTERVAL;
            elections.spawn(elect_uncleanly(Arc::clone(world)));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn elect_uncleanly(world: Arc<World>) {
    let client = world.connect().await;
    let elected = client.admin().elect_leaders(None, true).await;
    tracing::info!("unclean election: {:?}", elected.map(|results| results.len()));
}

async fn within_deadline(world: &World, name: &str, work: impl Future) {
    if timeout(PHASE_TIMEOUT, work).await.is_err() {
        world.violate(Invariant::Liveness, format!("{name} did not finish"));
    }
}
