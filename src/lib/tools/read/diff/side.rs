//! Reads one of the two topics, a partition at a time.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{ControlFlow, Range};

use super::content::{Content, ContentReader};
use super::{DiffError, Digest, Entry, Position, Run};
use crate::client::{Consumer, Fetched};
use crate::registry::RegistryClient;
use crate::registry::serdes::SerdeError;
use crate::tools::read::source::{Ranges, Source};
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// A topic to compare.
pub struct DiffTopic<'a> {
    /// The topic's cluster.
    pub endpoint: Endpoint<'a>,
    /// The topic's name.
    pub name: TopicName,
    /// The offsets to read in each of its partitions.
    pub ranges: Ranges,
    /// The registry that resolves the topic's schema ids.
    pub registry: Option<RegistryClient>,
}

pub(super) struct SideReader<'a> {
    index: usize,
    pub name: TopicName,
    run: &'a Run<'a>,
    /// The partitions that have not been started.
    unread: Ranges,
    endpoint: Endpoint<'a>,
    source: Source<'a>,
    contents: ContentReader,
    /// The next records of the current partition.
    pub entries: VecDeque<Entry>,
}

impl<'a> SideReader<'a> {
    pub fn new(
        index: usize,
        topic: DiffTopic<'a>,
        other_registry: Option<&RegistryClient>,
        run: &'a Run<'a>,
    ) -> SideReader<'a> {
        let DiffTopic { endpoint, name, ranges, registry } = topic;
        let registries = [registry.as_ref(), other_registry];
        SideReader {
            index,
            contents: ContentReader::new(name.as_str(), registries, run.params.is_raw),
            name,
            run,
            unread: ranges,
            endpoint,
            source: Source::new(endpoint.enter(|| Consumer::new(endpoint.client)), run.reporter),
            entries: VecDeque::new(),
        }
    }

    /// Moves to the next partition. Returns false if there is none.
    pub fn start_partition(&mut self) -> Result<bool, DiffError> {
        let Some((tp, range)) = self.unread.pop_first() else { return Ok(false) };
        self.start(tp, range)?;
        Ok(true)
    }

    /// Returns the digest at an index of `entries`, or `None` if the partition ends before it.
    #[inline]
    pub fn peek(&mut self, index: usize) -> Result<Option<Digest>, DiffError> {
        while self.entries.len() <= index {
            let Some((fetched, end)) = self.next_fetch()? else { return Ok(None) };
            self.add_entries(&fetched, end).map_err(|error| self.error(error))?;
        }
        Ok(Some(self.entries[index].digest))
    }

    /// Like [`SideReader::peek`], for a digest that does not depend on how the value is encoded.
    pub fn peek_decoded(&mut self, index: usize) -> Result<Option<Digest>, DiffError> {
        self.peek(index)?;
        let Some(entry) = self.entries.get_mut(index) else { return Ok(None) };
        let digest = self.contents.decode(entry, self.run.hasher).map(|()| entry.digest);
        let position = entry.position;
        digest.map(Some).map_err(|error| self.error(self.undecodable(position, &error)))
    }

    /// Makes the digest of an entry independent of how its value is encoded.
    pub fn decode(&mut self, entry: &mut Entry) -> Result<(), DiffError> {
        let decoded = self.contents.decode(entry, self.run.hasher);
        decoded.map_err(|error| self.error(self.undecodable(entry.position, &error)))
    }

    /// Removes the next record of the current partition.
    pub fn pop(&mut self) -> Result<Option<Entry>, DiffError> {
        self.peek(0)?;
        Ok(self.entries.pop_front())
    }

    /// Makes these ranges the partitions that have not been started.
    pub fn read_again(&mut self, ranges: BTreeMap<PartitionIndex, Range<Offset>>) {
        let tp = |partition| TopicPartition { topic: self.name.clone(), partition };
        self.unread = ranges.into_iter().map(|(index, range)| (tp(index), range)).collect();
    }

    /// Reads a record again. Returns `None` if it was deleted.
    pub fn read_content(&mut self, position: Position) -> Result<Option<Content>, DiffError> {
        let Position { partition, offset } = position;
        self.start(TopicPartition { topic: self.name.clone(), partition }, offset..offset.next())?;
        let next = self.endpoint.wait(self.source.next_existing());
        let Some((fetched, _)) = next.map_err(|error| self.error(error))? else { return Ok(None) };
        let flow = fetched.for_each(|record| {
            if record.offset != offset {
                return ControlFlow::Break(None);
            }
            let content = self.contents.content(record);
            ControlFlow::Break(Some(content.map_err(|error| self.undecodable(position, &error))))
        });
        let content = flow.map_err(|error| self.error(error.into()))?.break_value().flatten();
        content.transpose().map_err(|error| self.error(error))
    }

    pub fn error(&self, error: ToolError) -> DiffError {
        DiffError { side: self.index, error }
    }

    fn start(&mut self, tp: TopicPartition, range: Range<Offset>) -> Result<(), DiffError> {
        let started = self.endpoint.wait(self.source.read(Ranges::from([(tp, range)])));
        started.map_err(|error| self.error(error.into()))
    }

    fn next_fetch(&mut self) -> Result<Option<(Fetched, Offset)>, DiffError> {
        self.endpoint.wait(self.source.next_records()).map_err(|error| match error.kind {
            // The other topic's records would all count as differences.
            ToolErrorKind::SourceGap => {
                self.error(error.hint("leave out the oldest records, as with -o @-1d"))
            }
            _ => self.error(error),
        })
    }

    fn add_entries(&mut self, fetched: &Fetched, end: Offset) -> Result<(), ToolError> {
        let Run { params, hasher, progress, offsets_count, .. } = self.run;
        let tp = fetched.tp();
        let flow = fetched.for_each(|record| {
            if record.offset >= end {
                return ControlFlow::Break(Ok(()));
            }
            let timestamp_ms = record.timestamp.map_or(-1, |time| time.0);
            if !params.times.contains(timestamp_ms) {
                return ControlFlow::Continue(());
            }
            let position = Position { partition: tp.partition, offset: record.offset };
            match self.contents.digest(record, params.mode, *hasher) {
                Ok((digest, undecoded)) => self.entries.push_back(Entry {
                    digest,
                    undecoded: undecoded.map(Box::from),
                    position,
                    timestamp_ms,
                    has_key: record.key.is_some(),
                    is_tombstone: record.value.is_none(),
                }),
                Err(error) => return ControlFlow::Break(Err(self.undecodable(position, &error))),
            }
            ControlFlow::Continue(())
        })?;

        let read = fetched.next_offset().min(end) - fetched.from_offset();
        offsets_count.set(offsets_count.get() + read.get().unsigned_abs());
        progress(offsets_count.get());
        flow.break_value().unwrap_or(Ok(()))
    }

    fn undecodable(
        &self,
        Position { partition, offset }: Position,
        error: &SerdeError,
    ) -> ToolError {
        let message = format!("cannot decode {}-{partition}, offset {offset}: {error}", self.name);
        ToolError::new(ToolErrorKind::Undecodable, message)
            .hint("--raw compares the stored bytes without a schema registry")
    }
}
