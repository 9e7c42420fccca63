//! Selects the dead letters to send, and checks that each of them can be sent.

use std::collections::{BTreeMap, BTreeSet};

use super::destination::{Destination, admit};
use super::headers::ErrorHeaders;
use super::ledger::{Ledger, OffsetSet};
use super::newer_state::{LetterId, NewerState};
use super::originals::{Contents, Originals};
use super::{
    Redrive, RedriveCount, RedriveParams, at_record, cannot_redrive, index_of, read_records,
    recorded_partition, remove_letters, stale_offset_reason,
};
use crate::client::{
    ClientError, ConsumerRecord, ErrorCode, Fetched, Isolation, NewRecord, TopicInfo,
};
use crate::records::binary_headers::number;
use crate::records::filter::Predicate;
use crate::records::record::{HeaderView, RecordView};
use crate::records::text::{count_of, excerpt};
use crate::tools::copy::named_offset;
use crate::tools::read::source::{Ranges, gap_error};
use crate::tools::read::time_range::{self, TimeFilter};
use crate::tools::write::restored::RestoredTopics;
use crate::tools::write::target::Target;
use crate::tools::{Endpoint, Reporter, ToolError, offsets};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// Once there are this many counts, new errors are counted together.
const COUNTS_MAX: usize = 100;
const OTHER_ERRORS: &[u8] = b"(other errors)";

/// A plan in the making.
struct Planner<'a> {
    plan: Redrive,
    endpoint: Endpoint<'a>,
    reporter: &'a dyn Reporter,
    /// One for each target of the plan that has had a record.
    guards: Vec<Target<'a>>,
    tally: Tally,
}

/// What the plan has found so far.
#[derive(Default)]
struct Tally {
    /// The index of a target, an error, and their number of records.
    counts: Vec<(usize, Vec<u8>, u64)>,
    /// Records whose key maps to a partition other than the recorded one.
    moved_keys: u64,
    without_headers: u64,
    newer_originals: u64,
    /// The number of originals that go to another topic, by their own topic and their target.
    foreign_originals: BTreeMap<(String, TopicName), u64>,
}

impl Redrive {
    /// Reads the range and selects the records that pass `filter`. The filter sees a dead letter
    /// with its error headers, and with the key, the value and the headers of its original if that
    /// has to be fetched. Fails if a selected record cannot be sent.
    pub fn plan(
        endpoint: Endpoint<'_>,
        params: RedriveParams,
        filter: Option<&mut Predicate<'_>>,
        reporter: &dyn Reporter,
    ) -> Result<Redrive, ToolError> {
        let source = endpoint.wait(endpoint.client.refresh_topic(&params.topic, false))?;
        let mut targets = Vec::new();
        if let Some(to) = &params.to {
            targets.push(Destination::find(endpoint, to, &source, &params, reporter)?);
        }

        let store = params.ledger_store();
        let ledger = Ledger::of(&source, store.topic(), &store.peek(endpoint, reporter)?)?;
        let (ranges, gap) = ranges(endpoint, &params, &source, &ledger, reporter)?;
        let by_index: Vec<_> = source
            .partitions
            .iter()
            .map(|partition| ranges.get(&source.tp(partition)).cloned().unwrap_or_default())
            .collect();
        let plan = Redrive {
            counts: Vec::new(),
            already_sent: 0,
            outdated: 0,
            also_read: Vec::new(),
            gap,
            offsets: by_index.clone(),
            selected: vec![OffsetSet::default(); source.partitions.len()],
            newer_state: NewerState::default(),
            restored: RestoredTopics::fetch(endpoint, reporter)?,
            params,
            source,
            targets,
        };

        let mut planner =
            Planner { plan, endpoint, reporter, guards: Vec::new(), tally: Tally::default() };
        let mut originals = Originals::new(endpoint, planner.plan.restored.clone(), reporter);
        let starts = by_index.iter().map(|range| range.start).collect();
        planner.select(ranges, starts, &ledger, &mut originals, filter)?;
        planner.name_topics_read(&originals);
        planner.tally.warn(reporter);
        planner.find_outdated()?;
        Ok(planner.finish())
    }
}

