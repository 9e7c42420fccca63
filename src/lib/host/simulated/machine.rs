//! A simulated machine: its address, its one process, and the faults of its clock, CPU and disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::task::JoinHandle;

use super::{CURRENT, elapsed, network, random_delay, scheduler};

/// A simulation starts in 2100, so that the real modification times of its files are always in the
/// distant past.
const START_SINCE_EPOCH: Duration = Duration::from_secs(4_102_444_800);
/// How often a job checks whether a hung disk works again.
const HUNG_DISK_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The longest wait for the disk of a machine whose power is failing.
const FAILING_LATENCY_MAX: Duration = Duration::from_millis(100);

thread_local! {
    static MACHINES: RefCell<BTreeMap<Machine, MachineState>> =
        const { RefCell::new(BTreeMap::new()) };
}

/// A machine. Every number names one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Machine(pub u8);

/// One run of a machine's process, from its start until it is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub machine: Machine,
    kills_before: u32,
}

/// The faults of a machine. The default has none.
#[derive(Clone, Copy, Debug, Default)]
pub struct MachineState {
    /// How far the wall clock is ahead.
    pub skew_ms: i64,
    /// No task runs, as after SIGSTOP. The kernel still accepts connections and data.
    pub is_paused: bool,
    /// The machine responds to no packet.
    pub is_off: bool,
    /// No task runs. See [`Machine::cut_power`].
    pub has_lost_power: bool,
    /// The power is about to be cut. The disk is slow, so that the cut finds writes under way.
    pub is_power_failing: bool,
    /// The longest time for which a task that is ready may have to wait for the CPU.
    pub scheduling_delay_max: Duration,
    /// The longest time that a long computation takes.
    pub computation_max: Duration,
    /// The longest time that one wait for the disk takes.
    pub disk_latency_max: Duration,
    /// Blocking jobs and the applier hang.
    pub is_disk_hung: bool,
    /// Appends to the metadata log hang.
    pub is_append_hung: bool,
    pub is_disk_full: bool,
    pub fails_syncs: bool,
    kills_count: u32,
}

impl Machine {
    /// Runs the main future of a simulation. It has no faults.
    pub const OBSERVER: Machine = Machine(0);

    /// Returns the machine's address. It is in the loopback range, so that code which went around
    /// `host` would reach no other host.
    pub fn ip(self) -> IpAddr {
        Ipv4Addr::new(127, 0, 1, self.0).into()
    }

    pub(super) fn with_ip(ip: IpAddr) -> Option<Machine> {
        match ip {
            IpAddr::V4(ip) if ip.octets().starts_with(&[127, 0, 1]) => {
                Some(Machine(ip.octets()[3]))
            }
            IpAddr::V4(_) | IpAddr::V6(_) => None,
        }
    }

    pub fn state(self) -> MachineState {
        MACHINES.with_borrow(|machines| machines.get(&self).copied().unwrap_or_default())
    }

    /// Starts or ends faults.
    pub fn change(self, change: impl FnOnce(&mut MachineState)) {
        let was_off = self.state().is_off;
        MACHINES.with_borrow_mut(|machines| change(machines.entry(self).or_default()));
        scheduler::wake_driver();
        if was_off && !self.state().is_off {
            network::retransmit_all();
        }
    }

    pub(super) fn process(self) -> Process {
        Process { machine: self, kills_before: self.state().kills_count }
    }

    /// Starts a task in the machine's process. The tasks that it spawns belong to that process too.
    pub fn spawn<T: Send + 'static>(
        self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let caller = CURRENT.replace(Some(self.process()));
        let handle = crate::host::spawn(task);
        CURRENT.set(caller);
        handle
    }

    /// Ends the machine's process, and returns when all of its tasks are dropped.
    ///
    /// Its sockets are closed first, so no destructor can send anything. If the machine is off, its
    /// peers learn nothing. Destructors can still change files.
    pub async fn kill(self) {
        let process = self.process();
        self.change(|state| state.kills_count += 1);
        network::close_all(process);
        scheduler::wake_all(process);
        while scheduler::has_tasks(process) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    pub fn system_time(self) -> SystemTime {
        let correct = UNIX_EPOCH + START_SINCE_EPOCH + elapsed();
        let skew_ms = self.state().skew_ms;
        let skew = Duration::from_millis(skew_ms.unsigned_abs());
        if skew_ms >= 0 { correct + skew } else { correct - skew }
    }

    pub(in crate::host) async fn wait_for_disk(self) {
        sleep_up_to(self.disk_latency_max()).await;
        while self.state().is_disk_hung {
            tokio::time::sleep(HUNG_DISK_POLL_INTERVAL).await;
        }
    }

    pub(in crate::host) async fn wait_for_append(self) {
        sleep_up_to(self.disk_latency_max()).await;
        while self.state().is_append_hung {
            tokio::time::sleep(HUNG_DISK_POLL_INTERVAL).await;
        }
    }

    fn disk_latency_max(self) -> Duration {
        let state = self.state();
        let least = if state.is_power_failing { FAILING_LATENCY_MAX } else { Duration::ZERO };
        state.disk_latency_max.max(least)
    }

    pub(in crate::host) async fn compute(self) {
        sleep_up_to(self.state().computation_max).await;
    }
}

impl Process {
    pub(super) fn is_alive(self) -> bool {
        self.machine.process() == self
    }
}

async fn sleep_up_to(longest: Duration) {
    let delay = random_delay(longest);
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
}
