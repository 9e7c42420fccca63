//! Runs `tests/scripts/share/`. Each command prints its result and the records that it appended.
//! The group is always `g`.
//!
//! After each block, replaying the compacted log must give the coordinator's state.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;
use std::str::FromStr;

use bytes::Bytes;

use super::*;
use crate::config::share::ShareConfig;
use crate::protocol::api::k76_share_group_heartbeat::ShareGroupHeartbeatRequest;
use crate::protocol::api::k78_share_fetch::AcknowledgementBatch;
use crate::protocol::api::k30004_share_state::{PartitionState, StateOperation};
use crate::protocol::share_records::ShareRecord;
use crate::types::script::{check_all, play};
use crate::types::{Tick, TopicId};

#[test]
fn scripts() {
    check_all("tests/scripts/share", |script| {
        let (env, sessions, batches) = Default::default();
        let partition =
            SharePartition::new(&PartitionState { start_offset: 0, ..PartitionState::default() });
        let mut world = World { env, groups: ShareGroups::new(0), partition, sessions, batches };
        play(script, |commands| {
            let output = commands.iter().map(|command| world.run(command)).collect();
            assert_eq!(dump(&world.env.replay()), dump(&world.groups));
            output
        })
    });
}

struct World {
    env: TestEnvironment,
    groups: ShareGroups,
    partition: SharePartition,
    sessions: ShareSessions,
    /// The offsets of each batch in the partition, and whether it is aborted.
    batches: Vec<(Range<i64>, bool)>,
}

#[derive(Default)]
struct TestEnvironment {
    now: Tick,
    config: ShareConfig,
    topics: BTreeMap<String, usize>,
    is_log_broken: bool,
    log: Vec<(Bytes, Option<Bytes>)>,
}

impl World {
    fn run(&mut self, command: &str) -> String {
        let words = Vec::from_iter(command.split(' '));
        let before = self.env.log.len();
        if self.set_up(&words) {
            return String::new();
        }
        let result = self.at_leader(&words).unwrap_or_else(|error| format!("{error:?}"));
        match self.env.log.len() - before {
            0 => format!("{command}: {result}\n"),
            count => format!("{command}: {result} (appended {count})\n"),
        }
    }

    fn set_up(&mut self, words: &[&str]) -> bool {
        match *words {
            ["set", "deliveries", n] => self.env.config.deliveries_max = number(n),
            ["set", "locks", n] => self.env.config.locks_max = number(n),
            ["set", "dead-letters", state] => self.env.config.has_dead_letter_topic = state == "on",
            ["set", "members", n] => self.env.config.members_max = number(n),
            ["set", "log", state] => self.env.is_log_broken = state == "broken",
            ["topic", name, count] => _ = self.env.topics.insert(name.to_owned(), number(count)),
            ["batches", ref all @ ..] => {
                self.batches = all
                    .iter()
                    .map(|one| (range(one.trim_matches('!')), one.ends_with('!')))
                    .collect()
            }
            ["failover"] => self.groups = self.env.replay(),
            _ => return false,
        }
        true
    }

