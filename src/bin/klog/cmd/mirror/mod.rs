//! `klog mirror`: topics, their settings, their records and what groups committed, from one cluster to another.
//!
//! What was done is kept in the source: the mirror commits its positions there like any group, with the way from source to target
//! offsets in the commit's metadata. A run that ends early or is killed goes on from the last commit, so a record may come twice, and
//! none is left out.

mod groups;
mod plan;
mod topics;

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{ClientError, Cluster, CommittedOffset, ErrorCode, Isolation, Position, TopicInfo, Topics, try_together};
use klog::types::{Offset, TopicName, TopicPartition};
use serde_json::json;

use super::place::{self, Ends};
use super::relay::note::{Keeper, NOTE_BYTES_MAX, NOTES_KEPT_FOR};
use super::relay::trail::Trail;
use super::relay::{PROPERTIES, Pumped, Relay, Route, TARGET_CUT, TARGET_LOST, refuse_group_of_others, refuse_without_acks, target_lost};
use super::topic;
use crate::advice::word;
use crate::exit::{self, FAILED, Failure, Silent};
use crate::flags::{number, patterns, text, texts};
use crate::output::{self, Talk, Unit};
use crate::report::{count_of, size_of};
use crate::session::{self, Session};
use crate::signals::Stop;

/// How often positions are committed and groups moved.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(5);
/// How long the records of who follows wait for such a commit.
const NOTED_WITHIN: Duration = Duration::from_secs(10);
/// What the names of the groups begin with that hold positions of mirrors, unless they are named otherwise.
const GROUP: &str = "klog-mirror";
/// How often who follows begins anew for one record that the target's settings refuse: its leader may hear of new ones a moment later.
const REFUSALS_MAX: u32 = 3;
/// What to do where the target lacks what it had got.
const FROM_ITS_START: &str = "run the same command again to mirror it from the beginning";

/// Which topics of the source are wanted, as it is now.
type Later<'a> = &'a dyn Fn(&Cluster) -> Vec<TopicInfo>;

type Settled = BTreeMap<TopicPartition, (Offset, Trail)>;

/// What was set for a topic.
type Settings = BTreeMap<String, String>;

/// Copies what there is, or follows.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let place = |flag| session::config_of_side(matches, talk, flag, PROPERTIES);
    let from = Session::open_parallel(place("from")?).context("source cluster")?;
    let to = Session::open_parallel(place("to")?).context("target cluster")?;
    refuse_without_acks(&to)?;
    [&from, &to].into_iter().for_each(Session::prefer_current);
    let (source, target) =
        (from.wait(from.client.metadata(Topics::All))?, to.wait(to.client.metadata(Topics::All)).context("target cluster")?);
    refuse_same(&source, &target)?;
    let topics = chosen(matches, &source, &from.flag())?;
    // Topics that are named may be deleted and come again; otherwise new ones may come, too.
    let open = texts(matches, "topic").is_empty() || matches.get_flag("regex");
    if open {
        topic::tell_unfound(&source, &patterns(&texts(matches, "topic"))?, matches.get_flag("follow"), talk)?;
    }
    let reads = |name: &TopicName| topics.iter().any(|topic| topic.name == *name);
    let is_own = |note: &str| Keeper::of(note) == Some(Keeper::Mirror);
    text(matches, "name").map_or(Ok(()), |name| refuse_group_of_others(&from, ("--name", name), reads, is_own))?;
    // Positions say how far one target is: another one has records of its own, or none.
    let name = || target.id.as_ref().map_or_else(|| GROUP.to_owned(), |id| format!("{GROUP}-{id}"));
    let mirror = Mirror {
        from,
        to,
        name: text(matches, "name").map_or_else(name, str::to_owned),
        target_id: target.id.clone(),
        groups: patterns(&texts(matches, "groups"))?,
        replicas: number(matches, "replicas")?,
        follows: matches.get_flag("follow"),
        settings: RefCell::default(),
        left_settings: RefCell::default(),
        had_records: RefCell::default(),
        refused: RefCell::default(),
        active: RefCell::default(),
        left_behind: RefCell::default(),
        unfitting: RefCell::default(),
        unknown_settings: RefCell::default(),
        lower_defaults: RefCell::default(),
        talk,
    };
    if talk.dry {
        return mirror.show(&topics, &target);
    }
    let topics = mirror.make_all(topics, &target)?;
    let named = |source: &Cluster| topics.iter().filter_map(|topic| source.topics.get(&topic.name)).cloned().collect();
    let later: Later<'_> = &|source| if open { chosen(matches, source, "").unwrap_or_default() } else { named(source) };
    mirror.run(&topics, mirror.follows.then_some(later))
}