impl Planner<'_> {
    /// Reads `ranges` and selects the records to send. `starts` are their start offsets, by
    /// partition index.
    fn select(
        &mut self,
        ranges: Ranges,
        starts: Vec<Offset>,
        ledger: &Ledger,
        originals: &mut Originals<'_>,
        mut filter: Option<&mut Predicate<'_>>,
    ) -> Result<(), ToolError> {
        let endpoint = self.endpoint;
        let reporter = self.reporter;
        let isolation = endpoint.client.config().consumer.isolation;
        let times = TimeFilter::bounded(self.plan.params.range);
        // The offset after the previous record. A range includes the markers before its record, so
        // that they do not split the set.
        let mut previous_ends = starts;
        read_records(endpoint, ranges, isolation, reporter, &mut |fetched, record| {
            let partition = index_of(fetched.tp());
            let start = std::mem::replace(&mut previous_ends[partition], record.offset.next());
            if !times.contains(record.timestamp.map_or(-1, |time| time.0)) {
                return Ok(());
            }
            let errors = ErrorHeaders::parse(record.headers);
            if !self.plan.params.again && ledger.sent[partition].contains(record.offset) {
                // This record is not sent again, so an error in it must not fail the plan.
                let is_match = match &mut filter {
                    Some(filter) => originals
                        .contents(record, &errors)
                        .and_then(|contents| passes(&mut **filter, fetched, record, &contents))
                        .unwrap_or(false),
                    None => true,
                };
                self.plan.already_sent += u64::from(is_match);
                return Ok(());
            }
            let contents = originals.contents(record, &errors)?;
            if let Some(filter) = &mut filter
                && !passes(&mut **filter, fetched, record, &contents)?
            {
                return Ok(());
            }
            self.check(fetched.tp(), record, &errors, &contents)
                .map_err(|error| at_record(error, fetched.tp(), record.offset))?;
            self.plan.selected[partition].push(start..record.offset.next());
            Ok(())
        })
    }

    /// Checks and counts a selected record.
    fn check(
        &mut self,
        tp: &TopicPartition,
        letter: &ConsumerRecord<'_>,
        errors: &ErrorHeaders<'_>,
        contents: &Contents<'_>,
    ) -> Result<(), ToolError> {
        let restored_end = self.plan.restored.end(tp);
        if letter.offset < restored_end && !self.plan.params.again {
            let message = "it was restored from a backup, which does not say whether it has been \
                           redriven";
            return Err(cannot_redrive(message).hint(format!(
                "send it anyway with --again, or start after the restored records with -p {} -o \
                 {restored_end}",
                tp.partition
            )));
        }
        // A topic with the original's name may be the copy, whose records have another form.
        if let Some(cluster) = errors.cluster
            && self.plan.params.to.is_none()
            && self.endpoint.client.cluster().id.as_deref().map(str::as_bytes) != Some(cluster)
        {
            let message = format!("its original topic is in cluster {}", excerpt(cluster));
            return Err(cannot_redrive(message).hint(
                "redrive it there after 'klog topic copy TOPIC --to CLUSTER --keep-schema-ids', or \
                 choose a topic with --to",
            ));
        }
        let index = match self.plan.target_index(errors) {
            Some(index) => index,
            None => self.add_target(errors)?,
        };
        let target = &self.plan.targets[index];
        let payload = contents.payload(letter)?;
        if index == self.guards.len() {
            self.guards.push(target.target(self.endpoint, &self.plan.params, self.reporter));
        }
        let recorded = recorded_partition(errors, &target.info)?;
        let mut record = payload.to_record(None);
        admit(&mut self.guards[index], &mut record, errors)?;
        // Where other producers put the key.
        let placed = record.partition;
        record.partition = recorded.or(placed);
        let producer = &self.endpoint.client.config().producer;
        if let Some(reason) = target.rejection(&record, letter.batch.compression, producer) {
            let partition = tp.partition;
            let offset = letter.offset;
            let hint = format!(
                "to send the records around it, use -p {partition} with -o :{offset}, and then \
                 with -o {}",
                offset.next()
            );
            return Err(cannot_redrive(reason).hint(hint));
        }

        self.tally.count_contents(letter, errors, contents, &target.info.name);
        let count = target.info.partitions.len();
        let of_key = placed.or_else(|| producer.partitioner.partition_of_key(record.key?, count));
        self.tally.moved_keys += u64::from(
            record.partition.zip(of_key).is_some_and(|(recorded, of_key)| recorded != of_key),
        );
        let count = self.tally.count(index, errors.error());
        if target.is_compacted {
            let id = LetterId { partition: index_of(tp), offset: letter.offset, count };
            let is_stale = stale_offset_reason(letter, errors, &self.plan.restored).is_some();
            let original =
                errors.offset.filter(|_| !is_stale).and_then(number).and_then(Offset::new);
            let state = &mut self.plan.newer_state;
            watch_key(state, id, &target.info, &record, (errors, original), of_key);
        }
        Ok(())
    }

    /// Looks up the topic that the headers name, and returns its index in `targets`.
    fn add_target(&mut self, errors: &ErrorHeaders<'_>) -> Result<usize, ToolError> {
        const HINT: &str =
            "choose a topic with --to, or leave such records out with -o, --grep or --jq";
        let name = errors
            .topic
            .ok_or_else(|| cannot_redrive("no header names its original topic").hint(HINT))?;
        let name = TopicName::new(&String::from_utf8_lossy(name)).map_err(|_| {
            cannot_redrive(format!("its original topic '{}' is not a valid name", excerpt(name)))
                .hint(HINT)
        })?;
        let target = Destination::find(
            self.endpoint,
            &name,
            &self.plan.source,
            &self.plan.params,
            self.reporter,
        )
        .map_err(|error| match error.client_error() {
            None | Some(ClientError::UnknownTopic { .. }) => error.hint(HINT),
            Some(_) => error,
        })?;
        self.plan.targets.push(target);
        Ok(self.plan.targets.len() - 1)
    }

    /// Anyone who can write a dead letter chooses these topics, so the user must see them.
    fn name_topics_read(&mut self, originals: &Originals<'_>) {
        let with_originals = originals.topics();
        for topic in &with_originals {
            self.reporter.info(&format!(
                "reading originals from topic '{topic}', which the dead letters name"
            ));
        }
        let compacted: BTreeSet<&TopicName> =
            self.plan.newer_state.partitions().map(|tp| &tp.topic).collect();
        for topic in &compacted {
            self.reporter
                .info(&format!("reading the compacted target '{topic}' to look for newer state"));
        }
        self.plan.also_read =
            with_originals.union(&compacted).map(|topic| (*topic).clone()).collect();
    }

    /// Counts the records that would replace newer state, and deselects them unless that is
    /// allowed.
    fn find_outdated(&mut self) -> Result<(), ToolError> {
        const UNCHECKED: &str = "cannot check a compacted target for newer state";
        let overwrites = self.plan.params.overwrite;
        let is_denied = |error: &ToolError| {
            error.client_error().and_then(ClientError::code)
                == Some(ErrorCode::TopicAuthorizationFailed)
        };
        let outdated = match self.plan.newer_state.scan(self.endpoint, self.reporter) {
            Ok(outdated) => outdated,
            Err(error) if is_denied(&error) && overwrites => {
                self.reporter.warn(&format!("{UNCHECKED}: {error}"));
                Vec::new()
            }
            Err(error) if is_denied(&error) => {
                return Err(error
                    .context(UNCHECKED)
                    .hint("get 'read' on the target, or send without the check with --overwrite"));
            }
            Err(error) => return Err(error.context(UNCHECKED)),
        };
        self.plan.outdated = outdated.len() as u64;

        let mut by_target: BTreeMap<usize, u64> = BTreeMap::new();
        for id in &outdated {
            let (target, _, records) = &mut self.tally.counts[id.count];
            *by_target.entry(*target).or_default() += 1;
            if !overwrites {
                *records -= 1;
            }
        }

        for (target, records) in by_target {
            let name = &self.plan.targets[target].info.name;
            let action = if overwrites { "sending anyway" } else { "holding back" };
            let records = count_of(records, "record");
            self.reporter.warn(&format!(
                "{records}: the key has a value or a tombstone in '{name}' that may be newer; \
                 {action}"
            ));
        }

        if !overwrites {
            remove_letters(&mut self.plan.selected, &outdated);
        }
        Ok(())
    }

    fn finish(self) -> Redrive {
        let mut plan = self.plan;
        for (target, error, records) in
            self.tally.counts.into_iter().filter(|(_, _, records)| *records > 0)
        {
            plan.counts.push(RedriveCount {
                target: plan.targets[target].info.name.clone(),
                error: excerpt(&error),
                records,
            });
        }
        plan.counts.sort_unstable_by(|a, b| {
            (&a.target, b.records, &a.error).cmp(&(&b.target, a.records, &b.error))
        });
        plan
    }
}

