//! Selects the dead letters to send, and checks that each of them can be sent.

use super::headers::ErrorHeaders;
use super::ledger::{Ledger, OffsetSet};
use super::originals::{Contents, Originals};
use super::{
    Redrive, RedriveCount, RedriveParams, at_record, cannot_redrive, index_of, missing_original, read_records, recorded_partition,
};
use crate::client::{ClientError, ConsumerRecord, Fetched, Isolation, TopicInfo};
use crate::toolkit::format::filter::Predicate;
use crate::toolkit::format::record::{HeaderView, RecordView};
use crate::toolkit::format::text::{count_of, excerpt};
use crate::toolkit::range_reader::Ranges;
use crate::toolkit::time_range::{self, TimeFilter};
use crate::toolkit::{Endpoint, Reporter, ToolError};
use crate::types::{Offset, TopicName};

/// Once there are this many counts, new errors are counted together.
const COUNTS_MAX: usize = 100;
const OTHER_ERRORS: &[u8] = b"(other errors)";

/// What the plan has found so far.
#[derive(Default)]
struct Tally {
    /// The index of a target, an error, and their number of records.
    counts: Vec<(usize, Vec<u8>, u64)>,
    /// Records whose key maps to a partition other than the recorded one.
    moved_keys: u64,
    without_headers: u64,
    newer_originals: u64,
}

impl Redrive {
    /// Reads the range and selects the records that pass `filter`. The filter sees a dead letter with its error headers, and with the key,
    /// the value and the headers of its original if that has to be fetched. Fails if a selected record cannot be sent.
    pub fn plan(
        endpoint: Endpoint<'_>,
        params: RedriveParams,
        mut filter: Option<&mut Predicate<'_>>,
        reporter: &dyn Reporter,
    ) -> Result<Redrive, ToolError> {
        let source = endpoint.wait(endpoint.client.refresh_topic(&params.topic, false))?;
        let targets = params.to.iter().map(|to| find_target(endpoint, to, &source)).collect::<Result<_, _>>()?;
        let mut ledger = Ledger::of(&source);
        if ledger.exists(endpoint)? {
            ledger.load(endpoint, None, reporter)?;
        }
        let ranges = ranges(endpoint, &params, &source, &ledger, reporter)?;
        let (times, ends) = (TimeFilter::bounded(params.range), ranges.values().map(|range| range.end).collect());
        let selected = vec![OffsetSet::default(); source.partitions.len()];
        let mut plan = Redrive { counts: Vec::new(), already_sent: 0, ends, params, source, targets, selected };

        let (mut originals, mut tally) = (Originals::new(endpoint, reporter), Tally::default());
        // The offset after the previous record. A range includes the markers before its record, so that they do not split the set.
        let mut previous_ends: Vec<Offset> = ranges.values().map(|range| range.start).collect();
        read_records(endpoint, ranges, reporter, &mut |fetched, record| {
            let partition = index_of(fetched.tp());
            let start = std::mem::replace(&mut previous_ends[partition], record.offset.next());
            if !times.contains(record.timestamp.map_or(-1, |time| time.0)) {
                return Ok(());
            }
            if !plan.params.again && ledger.sent[partition].contains(record.offset) {
                plan.already_sent += 1;
                return Ok(());
            }
            let errors = ErrorHeaders::parse(record.headers);
            let contents = originals.contents(record, &errors)?;
            if let Some(filter) = &mut filter
                && !passes(&mut **filter, fetched, record, &contents)?
            {
                return Ok(());
            }
            plan.check(endpoint, record, &errors, &contents, &mut tally).map_err(|error| at_record(error, fetched.tp(), record.offset))?;
            plan.selected[partition].push(start..record.offset.next());
            Ok(())
        })?;

        tally.warn(reporter);
        for (target, error, records) in tally.counts {
            plan.counts.push(RedriveCount { target: plan.targets[target].name.clone(), error: excerpt(&error), records });
        }
        plan.counts.sort_unstable_by(|a, b| (&a.target, b.records, &a.error).cmp(&(&b.target, a.records, &b.error)));
        Ok(plan)
    }

    /// Checks and counts a selected record.
    fn check(
        &mut self,
        endpoint: Endpoint<'_>,
        record: &ConsumerRecord<'_>,
        errors: &ErrorHeaders<'_>,
        contents: &Contents<'_>,
        tally: &mut Tally,
    ) -> Result<(), ToolError> {
        let index = match self.target_index(errors) {
            Some(index) => index,
            None => self.add_target(endpoint, errors)?,
        };
        let key = match contents {
            Contents::Own => record.key,
            Contents::OwnWithoutHeaders => {
                tally.without_headers += 1;
                record.key
            }
            Contents::Original(original) => {
                tally.newer_originals += u64::from(record.key.or(record.value).is_none() && original.timestamp > record.timestamp);
                original.key.as_deref()
            }
            Contents::Missing(reason) => return Err(missing_original(reason)),
        };
        let target = &self.targets[index];
        if let Some((recorded, key)) = recorded_partition(errors, target)?.zip(key) {
            let of_key = endpoint.client.config().producer.partitioner.partition_of_key(key, target.partitions.len());
            tally.moved_keys += u64::from(of_key.is_some_and(|partition| partition != recorded));
        }
        tally.count(index, errors.error());
        Ok(())
    }