/// The id alone does not tell: all clusters of one container image have the same. One cluster would show a topic on both sides.
fn refuse_same(source: &Cluster, target: &Cluster) -> Result<(), Failure> {
    let is_on_both = |topic: &TopicInfo| target.topics.get(&topic.name).is_some_and(|there| there.id == topic.id);
    if source.id.is_some() && source.id == target.id && (source.topics.is_empty() || source.topics.values().any(is_on_both)) {
        return Err(Failure::usage("source and target are the same cluster").hint("use 'klog topic copy' to copy within a cluster"));
    }
    Ok(())
}

/// Topics by name or pattern; all but the brokers' own where none is named. `flag` leads to the source.
fn chosen(matches: &ArgMatches, source: &Cluster, flag: &str) -> anyhow::Result<Vec<TopicInfo>> {
    let named = texts(matches, "topic");
    let found = |fits: &dyn Fn(&TopicInfo) -> bool| source.topics.values().filter(|topic| fits(topic)).cloned().collect::<Vec<_>>();
    let missing = |what: String| Failure::failed("unknown_topic", what).hint(format!("to list topics, run: klog topic list{flag}"));
    if named.is_empty() || matches.get_flag("regex") {
        let patterns = patterns(&named)?;
        let topics = found(&|topic| {
            !topic.internal && (patterns.is_empty() || patterns.iter().any(|(_, pattern)| pattern.is_match(topic.name.as_str())))
        });
        return if topics.is_empty() { Err(missing("no matching topics in the source".to_owned()).into()) } else { Ok(topics) };
    }
    if let Some(name) = named.iter().find(|name| !source.topics.contains_key(**name)) {
        return Err(missing(format!("topic '{name}' does not exist in the source, or you are not authorized to describe it")).into());
    }
    Ok(found(&|topic| named.contains(&topic.name.as_str())))
}

/// Every topic goes to the one of its name, partition by partition.
fn routes(topics: &[TopicInfo]) -> BTreeMap<TopicName, Route> {
    topics.iter().map(|topic| (topic.name.clone(), Route { to: topic.name.clone(), keeps_partitions: true })).collect()
}

/// Whether a broker says that there is no such topic.
fn is_gone(error: &ClientError) -> bool {
    let by_code = matches!(error.code(), Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId));
    // A partition that was there is missing only from another topic of the name.
    by_code || matches!(error, ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. })
}

/// Whether the target would take the record with other settings.
fn is_refusal(error: &anyhow::Error) -> bool {
    use ErrorCode::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
    [MessageTooLarge, RecordListTooLarge, InvalidRecord, InvalidTimestamp].map(ErrorCode::name).contains(&exit::explain(error).code)
}

fn deleted(topic: &TopicName) -> Failure {
    Failure::failed("unknown_topic", format!("topic '{topic}' was deleted in the source while mirroring"))
}

struct Mirror {
    from: Session,
    to: Session,
    /// The group of its positions in the source.
    name: String,
    /// The cluster of which they are true.
    target_id: Option<String>,
    groups: Vec<(String, regex::Regex)>,
    /// Of topics that are made in the target.
    replicas: Option<i16>,
    /// It goes on with what comes.
    follows: bool,
    /// What the source had set for each topic when it was last looked at; the one whose turn it is comes first.
    settings: RefCell<VecDeque<(TopicName, Settings)>>,
    /// The same of topics that were left, where they had any: the next topic of such a name is not to have them.
    left_settings: RefCell<BTreeMap<TopicName, Settings>>,
    /// Whether a topic of the target had records when this run first saw it. It loses none by a setting of the source then.
    had_records: RefCell<BTreeMap<TopicName, bool>>,
    /// What the target does not get, and why.
    refused: RefCell<BTreeMap<Missing, Failure>>,
    /// Groups that stay where they are in the target, which may be too far back; each told once.
    left_behind: RefCell<BTreeSet<String>>,
    /// Groups that have members in the target, each told once.
    active: RefCell<BTreeSet<String>>,
    /// Patterns that no group has matched, each told once.
    unfitting: RefCell<BTreeSet<String>>,
    /// Settings of topics that the target does not have, being of another age than the source.
    unknown_settings: RefCell<BTreeSet<String>>,
    /// Settings by whose defaults the target keeps less than the source, each told once.
    lower_defaults: RefCell<BTreeSet<String>>,
    talk: Talk,
}