impl Tally {
    /// Counts a record, and returns the index of its count.
    fn count(&mut self, target: usize, error: &[u8]) -> usize {
        let index = match self
            .counts
            .iter()
            .position(|(known, known_error, _)| *known == target && known_error == error)
        {
            Some(index) => index,
            None if self.counts.len() >= COUNTS_MAX && error != OTHER_ERRORS => {
                return self.count(target, OTHER_ERRORS);
            }
            None => {
                self.counts.push((target, error.to_vec(), 0));
                self.counts.len() - 1
            }
        };
        self.counts[index].2 += 1;
        index
    }

    fn count_contents(
        &mut self,
        letter: &ConsumerRecord<'_>,
        errors: &ErrorHeaders<'_>,
        contents: &Contents<'_>,
        target: &TopicName,
    ) {
        match contents {
            Contents::Own | Contents::Missing(_) => {}
            Contents::OwnWithoutHeaders => self.without_headers += 1,
            Contents::Original(original) => {
                self.newer_originals += u64::from(
                    letter.key.or(letter.value).is_none() && original.timestamp > letter.timestamp,
                );
                if let Some(topic) =
                    errors.topic.filter(|topic| *topic != target.as_str().as_bytes())
                {
                    *self
                        .foreign_originals
                        .entry((String::from_utf8_lossy(topic).into_owned(), target.clone()))
                        .or_default() += 1;
                }
            }
        }
    }

