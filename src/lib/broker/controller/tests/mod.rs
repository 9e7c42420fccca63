//! Runs the scripts in `tests/scripts/controller/`. Each block has a command, `----`, and the
//! expected reply and records.
//!
//! `UPDATE_EXPECT=1` rewrites the expectations with the actual output.

mod elections;
mod sharing;

use std::fmt::Write as _;

use bytes::Bytes;

use super::*;
use crate::config::{BrokerConfig, Settings};
use crate::security::{Acl, AclFilter, Mechanism, Quota, QuotaEntity, QuotaKey, ResourceKind};
use crate::types::script::check_all;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, Uuid};

#[test]
fn scripts() {
    check_all("tests/scripts/controller", run);
}

#[test]
fn repeated_acl_filters_are_limited() {
    let mut harness = Harness { next_index: 1, ..Harness::default() };
    harness.step("acls allow alice * read topic orders");
    let filters = vec![acl_filter(&["topic"]); 2 * crate::types::limits::ACLS_REPEATED_MAX];
    let mut records = Vec::new();
    let results = access::delete_acls(&harness.image, &filters, &mut records);
    assert_eq!(
        (results.len(), results.last(), records.len()),
        (filters.len(), Some(&Err(ControllerError::TooManyMatches)), 1)
    );
}

/// The state of the cluster during one script.
#[derive(Default)]
struct Harness {
    image: ClusterImage,
    id_count: u8,
    next_index: u64,
    coming_count: usize,
    /// `None` until a script says which brokers the controller reaches.
    contacts: Option<Contacts>,
    surveys: Vec<Survey>,
}

fn run(script: &str) -> String {
    let mut harness = Harness { next_index: 1, ..Harness::default() };
    let mut out = String::new();
    for block in script.split_terminator("\n\n") {
        let (head, _) = block.split_once("\n----").unwrap_or((block, ""));
        out += head.trim_end();
        let command =
            head.lines().filter(|line| !line.starts_with("//")).collect::<Vec<_>>().join(" ");
        if !command.is_empty() {
            out += "\n----\n";
            out += &harness.step(&command);
        } else {
            out += "\n";
        }
        out += "\n";
    }
    out.trim_end().to_owned() + "\n"
}

impl Harness {
    fn step(&mut self, line: &str) -> String {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        let validate_only = words.first() == Some(&"validate");
        words.drain(..usize::from(validate_only));
        let mut settings = Settings::new();
        if let Some(at) = words.iter().position(|word| *word == "with") {
            for text in words.drain(at..).skip(1) {
                crate::config::set(&mut settings, text).expect("a setting of the node");
            }
        }
        self.coming_count =
            match words.last().copied().and_then(|word| word.strip_prefix("coming=")) {
                Some(count) => {
                    words.pop();
                    number(count)
                }
                None => 0,
            };
        if words[0] == "list" {
            return self.reassignments();
        }
        if let Some(output) = self.observe(&words) {
            return output;
        }
        let config = {
            let none = Settings::new();
            BrokerConfig::read(&crate::config::Layers {
                node: &none,
                cluster: &none,
                fixed: &settings,
            })
        };
        // `broker` is shorthand for `register` followed by `unfence`.
        let steps = if words[0] == "broker" { vec!["register", "unfence"] } else { vec![words[0]] };
        let mut replies = String::new();
        let mut recorded = String::new();
        for name in steps {
            words[0] = name;
            let decision = self.decide(&words, validate_only, &config, &settings);
            replies += &self.format_reply(&decision.reply);
            for record in &decision.records {
                writeln!(recorded, "> {}", self.record(record)).expect("a string takes all");
                assert_eq!(Record::decode(Bytes::from(record.encode())).as_ref(), Ok(record));
                self.image.apply(record);
            }
        }
        let mut restored = ClusterImage::default();
        for record in &self.image.to_records() {
            restored.apply(record);
        }
        assert_eq!(restored, self.image, "a snapshot rebuilds the image");
        replies + &recorded
    }

