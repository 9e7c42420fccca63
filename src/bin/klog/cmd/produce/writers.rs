//! The topics that records go to: found, made where that is asked for, and not waited for with each record where they are missing.
//! It must never know records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use klog::client::{ClientError, ErrorCode, NewTopic, Producer, TopicInfo, TopicWriter};
use klog::types::{TopicName, TopicPartition};

use super::options::{Create, Options};
use crate::exit::{self, Failure};
use crate::output::Talk;
use crate::output::report::count_of;
use crate::session::Session;

/// How long a cluster may take to make a topic by itself.
const MADE_WITHIN: Duration = Duration::from_secs(4);
/// After so long a topic that could not be opened is looked for again: somebody may have made it.
const AGAIN_AFTER: Duration = Duration::from_secs(30);
/// A topic is asked at most so often for a partition that it did not have: each record may name one.
const PARTITIONS_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A question that fails so soon after another one has met the same outage.
const SAME_OUTAGE_WITHIN: Duration = Duration::from_secs(1);
/// No topic is given more partitions unasked: a larger number is more likely from the wrong column, and there is no way back.
const GROWN_MAX: i32 = 1000;

/// Opens topics, and keeps a writer for each that a record named.
pub struct Writers<'a> {
    session: &'a Session,
    create: Option<&'a Create>,
    talk: Talk,
    named: BTreeMap<String, TopicWriter>,
    /// Why others could not be opened, and until when that is taken to hold.
    missing: BTreeMap<String, (Instant, String)>,
    /// Topics that were made for this input, with as many partitions as the cluster gives any, and how many they were given since.
    growing: BTreeMap<TopicName, Option<i32>>,
    /// When topics last turned out not to have a partition.
    too_few_at: BTreeMap<TopicName, Instant>,
    /// When the first and the last of the questions about topics got no answer, of those that came one behind the other.
    unanswered: Option<Range<Instant>>,
    /// Whether a key has chosen its partition: with more of them it would choose another.
    has_hashed: bool,
}