    fn warn(&self, reporter: &dyn Reporter) {
        let warnings = [
            (
                self.moved_keys,
                "the key now maps to another partition; using the recorded partition anyway",
            ),
            (
                self.without_headers,
                "the original is unavailable, and a share group does not copy headers; sending \
                 only key and value",
            ),
            (
                self.newer_originals,
                "the original is newer than the dead letter; if its topic was recreated, it is a \
                 different record",
            ),
        ];
        for (count, text) in warnings.into_iter().filter(|(count, _)| *count > 0) {
            reporter.warn(&format!("{}: {text}", count_of(count, "record")));
        }

        for ((topic, target), count) in &self.foreign_originals {
            reporter.warn(&format!(
                "{}: copying the original from topic '{topic}' to '{target}'",
                count_of(*count, "record")
            ));
        }
    }
}

/// Registers a record for a compacted target with each partition that may hold the state of its
/// key. `original` is the offset of its original, if that is known.
fn watch_key(
    state: &mut NewerState,
    id: LetterId,
    target: &TopicInfo,
    record: &NewRecord<'_>,
    (errors, original): (&ErrorHeaders<'_>, Option<Offset>),
    of_key: Option<PartitionIndex>,
) {
    let mut partitions: BTreeSet<PartitionIndex> =
        record.partition.into_iter().chain(of_key).collect();
    if partitions.is_empty() {
        partitions.extend(target.partitions.iter().map(|partition| partition.index));
    }
    for partition in partitions {
        let original = if record.partition == Some(partition) { original } else { None };
        state.add(
            id,
            TopicPartition { topic: target.name.clone(), partition },
            original,
            errors,
            record,
        );
    }
}

/// Fixes the range of every selected partition. Also returns the first gap after a named offset.
fn ranges(
    endpoint: Endpoint<'_>,
    params: &RedriveParams,
    source: &TopicInfo,
    ledger: &Ledger,
    reporter: &dyn Reporter,
) -> Result<(Ranges, Option<ToolError>), ToolError> {
    let mut tps = endpoint.wait(offsets::list_partitions(
        endpoint.client,
        source.name.as_str(),
        params.partitions.as_ref(),
    ))?;
    // The topic may have grown since `source` was fetched.
    tps.retain(|tp| source.partition(tp.partition).is_some());
    let written = endpoint.watermarks(&tps)?.require_all()?;
    for (tp, end) in written.end_offsets() {
        if let Some(sent) = ledger.sent[index_of(&tp)].span().filter(|sent| sent.end > end) {
            let message = format!(
                "{tp} ends at offset {end}, but was redriven up to offset {}: it was truncated or \
                 recreated",
                sent.end
            );
            let hint = format!(
                "new records would be skipped; to forget which were sent, run 'klog topic delete \
                 {}'",
                ledger.topic
            );
            return Err(cannot_redrive(message).hint(hint));
        }
    }

    let stable = endpoint.watermarks_at(&tps, Isolation::ReadCommitted)?.require_all()?;
    stable.warn_open_transactions(written.end_offsets(), "read", reporter);
    let mut ranges =
        endpoint.wait(time_range::resolve(endpoint.client, params.range, &stable, reporter))?;
    if let Some(offsets) = &params.offsets {
        for (tp, range) in &mut ranges {
            let earlier = offsets.get(index_of(tp)).cloned().unwrap_or_default();
            let log_start = stable.of(tp).map_or(range.start, |(start, _)| start);
            range.end = range.end.min(earlier.end);
            range.start = earlier.start.max(log_start).min(range.end);
        }
    }
    let [first, last] = [params.range.from, params.range.to].map(named_offset);
    let gap = tps.iter().find_map(|tp| {
        let (start, _) = written.of(tp)?;
        gap_error(tp, first?..last.map_or(start, |last| last.min(start)))
    });
    Ok((ranges, gap))
}

fn passes(
    filter: &mut Predicate<'_>,
    fetched: &Fetched,
    record: &ConsumerRecord<'_>,
    contents: &Contents<'_>,
) -> Result<bool, ToolError> {
    let Contents::Original(original) = contents else {
        return filter(&RecordView::of(fetched, record, &HeaderView::all(record)));
    };
    let mut headers: Vec<_> = original
        .headers()
        .map(|header| HeaderView { name: header.key, value: header.value })
        .collect();
    headers.extend(HeaderView::all(record));
    filter(&RecordView {
        key: original.key.as_deref(),
        value: original.value.as_deref(),
        ..RecordView::of(fetched, record, &headers)
    })
}