    /// Looks up the topic that the headers name, and returns its index in `targets`.
    fn add_target(&mut self, endpoint: Endpoint<'_>, errors: &ErrorHeaders<'_>) -> Result<usize, ToolError> {
        const HINT: &str = "choose a topic with --to, or leave such records out with -o, --grep or --jq";
        let name = errors.topic.ok_or_else(|| cannot_redrive("no header names its original topic").hint(HINT))?;
        let name = TopicName::new(&String::from_utf8_lossy(name))
            .map_err(|_| cannot_redrive(format!("its original topic '{}' is not a valid name", excerpt(name))).hint(HINT))?;
        self.targets.push(find_target(endpoint, &name, &self.source).map_err(|error| match error.client_error() {
            None | Some(ClientError::UnknownTopic { .. }) => error.hint(HINT),
            Some(_) => error,
        })?);
        Ok(self.targets.len() - 1)
    }
}

impl Tally {
    fn count(&mut self, target: usize, error: &[u8]) {
        let is_full = self.counts.len() >= COUNTS_MAX;
        match self.counts.iter_mut().find(|(known, known_error, _)| *known == target && known_error == error) {
            Some((_, _, records)) => *records += 1,
            None if is_full && error != OTHER_ERRORS => self.count(target, OTHER_ERRORS),
            None => self.counts.push((target, error.to_vec(), 1)),
        }
    }

    fn warn(&self, reporter: &dyn Reporter) {
        let warnings = [
            (self.moved_keys, "the key now maps to another partition; using the recorded partition anyway"),
            (self.without_headers, "the original is unavailable, and a share group does not copy headers; sending only key and value"),
            (self.newer_originals, "the original is newer than the dead letter; if its topic was recreated, it is a different record"),
        ];
        for (count, text) in warnings.into_iter().filter(|(count, _)| *count > 0) {
            reporter.warn(&format!("{}: {text}", count_of(count, "record")));
        }
    }
}

/// Fixes the range of every partition.
fn ranges(
    endpoint: Endpoint<'_>,
    params: &RedriveParams,
    source: &TopicInfo,
    ledger: &Ledger,
    reporter: &dyn Reporter,
) -> Result<Ranges, ToolError> {
    let tps: Vec<_> = source.partitions.iter().map(|partition| source.tp(partition)).collect();
    let written = endpoint.watermarks(&tps)?.require_all()?;
    for (tp, end) in written.end_offsets() {
        if let Some(sent) = ledger.sent[index_of(&tp)].span().filter(|sent| sent.end > end) {
            let message = format!("{tp} ends at offset {end}, but was redriven up to offset {}: it was truncated or recreated", sent.end);
            let hint = format!("new records would be skipped; to forget which were sent, run 'klog topic delete {}'", ledger.tp.topic);
            return Err(cannot_redrive(message).hint(hint));
        }
    }
    let stable = endpoint.watermarks_at(&tps, Isolation::ReadCommitted)?.require_all()?;
    stable.warn_open_transactions(written.end_offsets(), "read", reporter);
    let mut ranges = endpoint.wait(time_range::resolve(endpoint.client, params.range, &stable, reporter))?;
    if let Some(ends) = &params.ends {
        ranges.iter_mut().for_each(|(tp, range)| range.end = range.end.min(ends.get(index_of(tp)).copied().unwrap_or_default()));
    }
    Ok(ranges)
}

/// Fetches the metadata of a topic that records may be sent to. Never creates the topic.
fn find_target(endpoint: Endpoint<'_>, name: &TopicName, source: &TopicInfo) -> Result<TopicInfo, ToolError> {
    let internal = || cannot_redrive(format!("the target '{name}' is an internal topic"));
    if *name == source.name {
        return Err(cannot_redrive(format!("the target '{name}' is the dead-letter topic itself")));
    }
    if name.as_str().starts_with("__") || name.as_str() == "_schemas" {
        return Err(internal());
    }
    let target = endpoint.wait(endpoint.client.refresh_topic(name, false))?;
    if target.internal { Err(internal()) } else { Ok(target) }
}

fn passes(filter: &mut Predicate<'_>, fetched: &Fetched, record: &ConsumerRecord<'_>, contents: &Contents<'_>) -> Result<bool, ToolError> {
    let Contents::Original(original) = contents else { return filter(&RecordView::of(fetched, record, &HeaderView::all(record))) };
    let mut headers: Vec<_> = original.headers().map(|header| HeaderView { name: header.key, value: header.value }).collect();
    headers.extend(HeaderView::all(record));
    filter(&RecordView { key: original.key.as_deref(), value: original.value.as_deref(), ..RecordView::of(fetched, record, &headers) })
}