/// Something of the source that the target does not get.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Missing {
    Topic(TopicName),
    /// A position of this group.
    Group(String),
}

/// Where partitions are to be read from.
struct Begin {
    positions: Vec<(TopicPartition, Position, Option<Offset>)>,
    /// What earlier runs noted.
    noted: Settled,
    /// The source with the topics of which that is true.
    as_of: Arc<Cluster>,
    /// How many offsets there are to go.
    total: i64,
}

impl Mirror {
    /// One topic or group is not mirrored, or not as it should be. Fails where it is not about this one.
    fn refuse(&self, what: Missing, error: anyhow::Error) -> anyhow::Result<()> {
        if error.downcast_ref().is_some_and(ClientError::is_retriable) {
            return Err(error);
        }
        self.miss(what, exit::explain(&error));
        Ok(())
    }

    /// Who follows tries again and again, and tells it once.
    fn miss(&self, what: Missing, why: Failure) {
        if let Entry::Vacant(place) = self.refused.borrow_mut().entry(what) {
            let failure = place.insert(why);
            if !self.talk.json {
                output::failure(failure);
            } else if self.follows {
                // The object that has it comes at the end, which may be months away.
                self.talk.warn(&failure.message);
            }
        }
    }

    /// A topic was deleted in the source between two questions about it. Who follows outlives that; otherwise it is missing in the target.
    fn lose(&self, topic: &TopicName) -> anyhow::Result<()> {
        if self.follows {
            self.talk.note(format!("deleted in the source: {topic}"));
            return Ok(());
        }
        self.refuse(Missing::Topic(topic.clone()), deleted(topic).into())
    }

    /// Where to go on in these topics, but for the partitions that are read already.
    fn begin(&self, topics: &[TopicInfo], read: &BTreeSet<TopicPartition>) -> anyhow::Result<Begin> {
        let follow = self.follows;
        let mut tps = Vec::new();
        let mut gone = BTreeSet::new();
        let ask = async |topic: &TopicInfo| match place::ask_partitions(&self.from, topic.name.as_str(), None).await {
            Err(error) if is_gone(&error) => Ok(None),
            found => found.map(Some),
        };
        for (topic, found) in topics.iter().zip(self.from.wait(try_together(topics.iter().map(ask)))?) {
            match found {
                None => drop(gone.insert(topic.name.clone())),
                // Those that were added since are not in the target yet.
                Some(found) => tps.extend(found.into_iter().filter(|tp| topic.partition(tp.partition).is_some())),
            }
        }
        tps.retain(|tp| !read.contains(tp));
        let mut target = Ends::read(&self.to, &tps)?;
        let as_of = self.from.client.cluster();
        let mut noted = self.noted(&tps, &as_of, &mut target)?;
        let isolation: Isolation = self.from.client.config().consumer.isolation;
        let written = if follow { Ends::default() } else { Ends::read(&self.from, &tps)? };
        let mut ends = Ends::read_as(&self.from, &tps, isolation)?;
        ends.tell_held_back(written.lasts(), "copied", self.talk);
        let mut positions = Vec::new();
        for (tp, error) in std::mem::take(&mut ends.failed) {
            if is_gone(&error) {
                gone.insert(tp.topic);
            } else if follow && error.is_retriable() {
                // Who follows waits for a partition that loses its leader later, too.
                self.talk.warn(format!("{error}; mirroring of this partition starts when its leader is available"));
                let earlier = noted.get(&tp).filter(|(_, trail)| *trail != Trail::default());
                positions.push((tp, earlier.map_or(Position::Earliest, |(at, trail)| Position::resumed(*at, trail.epoch)), None));
            } else {
                return Err(error.into());
            }
        }
        gone.iter().try_for_each(|topic| self.lose(topic))?;
        self.tell_seams(&tps, &noted, &ends, &target);
        let mut total = 0;
        for tp in &tps {
            let Some((start, end)) = ends.of(tp) else { continue };
            let (at, epoch) = noted.get(tp).filter(|(at, _)| start <= *at).map_or((start, None), |(at, trail)| (end.min(*at), trail.epoch));
            total += (end - at).get();
            if follow || at < end {
                positions.push((tp.clone(), Position::resumed(at, epoch), (!follow).then_some(end)));
            } else if noted.get(tp).is_none_or(|(_, trail)| *trail == Trail::default()) {
                // It has no records, but groups have positions in it, and the next run is to tell what it has missed.
                let mut trail = Trail::default();
                (trail.topic, trail.target) = (as_of.topic_id(&tp.topic), self.to.client.cluster().topic_id(&tp.topic));
                noted.insert(tp.clone(), (at, trail));
            }
        }
        Ok(Begin { positions, noted, as_of, total })
    }

