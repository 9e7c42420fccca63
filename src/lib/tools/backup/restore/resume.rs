//! Finds out how many records the partitions of the target already have.
//!
//! The stored count can be a second behind a killed run. The records after it count only if they
//! are the next ones of the backup.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::ControlFlow;
use std::time::Duration;

use super::claims::has_other_records;
use super::{PartitionTarget, Restore};
use crate::client::{ConsumerRecord, Isolation};
use crate::tools::admin::topic_config::CLEANUP_POLICY;
use crate::tools::backup::format::offset;
use crate::tools::log_end::require_readable;
use crate::tools::offsets::{NO_LEADER_TIMEOUT, Watermarks};
use crate::tools::read::blocking::read_records;
use crate::tools::read::source::Ranges;
use crate::tools::write::job::Job;
use crate::tools::{ToolError, ToolErrorKind};

/// An earlier run that is still alive stops at its next commit, which is due each second. Until
/// then, the ends move more often than this.
const QUIET_TIME: Duration = Duration::from_secs(1);
const QUIET_WAITS_MAX: u32 = 30;

impl Restore<'_> {
    /// Sets the count of each target. `may_be_written` is false if the last run has ended in order.
    pub(super) fn find_written(
        &self,
        targets: &mut [PartitionTarget],
        may_be_written: bool,
        job: &Job<'_>,
    ) -> Result<(), ToolError> {
        let total = |it: &PartitionTarget| self.partition(it).records_count();
        let mut logs = self.fetch_logs(targets)?;
        for waits_count in (0..).take_while(|_| may_be_written) {
            if !job.sleep(QUIET_TIME) {
                return Err(ToolError::new(
                    ToolErrorKind::Cancelled,
                    "interrupted before any record was written",
                ));
            }
            let earlier = std::mem::replace(&mut logs, self.fetch_logs(targets)?);
            let is_moving = |it: &&PartitionTarget| {
                it.written_count < total(it) && earlier.of(&it.tp) != logs.of(&it.tp)
            };
            match targets.iter().find(is_moving) {
                Some(moving) if waits_count >= QUIET_WAITS_MAX => {
                    return Err(has_other_records(moving.tp.topic.as_str()));
                }
                Some(_) => {}
                None => break,
            }
        }

        for target in targets {
            let (start, end) = logs.of(&target.tp).unwrap_or_default();
            let present_count = u64::try_from(end.get() - target.base).unwrap_or(0);
            let count = present_count.min(total(target));
            // Producers may have resumed in a partition that is complete.
            let is_unfinished = target.written_count < count;
            if is_unfinished && !self.has_own_records(target, start.get(), count)? {
                return Err(has_other_records(target.tp.topic.as_str()));
            }
            target.written_count = count;
        }
        Ok(())
    }

    fn fetch_logs(&self, targets: &[PartitionTarget]) -> Result<Watermarks, ToolError> {
        let tps = Vec::from_iter(targets.iter().map(|target| target.tp.clone()));
        self.to.wait(require_readable(
            self.to.client,
            &tps,
            None,
            NO_LEADER_TIMEOUT,
            self.reporter,
        ))?;
        Ok(self.to.watermarks(&tps)?.require_all()?)
    }

    /// Compares the target's records from its stored count up to `count` with the backup's.
    fn has_own_records(
        &self,
        target: &PartitionTarget,
        log_start: i64,
        count: u64,
    ) -> Result<bool, ToolError> {
        let mut expected = Vec::new();
        let files = &self.moment.files;
        self.partition(target).for_each_from(files, target.written_count, &mut |_, record| {
            expected.push(hash_of(record));
            if target.written_count + expected.len() as u64 == count {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;

        let first = target.base.saturating_add_unsigned(target.written_count);
        let range =
            offset(first.max(log_start))..offset(target.base.saturating_add_unsigned(count));
        let mut missing_count = (range.end - range.start).get();
        let mut is_equal = true;
        let ranges = Ranges::from([(target.tp.clone(), range)]);
        read_records(
            self.to,
            ranges,
            Isolation::ReadUncommitted,
            self.reporter,
            &mut |_, record| {
                let index = usize::try_from(record.offset.get() - first).unwrap_or(usize::MAX);
                is_equal &=
                    expected.get(index) == Some(&hash_of(record)) && !record.batch.transactional;
                missing_count -= 1;
                Ok(())
            },
        )?;
        let policy = self.params.configs.get(CLEANUP_POLICY).map(String::as_str);
        let policy = policy.or(self.moment.topics[target.topic_index].configs.get(CLEANUP_POLICY));
        Ok(is_equal && (missing_count <= 0 || policy.is_some_and(|it| it.contains("compact"))))
    }
}

/// Leaves out the bytes that may be a translated schema id.
fn hash_of(record: &ConsumerRecord<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    let headers = record.headers.flat_map(|header| [Some(header.key), header.value]);
    for bytes in [record.key, record.value].into_iter().chain(headers) {
        match bytes {
            Some([0, _, _, _, _, rest @ ..]) => (0, rest).hash(&mut hasher),
            bytes => bytes.hash(&mut hasher),
        }
    }
    hasher.finish()
}