    fn at_leader(&mut self, words: &[&str]) -> Result<String, ShareError> {
        let now = self.env.now;
        let config = self.env.config;
        match *words {
            ["acquire", member, count, ref mode @ ..] => {
                let member = &member.into();
                let is_exact = mode == ["exact"];
                return Ok(self.acquire(&AcquireParams {
                    member,
                    records_max: number(count),
                    is_exact,
                    config: &config,
                }));
            }
            ["ack", member, ref batches @ ..] => {
                let batches: Vec<_> = batches.iter().map(|batch| acknowledgement(batch)).collect();
                validate_acknowledgements(&batches, true)?;
                self.partition.acknowledge(now, &member.into(), &batches, &config)?;
            }
            ["written", end] => {
                self.partition.archive_dead_letters(&self.partition.dead_letters(), number(end))
            }
            ["close", member] => self.partition.release_member(member, &config),
            ["log-start", offset] => self.partition.archive(0..number(offset)),
            ["wait", ms] => {
                self.env.now = now.plus_ms(number(ms));
                self.partition.expire_locks(self.env.now, &config);
            }
            ["session", member, epoch, connection, ref changes @ ..] => {
                let key = SessionKey { group: "g".into(), member: member.into() };
                let named = |sign| {
                    changes
                        .iter()
                        .filter_map(move |change| change.strip_prefix(sign))
                        .flat_map(range)
                        .map(|index| (TopicId::ZERO, index as i32))
                };
                let added = named('+').collect();
                let forgotten = named('-').collect();
                let new = self.sessions.update(
                    &key,
                    SessionUpdate {
                        epoch: number(epoch),
                        connection: number(connection),
                        added,
                        forgotten,
                    },
                    2,
                    &|| 4,
                )?;
                return Ok(format!(
                    "{:?}, {} new",
                    Vec::from_iter(self.sessions.fetch_order(&key).iter().map(|id| id.1)),
                    new.len()
                ));
            }
            ["disconnect", id] => {
                return Ok(format!(
                    "{:?}",
                    Vec::from_iter(
                        self.sessions.disconnect(number(id)).iter().map(|key| &key.member)
                    )
                ));
            }
            _ => return self.at_coordinator(words),
        }
        Ok(show(&self.partition.snapshot()))
    }

    fn at_coordinator(&mut self, words: &[&str]) -> Result<String, ShareError> {
        let World { env, groups, partition, .. } = self;
        let topic_id = topic_id("t");
        let operation = |epoch, state| StateOperation {
            group_id: "g".into(),
            topic_id,
            partition: 0,
            leader_epoch: number(epoch),
            state,
            supports_dead_letters: true,
        };
        match *words {
            ["heartbeat", member, epoch, ref topics @ ..] => {
                let subscribed_topic_names = (!topics.is_empty())
                    .then(|| topics.iter().map(|topic| topic.to_string()).collect());
                let group_id = "g".into();
                let member_id = member.into();
                let member_epoch = number(epoch);
                let request = ShareGroupHeartbeatRequest {
                    group_id,
                    member_id,
                    member_epoch,
                    subscribed_topic_names,
                    rack_id: None,
                };
                let response = groups
                    .heartbeat(env, Heartbeat { request, client_id: "c", client_host: "h" })?;
                let topics =
                    response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
                let topics = topics.map(|topic| {
                    format!(" {}{:?}", char::from(topic.topic_id.to_bytes()[0]), topic.partitions)
                });
                return Ok(format!("epoch {}{}", response.member_epoch, String::from_iter(topics)));
            }
            ["expire-after", ms] => {
                env.now = env.now.plus_ms(number(ms));
                return Ok(format!(
                    "{:?}",
                    Vec::from_iter(groups.expire_members(env).iter().map(|key| &key.member_id))
                ));
            }
            ["load", epoch] => {
                let state =
                    groups.execute(env, operation(epoch, None))?.expect("a load returns the state");
                *partition = SharePartition::new(&PartitionState {
                    start_offset: state.start_offset.max(0),
                    ..state
                });
            }
            ["store", epoch] => {
                _ = groups.execute(env, operation(epoch, Some(partition.snapshot())))?
            }
            ["late-store", epoch, state_epoch, sequence] => {
                let state = PartitionState {
                    state_epoch: number(state_epoch),
                    sequence: number(sequence),
                    ..Default::default()
                };
                groups.execute(env, operation(epoch, Some(state)))?;
            }
            ["alter", offset] => {
                groups.alter_offsets(env, "g", &[((topic_id, 0), number(offset))].into())?
            }
            ["delete-offsets"] => _ = groups.delete_offsets(env, "g", &[topic_id].into())?,
            ["delete-topic"] => groups.delete_topics(env, &|id| id == topic_id)?,
            ["delete-group"] => groups.delete(env, "g")?,
            _ => panic!("unknown command {words:?}"),
        }
        let state = groups
            .get("g")
            .and_then(|group| group.partitions.values().next())
            .map(|stored| &stored.state);
        let end = self.batches.last().map_or(0, |(offsets, _)| offsets.end);
        Ok(state.map_or("no state".into(), |state| {
            format!("state epoch {}, {}, lag {:?}", state.state_epoch, show(state), lag(state, end))
        }))
    }