    fn decide(
        &mut self,
        words: &[&str],
        validate_only: bool,
        config: &BrokerConfig,
        fixed: &Settings,
    ) -> Decision {
        let mut id_count = self.id_count;
        let mut new_id = || {
            id_count += 1;
            Uuid::from_bytes([id_count; 16])
        };
        let mut cx = DecisionContext {
            config,
            fixed,
            next_index: self.next_index,
            new_id: &mut new_id,
            coming_count: self.coming_count,
            folds_case: false,
        };
        let command =
            self.parse_log_command(words).unwrap_or_else(|| self.parse(words, validate_only));
        let decision = decide_with_contacts(&self.image, &command, &mut cx, &self.contacts());
        self.id_count = id_count;
        self.next_index += u64::from(!decision.records.is_empty());
        decision
    }

    fn reassignments(&self) -> String {
        let lines = self.image.reassignments().map(|(topic, index, partition)| {
            let [replicas, adding, removing] =
                [&partition.replicas, &partition.adding, &partition.removing]
                    .map(|ids| format_ids(ids));
            format!(
                "{}-{index} replicas {replicas} adding {adding} removing {removing}\n",
                topic.name
            )
        });
        lines.collect()
    }

    fn name(&self, id: Uuid) -> String {
        self.image
            .topic_by_id(id)
            .map_or_else(|| format!("#{}", id.to_bytes()[0]), |topic| topic.name.to_string())
    }

    fn record(&self, record: &Record) -> String {
        let text = |value: &Option<String>| {
            value.clone().map_or("default".to_owned(), |value| format!("'{value}'"))
        };
        match Annotation::of_record(record) {
            Some(Annotation::UncleanEpoch(id, index, epoch)) => {
                return format!("{}-{index} unclean epoch {epoch}", self.name(id));
            }
            Some(Annotation::HeldMinIsr(id, held)) => {
                return format!("{} holds {held:?}", self.name(id));
            }
            _ => (),
        }
        match record {
            Record::Cluster { id } => format!("cluster {id}"),
            Record::Broker(broker) => {
                let state = match (broker.fenced, broker.in_controlled_shutdown) {
                    (false, false) => "active",
                    (true, false) => "fenced",
                    (false, true) => "shutting down",
                    (true, true) => "fenced, shutting down",
                };
                format!(
                    "broker {} epoch {} {state} rack {}",
                    broker.id,
                    broker.epoch,
                    broker.rack.as_deref().unwrap_or("none")
                )
            }
            Record::RemoveBroker { id } => format!("no broker {id}"),
            Record::Topic { name, id } => format!("topic {name} #{}", id.to_bytes()[0]),
            Record::Partition { topic, index, partition } => {
                format!("{}-{index} {}", self.name(*topic), format_partition(partition))
            }
            Record::RemoveTopic { id } => {
                format!("no topic {} #{}", self.name(*id), id.to_bytes()[0])
            }
            Record::TopicSetting { topic, name, value } => {
                format!("{} {name} {}", self.name(*topic), text(value))
            }
            Record::Setting { resource, name, value } => {
                format!("{resource:?} {name} {}", text(value))
            }
            Record::ProducerIds { next } => format!("producer ids below {next}"),
            Record::Credential { user, mechanism, credential } => {
                let credential = credential.as_ref().map_or("gone".to_owned(), |credential| {
                    format!("{} iterations", credential.iterations)
                });
                format!("user '{user}' {mechanism} {credential}")
            }
            Record::Quota { entity, key, quota } => {
                format!(
                    "{entity}: {} {}",
                    key.name(),
                    quota.map_or("none".to_owned(), |quota| quota.get().to_string())
                )
            }
            Record::Acl { acl, is_there: exists } => {
                format!("{}{acl}", if *exists { "" } else { "no more: " })
            }
        }
    }
}

