//! Carries out a balance plan: cordons the drained brokers, reassigns a few partitions at a time,
//! removes the throttles, and elects the preferred leaders. All its state is in the cluster, so
//! another run finishes what this one has started.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::schedule::Schedule;
use super::{Balance, Throttles};
use crate::client::{Admin, Client, ClientError, ErrorCode, LogDirInfo, Reassignment, Topics};
use crate::records::text::list_of;
use crate::tools::admin::reassignment::{ReplicaChange, room_of};
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::{BrokerId, TopicPartition};

/// A small replica is copied within milliseconds. The interval grows with the time of a wait.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// How often to ask for the log directories, whose list grows with the cluster.
const DISK_INTERVAL: Duration = Duration::from_secs(5);
/// The run fails if no reassignment completes and no new replica grows for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the metadata may take to show the new replicas and leaders.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of reordered replica lists in one request.
const REORDERED_MAX: usize = 1000;

/// How fast a plan is carried out.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The most partitions that copy records at the same time. It is at least 1.
    pub partitions_max: usize,
    /// The bytes per second that each broker may send and receive for new replicas.
    pub rate: Option<u64>,
}

struct Run<'a> {
    plan: &'a Balance,
    admin: Admin,
    reporter: &'a dyn Reporter,
    on_progress: &'a mut dyn FnMut(u64),
    disks_checked_at: Instant,
    reported_down: BTreeSet<BrokerId>,
}

impl Balance {
    /// Carries out the plan. `on_progress` gets the number of partitions that have been copied.
    /// Returns the partitions whose preferred leader the brokers have no API to elect.
    ///
    /// # Cancel safety
    ///
    /// If this fails or is dropped, the started reassignments continue under their throttle.
    pub async fn execute(
        &self,
        client: &Client,
        mut throttles: Throttles,
        pace: Pace,
        reporter: &dyn Reporter,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<Vec<TopicPartition>, ToolError> {
        let admin = client.admin();
        let mut run = Run {
            plan: self,
            admin: admin.clone(),
            reporter,
            on_progress,
            disks_checked_at: Instant::now(),
            reported_down: BTreeSet::new(),
        };
        self.cordons.set(&admin, &self.cluster).await?;
        if let Err(error) = run.reassign_all(&mut throttles, pace).await {
            run.release_if_idle(throttles).await;
            return Err(error);
        }
        throttles.remove(&admin, reporter).await?;
        run.settle().await
    }
}

impl Run<'_> {
    async fn reassign_all(
        &mut self,
        throttles: &mut Throttles,
        pace: Pace,
    ) -> Result<(), ToolError> {
        let Balance { cluster, ongoing, changes, .. } = self.plan;
        let (copied, reordered): (Vec<_>, Vec<_>) =
            changes.iter().cloned().partition(ReplicaChange::copies_records);
        let brokers = Vec::from_iter(cluster.brokers.keys().copied());

        if pace.rate.is_none() && !ongoing.is_empty() && throttles.topics().next().is_some() {
            self.reporter
                .info("the started reassignments keep their throttle; --throttle changes it");
        }
        let mut is_limited = false;
        let mut schedule = Schedule::new(ongoing, copied, pace.partitions_max);
        while !schedule.is_done() {
            let next = schedule.take_next();
            // The throttle comes first, so that no copy runs without it if this run is killed.
            if let Some(rate) = pace.rate
                && (!next.is_empty() || !is_limited)
            {
                throttles.list(&self.admin, &Vec::from_iter(schedule.running())).await?;
                if !is_limited {
                    throttles.limit(&self.admin, &brokers, rate, self.reporter).await?;
                    is_limited = true;
                }
            }
            if !next.is_empty() {
                self.start(&next).await?;
            }
            self.wait_for_any(&mut schedule).await?;
        }
        for batch in reordered.chunks(REORDERED_MAX) {
            self.start(batch).await?;
        }
        Ok(())
    }

    /// Removes the throttles of a failed run, unless a reassignment still needs them.
    async fn release_if_idle(&self, throttles: Throttles) {
        let ongoing = self.admin.clone().within(DISK_INTERVAL).list_reassignments(None).await;
        if ongoing.is_ok_and(|ongoing| ongoing.is_empty())
            && let Err(error) = throttles.remove(&self.admin, self.reporter).await
        {
            self.reporter.debug(&format!("cannot remove the throttle: {error}"));
        }
    }

