//! The consumer: records of partitions that were assigned by hand or by a group.
//! Owns positions and what the caller gets to see; must never know what the caller prints.

mod assignor;
mod epochs;
mod fetched;
mod group;
mod member;
mod near;
mod pace;
mod reader;
mod reading;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::AbortHandle;

pub use fetched::{BatchFacts, ConsumerRecord, Fetched, FetchedBatch, Marks};
pub use member::CONSUMER_PROTOCOL;

pub(crate) use crate::wire::consumer_protocol as protocol;

use super::admin::Membership;
use super::{Client, ClientError, Cluster, CommittedOffset, ErrorCode, GroupMetadata, GroupProtocol, OffsetSpec};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition, WallMs};
use group::{Group, Wanted};
use member::Member;
use reader::Reader;
use reading::Board;

/// How long a commit waits for the epoch that the coordinator wants to see.
const EPOCH_MAX: Duration = Duration::from_secs(10);

/// What became of a commit, by partition.
pub type CommittedEach = Vec<(TopicPartition, Result<(), ClientError>)>;

/// Where reading begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// At this offset.
    At(Offset),
    /// At this offset, behind a record of this leader epoch. Where the log was cut below it since, reading goes back to the cut
    /// ([`Fetched::rewound`], KIP-320).
    AfterEpoch(Offset, LeaderEpoch),
    /// Where the log starts.
    Earliest,
    /// Where the log ends.
    Latest,
    /// At the first record that is not older; at the end where there is none.
    AtTime(WallMs),
    /// Where the group committed; where it did not, as `auto.offset.reset` says.
    Committed,
}

impl Position {
    /// Where an earlier reader has left off, with the epoch of its last record if it said that.
    pub fn resumed(offset: Offset, epoch: Option<LeaderEpoch>) -> Position {
        epoch.map_or(Position::At(offset), |epoch| Position::AfterEpoch(offset, epoch))
    }

    /// The offset, where no broker has to be asked for it.
    pub fn offset(self) -> Option<Offset> {
        match self {
            Position::At(offset) | Position::AfterEpoch(offset, _) => Some(offset),
            Position::Earliest | Position::Latest | Position::AtTime(_) | Position::Committed => None,
        }
    }
}

/// What happened.
#[derive(Debug)]
pub enum Event {
    /// Records arrived. None may be left to show where all were markers or void, but the position moved.
    Records(Fetched),
    /// The group gave us these partitions. They are read from [`Position::Committed`] once [`Consumer::poll`] is called again, so
    /// [`Consumer::seek`] may still say otherwise. With the consumer protocol more may follow, until an empty one says that it is all.
    Assigned(BTreeSet<TopicPartition>),
    /// The group takes these partitions away once [`Consumer::poll`] is called again: now is the time to commit. In a classic group an
    /// [`Event::Assigned`] follows, if only an empty one: until then they may come back.
    Revoked(BTreeSet<TopicPartition>),
    /// The group took these partitions away already; what was read of them can no longer be committed.
    Lost(BTreeSet<TopicPartition>),
    /// The topic of these partitions was deleted and made again. They are read from their start; what the caller knows of their positions and
    /// ends is void, and commits from before this event are refused by brokers that take topics by their ids (OffsetCommit 10). A group of
    /// the consumer protocol takes the old partitions away instead, and gives the new ones out.
    Remade(BTreeSet<TopicPartition>),
    /// A partition cannot be read any more. It comes after all that was read of it; the others go on. Where its topic was gone and is there
    /// again, a member of a group hears it as [`Event::Assigned`].
    Failed {
        /// The partition.
        tp: TopicPartition,
        /// Why.
        error: ClientError,
    },
}

/// A consumer. It reads ahead in the background from the moment it has partitions; dropping it ends that, and only
/// [`Consumer::close`] leaves the group at once.
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    board: Arc<Board>,
    reader: AbortHandle,
    group: Option<AbortHandle>,
}