fn format_ids(ids: &[BrokerId]) -> String {
    if ids.is_empty() {
        "none".to_owned()
    } else {
        ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Formats a partition. `epoch 1/2` means leader epoch 1 and partition epoch 2.
fn format_partition(partition: &Partition) -> String {
    let leader = partition.leader.map_or("nobody".to_owned(), |id| id.to_string());
    let replicas = format_ids(&partition.replicas);
    let isr = format_ids(&partition.isr);
    let mut out = format!(
        "replicas {replicas} isr {isr} leader {leader} epoch {}/{}",
        partition.leader_epoch, partition.partition_epoch
    );
    let new_partitions = [
        ("elr", &partition.elr),
        ("last", &partition.last_known_elr),
        ("emptied", &partition.emptied),
        ("bare", &partition.bare),
        ("adding", &partition.adding),
        ("removing", &partition.removing),
    ];
    for (name, ids) in new_partitions.iter().filter(|(_, ids)| !ids.is_empty()) {
        write!(out, " {name} {}", format_ids(ids)).expect("a string takes all");
    }
    out + if partition.recovering { " recovering" } else { "" }
}

impl Harness {
    fn format_reply(&self, reply: &Reply) -> String {
        fn lines<K, T>(
            entries: &[(K, Result<T, ControllerError>)],
            key: impl Fn(&K) -> String,
            done: impl Fn(&T) -> String,
        ) -> String {
            let line = |(k, result): &(K, Result<T, ControllerError>)| match result {
                Ok(value) => format!("{}: {}\n", key(k), done(value)),
                Err(error) => format!("{}: refused. {error}\n", key(k)),
            };
            entries.iter().map(line).collect()
        }
        match reply {
            Reply::Registered(Ok(epoch)) => format!("registered, epoch {epoch}\n"),
            Reply::Broker(Ok(())) => "done\n".to_owned(),
            Reply::PartitionsAltered(Ok(results)) => {
                let line = |response: &IsrChangeResult| {
                    let partition = format!("{}-{}", self.name(response.topic), response.index);
                    match &response.outcome {
                        Ok(now) => format!("{partition}: {}\n", format_partition(now)),
                        Err(error) => format!("{partition}: refused. {error}\n"),
                    }
                };
                results.iter().map(line).collect()
            }
            Reply::Registered(Err(error))
            | Reply::Broker(Err(error))
            | Reply::PartitionsAltered(Err(error)) => {
                format!("refused. {error}\n")
            }
            Reply::Reassigned(entries) => lines(
                entries,
                |(topic, n)| format!("{topic}-{n}"),
                |_: &Reassigned| "accepted".to_owned(),
            ),
            Reply::Balanced { moved_count } => format!("{moved_count} moved\n"),
            Reply::Created(entries) => lines(entries, String::clone, |created| {
                format!(
                    "made #{} {} x {}",
                    created.id.to_bytes()[0],
                    created.partitions_count,
                    created.replicas_count
                )
            }),
            Reply::Deleted(entries) => lines(
                entries,
                |key| match key {
                    TopicKey::Name(name) => name.clone(),
                    TopicKey::Id(id) => format!("#{}", id.to_bytes()[0]),
                },
                |deleted| format!("gone {}", deleted.name),
            ),
            Reply::Grown(entries) => {
                lines(entries, String::clone, |grown| format!("has {}", grown.partitions_count))
            }
            Reply::Altered(entries) => lines(
                entries,
                |resource| format!("{resource:?}"),
                |_: &Altered| "changed".to_owned(),
            ),
            Reply::Elected(entries) => lines(
                entries,
                |(topic, n)| format!("{topic}-{n}"),
                |_: &Elected| "elected".to_owned(),
            ),
            Reply::ProducerIds { first } => format!("producer ids from {first}\n"),
            Reply::CredentialsAltered(entries) => {
                let line = |(user, outcome): &(String, Result<(), CredentialError>)| match outcome {
                    Ok(()) => format!("'{user}': done\n"),
                    Err(error) => format!("'{user}': refused. {error}\n"),
                };
                entries.iter().map(line).collect()
            }
            Reply::QuotasAltered | Reply::AclsCreated => "done\n".to_owned(),
            Reply::AclsDeleted(deleted) => deleted
                .iter()
                .flatten()
                .map(|deleted| format!("{} gone\n", deleted.len()))
                .collect(),
        }
    }

    fn parse(&self, words: &[&str], validate_only: bool) -> Command {
        let (verb, rest) = words.split_first().expect("a command");
        match *verb {
            "register" => Command::RegisterBroker(self.registration(rest)),
            "unfence" => Command::UnfenceBroker(self.broker_ref(rest[0])),
            "fence" => Command::FenceBroker(self.broker_ref(rest[0])),
            "shutdown" => Command::BeginShutdown(self.broker_ref(rest[0])),
            "stay" => Command::EndShutdown(self.broker_ref(rest[0])),
            "unregister" => Command::UnregisterBroker { broker: self.broker_ref(rest[0]).broker },
            "isr" => {
                let changes = items(&rest[1..]).map(|words| self.isr_change(words)).collect();
                Command::AlterPartitions { from: self.broker_ref(rest[0]), changes }
            }
            "reassign" => {
                let same_count = rest[0] == "same-count";
                let partitions =
                    items(&rest[usize::from(same_count)..]).map(reassignment).collect();
                Command::Reassign { partitions, replication_may_change: !same_count }
            }
            "balance" => Command::BalanceLeaders,
            "create" => Command::CreateTopics {
                topics: items(rest).map(new_topic).collect(),
                validate_only,
            },
            "demand" => {
                let topics = rest
                    .iter()
                    .map(|name| {
                        NewTopic::on_demand(
                            name,
                            &BrokerConfig {
                                offsets_topic_partitions: 2,
                                ..BrokerConfig::default()
                            },
                        )
                    })
                    .collect();
                Command::CreateTopics { topics, validate_only }
            }
            "delete" | "operator-deletes" => Command::DeleteTopics {
                topics: rest.iter().map(|word| topic_key(word)).collect(),
                by_operator: *verb != "delete",
            },
            "grow" => Command::CreatePartitions {
                topics: items(rest).map(new_partitions).collect(),
                validate_only,
            },
            "alter" | "replace" => {
                let changes = items(rest).map(|words| change(words, *verb == "replace")).collect();
                Command::AlterConfigs { changes, validate_only }
            }
            "elect" => {
                let election =
                    if rest[0] == "unclean" { Election::Unclean } else { Election::Preferred };
                let named =
                    rest[1..].iter().map(|word| word.rsplit_once('-').expect("topic-partition"));
                let named: Vec<_> =
                    named.map(|(topic, partition)| (topic.to_owned(), number(partition))).collect();
                Command::ElectLeaders {
                    election,
                    partitions: Some(named).filter(|named| !named.is_empty()),
                }
            }
            "producer-ids" => Command::AllocateProducerIds,
            verb @ ("credentials" | "credentials-again") => Command::AlterCredentials {
                changes: items(rest).map(credential).collect(),
                is_retry: verb != "credentials",
            },
            "first-user" => Command::CreateFirstUser(items(rest).map(credential).collect()),
            "quotas" => {
                Command::AlterQuotas { changes: items(rest).map(quotas).collect(), validate_only }
            }
            "acls" => Command::CreateAcls(
                items(rest).map(|words| Acl::parse_for_test(&words.join(" "))).collect(),
            ),
            "no-acls" => Command::DeleteAcls(items(rest).map(acl_filter).collect()),
            other => panic!("no such command: {other}"),
        }
    }

    /// Parses `3` (broker 3 with its current epoch) or `3@7` (with epoch 7).
    fn broker_ref(&self, word: &str) -> BrokerRef {
        let (id, epoch) =
            word.split_once('@').map_or((word, None), |(id, epoch)| (id, Some(number(epoch))));
        let broker = BrokerId::new(number(id)).expect("an id");
        let now = || self.image.broker(broker).map_or(0, |broker| broker.epoch.get());
        BrokerRef { broker, epoch: BrokerEpoch::new(epoch.unwrap_or_else(now)).expect("an epoch") }
    }

    /// Parses a registration such as `1 inc=2 clean rack=east`.
    ///
    /// - `clean`: the logs are intact. `empty`: the disk is new. `of=4`: the logs are from broker
    ///   epoch 4.
    /// - `short=t`: partition 0 of topic `t` lacks records.
    /// - `alone`: there is no internal listener. `min=2`: the static `min.insync.replicas`,
    ///   which `min=default` leaves to the replication factor.
    /// - Any other second word is the rack.
    fn registration(&self, words: &[&str]) -> Registration {
        let named = |name: &str| words[1..].iter().find_map(|word| word.strip_prefix(name));
        let broker = BrokerId::new(number(words[0])).expect("an id");
        let rack = named("rack=").or(words
            .get(1)
            .copied()
            .filter(|word| !word.contains('=') && !["alone", "clean", "empty"].contains(word)));
        let first_of = |topic: Option<&str>| {
            vec![(
                topic.and_then(|topic| self.image.topic(topic)).expect("a topic").id,
                PartitionIndex::new(0).expect("a number"),
            )]
        };
        Registration {
            broker,
            incarnation: Uuid::from_bytes([named("inc=").map_or(0, number); 16]),
            logs: match self.image.broker(broker) {
                _ if words.contains(&"empty") => LogCondition::Gone,
                _ if named("short=").is_some() => LogCondition::Short(first_of(named("short="))),
                _ if named("of=").is_some() => LogCondition::Intact(
                    BrokerEpoch::new(named("of=").map_or(0, number)).expect("an epoch"),
                ),
                Some(now) if words.contains(&"clean") => LogCondition::Intact(now.epoch),
                Some(_) | None => LogCondition::Unverified,
            },
            listeners: [].into(),
            advertised: None,
            internal: (!words.contains(&"alone")).then(|| (format!("n{broker}"), 9093)),
            rack: rack.map(str::to_owned),
            min_in_sync: named("min=").map(|min| if min == "default" { 1 } else { number(min) }),
            has_default_min_isr: named("min=") == Some("default"),
        }
    }

    /// Parses `t-0 1,2,3@9 le=4 pe=5`. The leader and partition epochs default to the current ones.
    fn isr_change(&self, words: &[&str]) -> IsrChange {
        let (topic, index) = words[0].rsplit_once('-').expect("topic-partition");
        let index = PartitionIndex::new(number(index)).expect("a number");
        let found = self.image.topic(topic);
        let now = found.and_then(|topic| topic.partition(index)).cloned().unwrap_or_default();
        let named =
            |name: &str| words[2..].iter().find_map(|word| word.strip_prefix(name)).map(number);
        IsrChange {
            topic: found.map_or(Uuid::from_bytes([99; 16]), |topic| topic.id),
            index,
            leader_epoch: named("le=")
                .map_or(now.leader_epoch, |epoch| LeaderEpoch::new(epoch).expect("an epoch")),
            partition_epoch: named("pe=").unwrap_or(now.partition_epoch),
            isr: words[1]
                .split(',')
                .filter(|word| *word != "resigns")
                .map(|word| self.broker_ref(word))
                .collect(),
        }
    }
}

fn reassignment(words: &[&str]) -> Reassignment {
    let (topic, partition) = words[0].rsplit_once('-').expect("topic-partition");
    let replicas = match words[1] {
        "back" => None,
        "nobody" => Some(Vec::new()),
        replicas => Some(ids(replicas)),
    };
    Reassignment { topic: topic.to_owned(), partition: number(partition), replicas }
}

fn items<'a>(words: &'a [&'a str]) -> impl Iterator<Item = &'a [&'a str]> {
    words.split(|word| *word == "&")
}

fn number<N: std::str::FromStr>(text: &str) -> N {
    text.parse().unwrap_or_else(|_| panic!("{text} is no number"))
}

fn topic_key(word: &str) -> TopicKey {
    match word.strip_prefix('#') {
        Some(id) => TopicKey::Id(Uuid::from_bytes([number(id); 16])),
        None => TopicKey::Name(word.replace('~', " ")),
    }
}

fn ids(text: &str) -> Vec<i32> {
    text.split(',').filter(|id| !id.is_empty()).map(number).collect()
}

fn setting(word: &str) -> (String, Option<String>) {
    match word.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.replace('~', " "))),
        None => (word.to_owned(), None),
    }
}

