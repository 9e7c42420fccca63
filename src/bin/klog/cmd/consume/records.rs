//! The way of fetched records to stdout, at once or when it is their turn, and how far that counts as read. Must never know who gave us a partition.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use klog::client::Fetched;
use klog::types::Offset;

use super::ends::Plan;
use super::held::{Held, Item};
use super::{POLL, Reading};

impl Reading<'_> {
    /// Prints what is before the end of the range. Gives whether the count is full.
    pub(super) fn print(&mut self, fetched: &Fetched, count: Option<u64>, plan: &mut Plan) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let index = self.out.index(tp);
        let Reading { printer, out, .. } = self;
        let flow = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(Ok(false));
            }
            if printer.print(out.buffer(), fetched, record) {
                if let Err(error) = out.ended(index, record.offset.next()) {
                    return ControlFlow::Break(Err(error));
                }
                if count.is_some_and(|count| count <= printer.printed) {
                    return ControlFlow::Break(Ok(true));
                }
            }
            ControlFlow::Continue(())
        })?;
        let full = match flow {
            ControlFlow::Break(outcome) => outcome?,
            ControlFlow::Continue(()) => false,
        };
        if !full {
            // Markers, and records that do not show or were left out, count as read too.
            self.out.passed(index, read_up_to(fetched, end));
        }
        if plan.reached(tp, fetched.next_offset()) {
            self.consumer.pause(tp);
        }
        Ok(full)
    }

    /// Keeps what is before the end of the range until its turn comes.
    pub(super) fn hold(&mut self, fetched: &Fetched, count: Option<u64>, plan: &mut Plan) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let Reading { printer, merge: Some(merge), in_group, .. } = self else { return Ok(false) };
        merge.heard(tp);
        let _ = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(());
            }
            if printer.keeps(fetched, record) {
                merge.push(tp, Item::Record(Held::of(fetched, record)));
            }
            ControlFlow::Continue(())
        })?;
        if *in_group {
            merge.push(tp, Item::Passed(read_up_to(fetched, end)));
        }
        if plan.reached(tp, fetched.next_offset()) {
            self.consumer.pause(tp);
        }
        self.emit(count, plan, false)
    }

    /// Prints held records whose turn it is; `all`: every one. Up to an end, all partitions are waited for. Gives whether the count is full.
    pub(super) fn emit(&mut self, count: Option<u64>, plan: &Plan, all: bool) -> anyhow::Result<bool> {
        let Reading { printer, merge: Some(merge), out, .. } = self else { return Ok(false) };
        let wait_max = if all { Some(Duration::ZERO) } else { (!plan.has_end()).then_some(POLL) };
        // Silence says that a partition has nothing older only once all that it had was read.
        let behind: Vec<_> = plan.open().iter().filter(|tp| !all && !plan.has_end() && self.consumer.is_behind(tp)).collect();
        while !merge.misses(&behind)
            && let Some((tp, item)) = merge.next(plan.open(), wait_max)
        {
            let index = out.index(&tp);
            match item {
                Item::Passed(next) => out.passed(index, next),
                Item::Record(held) => {
                    held.see(&tp, |row| printer.print_row(out.buffer(), row));
                    out.ended(index, held.offset.next())?;
                    if count.is_some_and(|count| count <= printer.printed) {
                        return Ok(true);
                    }
                }
            }
        }
        for (tp, is_full) in merge.turned() {
            // One that came to its end stays paused.
            if is_full {
                self.consumer.pause(&tp)
            } else if plan.open().contains(&tp) {
                self.consumer.resume(&tp)
            }
        }
        Ok(false)
    }

    /// Nothing came: at once, or, where that was so before, for a while. What can be written is.
    pub(super) fn idle(&mut self, count: Option<u64>, plan: &mut Plan, for_long: bool) -> anyhow::Result<bool> {
        let mut full = false;
        if for_long {
            // Records up to the end may have been deleted since it was pinned: then none will ever show that it is reached.
            let reached: Vec<_> = plan.open().iter().filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?))).collect();
            let known = if self.in_group && self.merge.is_none() { self.out.positions() } else { BTreeMap::new() };
            for (tp, next) in reached {
                // The place to read from may have moved without a record: the group has to know, for the next member would move elsewhere.
                if known.get(&tp).is_some_and(|known| *known < next) {
                    let index = self.out.index(&tp);
                    self.out.passed(index, next);
                }
                plan.reached(&tp, next);
            }
            full = self.emit(count, plan, false)?;
        }
        self.out.flush()?;
        Ok(full)
    }
}

/// How far a fetch counts as read: not beyond the end, nor back to one that lies before it.
fn read_up_to(fetched: &Fetched, end: Option<Offset>) -> Offset {
    let next = fetched.next_offset();
    // Where the log was cut, `next` lies before where it began.
    end.map_or(next, |end| end.max(fetched.from_offset()).min(next))
}