impl Consumer {
    /// A consumer without partitions, with the settings of the client's [`ConsumerConfig`](super::ConsumerConfig). Needs a tokio runtime around it.
    pub fn new(client: &Client) -> Consumer {
        let board = Arc::new(Board::new(client.config().consumer.clone()));
        let reader = tokio::spawn(Reader::new(client.clone(), Arc::clone(&board)).run()).abort_handle();
        Consumer { client: client.clone(), board, reader, group: None }
    }

    /// Gives partitions up that no leader has let us read for so long: [`Event::Failed`] tells it. Where no broker can be reached at all,
    /// five seconds are enough. With `None`, as at first, they are waited for, however long it takes.
    pub fn give_up_after(&mut self, limit: Option<Duration>) {
        self.board.state().patience = limit;
    }

    /// Why nobody could be asked for metadata, where that is so now: partitions are waited for then.
    pub fn unreachable(&self) -> Option<ClientError> {
        self.board.state().unreachable.clone().map(|tried| ClientError::NoBroker { tried })
    }

    /// For how long the group's coordinator has been asked in vain, and why, where that is so now. It is tried on for as long as it takes.
    pub fn group_trouble(&self) -> Option<(Duration, ClientError)> {
        self.board.state().group_trouble.as_ref().map(|(since, error)| (since.elapsed(), error.again()))
    }

    /// Whether more is to come of a partition even if nobody writes to it, or its leader has not said yet, or not since a pause. While it
    /// cannot be read, only what its leader has said counts. For who merges partitions by time (as KIP-695 does).
    pub fn is_behind(&self, tp: &TopicPartition) -> bool {
        let state = self.board.state();
        let Some(reading) = state.partitions.get(tp) else { return false };
        let has_more = reading.position.zip(reading.end).map(|(position, end)| position < end);
        has_more == Some(true) || reading.unread.is_none() && (reading.is_unheard || has_more.is_none())
    }

    /// Where a partition ended when its leader last answered, for this consumer's isolation level. A new leader may say less than there is.
    pub fn end_heard(&self, tp: &TopicPartition) -> Option<Offset> {
        self.board.state().partitions.get(tp)?.end
    }

    /// Whether a partition waits for its leader: nobody has said yet where reading begins, or it could not be read when that was last tried.
    /// Leaders come and go, so once is nothing to speak of.
    pub fn waits_for_leader(&self, tp: &TopicPartition) -> bool {
        self.board.state().partitions.get(tp).is_some_and(|reading| reading.position.is_none() || reading.unread.is_some())
    }

    /// Why a partition could not be read when that was last tried.
    pub fn trouble(&self, tp: &TopicPartition) -> Option<ClientError> {
        Some(self.board.state().partitions.get(tp)?.unread.as_ref()?.1.again())
    }

    /// Shows transaction markers as records, too.
    pub fn show_control(&mut self, shown: bool) {
        self.board.state().control_shown = shown;
    }

    /// For who keeps something of every partition, and pauses those of which it has enough. From now on fetches ask each for no more than
    /// `share_bytes`, or a batch where those are larger; little is read ahead; and while a partition is paused no fetch waits at the broker, for
    /// the partition would wait behind it when it is resumed. A poll ends early once such a partition has been heard of again, for what
    /// [`Consumer::is_behind`] says may have changed.
    pub fn read_in_turns(&mut self, share_bytes: usize) {
        self.board.state().share_bytes = Some(share_bytes);
    }

    /// Reads exactly these partitions from now on. Fails where one does not exist.
    pub async fn assign(&mut self, partitions: &[(TopicPartition, Position)]) -> Result<(), ClientError> {
        self.check(partitions.iter().map(|(tp, _)| tp)).await?;
        self.board.state().replace(&partitions.iter().cloned().collect());
        self.board.changed.notify_one();
        Ok(())
    }