impl<'a> Writers<'a> {
    /// None yet.
    pub fn new(session: &'a Session, options: &'a Options, talk: Talk) -> Writers<'a> {
        Writers {
            session,
            create: options.create.as_ref(),
            talk,
            named: BTreeMap::new(),
            missing: BTreeMap::new(),
            growing: BTreeMap::new(),
            too_few_at: BTreeMap::new(),
            unanswered: None,
            has_hashed: false,
        }
    }

    /// The writer for a topic that a record names. What to do about a missing one is said once.
    pub fn named(&mut self, producer: &Producer, topic: &str) -> Result<&mut TopicWriter, Failure> {
        if !self.named.contains_key(topic) {
            if let Some((_, why)) = self.missing.get(topic).filter(|(until, _)| Instant::now() < *until) {
                return Err(Failure::failed("unknown_topic", why));
            }
            let name = TopicName::new(topic).map_err(|error| exit::explain(&ClientError::from(error).into()))?;
            let found = self.await_topic(&name);
            // An outage may end at any moment. The next question comes soon enough to count as part of it, and does not wait anew.
            let rest = if found.as_ref().is_err_and(ClientError::is_retriable) { SAME_OUTAGE_WITHIN / 2 } else { AGAIN_AFTER };
            let writer = self.open_as(producer, &name, found).map_err(|error| {
                let failure = exit::explain(&error);
                self.missing.insert(topic.to_owned(), (Instant::now() + rest, failure.message.clone()));
                failure
            })?;
            self.named.insert(topic.to_owned(), writer);
        }
        Ok(self.named.get_mut(topic).expect("it was there, or was put there"))
    }

    /// A record that needs news of its topic waits for a broker as long as others do. That time runs once for all of them.
    fn await_topic(&mut self, topic: &TopicName) -> Result<TopicInfo, ClientError> {
        let client = &self.session.client;
        let limit = client.config().producer.delivery_timeout;
        // Nobody knows that brokers were away while nobody asked.
        self.unanswered.take_if(|unanswered| SAME_OUTAGE_WITHIN < unanswered.end.elapsed());
        loop {
            let asked_at = Instant::now();
            let found = self.session.wait(client.topic_now(topic, false));
            let Some(error) = found.as_ref().err().filter(|error| error.is_retriable()) else {
                self.unanswered = None;
                return found;
            };
            let unanswered = self.unanswered.get_or_insert_with(|| {
                self.talk.warn(format!("{error}; retrying topic '{topic}' for up to {} s (delivery.timeout.ms)", limit.as_secs()));
                asked_at..asked_at
            });
            unanswered.end = Instant::now();
            if limit <= unanswered.start.elapsed() {
                return found;
            }
            self.session.wait(async { tokio::time::sleep(client.config().retry_delay()).await });
        }
    }

    /// A topic that is not there is made where `--create` says so, or by the cluster itself. One that makes no topics does not say so: it
    /// goes on not knowing the topic, and that is waited for only so long.
    pub fn open(&mut self, producer: &Producer, topic: &TopicName) -> anyhow::Result<TopicWriter> {
        self.open_as(producer, topic, self.session.wait(self.session.client.topic_now(topic, false)))
    }

    fn open_as(&mut self, producer: &Producer, topic: &TopicName, found: Result<TopicInfo, ClientError>) -> anyhow::Result<TopicWriter> {
        let session = self.session;
        let missing = match found {
            Ok(found) => {
                self.tell_other_than_asked(&found);
                return Ok(session.wait(producer.topic(topic))?);
            }
            Err(error @ ClientError::UnknownTopic { .. }) => error,
            Err(error) => return Err(error.into()),
        };
        if let Some(create) = self.create {
            self.make(topic, create)?;
            return Ok(session.wait(producer.topic(topic))?);
        }
        let asked = session.client.topic(topic, session.client.config().allow_auto_create);
        match session.wait(async { tokio::time::timeout(MADE_WITHIN, asked).await }) {
            Ok(Err(error)) if !error.is_retriable() => Err(error.into()),
            Ok(Ok(_)) => {
                self.made(topic);
                Ok(session.wait(producer.topic(topic))?)
            }
            Ok(Err(_)) | Err(_) => {
                let failure = Failure::failed("unknown_topic", format!("{missing}, and the cluster did not create it automatically"));
                Err(failure.hint("use --create or 'klog topic create'; both report the reason if creation fails").into())
            }
        }
    }

    /// Who gave `--create` numbers would take them for the topic's.
    fn tell_other_than_asked(&self, found: &TopicInfo) {
        let Some(Create { partitions, replicas }) = self.create else { return };
        let partitions_count = found.partitions.len() as u64;
        let replicas_count = found.partitions.first().map_or(0, |first| first.replicas.len() as u64);
        let differs = |asked: Option<i32>, count: u64| asked.is_some_and(|asked| u64::try_from(asked) != Ok(count));
        if differs(*partitions, partitions_count) || differs(replicas.map(i32::from), replicas_count) {
            let partitions = count_of(partitions_count, "partition");
            self.talk.note(format!(
                "topic '{}' already exists with {partitions} and replication factor {replicas_count}; --create does not change it",
                found.name
            ));
        }
    }

    fn make(&mut self, topic: &TopicName, create: &Create) -> anyhow::Result<()> {
        let session = self.session;
        let new = NewTopic { name: topic.to_string(), partitions: create.partitions, replicas: create.replicas, ..NewTopic::default() };
        for (_, outcome) in session.wait(session.client.admin().create_topics(&[new], false))? {
            match outcome {
                // Somebody else was quicker.
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
                outcome => {
                    outcome?;
                }
            }
        }
        session.wait(session.client.topic_made(topic, 1))?;
        self.made(topic);
        Ok(())
    }

    /// It may be a mistyped name.
    fn made(&mut self, topic: &TopicName) {
        self.talk.note(format!("created topic '{topic}'"));
        self.growing.extend(self.create.is_none_or(|create| create.partitions.is_none()).then(|| (topic.clone(), None)));
    }

    /// A record names a partition that the writers of its topic do not have. Returns whether they have it now.
    pub fn find(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        if self.grow(producer, tp) {
            return true;
        }
        if self.too_few_at.get(&tp.topic).is_some_and(|at| at.elapsed() < PARTITIONS_AGAIN_AFTER) {
            return false;
        }
        let has = self.has_grown(producer, tp);
        self.too_few_at.extend((!has).then(|| (tp.topic.clone(), Instant::now())));
        has
    }

    /// Somebody else may have added it.
    fn has_grown(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        // Writers hear of the partitions that there are, also where this one is none of them.
        let found = self.await_topic(&tp.topic).ok().filter(|_| self.session.wait(producer.topic(&tp.topic)).is_ok());
        found.is_some_and(|topic| topic.partition(tp.partition).is_some())
    }

    /// Gives it to a topic that was made for this input.
    fn grow(&mut self, producer: &Producer, tp: &TopicPartition) -> bool {
        let (client, count) = (&self.session.client, tp.partition.get().saturating_add(1));
        if self.has_hashed || GROWN_MAX < count || !self.growing.contains_key(&tp.topic) {
            return false;
        }
        let growing = async {
            client.admin().create_partitions(&tp.topic, count, &[], false).await?;
            client.topic_made(&tp.topic, count.unsigned_abs() as usize).await?;
            producer.topic(&tp.topic).await
        };
        match self.session.wait(growing) {
            Ok(_) => self.growing.insert(tp.topic.clone(), Some(count)).is_some(),
            // Somebody else was quicker.
            Err(error) if error.code() == Some(ErrorCode::InvalidPartitions) && self.has_grown(producer, tp) => true,
            Err(error) => {
                self.talk.warn(format!("cannot add partitions to topic '{}': {error}", tp.topic));
                self.growing.remove(&tp.topic);
                false
            }
        }
    }

    /// A record goes where its key leads.
    pub fn note_hashed(&mut self) {
        self.has_hashed = true;
    }

    /// Says which topics have grown. The input cannot tell of partitions without records behind those.
    pub fn tell_grown(&self) {
        for (topic, count) in self.growing.iter().filter_map(|(topic, count)| Some((topic, (*count)?))) {
            self.talk.note(format!("increased topic '{topic}' to {count} partitions to match the input; set the count with --create=N"));
        }
    }
}
