//! How this node comes into the cluster and leaves it: registered, caught up, opened, unfenced; then reporting; at last giving its leaders away.
//! Owns the order of these; must never decide who leads.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::config::{Layers, Settings, TopicConfig};
use crate::controller::{BrokerLife, Command, Logs, Partition, Registration, Reply};
use crate::log::Shutdown;
use crate::os::{even_if_full, write_file};
use crate::types::files::BROKER_EPOCH;
use crate::types::limits::HEARTBEATS_PER_SESSION_MIN;
use crate::types::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};

use super::super::incidents::Incident;
use super::super::metadata::MetadataError;
use super::super::node::Node;
use super::super::notices::Notice;
use super::super::partitions::Lacking;
use super::super::server::StartError;
use super::applier;
use super::asking::ControlError;
use super::controller::{Beat, BeatAnswer, Intent};
use super::driver::Ask as DriverAsk;
use super::fitness::Fitness;

/// How long a node rests before it asks the same again.
const AGAIN: Duration = Duration::from_millis(50);
/// After so long without a registration the operator is told.
const WAITING_TOLD_AFTER: Duration = Duration::from_secs(5);
/// In how many steps the length of a session is counted.
const SESSION_STEPS: u32 = 10;
/// A shorter time in which the process did not run is no standstill, however short sessions are.
const STANDSTILL_MIN: Duration = Duration::from_millis(500);
/// A node whose socket has refused is taken for dead for a session, and so long at least. It is tried four times a second.
const REFUSAL_HOLDS_MIN: Duration = Duration::from_millis(1_500);
/// How long clients wait after a standstill for a word of the controller.
const CATCH_UP_MAX: Duration = Duration::from_secs(3);
/// For so many lengths of a session a partition whose replicas here are empty waits for one that is away.
const HEIR_SESSIONS_MAX: u32 = 5;
/// How long a leaving node waits for others to lead what it led, and for another controller.
const LEAVE_MAX: Duration = Duration::from_millis(1_500);

/// Where other nodes and their clients reach this one.
#[derive(Clone, Debug, Default)]
pub struct Reachable {
    /// What clients of other nodes are told of this one; none where it is alone, for then each is told the address that it reached.
    pub advertised: Option<(String, u16)>,
    /// The same for each of its listeners, by name; the one above is that of the first.
    pub listeners: BTreeMap<String, (String, u16)>,
    /// Where other nodes call.
    pub internal: Option<(String, u16)>,
}

