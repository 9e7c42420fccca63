//! What a mirror and a copy in transactions say beside each position that they commit, and whose a position is by that. Pure.

use std::fmt;
use std::time::Duration;

use klog::types::{Offset, TopicId, TopicName};

use super::trail::Trail;

/// A broker takes 4096 bytes of metadata unless it was told otherwise (`offset.metadata.max.bytes`).
pub const NOTE_BYTES_MAX: usize = 4000;
/// Otherwise brokers forget after a week what a group without members committed (`offsets.retention.minutes`), and a mirror's next run would
/// copy everything again.
pub const NOTES_KEPT_FOR: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Who has committed a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeper {
    /// `klog mirror`: its note is a [`Trail`].
    Mirror,
    /// `klog topic copy --txn`: its note is a [`CopyNote`].
    Copy,
}

impl Keeper {
    /// `None` for anybody else, and for the name of a target alone: that may be any reader's word.
    pub fn of(note: &str) -> Option<Keeper> {
        match Trail::decode(note) == Trail::cut() {
            true => CopyNote::decode(note).filter(|_| note.contains(' ')).map(|_| Keeper::Copy),
            false => Some(Keeper::Mirror),
        }
    }
}

/// For which topics a copy's position holds. As text: `TARGET [ID] [from ID] [to OFFSET]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyNote {
    pub to: TopicName,
    /// Which of all topics that had that name, where brokers say it.
    pub target: Option<TopicId>,
    /// The same of the source.
    pub source: Option<TopicId>,
    /// Where the target's partition of the same number ends at least, if records keep their partitions.
    pub end_min: Option<Offset>,
}

impl CopyNote {
    /// `None` where it is no such text.
    pub fn decode(text: &str) -> Option<CopyNote> {
        let mut words = text.split(' ').peekable();
        let to = TopicName::new(words.next()?).ok()?;
        let target = words.next_if(|word| TopicId::parse(word).is_some()).and_then(TopicId::parse);
        let mut after = |word| words.next_if_eq(&word).and_then(|_| words.next());
        let (source, end_min) = (after("from").and_then(TopicId::parse), after("to").and_then(|end| Offset::new(end.parse().ok()?)));
        Some(CopyNote { to, target, source, end_min }).filter(|note| note.to_string() == text)
    }
}

impl fmt::Display for CopyNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.to)?;
        self.target.iter().try_for_each(|id| write!(f, " {id}"))?;
        self.source.iter().try_for_each(|id| write!(f, " from {id}"))?;
        self.end_min.iter().try_for_each(|end| write!(f, " to {end}"))
    }
}

/// What a position says that somebody moves by hand: without its note, neither verb would know it for its own, nor for which topics it holds.
/// `None` where it is anybody else's.
pub fn moved(note: &str) -> Option<String> {
    match Keeper::of(note)? {
        // The way stays whole, for the move may be undone.
        Keeper::Mirror => {
            let mut trail = Trail::decode(note);
            trail.epoch = None;
            Some(trail.encode(NOTE_BYTES_MAX))
        }
        // What the target lacks is for whoever moves it to know.
        Keeper::Copy => Some(CopyNote { end_min: None, ..CopyNote::decode(note)? }.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "BwcHBwcHBwcHBwcHBwcHBw";

    #[test]
    fn whose_a_note_is_and_what_a_move_leaves_of_it() {
        for (note, keeper, left) in [
            ("", None, None),
            ("a reader's words", None, None),
            ("c ID from me", None, None),
            ("host-17", None, None),
            ("from to 9", Some(Keeper::Copy), Some("from")),
            ("to ID from ID", Some(Keeper::Copy), Some("to ID from ID")),
            ("c ID from ID to 9", Some(Keeper::Copy), Some("c ID from ID")),
            ("^", Some(Keeper::Mirror), Some("^")),
            ("ID>ID@3 ^0:0,9:9", Some(Keeper::Mirror), Some("ID>ID ^0:0,9:9")),
        ] {
            let note = note.replace("ID", ID);
            assert_eq!((Keeper::of(&note), moved(&note)), (keeper, left.map(|left| left.replace("ID", ID))), "{note}");
        }
    }
}
