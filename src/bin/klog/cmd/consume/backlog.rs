//! `--backlog GROUP`: starts at a group's committed offsets, without joining the group.

use std::collections::BTreeMap;

use klog::client::{ErrorCode, GroupKind, Topics};
use klog::internal::tools::admin::groups::GroupState;
use klog::internal::tools::offsets::Watermarks;
use klog::types::{Offset, TopicName, TopicPartition};

use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::session::Session;

/// The group whose unread records are printed.
pub struct Backlog(GroupState);

impl Backlog {
    pub fn fetch(session: &Session, group: &str) -> anyhow::Result<Backlog> {
        let state = session.block_on(GroupState::fetch(&session.client.admin(), group))?;
        if !state.exists() {
            return Err(crate::cmd::group::unknown(group).into());
        }
        if state.info.kind == GroupKind::Share {
            session.out.info(format!(
                "'{group}' is a share group, which may have completed some records after its \
                 start offsets"
            ));
        }
        Ok(Backlog(state))
    }

    /// Returns the existing topics in which the group has offsets or assigned partitions.
    pub fn topics(&self, session: &Session) -> anyhow::Result<Vec<TopicName>> {
        let mut topics: Vec<TopicName> =
            self.0.partitions().into_iter().map(|tp| tp.topic).collect();
        topics.dedup();
        if topics.is_empty() {
            let failure = Failure::failed(
                Code::UnknownTopic,
                format!("group '{}' has no offsets and no assignment", self.0.info.group),
            );
            return Err(failure.hint("name the topics to read").into());
        }
        let cluster = session.block_on(session.client.metadata(Topics::Named(&topics)))?;
        topics.retain(|topic| {
            cluster.failed.get(topic.as_str()) != Some(&ErrorCode::UnknownTopicOrPartition)
        });
        Ok(topics)
    }

    /// Returns the committed offsets. The other partitions start at the log start offset.
    pub fn starts(&self) -> BTreeMap<TopicPartition, Offset> {
        self.0.committed.iter().map(|(tp, committed)| (tp.clone(), committed.offset)).collect()
    }

    /// Fails if an offset is past the end of its log, and mentions partitions without one.
    pub fn check(&self, session: &Session, watermarks: &Watermarks) -> anyhow::Result<()> {
        let group = &self.0.info.group;
        let starts = self.starts();
        let mut uncommitted = 0;
        let mut ahead = Vec::new();
        for tp in watermarks.partitions() {
            let (log_start, end) = watermarks.of(tp).unwrap_or_default();
            match starts.get(tp) {
                Some(start) if *start > end => ahead.push(tp.clone()),
                Some(_) => {}
                None => uncommitted += u64::from(log_start < end),
            }
        }

        // A group that uses `read_uncommitted` may be past the last stable offset, but not past the
        // high watermark.
        let written = session.watermarks(&ahead)?;
        for (tp, end) in written.end_offsets() {
            if let Some(start) = starts.get(&tp).filter(|start| **start > end) {
                let message = format!(
                    "the backlog in {tp} is unknown: offset {start} of group '{group}' is past \
                     the end of the log at {end}"
                );
                let hint = "reset the group's offset, or select the other partitions with -p";
                return Err(Failure::failed(Code::OffsetOutOfRange, message).hint(hint).into());
            }
        }

        if uncommitted > 0 {
            session.out.info(format!(
                "group '{group}' has no committed offset in {}; reading from the start there",
                count_of(uncommitted, "partition")
            ));
        }
        Ok(())
    }
}
