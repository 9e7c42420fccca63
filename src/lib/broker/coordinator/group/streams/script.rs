//! The streams commands of the script tests, and the text of their results.
//!
//! A task is `SUBTOPOLOGY_PARTITION`, with a leading `s` for a standby task. A topology consists of
//! subtopologies separated by `;`, whose ids count from 0. Each lists `NAME` for a source topic,
//! `<NAME[:PARTITIONS]` and `>NAME` for a repartition topic that it reads and writes, `@NAME` for a
//! changelog topic, and `join` if its inputs are copartitioned.

use std::fmt::Write as _;

use super::super::membership::Entry;
use super::super::script::Words;
use super::task::{Role, Task, from_list, to_list};
use super::{StreamsHeartbeat, StreamsHeartbeatReply, StreamsRecord};
use crate::protocol::api::k88_streams_group_heartbeat::{
    Endpoint, KeyValue, RequestCopartitionGroup, RequestSubtopology, RequestTopology,
    ResponseTopicPartitions, StreamsGroupHeartbeatRequest, TaskIds, TaskOffset, TopicInfo,
};
use crate::protocol::api::k89_streams_group_describe::ResponseGroup;

/// Builds the request of a `stream` command.
pub(in super::super) fn heartbeat(words: &Words<'_>) -> StreamsHeartbeat {
    let member_epoch: i32 = words.at(4).parse().expect("an epoch");
    let joins = member_epoch == 0;
    let holds = words.maybe("holds").or(joins.then_some("-")).map(parse_tasks);
    let offset = |task: Task| TaskOffset {
        subtopology_id: task.subtopology.to_string(),
        partition: task.partition,
        offset: 1,
    };
    let topology = |text: &str| RequestTopology {
        epoch: words.number("version", 0) as i32,
        subtopologies: text.split(';').enumerate().map(subtopology).collect(),
    };
    let tag = |key: &str| vec![KeyValue { key: key.to_owned(), value: "x".to_owned() }];
    let request = StreamsGroupHeartbeatRequest {
        group_id: words.at(2).to_owned(),
        member_id: words.at(3).to_owned(),
        member_epoch,
        endpoint_information_epoch: words.number("seen", 0) as i32,
        instance_id: words.maybe("instance").map(str::to_owned),
        rebalance_timeout_ms: words.number("rebalance", if joins { 60_000 } else { -1 }) as i32,
        topology: words.maybe("topology").map(topology),
        active_tasks: holds.as_ref().map(|tasks| to_list(Role::Active, tasks)),
        standby_tasks: holds.as_ref().map(|tasks| to_list(Role::Standby, tasks)),
        warmup_tasks: holds.as_ref().map(|_| Vec::new()),
        process_id: joins.then(|| words.text("process", words.at(3)).to_owned()),
        user_endpoint: words.maybe("host").map(|host| Endpoint { host: host.to_owned(), port: 80 }),
        client_tags: words.maybe("tag").map(tag),
        task_offsets: words
            .maybe("disk")
            .map(|it| parse_tasks(it).into_iter().map(offset).collect()),
        shutdown_application: words.maybe("shutdown").is_some(),
        ..StreamsGroupHeartbeatRequest::default()
    };
    StreamsHeartbeat { request, client_id: "c".into(), client_host: "/127.0.0.1".into() }
}

fn parse_tasks(text: &str) -> Vec<Task> {
    let task = |(id, partition): (&str, &str)| Task {
        subtopology: id.trim_start_matches('s').into(),
        partition: partition.parse().expect("a partition"),
        role: if id.starts_with('s') { Role::Standby } else { Role::Active },
    };
    text.split(',').filter_map(|one| one.split_once('_')).map(task).collect()
}

