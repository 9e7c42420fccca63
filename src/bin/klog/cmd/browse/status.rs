//! Says how much of the topic a list covers. It is called complete only if nothing was left out.

use klog::internal::records::offset_expr::OffsetExpr;

use super::list::{EdgeState, RecordList};

/// Something that the user must know to trust the list.
#[derive(PartialEq, Eq)]
pub enum Notice {
    Error(String),
    Warning(String),
}

pub fn notices(list: &RecordList) -> Vec<Notice> {
    let edges = [&list.older, &list.newer];
    let mut all = Vec::new();
    for edge in edges {
        if let EdgeState::Failed(message) = &edge.state {
            all.push(Notice::Error(format!("Error: {message}")));
        }
    }
    all.extend(outage(list).cloned().map(Notice::Warning));
    for edge in edges {
        all.extend(edge.unavailable.iter().chain(&edge.warnings).cloned().map(Notice::Warning));
    }
    // A busy topic often has an open transaction, and following waits for it.
    if list.is_held_back && list.newer.state == EdgeState::Exhausted {
        let message = "An open transaction hides the newest records: --isolation uncommitted \
                       shows them";
        all.push(Notice::Warning(message.to_owned()));
    }
    all.extend(missed_jump(list).map(Notice::Warning));

    let mut distinct = Vec::new();
    for notice in all {
        if !distinct.contains(&notice) {
            distinct.push(notice);
        }
    }
    distinct
}

/// Returns the error that following is waiting out.
fn outage(list: &RecordList) -> Option<&String> {
    list.newer.outage.as_ref().or(list.older.outage.as_ref())
}

/// Explains a jump that has not found what it asked for.
fn missed_jump(list: &RecordList) -> Option<String> {
    if !list.is_at_origin || list.is_reading() || has_stopped(list) {
        return None;
    }
    let selected = list.selected_record()?;
    let noun = if list.is_filtered() { "match" } else { "record" };
    match list.origin {
        OffsetExpr::At(offset) if u64::try_from(selected.offset) != Ok(offset) => {
            Some(format!("Offset {offset} has no {noun}, so a nearby one is selected"))
        }
        OffsetExpr::Time(_) if !list.has_jump_target => {
            Some(format!("No {noun} was found from that time on, so the newest is selected"))
        }
        _ => None,
    }
}

fn has_stopped(list: &RecordList) -> bool {
    [&list.older, &list.newer]
        .iter()
        .any(|edge| matches!(edge.state, EdgeState::Cancelled | EdgeState::Failed(_)))
}

/// Returns the status line.
pub fn summary(list: &RecordList) -> String {
    let is_search = list.is_filtered();
    let count = list.records.len();
    let loaded = match (is_search, count) {
        (true, 1) => "1 match".to_owned(),
        (true, _) => format!("{count} matches"),
        (false, 1) => "1 record".to_owned(),
        (false, _) => format!("{count} records"),
    };
    let states = [&list.older.state, &list.newer.state];
    if states.iter().any(|state| matches!(state, EdgeState::Failed(_))) {
        return format!("Incomplete: {loaded} before the error. Space retries, r reloads");
    }
    if outage(list).is_some() {
        return format!("Waiting for the cluster, and retrying: {loaded} so far");
    }
    if states.contains(&&EdgeState::Cancelled) {
        return format!("Cancelled at {}%: {loaded} so far. Space continues", percent(list));
    }
    if list.is_reading() && is_search {
        return match list.total_offsets {
            0 => format!("Searching: {loaded} so far. Esc cancels"),
            total => format!(
                "Searching: {}% of {total} offsets, {loaded} so far. Esc cancels",
                percent(list)
            ),
        };
    }
    if list.is_reading() {
        return if count == 0 { "Loading".to_owned() } else { format!("Loading: {loaded} so far") };
    }

    let has_older = list.older.state != EdgeState::Exhausted;
    let has_newer = list.newer.state != EdgeState::Exhausted && !list.is_following;
    let next = match (has_newer, has_older) {
        _ if list.is_following => ", waiting for new ones",
        (true, true) => "; scroll for newer and older ones",
        (true, false) => "; scroll up for newer ones",
        (false, true) => "; scroll down for older ones",
        (false, false) if may_lack_records(list) => {
            return format!("Incomplete: {loaded}; see above");
        }
        (false, false) => return format!("{loaded} in total"),
    };
    let prefix = if lacks_partitions(list) { "Incomplete: " } else { "" };
    format!("{prefix}{loaded} loaded{next}")
}

fn lacks_partitions(list: &RecordList) -> bool {
    list.older.unavailable.is_some() || list.newer.unavailable.is_some()
}

/// Returns whether a finished scan has left records out. A search skips a record that it cannot
/// decode or evaluate.
fn may_lack_records(list: &RecordList) -> bool {
    let is_search = list.is_filtered();
    list.is_held_back
        || lacks_partitions(list)
        || (is_search && [&list.older, &list.newer].iter().any(|edge| !edge.warnings.is_empty()))
}

/// Returns the scanned share of the offsets. It stays below 100, because the scan has not ended.
fn percent(list: &RecordList) -> i128 {
    let total = i128::from(list.total_offsets);
    let unread = i128::from(list.older.unread_offsets) + i128::from(list.newer.unread_offsets);
    ((total - unread) * 100 / total.max(1)).clamp(0, 99)
}
