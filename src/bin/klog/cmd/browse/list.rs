//! The loaded records of a topic: a bounded window that grows at either end as the user scrolls.
//!
//! Each end has a cursor. The list holds every match between the two cursors, so it never has a gap
//! or a duplicate. Dropping a record moves the cursor of its end past it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::read::browse::{
    Batch, Browser, Cursor, ReadEnd, ReadError, Reader, Record, Request, Search, Selection,
};
use klog::internal::types::backoff;

use crate::cmd::screen::table::Scroll;

const RECORDS_MAX: usize = 1000;
/// An end loads its next page when the selection is within a screen and this many rows of it.
const PREFETCH_ROWS: usize = 10;
/// A poll with this many offsets left is shown as a scan.
const LONG_POLL_OFFSETS: i64 = 100_000;

pub struct RecordList {
    browser: Browser,
    pub selection: Selection,
    /// Where the list was opened.
    pub origin: OffsetExpr,
    /// Newest first.
    pub records: VecDeque<Record>,
    pub selected: usize,
    /// Whether the selection is still that of the opening: the first record from `origin` on.
    pub is_at_origin: bool,
    /// Whether that record has been loaded.
    pub has_jump_target: bool,
    pub scroll: Scroll,
    pub newer: Edge,
    pub older: Edge,
    /// Whether the newer end polls for records. The newest one is then selected.
    pub is_following: bool,
    /// Whether an error has stopped following, so that a retry or a reload resumes it.
    pub was_following: bool,
    /// Whether following is still behind the end of the topic: in its first poll, or a long one.
    is_catching_up: bool,
    /// The records of the current poll. They are added together, because the newest comes first.
    polled: Vec<Record>,
    /// Whether an open transaction hides the newest records.
    pub is_held_back: bool,
    pub total_offsets: i64,
}