    async fn start(&self, batch: &[ReplicaChange]) -> Result<(), ToolError> {
        // A balance can take hours, and must not undo what an operator has changed meanwhile.
        let names = BTreeSet::from_iter(batch.iter().map(|change| change.tp.topic.clone()));
        let now = self.admin.live_metadata(Topics::Named(&Vec::from_iter(names))).await?;
        let mut request = Vec::new();
        for ReplicaChange { tp, from, to } in batch {
            let Some(partition) = now.partition(tp) else { continue };
            if partition.replicas != *from && !self.plan.moving.contains_key(tp) {
                return Err(not_done(format!("the replicas of {tp} changed after the plan")));
            }
            request.push((tp.clone(), Some(to.clone())));
        }
        for (_, result) in self.admin.reassign(&request).await? {
            match result {
                Err(error) if is_deleted(&error) => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Waits until at least one of the running reassignments has ended.
    async fn wait_for_any(&mut self, schedule: &mut Schedule) -> Result<(), ToolError> {
        let tps = Vec::from_iter(schedule.running().map(|change| change.tp.clone()));
        let done_before = schedule.done_count();
        let started_at = Instant::now();
        let mut advanced_at = started_at;
        let mut last_bytes = 0;
        loop {
            let pending = self.admin.list_reassignments(Some(&tps)).await?;
            schedule.finish_except(&pending.iter().map(|moving| &moving.tp).collect());
            (self.on_progress)(schedule.done_count() as u64);
            if pending.is_empty() {
                return Ok(());
            }
            let has_ended = schedule.done_count() > done_before;
            if self.disks_checked_at.elapsed() >= DISK_INTERVAL {
                let (dirs, _) =
                    self.admin.clone().within(DISK_INTERVAL).describe_log_dirs().await?;
                self.disks_checked_at = Instant::now();
                self.check_space(&dirs, &pending).await?;
                self.report_silent_targets(&dirs, &pending);
                let bytes = copied_bytes(&dirs, &pending);
                if bytes != last_bytes {
                    last_bytes = bytes;
                    advanced_at = Instant::now();
                }
                if !has_ended && advanced_at.elapsed() >= STALL_TIMEOUT {
                    return Err(stalled(&pending[0]));
                }
            }
            if has_ended {
                return Ok(());
            }
            let pause = (started_at.elapsed() / 10).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
            tokio::time::sleep(pause).await;
        }
    }

    fn report_silent_targets(&mut self, dirs: &[LogDirInfo], pending: &[Reassignment]) {
        for id in pending.iter().flat_map(|moving| &moving.adding) {
            if dirs.is_empty() || dirs.iter().any(|dir| dir.broker == *id) {
                continue;
            }
            let is_new = self.reported_down.insert(*id);
            if is_new {
                self.reporter.warn(&format!(
                    "broker {id} does not respond, so the copies to it wait; if it is gone for \
                     good, stop this run and start one with --drain {id}"
                ));
            }
        }
    }

    /// Cancels the copies to a broker whose disk producers have filled since the plan. It may use up
    /// half of the reserve that the plan left.
    async fn check_space(
        &self,
        dirs: &[LogDirInfo],
        pending: &[Reassignment],
    ) -> Result<(), ToolError> {
        for dir in dirs {
            let is_same = |old: &&LogDirInfo| (old.broker, &old.path) == (dir.broker, &dir.path);
            let old = self.plan.dirs.iter().find(is_same);
            let reserve = old.and_then(|old| Some(old.usable_bytes? - room_of(old)?));
            if dir.usable_bytes.zip(reserve).is_none_or(|(free, reserve)| free >= reserve / 2) {
                continue;
            }
            let incoming = pending.iter().filter(|moving| moving.adding.contains(&dir.broker));
            let cancels = Vec::from_iter(incoming.map(|moving| (moving.tp.clone(), None)));
            if !cancels.is_empty() {
                self.admin.reassign(&cancels).await?;
                return Err(not_done(format!(
                    "{} on broker {} is filling up, so the copies to it were cancelled",
                    dir.path, dir.broker
                )));
            }
        }
        Ok(())
    }

    /// Waits until every partition has its planned replicas, and its preferred leader leads.
    /// Returns the partitions that it does not lead, if the brokers lack ElectLeaders.
    async fn settle(&self) -> Result<Vec<TopicPartition>, ToolError> {
        let changes = self.plan.ongoing.iter().chain(&self.plan.changes);
        let targets: BTreeMap<&TopicPartition, &[BrokerId]> =
            changes.map(|change| (&change.tp, &change.to[..])).collect();
        let started_at = Instant::now();
        loop {
            let cluster = self.admin.live_metadata(Topics::All).await?;
            let has_other_replicas = |(tp, to): &(&&TopicPartition, &&[BrokerId])| {
                cluster.partition(tp).is_some_and(|now| now.replicas != **to)
            };
            let diverted = targets.iter().find(has_other_replicas);
            let unelected = super::unelected(&cluster);
            let is_late = started_at.elapsed() >= SETTLE_TIMEOUT;
            match diverted {
                Some((tp, to)) if is_late => {
                    return Err(not_done(format!(
                        "{tp} was not reassigned to {}: the reassignment was cancelled or replaced",
                        list_of(*to)
                    )));
                }
                Some(_) => {}
                None if unelected.is_empty() => return Ok(unelected),
                None if is_late => {
                    let text = format!("the preferred leader of {} was not elected", unelected[0]);
                    return Err(not_done(text));
                }
                None => {
                    let results = match self.admin.elect_leaders(Some(&unelected), false).await {
                        Err(error) if error.is_unsupported() => return Ok(unelected),
                        results => results?,
                    };
                    // The next metadata tells whether it has worked.
                    for (tp, result) in results {
                        if let Err(error) = result {
                            self.reporter.debug(&format!("no election for {tp}: {error}"));
                        }
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL_MIN.max(started_at.elapsed() / 10)).await;
        }
    }
}

/// Returns the total size of the replicas that are being added.
fn copied_bytes(dirs: &[LogDirInfo], pending: &[Reassignment]) -> i64 {
    let mut bytes = 0;
    for dir in dirs {
        let incoming = pending.iter().filter(|moving| moving.adding.contains(&dir.broker));
        let incoming = BTreeSet::from_iter(incoming.map(|moving| &moving.tp));
        let copies = dir.partitions.iter().filter(|replica| incoming.contains(&replica.tp));
        bytes += copies.map(|replica| replica.bytes).sum::<i64>();
    }
    bytes
}

fn is_deleted(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

fn stalled(moving: &Reassignment) -> ToolError {
    not_done(format!(
        "{}: broker {} has copied nothing for {} s; 'klog cluster health' may show why",
        moving.tp,
        list_of(&moving.adding),
        STALL_TIMEOUT.as_secs()
    ))
}

fn not_done(message: String) -> ToolError {
    ToolError::new(ToolErrorKind::NotDone, message).hint("run the command again to finish")
}