fn new_topic(words: &[&str]) -> NewTopic {
    let (name, rest) = words.split_first().expect("a name");
    let name = if *name == "''" {
        String::new()
    } else {
        name.replace('~', " ").replace("LONG", &"x".repeat(250))
    };
    let mut topic = NewTopic {
        name,
        partitions: None,
        replication: Replication::Default,
        assignments: vec![],
        settings: vec![],
        sending: None,
    };
    for word in rest {
        match word.split_once('=') {
            Some(("partitions", count)) => topic.partitions = Some(number(count)),
            Some(("replicas", count)) => {
                topic.replication = count.strip_prefix('<').map_or_else(
                    || Replication::Exactly(number(count)),
                    |n| Replication::AtMost(number(n)),
                );
            }
            Some(("assign", rows)) => {
                let rows = rows.split(';').map(|row| row.split_once(':').expect("partition:ids"));
                topic.assignments = rows
                    .map(|(n, replicas)| Assignment {
                        partition: number(n),
                        replicas: ids(replicas),
                    })
                    .collect();
            }
            Some(("sending", which)) => {
                let (request, earlier) = which.split_once('.').expect("request.sending");
                let request = Uuid::from_random([number(request); 16]);
                topic.sending =
                    Some(RequestAttempt { request, earlier_count: number(earlier), item: 0 });
            }
            _ => topic.settings.push(setting(word)),
        }
    }
    topic
}