fn subtopology((id, text): (usize, &str)) -> RequestSubtopology {
    let info = |text: &str| {
        let (name, count) = text.split_once(':').unwrap_or((text, "0"));
        let partitions = count.parse().expect("a count");
        TopicInfo { name: name.to_owned(), partitions, ..TopicInfo::default() }
    };
    let mut it = RequestSubtopology { subtopology_id: id.to_string(), ..Default::default() };
    for word in text.split(',') {
        match word.split_at(1) {
            ("<", name) => it.repartition_source_topics.push(info(name)),
            (">", name) => it.repartition_sink_topics.push(name.to_owned()),
            ("@", name) => it.state_changelog_topics.push(info(name)),
            ("~", regex) => it.source_topic_regex.push(regex.to_owned()),
            _ if word == "join" => it.copartition_groups.push(RequestCopartitionGroup {
                source_topics: (0..).take(it.source_topics.len()).collect(),
                source_topic_regex: Vec::new(),
                repartition_source_topics: (0..).take(it.repartition_source_topics.len()).collect(),
            }),
            _ => it.source_topics.push(word.to_owned()),
        }
    }
    it
}

fn tasks_text<'a>(tasks: impl IntoIterator<Item = &'a Task>) -> String {
    let text = |task: &Task| {
        let prefix = if task.role == Role::Standby { "s" } else { "" };
        format!("{prefix}{}_{}", task.subtopology, task.partition)
    };
    let texts: Vec<String> = tasks.into_iter().map(text).collect();
    if texts.is_empty() { "nothing".into() } else { texts.join(",") }
}

fn lists_text(active: &[TaskIds], standby: &[TaskIds]) -> String {
    let tasks: Vec<Task> =
        from_list(Role::Active, active).chain(from_list(Role::Standby, standby)).collect();
    tasks_text(&tasks)
}

pub(in super::super) fn reply_text(reply: &StreamsHeartbeatReply) -> String {
    let response = &reply.response;
    let mut text =
        format!("epoch {} next {}", response.member_epoch, response.heartbeat_interval_ms);
    if let (Some(active), Some(standby)) = (&response.active_tasks, &response.standby_tasks) {
        let _ = write!(text, " has {}", lists_text(active, standby));
    }
    for status in response.status.iter().flatten() {
        let _ = write!(text, "\n  status {}: {}", status.status_code, status.status_detail);
    }
    for topic in &reply.topics_to_create {
        let _ = write!(text, "\n  create {}:{}", topic.name, topic.partitions);
    }
    let topics = |topics: &[ResponseTopicPartitions]| -> Vec<String> {
        topics.iter().map(|it| format!("{}{:?}", it.topic, it.partitions)).collect()
    };
    for endpoint in response.partitions_by_user_endpoint.iter().flatten() {
        let _ = write!(
            text,
            "\n  map {}: {} active ({}) standby ({})",
            response.endpoint_information_epoch,
            endpoint.user_endpoint.host,
            topics(&endpoint.active_partitions).join(" "),
            topics(&endpoint.standby_partitions).join(" ")
        );
    }
    text
}

pub(in super::super) fn description_text(group: &ResponseGroup) -> String {
    let mut text = format!(
        "{} epoch {} assigned {}\n",
        group.group_state, group.group_epoch, group.assignment_epoch
    );
    for member in &group.members {
        let (has, target) = (&member.assignment, &member.target_assignment);
        let _ = writeln!(
            text,
            "  {} epoch {} has {} target {}",
            member.member_id,
            member.member_epoch,
            lists_text(&has.active_tasks, &has.standby_tasks),
            lists_text(&target.active_tasks, &target.standby_tasks)
        );
    }
    text
}

pub(in super::super) fn record_text(record: &StreamsRecord) -> String {
    let (key, value) = match record {
        StreamsRecord::Group(it) => ("epoch".into(), it.map(|it| it.epoch.get().to_string())),
        StreamsRecord::Topology(it) => {
            ("topology".into(), it.as_ref().map(|it| it.epoch.to_string()))
        }
        StreamsRecord::Entry(Entry::Targets(it)) => {
            ("targets".into(), it.map(|it| it.epoch.get().to_string()))
        }
        StreamsRecord::Entry(Entry::Member(id, it)) => {
            (format!("{id} process"), it.as_ref().map(|it| it.process.clone()))
        }
        StreamsRecord::Entry(Entry::Target(id, it)) => {
            (format!("{id} target"), it.as_ref().map(tasks_text))
        }
        StreamsRecord::Entry(Entry::Current(id, it)) => {
            (format!("{id} has"), it.as_ref().map(|it| tasks_text(it.assigned.keys())))
        }
    };
    format!("{key} {}", value.as_deref().unwrap_or("-"))
}