    /// The same for ranges of offsets, also in partitions that were paused. Nothing is asked for from a range's end on: a fetch at the log's end
    /// waits, and all of that broker with it. Records from there on may still come, with those before.
    pub async fn assign_ranges(&mut self, ranges: &BTreeMap<TopicPartition, Range<Offset>>) -> Result<(), ClientError> {
        self.check(ranges.keys()).await?;
        // Under one lock: the reader could else be at an end before it knows of it.
        let mut state = self.board.state();
        state.replace(&ranges.iter().map(|(tp, range)| (tp.clone(), Position::At(range.start))).collect());
        for (reading, range) in state.partitions.values_mut().zip(ranges.values()) {
            (reading.up_to, reading.paused) = (Some(range.end), false);
        }
        drop(state);
        self.board.changed.notify_one();
        Ok(())
    }

    /// Reads these partitions, too; those that are read already go on where they are. The positions are of the topics that have these names
    /// in `as_of`: one that was made again since is told as [`Event::Remade`]. Fails where one does not exist.
    pub async fn assign_more(&mut self, partitions: &[(TopicPartition, Position)], as_of: &Cluster) -> Result<(), ClientError> {
        self.check(partitions.iter().map(|(tp, _)| tp)).await?;
        let mut state = self.board.state();
        for (tp, position) in partitions {
            if !state.partitions.contains_key(tp) {
                state.add_of(tp, *position, as_of.topic_id(&tp.topic));
            }
        }
        drop(state);
        self.board.changed.notify_one();
        Ok(())
    }

    /// Reads these partitions no more, which were chosen by hand. Where they were is forgotten, and what was read ahead of them does not come.
    pub fn unassign(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.board.state().remove(partitions);
        self.board.changed.notify_one();
    }

    /// Whether they exist and may be chosen by hand.
    async fn check(&self, partitions: impl Iterator<Item = &TopicPartition>) -> Result<(), ClientError> {
        if self.group.is_some() {
            return Err(ClientError::Usage("cannot assign partitions manually: the consumer has subscribed as a group member"));
        }
        for tp in partitions {
            // A copy of its topic for each of thousands would take seconds.
            if self.client.cluster().topics.get(&tp.topic).is_some_and(|topic| topic.partition(tp.partition).is_some()) {
                continue;
            }
            let topic = self.client.topic(&tp.topic, false).await?;
            if topic.partition(tp.partition).is_none() {
                return Err(ClientError::UnknownPartition { tp: tp.clone(), partitions_count: topic.partitions.len() });
            }
        }
        Ok(())
    }

    /// Joins the group of `group.id` to read these topics. What we get comes as [`Event::Assigned`]. Once per consumer.
    pub async fn subscribe(&mut self, topics: &[TopicName]) -> Result<(), ClientError> {
        self.join(Wanted::Topics(topics.iter().cloned().collect()))
    }

    /// Joins the group to read every topic whose whole name fits, also those that come later.
    pub async fn subscribe_pattern(&mut self, pattern: regex::Regex) -> Result<(), ClientError> {
        self.join(Wanted::whole(&pattern)?)
    }

    fn join(&mut self, wanted: Wanted) -> Result<(), ClientError> {
        let group = self.board.config.group_id.clone().ok_or(ClientError::Usage("cannot subscribe: group.id is not set"))?;
        if self.group.is_some() || !self.board.state().partitions.is_empty() {
            return Err(ClientError::Usage("cannot subscribe: the consumer already has a subscription or assigned partitions"));
        }
        let (client, board) = (self.client.clone(), Arc::clone(&self.board));
        let task = match self.board.config.group_protocol {
            GroupProtocol::Classic => tokio::spawn(Group::new(client, board, group, wanted).run()),
            GroupProtocol::Consumer => tokio::spawn(Member::new(client, board, group, wanted).run()),
        };
        self.group = Some(task.abort_handle());
        Ok(())
    }