    /// Says where what is to be mirrored of these partitions does not go on from what the target has: it may come twice, or with a gap.
    fn tell_seams(&self, tps: &[TopicPartition], noted: &Settled, source: &Ends, target: &Ends) {
        let mut added = BTreeSet::new();
        for tp in tps {
            let Some((start, end)) = source.of(tp) else { continue };
            let is_first = noted.get(tp).is_none_or(|(_, trail)| trail.source_end().is_none());
            if start < end && is_first && target.of(tp).is_some_and(|(start, end)| start < end) {
                added.insert(tp.topic.as_str());
            }
            // Of a target that was just made the source's start is noted as 0, wherever it lies.
            if let Some((at, _)) = noted.get(tp).filter(|(_, trail)| *trail != Trail::default()) {
                place::tell_skipped(self.talk, tp, *at..start, None);
                if end < *at && !self.follows {
                    let later = "new records at those offsets are mirrored with --follow, or once the log grows past that offset";
                    self.talk.warn(format!("{tp} was truncated in the source after being mirrored up to offset {at}; {later}"));
                }
            }
        }
        if !added.is_empty() {
            let names = added.into_iter().collect::<Vec<_>>().join(", ");
            self.talk.note(format!("appending all source records to target topics that are not empty: {names}"));
        }
    }

    /// What earlier runs noted of these partitions, as far as it is true of the topics that have their names now, on both sides.
    fn noted(&self, tps: &[TopicPartition], from: &Cluster, target: &mut Ends) -> anyhow::Result<Settled> {
        let committed = self.from.wait(self.from.client.admin().group_offsets(&self.name, Some(tps)))?;
        let mut noted: Settled = committed.into_iter().map(|(tp, at)| (tp, (at.offset, Trail::decode(&at.metadata)))).collect();
        // Somebody may have moved them back.
        noted.values_mut().for_each(|(at, trail)| trail.rewind(*at));
        let to = self.to.client.cluster();
        noted.retain(|tp, (_, trail)| !from.is_remade(&tp.topic, trail.topic));
        let of_others: Settled = noted.extract_if(.., |tp, (_, trail)| to.is_remade(&tp.topic, trail.target)).collect();
        if let Some(tp) = of_others.keys().find(|tp| target.of(tp).is_some_and(|(start, end)| start < end)) {
            self.talk.warn(format!(
                "target topic '{}' is not the one that mirror '{}' last wrote to: it was recreated, or this is another cluster \
                 with the same id, which needs its own --name",
                tp.topic, self.name
            ));
        }
        // Not all brokers have ids: a target that ends before what earlier runs brought there is another topic, too.
        noted.retain(|tp, (_, trail)| target.of(tp).is_none_or(|(_, end)| trail.end_min() <= end));
        match target.failed.drain(..).find(|(tp, _)| noted.get(tp).is_some_and(|(_, trail)| trail.target.is_none())) {
            Some((tp, error)) => Err(error).with_context(|| format!("cannot get the end offset of {tp} in the target")),
            None => Ok(noted),
        }
    }