/// Registers the node, opens its partitions and waits until it may lead. Takes as long as there is no controller.
pub async fn join(node: &Arc<Node>, reachable: Reachable) -> Result<(), StartError> {
    let none = Settings::new();
    let registration = Registration {
        broker: node.id(),
        incarnation: node.quorum.incarnation(),
        logs: logs_of(node),
        advertised: reachable.advertised,
        listeners: reachable.listeners,
        internal: reachable.internal,
        rack: node.settings().rack.clone(),
        min_in_sync: Some(
            TopicConfig::read(&Layers { node: &none, cluster: &none, fixed: &node.config.settings }, &none).min_insync_replicas,
        ),
    };
    let life = tokio::select! {
        life = register(node, &registration) => life,
        never = tell_waiting(node) => match never {},
    };
    // Epochs only rise. Metadata that do not reach as far as this folder lack topics that it has, and these would be taken for deleted ones.
    if read_epoch(node).is_some_and(|noted| life.epoch <= noted) {
        return Err(MetadataError::OldMetadata { path: node.folder.path().to_owned() }.into());
    }
    let path = node.folder.path().join(BROKER_EPOCH);
    // Not synced: after a power cut nobody vouches for the logs in any case.
    let epoch = life.epoch.get().to_string().into_bytes();
    even_if_full(write_file, &path, &epoch).map_err(|error| StartError::Note { path, error })?;
    node.quorum.set_life(life);
    let mut said_bare = None;
    let (reply, opened) = oneshot::channel();
    if node.quorum.applier.send(applier::Ask::Open(reply)).is_ok()
        && let Ok(opened) = opened.await
    {
        let Lacking { short, bare } = opened?;
        if !short.is_empty() {
            register(node, &Registration { logs: Logs::Short(short), ..registration.clone() }).await;
            // Where it cannot be written the next start says the same again.
            node.checkpoint_marks().await;
        }
        if !bare.is_empty() {
            register(node, said_bare.insert(Registration { logs: Logs::Bare(bare), ..registration })).await;
        }
    }
    loop {
        match report(node, life, Intent::Serve).await {
            Ok(BeatAnswer::Known { fenced: false, index }) => {
                node.metadata.wait_for(index, Instant::now() + Duration::from_secs(60)).await;
                if let Some(registration) = said_bare {
                    node.tasks.spawn(give_up_waiting(Arc::clone(node), life, registration));
                }
                return Ok(());
            }
            Ok(BeatAnswer::Stale) => node.partitions.notices().add(&Notice::Unregistered),
            Ok(BeatAnswer::Known { .. }) | Err(_) => {}
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Says again which logs are empty, so that a node that stays away does not keep their partitions without a leader for good: most of them
/// never had a record.
async fn give_up_waiting(node: Arc<Node>, life: BrokerLife, registration: Registration) {
    let Logs::Bare(bare) = &registration.logs else { return };
    // For whom each of them waits, and how often it was seen to since.
    let mut waits: BTreeMap<(TopicId, PartitionIndex), Option<(BrokerId, u32)>> = bare.iter().map(|log| (*log, None)).collect();
    while !waits.is_empty() {
        let image = node.image();
        let Some(broker) = image.broker(life.broker).filter(|broker| broker.epoch == life.epoch) else { return };
        waits.retain(|(topic, index), wait| {
            let now = image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
            // A leader with which this node is not in sync yet may have died in the same power cut.
            let now = now.filter(|now| now.leader.is_none() || now.emptied.contains(&life.broker));
            let looks = |heir| wait.filter(|(before, _)| *before == heir).map_or(0, |(_, looks)| looks + 1);
            *wait = now.filter(|now| now.elr.is_empty()).and_then(Partition::heir).map(|heir| (heir, looks(heir)));
            now.is_some()
        });
        let over = || waits.iter().filter_map(|(log, wait)| Some((*log, wait.filter(|(_, looks)| HEIR_SESSIONS_MAX <= *looks)?.0)));
        if let Some((_, heir)) = over().next().filter(|_| broker.is_active()) {
            let logs = Logs::Bare(over().map(|(log, _)| log).collect());
            // What has no answer is said again the next time.
            if node.control(Command::RegisterBroker(Registration { logs, ..registration.clone() })).await.is_ok() {
                node.partitions.notices().add(&Notice::GaveUp { heir });
            }
        }
        tokio::time::sleep(Duration::from_millis(node.settings().broker_session_ms)).await;
    }
}

/// Says once whom a node waits for: it would else look like one that hangs.
async fn tell_waiting(node: &Node) -> Infallible {
    tokio::time::sleep(WAITING_TOLD_AFTER).await;
    // One that joins knows them from its settings alone.
    let mut others = node.quorum.roles.members().voters;
    others.extend(node.config.cluster.iter().flat_map(|cluster| cluster.voters.keys()));
    others.remove(&node.id());
    if !others.is_empty() {
        let troubles = others.into_iter().filter_map(|id| Some(format!("; node {id}: {}", node.peers.trouble(id)?)));
        node.partitions.notices().add(&Notice::Waits(troubles.collect()));
    }
    std::future::pending().await
}

/// What is left of the logs that this node wrote before.
fn logs_of(node: &Node) -> Logs {
    match noted_epoch(node) {
        Some(epoch) => Logs::Whole(epoch),
        None if is_new_disk(node) => Logs::Gone,
        None => Logs::Unsure,
    }
}

/// That there are no partitions does not say so by itself: a power cut takes those that are young, and may leave the note of the epoch empty.
fn is_new_disk(node: &Node) -> bool {
    !node.folder.path().join(BROKER_EPOCH).exists() && node.folder.partitions().is_ok_and(|found| found.is_empty())
}

/// The epoch under which the logs were written, if nothing of them can have been lost since.
fn noted_epoch(node: &Node) -> Option<BrokerEpoch> {
    match node.folder.shutdown() {
        // A process that dies loses nothing that was written, for the page cache outlives it.
        Shutdown::Clean | Shutdown::ProcessDied => read_epoch(node),
        Shutdown::PowerLost => None,
    }
}

fn read_epoch(node: &Node) -> Option<BrokerEpoch> {
    let text = std::fs::read_to_string(node.folder.path().join(BROKER_EPOCH)).ok()?;
    text.trim().parse().ok().and_then(BrokerEpoch::new)
}

async fn register(node: &Arc<Node>, registration: &Registration) -> BrokerLife {
    loop {
        match node.control(Command::RegisterBroker(registration.clone())).await {
            Ok(Reply::Registered(Ok(epoch))) => return BrokerLife { broker: registration.broker, epoch },
            // The process that was this node before is not known to be dead yet.
            Ok(_) | Err(_) => tokio::time::sleep(AGAIN).await,
        }
    }
}

async fn report(node: &Arc<Node>, life: BrokerLife, intent: Intent) -> Result<BeatAnswer, ControlError> {
    node.beat(Beat { life, applied: node.metadata.applied(), ready: true, intent }).await
}

/// Reports to the controller for as long as the node runs: at its interval, and at once to a new controller or when the node was fenced.
pub async fn beats(node: Arc<Node>) {
    let silence = AtomicU32::new(0);
    tokio::select! {
        () = beats_sent(&node, &silence) => (),
        () = beats_missed(&node, &silence) => (),
        () = standstills(&node, &silence) => (),
    }
}

/// The time between reports, and a session's length. A controller that was started with a shorter session fences by that.
fn pace(node: &Node) -> (Duration, Duration) {
    let settings = node.settings();
    let granted_ms = Some(node.quorum.granted_ms.load(Ordering::Relaxed)).filter(|ms| (1..settings.broker_session_ms).contains(ms));
    let every_ms = granted_ms.map_or(settings.broker_heartbeat_ms, |ms| settings.broker_heartbeat_ms.min(ms / HEARTBEATS_PER_SESSION_MIN));
    (Duration::from_millis(every_ms), Duration::from_millis(granted_ms.unwrap_or(settings.broker_session_ms)))
}

async fn beats_sent(node: &Arc<Node>, silence: &AtomicU32) {
    let round_max = Duration::from_millis(node.settings().broker_session_ms);
    let (mut seen, mut fitness) = (node.metadata.watch(), Fitness::new(2 * round_max));
    while let Some(life) = node.quorum.life() {
        // It would be given partitions of which it knows nothing, and keep those that are others' by now. Silent, it is as one that is cut off.
        if fitness.stands_still(node) {
            tokio::time::sleep(AGAIN).await;
            continue;
        }
        if node.image().departed().contains(&node.id()) {
            node.partitions.notices().add(&Notice::Unregistered);
        }
        let role = node.quorum.roles.role();
        let (sent, before) = (Instant::now(), silence.load(Ordering::Relaxed));
        let intent = fitness.intent(node);
        let reported = async {
            // It would answer itself as the controller that it was.
            if role.i_lead && node.quorum.standstill.is_unsure(sent) {
                node.control(Command::Confirm).await?;
            }
            report(node, life, intent).await
        };
        // What comes of it is seen in the image; a report that gets lost is followed by another. The way to the controller and back may take
        // longer than the interval.
        tokio::select! {
            told = tokio::time::timeout(round_max, reported) => {
                if let Ok(Ok(BeatAnswer::Known { index, .. })) = told {
                    let (every, session) = pace(node);
                    *node.quorum.answered.lock().unwrap_or_else(PoisonError::into_inner) = Some((sent..sent + every + session, index));
                    silence.fetch_sub(before, Ordering::Relaxed);
                    note_cut_off(node, false);
                } else if let Ok(Ok(BeatAnswer::Stale)) = told {
                    node.partitions.notices().add(&Notice::Unregistered);
                }
            }
            _ = node.quorum.roles.changed_from(role) => continue,
        }
        let fenced = async {
            // What was seen is let go here: nothing is held over a rest.
            let _ = seen.wait_for(|seen| seen.image.broker(node.id()).is_none_or(|broker| broker.fenced)).await;
        };
        tokio::select! {
            () = tokio::time::sleep_until(sent + pace(node).0) => (),
            _ = node.quorum.roles.changed_from(role) => (),
            () = fenced => tokio::time::sleep(AGAIN).await,
        }
    }
}

/// Counts for how long no report was answered, in steps: a process that stood still has missed what was said meanwhile, and that is one step.
async fn beats_missed(node: &Node, silence: &AtomicU32) {
    let mut is_told = false;
    loop {
        let (_, session) = pace(node);
        tokio::time::sleep((session / SESSION_STEPS).max(Duration::from_millis(1))).await;
        let is_long = SESSION_STEPS <= silence.fetch_add(1, Ordering::Relaxed) + 1;
        is_told &= is_long;
        if is_long {
            // Dead are those whose sockets refuse. Just after a standstill they have not been tried again yet.
            let now = Instant::now();
            let since = now.checked_sub(session.max(REFUSAL_HOLDS_MIN)).filter(|_| !node.quorum.standstill.is_unsure(now));
            let is_dead = |id| since.map_or(node.peers.is_dead(id), |since| node.peers.is_still_dead(id, since.into_std()));
            let is_cut_off = may_be_outvoted(node, |id| !is_dead(id)) || hears_of_controller(node, session).await;
            // A report may have been answered meanwhile.
            note_cut_off(node, is_cut_off && SESSION_STEPS <= silence.load(Ordering::Relaxed));
            if !is_cut_off && node.quorum.roles.role().leader.is_none() && !std::mem::replace(&mut is_told, true) {
                node.partitions.notices().happened(&Incident::NoController);
            }
        }
    }
}

/// Keeps clients waiting after half a session in which the process did not run, until the node knows what was decided meanwhile. One that
/// hears nothing, and has missed a whole session by then, is cut off.
async fn standstills(node: &Node, silence: &AtomicU32) {
    let mut now = Instant::now();
    loop {
        let (ran, session) = (now, pace(node).1);
        let standstill = (session / 2).max(STANDSTILL_MIN);
        node.quorum.standstill.set_sure_until(now + standstill);
        // A moment at which it stood still, and when it went on.
        let mut missed = None;
        let mut rest = standstill / 2;
        loop {
            tokio::time::sleep(rest).await;
            let sure_until = std::mem::replace(&mut now, Instant::now()) + standstill;
            if sure_until < now {
                missed = Some((sure_until, now));
            }
            let Some((moment, went_on)) = missed else { break };
            if node.knows_all_before(moment) || !may_be_outvoted(node, |id| !node.peers.is_still_dead(id, moment.into_std())) {
                break;
            }
            if went_on + CATCH_UP_MAX <= now {
                if ran + session <= now {
                    silence.fetch_max(SESSION_STEPS, Ordering::Relaxed);
                    note_cut_off(node, true);
                }
                break;
            }
            rest = AGAIN / 10;
        }
    }
}

/// Whether a voter that can be reached has a controller. A firewall that refuses makes the living look dead, and they go on without this node.
async fn hears_of_controller(node: &Node, within: Duration) -> bool {
    let reached = &node.quorum.roles.members().voters & &node.peers.reach().borrow().connected;
    let asked = join_all(reached.into_iter().map(|peer| tokio::time::timeout(within, node.has_other_controller(peer))));
    asked.await.contains(&Ok(true))
}

impl Node {
    /// Whether this node knows all that was decided until a session and a heartbeat ago. One that was cut off or stood still must not delete by the
    /// settings that it has: when it leads, all replicas follow it to its start. That others are dead says nothing: they may be back unseen.
    pub fn is_up_to_date(&self) -> bool {
        let answered = self.quorum.answered();
        let has_heard = answered.is_some_and(|(recent, index)| Instant::now() <= recent.end && index <= self.metadata.applied());
        has_heard || !may_be_outvoted(self, |_| true)
    }

    /// Whether this node knows all that was decided before that moment. It does a heartbeat later, if it is in touch.
    pub fn knows_all_before(&self, moment: Instant) -> bool {
        self.quorum.answered().is_some_and(|(recent, index)| moment <= recent.start && index <= self.metadata.applied())
    }
}

/// Whether the voters that may live are a quorum without this node.
fn may_be_outvoted(node: &Node, may_live: impl Fn(BrokerId) -> bool) -> bool {
    let voters = node.quorum.roles.members().voters;
    let others = voters.iter().filter(|id| **id != node.id() && may_live(**id)).count();
    voters.len() / 2 < others
}

/// Has the partitions know whether others may lead them by now.
fn note_cut_off(node: &Node, cut_off: bool) {
    if node.quorum.cut_off.send_if_modified(|known| std::mem::replace(known, cut_off) != cut_off) {
        node.partitions.cut_off(node.clock().tick(), cut_off);
        node.partitions.notices().happened(if cut_off { &Incident::CutOff } else { &Incident::Serves });
    }
}

/// Gives leadership away before the node goes, of partitions and of the quorum. A node whose others are gone does not wait.
pub async fn leave(node: &Arc<Node>) {
    node.quorum.stops.store(true, Ordering::Relaxed);
    let others = node.image().brokers().any(|broker| broker.id != node.id() && !broker.fenced);
    let Some(life) = node.quorum.life().filter(|_| others) else { return };
    let leaving = async {
        if let Ok(BeatAnswer::Known { index, .. }) = report(node, life, Intent::Leave).await {
            node.metadata.wait_for(index, Instant::now() + LEAVE_MAX).await;
        }
        let role = node.quorum.roles.role();
        if role.i_lead && node.quorum.driver.give(DriverAsk::HandOver).is_ok() {
            node.quorum.roles.changed_from(role).await;
        }
    };
    // It goes in any case: what it could not give away is taken from it when it is gone.
    let _ = tokio::time::timeout(LEAVE_MAX, leaving).await;
}