    /// The next thing that happens within `wait`; `None` where nothing does. It may be dropped while it waits.
    pub async fn poll(&mut self, wait: Duration) -> Result<Option<Event>, ClientError> {
        self.board.deal();
        let until = Instant::now() + wait.min(super::config::DURATION_MAX);
        loop {
            if let Some(event) = self.board.take() {
                return Ok(Some(event));
            }
            if let Some(error) = &self.board.state().fatal {
                return Err(error.again());
            }
            if std::mem::take(&mut self.board.state().has_heard) {
                return Ok(None);
            }
            // A permit of `notify_one` is kept, so nothing that arrives between the look above and here is missed. Who waits longer than a
            // member may be away is there all the same.
            let look_at = until.min(Instant::now() + self.board.config.poll_interval_max / 2);
            if tokio::time::timeout_at(look_at.into(), self.board.arrived.notified()).await.is_err() {
                self.board.deal();
                if until <= Instant::now() {
                    return Ok(self.board.take());
                }
            }
        }
    }

    /// Counts as a poll for `max.poll.interval.ms`, for a caller that gets on with what it has. Does nothing once that time is over.
    pub fn keep_alive(&self) {
        let mut state = self.board.state();
        if !self.board.is_away(&state) {
            state.last_poll = Instant::now();
        }
    }

    /// Whether an event waits that takes this partition away. What is left of its records may be dropped then: it comes again, to whoever
    /// gets it, from where it was committed.
    pub fn is_losing(&self, tp: &TopicPartition) -> bool {
        self.board.state().is_losing(tp)
    }

    /// Reads on from elsewhere; what was read ahead of that partition is forgotten.
    pub fn seek(&mut self, tp: &TopicPartition, position: Position) -> Result<(), ClientError> {
        let mut state = self.board.state();
        if !state.partitions.contains_key(tp) {
            return Err(ClientError::Usage("cannot seek: the partition is not assigned to this consumer"));
        }
        state.add(tp, position);
        state.drop_stale();
        drop(state);
        self.board.changed.notify_one();
        Ok(())
    }

    /// Stops reading a partition for a while. What was read ahead still comes.
    pub fn pause(&mut self, tp: &TopicPartition) {
        if let Some(reading) = self.board.state().partitions.get_mut(tp) {
            (reading.paused, reading.is_unheard) = (true, true);
        }
    }

    /// Reads a paused partition again.
    pub fn resume(&mut self, tp: &TopicPartition) {
        let mut state = self.board.state();
        let was_paused = state.partitions.get_mut(tp).is_some_and(|reading| std::mem::take(&mut reading.paused));
        state.has_resumed |= was_paused;
        drop(state);
        self.board.changed.notify_one();
    }