/// Parses `alice 256 4096`. Without the iteration count, the credential is deleted.
fn credential(words: &[&str]) -> CredentialChange {
    let password = words.get(2).map(|iterations| SaltedPassword {
        salt: b"salt".to_vec(),
        salted: b"password".to_vec(),
        iterations: number(iterations),
    });
    let mechanism = Mechanism::of_name(&format!("SCRAM-SHA-{}", words[1]));
    CredentialChange { user: words[0].trim_matches('\'').to_owned(), mechanism, password }
}

/// Parses a resource type and an optional name, such as `topic orders`.
fn acl_filter(words: &[&str]) -> AclFilter {
    AclFilter {
        kind: ResourceKind::of_name(words[0]),
        name: words.get(1).map(|name| (*name).to_owned()),
        ..AclFilter::default()
    }
}

/// Parses `user:alice client-id:* producer_byte_rate=5 request_percentage`. A key without a value
/// is deleted.
fn quotas(words: &[&str]) -> QuotaChange {
    let named = words.iter().filter_map(|word| word.split_once(':'));
    let entity =
        QuotaEntity::read(named.map(|(kind, name)| (kind, Some(name).filter(|name| *name != "*"))))
            .expect("an entity");
    let limit = |word: &&str| {
        let (name, value) = setting(word);
        let key = QuotaKey::of_name(&name).expect("a key");
        (key, value.map(|value| Quota::new(number(&value)).expect("a quota")))
    };
    QuotaChange {
        limits: words.iter().filter(|word| !word.contains(':')).map(limit).collect(),
        entity,
    }
}