    /// Topics that were made, and partitions that were added, since it began are taken in, but for those of `left`.
    fn take_in(&self, relay: &mut Relay<'_>, later: Later<'_>, left: &BTreeSet<TopicName>) -> anyhow::Result<()> {
        self.change_settings(&std::mem::take(&mut relay.remade))?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let read = relay.partitions();
        let is_new = |topic: &TopicInfo| {
            !left.contains(&topic.name) && topic.partitions.iter().any(|partition| !read.contains(&topic.tp(partition)))
        };
        let topics: Vec<TopicInfo> = later(&source).into_iter().filter(is_new).collect();
        if topics.is_empty() {
            return Ok(());
        }
        let topics = self.make_all(topics, &*self.target(&source)?)?;
        if topics.is_empty() {
            return Ok(());
        }
        relay.lead(&routes(&topics))?;
        let begin = self.begin(&topics, &read)?;
        match relay.read(&begin.positions, &begin.noted, &begin.as_of) {
            // One of them has changed meanwhile: the next checkpoint looks again.
            Err(error) if is_gone(&error) => return Ok(()),
            read => read?,
        }
        let names: BTreeSet<&str> = begin.positions.iter().map(|(tp, ..)| tp.topic.as_str()).collect();
        if !names.is_empty() {
            self.talk.note(format!("new in the source: {}", names.into_iter().collect::<Vec<_>>().join(", ")));
        }
        Ok(())
    }

    /// The target as it is now, beside this source.
    fn target(&self, source: &Cluster) -> anyhow::Result<Arc<Cluster>> {
        let target = self.to.wait(self.to.client.metadata(Topics::All))?;
        if target.id != self.target_id {
            // Positions would be noted for the one before, and the next run would copy everything again.
            return Err(Failure::failed("other_cluster", "the target was replaced by a different cluster").hint(FROM_ITS_START).into());
        }
        refuse_same(source, &target)?;
        Ok(target)
    }

