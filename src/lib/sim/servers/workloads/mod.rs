//! The applications of a run. Each uses klog's client on machines of its own, works until the
//! cluster has recovered, and then checks what it has seen against a fresh read.

mod commits;
mod compaction;
mod group;
mod records;
mod share;
mod transactions;
pub mod trims;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::client::{
    Client, ClientError, Consumer, ErrorCode, Event, Fetched, GROUPS_TOPIC, InternalRecord,
    Isolation, NewTopic, Position,
};
use crate::host;
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

use super::plan::OFFSETS_PARTITIONS_COUNT;
use super::world::{Phase, World, connect, retry};

/// The topic that `records` writes, and that the groups read.
const EVENTS: &str = "events";
/// How long one poll of a consumer waits.
const POLL_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    Records,
    Group,
    Transactions,
    ShareGroup,
    Compaction,
    Commits,
    Trims,
}

impl Workload {
    /// The workloads that are drawn with the faults. `Records` always runs.
    pub const OPTIONAL: &[Workload] =
        &[Workload::Group, Workload::Transactions, Workload::ShareGroup, Workload::Compaction];
}

/// The keys of a topic's records, by partition and offset.
type Keys = BTreeMap<(PartitionIndex, Offset), String>;

/// A committed offset in `__consumer_offsets`.
struct Commit {
    /// The partition and the offset of its record.
    place: (PartitionIndex, Offset),
    group: String,
    partition: PartitionIndex,
    offset: Offset,
}

pub async fn create_topics(world: &World) {
    let new_topic = |name: &str, partitions| NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        ..NewTopic::default()
    };
    let mut topics = vec![new_topic(EVENTS, world.plan.partitions_count)];
    if world.plan.workloads.contains(&Workload::Transactions) {
        topics.push(new_topic(transactions::TOPIC, transactions::PARTITIONS_COUNT));
    }
    if world.plan.workloads.contains(&Workload::Compaction) {
        topics.push(NewTopic { configs: compaction::configs(), ..new_topic(compaction::TOPIC, 1) });
    }
    if world.plan.workloads.contains(&Workload::Trims) {
        topics.push(NewTopic { configs: trims::configs(), ..new_topic(trims::TOPIC, 1) });
    }

    let admin = world.connect().await.admin();
    let create = || async {
        for (_, result) in admin.create_topics(&topics, false).await? {
            match result {
                Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
                    return Err(error);
                }
                Ok(_) | Err(_) => (),
            }
        }
        Ok(())
    };
    retry("create the topics", create).await;
}

/// Starts the planned workloads, and returns each one's name and task.
pub fn start(world: &Arc<World>) -> Vec<(&'static str, JoinHandle<()>)> {
    let mut tasks = Vec::new();
    for workload in &world.plan.workloads {
        let world = Arc::clone(world);
        tasks.push(match workload {
            Workload::Records => ("the records workload", host::spawn(records::run(world))),
            Workload::Group => ("the consumer group", host::spawn(group::run(world))),
            Workload::Transactions => ("the transactions", host::spawn(transactions::run(world))),
            Workload::ShareGroup => ("the share group", host::spawn(share::run(world))),
            Workload::Commits => ("the commits", host::spawn(commits::run(world))),
            Workload::Trims => ("the trims", host::spawn(trims::run(world))),
            Workload::Compaction => {
                ("the compaction workload", host::spawn(compaction::run(world)))
            }
        });
    }
    tasks
}

fn topic_name(name: &str) -> TopicName {
    TopicName::new(name).expect("a valid name")
}

fn partitions_of(topic: &str, count: i32) -> Vec<TopicPartition> {
    let partition = |index| TopicPartition {
        topic: topic_name(topic),
        partition: PartitionIndex::new(index).expect("not negative"),
    };
    (0..count).map(partition).collect()
}

fn text_of(bytes: Option<&[u8]>) -> String {
    String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
}

/// Returns the offset and key of each record, in the order of delivery.
fn keys_of(fetched: &Fetched) -> Vec<(Offset, String)> {
    let mut keys = Vec::new();
    let visited = fetched.for_each(|record| {
        keys.push((record.offset, text_of(record.key)));
        ControlFlow::<()>::Continue(())
    });
    assert!(visited.is_ok(), "{visited:?}");
    keys
}