fn new_partitions(words: &[&str]) -> NewPartitions {
    let assignments =
        words.get(2).map(|rows| rows.split(';').filter(|row| *row != "none").map(ids).collect());
    NewPartitions { topic: words[0].to_owned(), count: number(words[1]), assignments }
}

fn change(words: &[&str], all: bool) -> ConfigChange {
    let resource = match words[0].split_once(':').unwrap_or((words[0], "")) {
        ("topic", name) => Resource::Topic(name.to_owned()),
        ("broker", id) => Resource::Broker(BrokerId::new(number(id)).expect("an id")),
        ("cluster", _) => Resource::Cluster,
        ("group", name) => Resource::Group(name.to_owned()),
        other => panic!("no such resource: {other:?}"),
    };
    let operation = |word: &&str| {
        let (name, value) = setting(word);
        match name.as_bytes().last() {
            Some(b'+') => (name[..name.len() - 1].to_owned(), Operation::Append(value)),
            Some(b'-') if value.is_some() => {
                (name[..name.len() - 1].to_owned(), Operation::Subtract(value))
            }
            Some(b'-') => (name[..name.len() - 1].to_owned(), Operation::Delete),
            _ => (name, Operation::Set(value)),
        }
    };
    let change = if all {
        ConfigUpdate::All(words[1..].iter().map(|word| setting(word)).collect())
    } else {
        ConfigUpdate::Each(words[1..].iter().map(operation).collect())
    };
    ConfigChange { resource, change }
}
