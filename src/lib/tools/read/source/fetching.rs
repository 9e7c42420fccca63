//! Lets a caller that buffers records limit the fetches, and tells it how far they have come.

use super::{Source, SourceEvent};
use crate::client::{ClientError, Position};
use crate::types::{Offset, TopicPartition};

impl Source<'_> {
    /// Fetches at most `partition_bytes` of each partition at a time, for a caller that buffers
    /// records of all of them. `None` restores the configured sizes.
    pub fn limit_fetches(&mut self, partition_bytes: Option<usize>) {
        match partition_bytes {
            Some(bytes) => self.consumer.enable_merge_mode(bytes),
            None => self.consumer.disable_merge_mode(),
        }
    }

    /// Stops or continues the fetches of a partition. Prefetched records still arrive. The source
    /// itself pauses a partition at its end, so continue only one that is to be read further.
    pub fn set_paused(&mut self, tp: &TopicPartition, is_paused: bool) {
        if is_paused {
            self.consumer.pause(tp);
        } else {
            self.consumer.resume(tp);
        }
    }

    /// Continues an assigned partition without an end at `offset`, also if it has failed. Discards
    /// its prefetched records.
    pub fn seek(&mut self, tp: &TopicPartition, offset: Offset) -> Result<(), ClientError> {
        self.consumer.seek(tp, Position::At(offset))?;
        self.pending.retain(
            |event| !matches!(event, SourceEvent::Records { fetched, .. } if fetched.tp() == tp),
        );
        self.open.insert(tp.clone());
        Ok(())
    }

    /// Returns the offset after the last fetch of an assigned partition, or else its start. Unlike
    /// [`Self::position`], it may be past the end, and a failed partition has one too.
    pub fn fetch_position(&self, tp: &TopicPartition) -> Option<Offset> {
        self.consumer.position(tp)
    }

    /// Returns whether the leader has answered a fetch of the partition.
    pub(crate) fn has_fetched(&self, tp: &TopicPartition) -> bool {
        self.consumer.cached_end_offset(tp).is_some()
    }

    /// Returns whether the leader has reported records past the position.
    pub fn has_more(&self, tp: &TopicPartition) -> bool {
        let offsets = self.consumer.position(tp).zip(self.consumer.cached_end_offset(tp));
        offsets.is_some_and(|(position, end)| position < end)
    }

    /// Like [`Self::has_more`], but also true until the leader has reported its end offset, at the
    /// start and after a pause.
    pub fn may_have_more(&self, tp: &TopicPartition) -> bool {
        self.consumer.is_behind(tp)
    }

    /// Asks the leader for the offset up to which the partition is readable now.
    pub(crate) async fn fetch_log_end(
        &self,
        tp: &TopicPartition,
    ) -> Result<Option<Offset>, ClientError> {
        let log_ends = self.consumer.end_offsets(std::slice::from_ref(tp)).await?;
        Ok(log_ends.get(tp).copied())
    }
}