/// One end of the list.
#[derive(Default)]
pub struct Edge {
    pub state: EdgeState,
    /// `None` until the origin is resolved.
    cursor: Option<Cursor>,
    reader: Option<Reader>,
    /// The offsets beyond this end that no scan has covered.
    pub unread_offsets: i64,
    /// Names the partitions that the last page left out.
    pub unavailable: Option<String>,
    /// The partitions that it names.
    missing: BTreeSet<i32>,
    /// The retriable error after which following is trying again.
    pub outage: Option<String>,
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EdgeState {
    /// More records may lie beyond.
    #[default]
    Idle,
    Reading,
    Exhausted,
    Cancelled,
    Failed(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Newer,
    Older,
}

impl Edge {
    /// Stops any scan. The cursor stays after the last batch that was received.
    fn stop(&mut self, state: EdgeState) {
        self.reader = None;
        self.outage = None;
        self.state = state;
    }

    /// Prepares for a cursor that has moved, which invalidates a scan in progress.
    fn reset(&mut self) {
        match self.state {
            EdgeState::Reading => self.stop(EdgeState::Idle),
            EdgeState::Exhausted => self.state = EdgeState::Idle,
            EdgeState::Idle | EdgeState::Cancelled | EdgeState::Failed(_) => {}
        }
    }

    fn request(&mut self, browser: &Browser, selection: &Selection, request: Request) {
        let delay = if self.outage.is_some() { backoff::OUTAGE } else { Duration::ZERO };
        let reader = self.reader.get_or_insert_with(|| Reader::start(browser, selection, delay));
        reader.request(request);
        self.state = EdgeState::Reading;
    }

    async fn next(&mut self) -> Result<Batch, ReadError> {
        match &mut self.reader {
            Some(reader) if self.state == EdgeState::Reading => reader.next().await,
            Some(_) | None => std::future::pending().await,
        }
    }
}

impl RecordList {
    pub fn new(browser: &Browser, selection: Selection, origin: OffsetExpr) -> RecordList {
        let mut newer = Edge::default();
        if origin == OffsetExpr::End {
            newer.state = EdgeState::Exhausted;
        }
        RecordList {
            browser: browser.clone(),
            selection,
            origin,
            records: VecDeque::new(),
            selected: 0,
            is_at_origin: true,
            has_jump_target: false,
            scroll: Scroll::default(),
            newer,
            older: Edge::default(),
            is_following: false,
            was_following: false,
            is_catching_up: false,
            polled: Vec::new(),
            is_held_back: false,
            total_offsets: 0,
        }
    }

    /// Returns the filters of the command line.
    pub fn filters(&self) -> String {
        self.browser.filters()
    }

    /// Returns whether a search or a filter leaves records out.
    pub fn is_filtered(&self) -> bool {
        self.selection.search != Search::All || !self.filters().is_empty()
    }

    pub fn selected_record(&self) -> Option<&Record> {
        self.records.get(self.selected)
    }

    /// Selects a row, or the last one. It stops following, which would move the selection.
    pub fn select(&mut self, row: usize) {
        self.set_following(false);
        self.selected = row.min(self.records.len().saturating_sub(1));
        self.is_at_origin = false;
    }

    pub fn set_following(&mut self, is_following: bool) {
        self.was_following = false;
        if is_following == self.is_following {
            return;
        }
        self.is_following = is_following;
        self.is_catching_up = is_following;
        self.polled.clear();
        self.newer.stop(EdgeState::Idle);
        if is_following {
            self.selected = 0;
            self.is_at_origin = false;
            // Following needs the cursor that the first batch brings.
            if self.newer.cursor.is_none() {
                self.resume();
            }
        }
    }

    /// Returns whether a page is being read, other than by a routine poll.
    pub fn is_reading(&self) -> bool {
        let is_waiting = self.is_following && !self.is_catching_up;
        self.older.state == EdgeState::Reading
            || (self.newer.state == EdgeState::Reading && !is_waiting)
    }

    /// Stops the scans until [`Self::resume`].
    pub fn cancel(&mut self) {
        self.set_following(false);
        for edge in [&mut self.newer, &mut self.older] {
            if matches!(edge.state, EdgeState::Reading | EdgeState::Idle) {
                edge.stop(EdgeState::Cancelled);
            }
        }
    }

    /// Continues the scans that were cancelled or have failed, and following if it has failed.
    pub fn resume(&mut self) {
        if self.was_following {
            self.set_following(true);
        }
        for edge in [&mut self.newer, &mut self.older] {
            if matches!(edge.state, EdgeState::Cancelled | EdgeState::Failed(_)) {
                edge.state = EdgeState::Idle;
            }
        }
    }

    /// Starts to read at each end that the selection is near.
    pub fn request_pages(&mut self) {
        let margin = (self.scroll.page_len() + PREFETCH_ROWS).min(RECORDS_MAX / 3);
        let is_near_oldest = self.selected + margin >= self.records.len();
        if self.older.state == EdgeState::Idle && is_near_oldest {
            let cursor = self.older.cursor.clone();
            let request = cursor.map_or(Request::Before(self.origin), Request::Older);
            self.older.request(&self.browser, &self.selection, request);
        }
        if self.newer.state == EdgeState::Idle
            && self.selected < margin
            && let Some(cursor) = self.newer.cursor.clone()
        {
            let request =
                if self.is_following { Request::Latest(cursor) } else { Request::Newer(cursor) };
            self.newer.request(&self.browser, &self.selection, request);
        }
    }

    /// Waits for the next result of a scan, and applies it. Cancel safe.
    pub async fn receive(&mut self) {
        let (side, result) = tokio::select! {
            result = self.newer.next() => (Side::Newer, result),
            result = self.older.next() => (Side::Older, result),
        };
        match result {
            Ok(batch) => self.apply(side, batch),
            Err(error) => self.fail(side, error),
        }
    }

    fn fail(&mut self, side: Side, error: ReadError) {
        if self.is_following && error.is_retriable {
            if side == Side::Newer {
                // The next poll reads these records again.
                self.polled.clear();
            }
            let edge = self.edge(side);
            edge.stop(EdgeState::Idle);
            edge.outage = Some(error.message);
            return;
        }
        // Following needs the cursor that the first batch brings.
        if self.is_following && (side == Side::Newer || self.newer.cursor.is_none()) {
            self.set_following(false);
            self.was_following = true;
        }
        self.edge(side).stop(EdgeState::Failed(error.message));
    }

    fn edge(&mut self, side: Side) -> &mut Edge {
        match side {
            Side::Newer => &mut self.newer,
            Side::Older => &mut self.older,
        }
    }

    fn apply(&mut self, side: Side, mut batch: Batch) {
        let is_poll = side == Side::Newer && self.is_following;
        if is_poll && !self.older.missing.is_subset(&batch.offline) {
            // A partition is back, and its records belong between the loaded ones.
            *self = RecordList::new(&self.browser, self.selection.clone(), OffsetExpr::End);
            self.set_following(true);
            return;
        }

        self.total_offsets = batch.total_offsets;
        if side == Side::Newer || self.newer.cursor.is_none() {
            self.is_held_back = batch.is_held_back;
        }
        self.newer.cursor.get_or_insert_with(|| batch.origin.clone());
        let edge = self.edge(side);
        edge.unavailable = batch.unavailable.take();
        edge.missing = std::mem::take(&mut batch.missing);
        edge.outage = None;
        // A new reader does not know why its predecessor skipped records.
        if !batch.warnings.is_empty() {
            edge.warnings = std::mem::take(&mut batch.warnings);
        }

        if is_poll {
            self.apply_poll(batch);
        } else {
            self.apply_page(side, batch);
        }
        self.drop_distant_records();
    }

    fn apply_page(&mut self, side: Side, batch: Batch) {
        let edge = self.edge(side);
        edge.cursor = Some(batch.cursor);
        edge.unread_offsets = batch.unread_offsets;
        edge.state = match batch.end {
            None => EdgeState::Reading,
            Some(ReadEnd::PageFull) => EdgeState::Idle,
            Some(ReadEnd::Exhausted) => EdgeState::Exhausted,
        };
        match side {
            Side::Older => self.records.extend(batch.records),
            Side::Newer => {
                for record in batch.records {
                    self.add_newer(record);
                }
            }
        }
    }

    /// Adds a record at the top. The selection stays on its record, unless this is the one that a
    /// jump asked for.
    fn add_newer(&mut self, record: Record) {
        let is_jump_target =
            self.is_at_origin && self.origin != OffsetExpr::End && !self.has_jump_target;
        if is_jump_target {
            self.has_jump_target = true;
        } else if !self.records.is_empty() {
            self.selected += 1;
            self.scroll.set_first(self.scroll.first() + 1);
        }
        self.records.push_front(record);
    }

    fn apply_poll(&mut self, batch: Batch) {
        self.polled.extend(batch.records);
        let Some(end) = batch.end else {
            self.is_catching_up |= batch.unread_offsets >= LONG_POLL_OFFSETS;
            self.newer.unread_offsets = batch.unread_offsets;
            return;
        };
        self.is_catching_up = false;
        if end == ReadEnd::PageFull {
            // The poll has not reached the loaded records, so the list continues from the poll.
            self.records.clear();
            self.older.stop(EdgeState::Idle);
            self.older.cursor = Some(batch.cursor);
            self.older.unread_offsets = batch.total_offsets;
        }
        while let Some(record) = self.polled.pop() {
            self.records.push_front(record);
        }
        self.newer.cursor = Some(batch.origin);
        self.newer.unread_offsets = 0;
        self.newer.state = EdgeState::Idle;
    }

    /// Bounds the list by dropping records at the end that is further from the selection.
    fn drop_distant_records(&mut self) {
        while self.records.len() > RECORDS_MAX {
            if self.selected < self.records.len() / 2 {
                let record = self.records.pop_back();
                if let Some((cursor, record)) = self.older.cursor.as_mut().zip(record) {
                    cursor.move_after(&record);
                }
                self.older.reset();
            } else {
                let record = self.records.pop_front();
                if let Some((cursor, record)) = self.newer.cursor.as_mut().zip(record) {
                    cursor.move_before(&record);
                }
                self.newer.reset();
                self.selected -= 1;
                self.scroll.set_first(self.scroll.first().saturating_sub(1));
            }
        }
    }
}