    fn relay(&self, topics: &[TopicInfo], begin: &Begin) -> anyhow::Result<Relay<'_>> {
        let mut relay = Relay::new(&self.from, &self.to, None, self.talk)?;
        relay.lead(&routes(topics))?;
        relay.read(&begin.positions, &begin.noted, &begin.as_of)?;
        Ok(relay)
    }

    /// Goes on after a refusal, where there is hope: the record may have come before the setting that let it into the source was looked at.
    fn outlive(
        &self,
        error: &anyhow::Error,
        failed: &mut Relay<'_>,
        later: Later<'_>,
        refusals: &mut BTreeMap<Option<(TopicPartition, u64)>, u32>,
    ) -> Option<(Relay<'_>, Settled)> {
        // Without idempotence each try repeats records, so all are counted together.
        let record = Some(failed.unstored()?).filter(|_| self.to.client.config().producer.is_idempotent());
        let count = Some(refusals.entry(record).or_default()).filter(|count| is_refusal(error) && **count < REFUSALS_MAX)?;
        match *count {
            0 => self.talk.note(format!("{error:#}; retrying with the source's current topic configs")),
            _ => self.from.wait(async { tokio::time::sleep(place::ASIDE_MAX * *count).await }),
        }
        *count += 1;
        self.anew(failed, later).inspect_err(|error| self.talk.explain(format!("{error:#}"))).ok()
    }

    /// Does what the next run would.
    fn anew(&self, failed: &mut Relay<'_>, later: Later<'_>) -> anyhow::Result<(Relay<'_>, Settled)> {
        let salvaged = failed.salvage();
        self.commit(&salvaged)?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let topics = self.make_all(later(&source), &*self.target(&source)?)?;
        anyhow::ensure!(!topics.is_empty(), "no topics left to mirror");
        let mut begin = self.begin(&topics, &BTreeSet::new())?;
        // A commit has room for the last steps of a trail alone, and groups that lag need the earlier ones.
        for (tp, whole) in salvaged {
            if let Some(noted) = begin.noted.get_mut(&tp).filter(|noted| noted.0 == whole.0) {
                *noted = whole;
            }
        }
        Ok((self.relay(&topics, &begin)?.counting_on(failed), begin.noted))
    }

    /// `later` says which topics of a source are wanted, where it goes on for ever.
    fn run(&self, topics: &[TopicInfo], later: Option<Later<'_>>) -> anyhow::Result<()> {
        let follow = later.is_some();
        let begin = self.begin(topics, &BTreeSet::new())?;
        let mut stop = Stop::install(self.talk)?;
        let mut relay = self.relay(topics, &begin)?;
        let began = Instant::now();
        let mut progress = self.talk.progress("mirrored", (!follow).then_some(u64::try_from(begin.total)?), Unit::Records);
        let mut settled = begin.noted;
        let (mut moved, mut is_behind, mut refusals) = (BTreeSet::new(), false, BTreeMap::new());
        let pumped = loop {
            let pumped = relay.pump(&mut stop, Some(Instant::now() + CHECKPOINT_EVERY), |stored| progress.set(stored));
            let pumped = pumped.and_then(|pumped| relay.settle().map(|now| settled.extend(now)).map(|()| pumped));
            if let (Err(error), Some(later), false) = (&pumped, later, stop.asked())
                && let Some(anew) = self.outlive(error, &mut relay, later, &mut refusals)
            {
                (relay, settled) = anew;
                continue;
            }
            let pumped = pumped.map_err(|error| self.give_up(&mut relay, error, &stop))?;
            refusals.clear();
            let checked = self.checkpoint(&mut relay, &mut settled, &mut moved, later.filter(|_| pumped == Pumped::Time));
            match checked {
                // Records go on for as long as they can, and the next checkpoint makes up for this one.
                Err(error) if pumped == Pumped::Time && error.downcast_ref().is_some_and(ClientError::is_retriable) => {
                    if !std::mem::replace(&mut is_behind, true) {
                        self.talk.warn(format!("{error:#}; retrying"));
                    }
                }
                checked => is_behind = checked.map(|()| false)?,
            }
            if pumped != Pumped::Time {
                break pumped;
            }
        };
        progress.clear();
        // Who follows ends no other way.
        let cut = (pumped == Pumped::Stopped && !follow).then(|| {
            let failure = Failure::interrupted("interrupted before the end of the source: the mirror is incomplete");
            failure.hint("run the same command again to resume")
        });
        self.done(relay.stored(), relay.bytes, moved.len(), began.elapsed().as_secs_f64(), cut.as_ref())?;
        if cut.is_none() && self.refused.borrow().is_empty() { Ok(()) } else { Err(Silent(FAILED).into()) }
    }

    /// Notes how far it came, or each try to get past the failure would store again what came since the last commit.
    fn give_up(&self, relay: &mut Relay<'_>, error: anyhow::Error, stop: &Stop) -> anyhow::Error {
        let (salvaged, failure) = (relay.salvage(), exit::explain(&error));
        let mut noted = self.commit(&salvaged);
        if failure.code != TARGET_CUT {
            return if failure.code == TARGET_LOST { failure.hint(FROM_ITS_START).into() } else { error };
        }
        // Nothing but this note tells the next run of the loss.
        let is_worth_a_try = |noted: &anyhow::Result<_>| {
            self.follows && !stop.asked() && noted.as_ref().is_err_and(|error| error.downcast_ref().is_some_and(ClientError::is_retriable))
        };
        if is_worth_a_try(&noted) {
            self.talk.warn(format!("{failure}; waiting for the source cluster to checkpoint the loss"));
        }
        while is_worth_a_try(&noted) {
            self.from.wait(async { tokio::time::sleep(place::ASIDE_MAX).await });
            noted = self.commit(&salvaged);
        }
        match noted {
            Ok(_) => failure.hint(FROM_ITS_START).into(),
            Err(error) => {
                let reset = format!("klog group reset{} {} -t TOPIC:PARTITION --to earliest", self.from.flag(), word(&self.name));
                failure
                    .hint(format!("cannot checkpoint the loss ({error:#}); the next run skips the lost records unless you run: {reset}"))
                    .into()
            }
        }
    }

    /// Notes what is settled, lets go of topics that are gone, moves groups and, with `later`, takes new topics in.
    fn checkpoint(
        &self,
        relay: &mut Relay<'_>,
        settled: &mut Settled,
        moved: &mut BTreeSet<String>,
        later: Option<Later<'_>>,
    ) -> anyhow::Result<()> {
        const DELETED: &str = "deleted in the source";
        const LOST: &str = "deleted or recreated in the target, mirroring again from the beginning";
        let lost = |topic: &TopicName| target_lost(topic).hint(FROM_ITS_START);
        relay.forget_left();
        relay.look_at_targets(place::ASIDE_MAX);
        let gone = relay.take_gone();
        let before = relay.partitions();
        self.leave(relay, settled, &gone, DELETED, deleted)?;
        self.leave(relay, settled, &relay.with_lost_target(), LOST, lost)?;
        let gone = if later.is_some() { self.commit_on_the_way(settled) } else { self.commit(settled) }?;
        self.leave(relay, settled, &gone, DELETED, deleted)?;
        let groups = self.move_groups(settled, moved);
        // These wait for the next time: another broker may still show what was deleted a moment ago.
        let left: BTreeSet<TopicName> = (&before - &relay.partitions()).into_iter().map(|tp| tp.topic).collect();
        let taken_in = later.map_or(Ok(()), |later| self.take_in(relay, later, &left));
        // That may have made the target of a topic that has grown: nothing is to get there before its first records.
        self.leave(relay, settled, &relay.with_lost_target(), LOST, lost)?;
        taken_in.and(groups)
    }

    /// Who follows reads these topics no more, until they are taken in again, and says `why`; others fail.
    fn leave(
        &self,
        relay: &mut Relay<'_>,
        settled: &mut Settled,
        topics: &BTreeSet<TopicName>,
        why: &str,
        failure: impl Fn(&TopicName) -> Failure,
    ) -> Result<(), Failure> {
        let Some(first) = topics.first() else { return Ok(()) };
        let mut left: Settled = settled.extract_if(.., |tp, _| topics.contains(&tp.topic)).collect();
        if !self.follows {
            // The other topics are not to come twice for it.
            drop(self.commit(settled));
            return Err(failure(first));
        }
        relay.leave(topics);
        // One that was made again with fewer partitions is left, too. Those go on from here, so nothing of them is stored meanwhile.
        if let Ok(now) = self.from.wait(self.from.client.metadata(Topics::Named(&Vec::from_iter(topics.iter().cloned())))) {
            left.retain(|tp, (_, trail)| now.topics.get(&tp.topic).is_some_and(|topic| topic.id.is_some() && topic.id == trail.topic));
            relay.write_no_more_of(&now);
            drop(self.commit(&left));
        }
        self.leave_settings(topics);
        self.talk.note(format!("{why}: {}", topics.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ")));
        Ok(())
    }

    fn done(&self, records: u64, bytes: u64, groups: usize, seconds: f64, cut: Option<&Failure>) -> anyhow::Result<()> {
        if self.talk.json {
            let mut object = json!({ "records": records, "bytes": bytes, "groups": groups, "seconds": seconds });
            let refused = self.refused.borrow();
            let errors: Vec<_> = refused.values().chain(cut).map(Failure::json).collect();
            if !errors.is_empty() {
                object["errors"] = errors.into();
            }
            self.talk.object(&object)?;
        } else {
            cut.into_iter().for_each(output::failure);
            self.talk.note(format!(
                "{}, {} and {} in {seconds:.2} s",
                count_of(records, "record"),
                size_of(bytes),
                count_of(groups as u64, "group")
            ));
        }
        Ok(())
    }

    /// Everything before these positions is stored in the target. Gives the topics among them that the source does not have any more.
    fn commit(&self, settled: &Settled) -> anyhow::Result<BTreeSet<TopicName>> {
        self.from.wait(self.commit_together(settled))
    }

    /// The same while records wait.
    fn commit_on_the_way(&self, settled: &Settled) -> anyhow::Result<BTreeSet<TopicName>> {
        let late = |_| {
            let failure = format!("cannot commit the mirror's offsets in the source within {} s", NOTED_WITHIN.as_secs());
            ClientError::broker(&self.name, ErrorCode::RequestTimedOut, Some(failure))
        };
        self.from.wait(async { tokio::time::timeout(NOTED_WITHIN, self.commit_together(settled)).await }).map_err(late)?
    }

    /// The same for who does it beside other commits.
    async fn commit_together(&self, settled: &Settled) -> anyhow::Result<BTreeSet<TopicName>> {
        let offset = |(tp, (at, trail)): (&TopicPartition, &(Offset, Trail))| {
            (tp.clone(), CommittedOffset { metadata: trail.encode(NOTE_BYTES_MAX), ..CommittedOffset::at(*at) })
        };
        let offsets: Vec<(TopicPartition, CommittedOffset)> = settled.iter().map(offset).collect();
        let mut gone = BTreeSet::new();
        if offsets.is_empty() {
            return Ok(gone);
        }
        for (tp, outcome) in self.from.client.admin().commit_group_offsets(&self.name, &offsets, Some(NOTES_KEPT_FOR)).await? {
            match outcome {
                Err(error) if is_gone(&error) => {
                    gone.insert(tp.topic);
                }
                outcome => outcome.with_context(|| format!("cannot commit the mirror's offset for {tp}"))?,
            }
        }
        Ok(gone)
    }
}