    /// What is being read.
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.board.state().partitions.keys().cloned().collect()
    }

    /// The offset after the last [`Event::Records`] of a partition, or where reading begins, once that is known.
    pub fn position(&self, tp: &TopicPartition) -> Option<Offset> {
        self.board.state().partitions.get(tp).and_then(|reading| reading.position)
    }

    /// The leader epoch of the record before `position`, if that was read lately: what to commit beside it.
    pub fn epoch_before(&self, tp: &TopicPartition, position: Offset) -> Option<LeaderEpoch> {
        self.board.state().partitions.get(tp)?.epochs.before(position)
    }

    /// Of which topic, of all that had the name, the caller's position in a partition is; `None` where brokers have no ids.
    pub fn topic_id(&self, tp: &TopicPartition) -> Option<TopicId> {
        let cluster = self.client.cluster();
        self.board.state().topic_ids([tp].into_iter(), &cluster).into_values().next()
    }

    /// What the group has committed. Waits for transactions that are about to move it.
    pub async fn committed(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        self.client.stable_offsets(self.group_id()?, partitions).await
    }

    /// Commits for the group: the offset after the last record that is done. Waits for the coordinator's answer, and fails with the first
    /// partition that it refuses. A member that the group has put out has nothing to say until it is back: [`ErrorCode::UnknownMemberId`].
    pub async fn commit(&self, offsets: &[(TopicPartition, CommittedOffset)]) -> Result<(), ClientError> {
        self.commit_each(offsets).await?.into_iter().try_for_each(|(_, done)| done)
    }

    /// The same with what became of each partition: one whose topic is gone does not hide that the others are committed. The answer can be
    /// waited for beside the reading.
    pub fn commit_each(
        &self,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> impl Future<Output = Result<CommittedEach, ClientError>> + Send + use<> {
        let (client, board, joined) = (self.client.clone(), Arc::clone(&self.board), self.group.is_some());
        let cluster = client.cluster();
        let ids = self.board.state().topic_ids(offsets.iter().map(|(tp, _)| tp), &cluster);
        // Brokers before OffsetCommit 10 would take these for positions in the new topic.
        let (void, offsets): (Vec<_>, Vec<_>) =
            offsets.iter().cloned().partition(|(tp, _)| cluster.is_remade(&tp.topic, ids.get(tp).copied()));
        let refused =
            |(tp, _): (TopicPartition, _)| (tp.clone(), Err(ClientError::broker(tp.to_string(), ErrorCode::UnknownTopicId, None)));
        let void: CommittedEach = void.into_iter().map(refused).collect();
        async move {
            if offsets.is_empty() {
                return Ok(void);
            }
            loop {
                let moved = board.epoch_moved.notified();
                let membership = speaker(&board, joined)?;
                let each = client.commit_as(group_id(&board)?, &membership, &offsets, &ids, None).await?;
                let is_stale = |error: &ClientError| error.code() == Some(ErrorCode::StaleMemberEpoch);
                let stale = each.iter().any(|(_, done)| done.as_ref().is_err_and(is_stale));
                // The coordinator gave us a new epoch, and its answer is on the way (KIP-848).
                if !stale || tokio::time::timeout(EPOCH_MAX, moved).await.is_err() {
                    return Ok(each.into_iter().chain(void).collect());
                }
            }
        }
    }

    /// Who we are in the group now, for a producer that commits our positions with its transaction
    /// ([`Producer::send_offsets`](super::Producer::send_offsets)). Fails where [`Consumer::commit`] would, as we are nobody there.
    pub fn group_metadata(&self) -> Result<GroupMetadata, ClientError> {
        Ok(GroupMetadata { group: self.group_id()?.to_owned(), membership: speaker(&self.board, self.group.is_some())? })
    }

    /// Where partitions end now, for this consumer's isolation level: what `-e` pins.
    pub async fn end_offsets(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, Offset>, ClientError> {
        let asked: Vec<(TopicPartition, OffsetSpec)> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let each = self.client.admin().list_offsets(&asked, self.board.config.isolation).await?;
        each.into_iter().map(|(tp, listed)| Ok((tp, listed?.offset.unwrap_or_default()))).collect()
    }

    fn group_id(&self) -> Result<&str, ClientError> {
        group_id(&self.board)
    }

    /// The client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Leaves the group and ends the background work. Commit before. Fails where the coordinator does not answer within three seconds: the group
    /// may wait for the member until its session is over then.
    pub async fn close(mut self) -> Result<(), ClientError> {
        if let Some(task) = self.group.take() {
            task.abort();
            let membership = self.board.state_membership();
            match self.board.config.group_protocol {
                GroupProtocol::Classic => group::leave(&self.client, self.group_id()?, &membership, "the consumer is closed").await?,
                GroupProtocol::Consumer => member::leave(&self.client, self.group_id()?, &membership).await?,
            }
        }
        Ok(())
    }
}

fn group_id(board: &Board) -> Result<&str, ClientError> {
    board.config.group_id.as_deref().ok_or(ClientError::Usage("cannot use committed offsets: group.id is not set"))
}

/// Who commits. One that joined and is no member now must not do it from outside: a group that has no members for the moment would take that, and
/// whoever read on meanwhile would be set back.
fn speaker(board: &Board, joined: bool) -> Result<Membership, ClientError> {
    let membership = board.state_membership();
    if joined && membership.generation.is_none() {
        return Err(ClientError::broker(format!("group '{}'", group_id(board)?), ErrorCode::UnknownMemberId, None));
    }
    Ok(membership)
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.reader.abort();
        if let Some(task) = &self.group {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ClientConfig;
    use crate::client::fake::Broker;
    use crate::types::PartitionIndex;
    use crate::wire::api::ApiKey;

    #[tokio::test]
    async fn who_joined_a_group_and_is_no_member_of_it_commits_nothing() {
        let mut config = ClientConfig::new("h:1");
        config.consumer.group_id = Some("g".to_owned());
        let mut consumer = Consumer::new(&Client::new(config));
        assert!(consumer.group_metadata().is_ok(), "who chooses partitions by hand may keep positions in a group");
        let topic = TopicName::new("t").expect("a name");
        consumer.subscribe(std::slice::from_ref(&topic)).await.expect("joins");
        let code = |error: ClientError| error.code();
        assert_eq!(consumer.group_metadata().map_err(code), Err(Some(ErrorCode::UnknownMemberId)));
        let tp = TopicPartition { topic, partition: PartitionIndex::new(0).expect("positive") };
        let committed = consumer.commit(&[(tp, CommittedOffset::at(Offset::ZERO))]).await;
        assert_eq!(committed.map_err(code), Err(Some(ErrorCode::UnknownMemberId)));
    }

    #[tokio::test]
    async fn a_partition_waits_for_its_leader_until_it_is_read() {
        let consumer = Consumer::new(&Client::new(ClientConfig::new("h:1")));
        let tp = TopicPartition { topic: TopicName::new("t").expect("a name"), partition: PartitionIndex::new(0).expect("positive") };
        assert!(!consumer.waits_for_leader(&tp), "it is not ours");
        for (position, failure, waits) in [
            (Position::Earliest, None, true),
            (Position::At(Offset::ZERO), None, false),
            (Position::At(Offset::ZERO), Some(ClientError::NoLeader { tp: tp.clone() }), true),
        ] {
            let mut state = consumer.board.state();
            state.add(&tp, position);
            failure.into_iter().for_each(|why| state.partitions.values_mut().for_each(|reading| reading.failed_now(why.again())));
            drop(state);
            assert_eq!(consumer.waits_for_leader(&tp), waits, "{position:?}");
        }
    }

    #[tokio::test]
    async fn what_a_leader_had_is_still_to_come_while_it_is_away() {
        let consumer = Consumer::new(&Client::new(ClientConfig::new("h:1")));
        let tp = TopicPartition { topic: TopicName::new("t").expect("a name"), partition: PartitionIndex::new(0).expect("positive") };
        for (end, is_behind) in [(None, false), (Offset::new(0), false), (Offset::new(1), true)] {
            let mut state = consumer.board.state();
            state.add(&tp, Position::At(Offset::ZERO));
            for reading in state.partitions.values_mut() {
                reading.end = end;
                reading.failed_now(ClientError::NoLeader { tp: tp.clone() });
            }
            drop(state);
            assert_eq!(consumer.is_behind(&tp), is_behind, "{end:?}");
        }
    }

    #[tokio::test]
    async fn a_member_leaves_at_a_coordinator_that_has_moved() {
        // Each is refused the first time.
        let broker = Broker::start(|api, heard| {
            let is_first = heard.iter().filter(|heard| **heard == api).count() == 1;
            let leaves = matches!(api, ApiKey::LeaveGroup | ApiKey::ConsumerGroupHeartbeat);
            Some(if leaves && is_first { ErrorCode::NotCoordinator } else { ErrorCode::None })
        })
        .await;
        let client = broker.client(|config| config.retry_backoff = Duration::ZERO);
        let membership = Membership { generation: Some(1), member_id: "m".to_owned(), instance_id: None };
        group::leave(&client, "g", &membership, "").await.expect("is told");
        member::leave(&client, "g", &membership).await.expect("is told");
        assert_eq!([ApiKey::LeaveGroup, ApiKey::ConsumerGroupHeartbeat].map(|api| broker.heard(api)), [2, 2]);
    }
}