    fn acquire(&mut self, params: &AcquireParams<'_>) -> String {
        while let Some(plan) = self.partition.plan(params) {
            let rest = &self.batches
                [self.batches.partition_point(|(offsets, _)| offsets.end <= plan.offsets.start)..];
            let Some(read) = rest.get(
                ..rest.partition_point(|(offsets, _)| offsets.start < plan.offsets.end).max(1),
            ) else {
                break;
            };
            let aborted: Vec<_> = read
                .iter()
                .filter(|(_, is_aborted)| *is_aborted)
                .map(|(offsets, _)| offsets.clone())
                .collect();
            let acquired = self.partition.acquire(
                self.env.now,
                params,
                &plan,
                read[0].0.start..read[read.len() - 1].0.end,
                &aborted,
            );
            if !acquired.is_empty() {
                return Vec::from_iter(acquired.iter().map(|r| {
                    format!("{}-{}x{}", r.first_offset, r.last_offset, r.delivery_count)
                }))
                .join(" ");
            }
        }
        "nothing".into()
    }
}

impl TestEnvironment {
    fn replay(&self) -> ShareGroups {
        let mut groups = ShareGroups::new(self.log.len() as i64);
        for (at, (key, value)) in self.log.iter().enumerate() {
            if value.is_some() && self.log[at + 1..].iter().all(|(later, _)| later != key) {
                groups.apply(
                    ShareRecord::decode(key, value.as_ref())
                        .expect("it is valid")
                        .expect("it is a share record"),
                );
            }
        }
        groups.replayed(self.now);
        groups
    }
}

impl Environment for TestEnvironment {
    fn now(&self) -> Tick {
        self.now
    }

    fn config(&self, _: &str) -> ShareConfig {
        self.config
    }

    fn topic(&self, name: &str) -> Option<(TopicId, usize)> {
        Some((topic_id(name), *self.topics.get(name)?))
    }

    fn is_consumer_group(&self, _: &str) -> bool {
        false
    }

    fn append(&mut self, records: &[ShareRecord]) -> Result<(), ShareError> {
        if self.is_log_broken {
            return Err(ShareError::Unavailable);
        }
        self.log.extend(records.iter().map(ShareRecord::encode));
        Ok(())
    }
}

fn dump(groups: &ShareGroups) -> Option<String> {
    let group = groups.get("g")?;
    let members = Vec::from_iter(
        group.members.iter().map(|(id, member)| (id, &member.metadata, &member.assignment)),
    );
    Some(format!("{} {members:?} {:?}", group.epoch, group.partitions))
}

fn show(state: &PartitionState) -> String {
    let ranges = state.ranges.iter().map(|range| match range.delivery_count {
        -1 => format!(", complete to {}", range.end_offset - 1),
        count if range.dead_letter_cause == Cause::Rejected as i8 => {
            format!(", rejected x{count} to {}", range.end_offset - 1)
        }
        count if range.dead_letter_cause != 0 => {
            format!(", exhausted x{count} to {}", range.end_offset - 1)
        }
        count => format!(", x{count} to {}", range.end_offset - 1),
    });
    format!("start {}{}", state.start_offset, String::from_iter(ranges))
}

/// Parses `FIRST-LAST=TYPE,TYPE`.
fn acknowledgement(text: &str) -> AcknowledgementBatch {
    let (offsets, types) = text.split_once('=').expect("offsets and types");
    let kind = |name| {
        ["gap", "accept", "release", "reject", "renew"]
            .iter()
            .position(|known| *known == name)
            .expect("a type") as i8
    };
    let Range { start, end } = range(offsets);
    AcknowledgementBatch {
        first_offset: start,
        last_offset: end - 1,
        acknowledge_types: types.split(',').map(kind).collect(),
    }
}

fn range(text: &str) -> Range<i64> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    number(first)..number::<i64>(last) + 1
}

fn number<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("a number")
}

fn topic_id(name: &str) -> TopicId {
    TopicId::from_bytes([name.as_bytes()[0]; 16])
}