/// Connects a client whose consumers read only committed transactions.
async fn connect_reader(world: &World) -> Client {
    let mut config = world.plan.client_config();
    config.consumer.isolation = Isolation::ReadCommitted;
    connect(config).await
}

async fn consumer_from_start(
    client: &Client,
    partitions: &[TopicPartition],
) -> Result<Consumer, ClientError> {
    let positions: Vec<_> = partitions.iter().map(|tp| (tp.clone(), Position::Earliest)).collect();
    let mut consumer = Consumer::new(client);
    consumer.assign(&positions).await?;
    Ok(consumer)
}

/// Returns whether a consumer may stop: the cluster has recovered, and it has read everything that
/// was committed by then. `ends` keeps those offsets between calls.
async fn has_caught_up(
    world: &World,
    consumer: &Consumer,
    partitions: &[TopicPartition],
    ends: &mut Option<BTreeMap<TopicPartition, Offset>>,
) -> bool {
    if !world.has_reached(Phase::End) {
        return false;
    }
    if world.may_have_lost_data() {
        return true;
    }
    if ends.is_none() {
        *ends = Some(retry("get the end offsets", || consumer.end_offsets(partitions)).await);
    }
    ends.iter().flatten().all(|(tp, end)| consumer.position(tp) >= Some(*end))
}

/// Reads the committed records of partitions, with a new client, up to their current ends.
async fn read_all(world: &World, partitions: &[TopicPartition]) -> Keys {
    let client = connect_reader(world).await;
    let read = || async {
        let mut consumer = consumer_from_start(&client, partitions).await?;
        let ends = consumer.end_offsets(partitions).await?;
        let mut keys = Keys::new();
        while ends.iter().any(|(tp, end)| consumer.position(tp) < Some(*end)) {
            match consumer.poll(POLL_TIMEOUT).await? {
                Some(Event::Records(fetched)) => {
                    for (offset, key) in keys_of(&fetched) {
                        keys.insert((fetched.tp().partition, offset), key);
                    }
                }
                Some(Event::Failed { error, .. }) => return Err(error),
                Some(_) | None => (),
            }
        }
        Ok(keys)
    };
    retry("read a topic", read).await
}

/// Returns the commits of all groups, in the order of each coordinator's log.
async fn read_commits(client: &Client) -> Result<Vec<Commit>, ClientError> {
    let partitions = partitions_of(GROUPS_TOPIC, OFFSETS_PARTITIONS_COUNT);
    // An open transaction must not hide the commits after it.
    let mut consumer = Consumer::with_isolation(client, Isolation::ReadUncommitted);
    let positions: Vec<_> = partitions.iter().map(|tp| (tp.clone(), Position::Earliest)).collect();
    consumer.assign(&positions).await?;
    let ends = consumer.end_offsets(&partitions).await?;
    let mut commits = Vec::new();
    while ends.iter().any(|(tp, end)| consumer.position(tp) < Some(*end)) {
        let Some(Event::Records(fetched)) = consumer.poll(POLL_TIMEOUT).await? else { continue };
        let _ = fetched.for_each(|record| {
            let place = (fetched.tp().partition, record.offset);
            commits.extend(commit_of(place, record.key, record.value));
            ControlFlow::<()>::Continue(())
        })?;
    }
    Ok(commits)
}

fn commit_of(
    place: (PartitionIndex, Offset),
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Option<Commit> {
    let decoded =
        InternalRecord::decode(GROUPS_TOPIC, false, key, value).expect("a valid record")?;
    let InternalRecord::Offset { group, partition, committed: Some(committed), .. } = decoded
    else {
        return None;
    };
    let partition = PartitionIndex::new(partition)?;
    Some(Commit { place, group, partition, offset: Offset::new(committed.offset)? })
}

/// Runs `client` as the process of a new machine, and returns when it has finished.
fn on_own_machine<T: Send + 'static>(
    world: &World,
    client: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + 'static {
    let task = world.new_client_machine().spawn(client);
    async { task.await.expect("the client does not panic") }
}
