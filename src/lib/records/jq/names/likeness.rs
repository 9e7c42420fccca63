//! Says whether one name can be a mistake for another.

use crate::records::text::excerpt;

const SUGGESTIONS_MAX: usize = 3;
/// A longer name is data.
const NAME_BYTES_MAX: usize = 128;
/// A shorter name, such as `id`, is a part of too many others.
const PART_BYTES_MIN: usize = 4;

/// How a field resembles the name that an expression uses, from the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::records::jq) enum Likeness {
    /// Only case and separators differ.
    Spelling,
    Typo,
    /// It has the same name in another object.
    Elsewhere,
    /// It contains the name, as `user_email` does.
    Part,
}

impl Likeness {
    /// Compares two different names. `line1` and `line2` are two fields.
    #[inline]
    pub fn of(typed: &str, existing: &str) -> Option<Likeness> {
        let typos_max = match typed.len() {
            ..3 => 0,
            3..8 => 1,
            _ => 2,
        };
        // This runs for each member of each record, and few have almost all letters of the name.
        let missing_count = (letters(typed) & !letters(existing)).count_ones() as usize;
        if missing_count > typos_max || existing.len() > NAME_BYTES_MAX {
            return None;
        }
        let typed = simplified(typed);
        let existing = simplified(existing);
        let digits = |name: &str| String::from_iter(name.chars().filter(char::is_ascii_digit));
        let is_swapped_pair = typed.len() == 2 && typed.chars().rev().eq(existing.chars());
        if typed == existing {
            Some(Likeness::Spelling)
        } else if is_swapped_pair
            || (typed.len().abs_diff(existing.len()) <= typos_max
                && strsim::osa_distance(&typed, &existing) <= typos_max
                && digits(&typed) == digits(&existing))
        {
            Some(Likeness::Typo)
        } else {
            (typed.len() >= PART_BYTES_MIN && existing.contains(&typed)).then_some(Likeness::Part)
        }
    }
}

/// Returns whether a typo can explain the difference.
pub(in crate::records::jq) fn resembles(typed: &str, existing: &str) -> bool {
    matches!(Likeness::of(typed, existing), Some(Likeness::Spelling | Likeness::Typo))
}

/// Lists the names that are most like `typed`.
pub(super) fn nearest(typed: &str, mut names: Vec<String>) -> String {
    names.retain(|name| is_plain(name));
    names.sort_by_cached_key(|name| strsim::osa_distance(&simplified(typed), &simplified(name)));
    names.truncate(SUGGESTIONS_MAX);
    names.join(", ")
}

/// Returns false for a name that is likely to be data, such as an address as the key of a map.
pub(in crate::records::jq) fn is_plain(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|it| it.is_alphanumeric() || matches!(it, '_' | '-'))
}

/// Returns the jq expression for a member.
pub(in crate::records::jq) fn as_member(name: &str) -> String {
    if is_plain(name) && name.is_ascii() && !name.contains('-') {
        format!(".{name}")
    } else {
        format!(".\"{}\"", excerpt(name.as_bytes()))
    }
}

/// Returns a bit for each ASCII letter in the name.
#[inline]
fn letters(name: &str) -> u32 {
    let bit = |byte: u8| u32::from(byte.is_ascii_alphabetic()) << (byte & 31);
    name.bytes().fold(0, |bits, byte| bits | bit(byte))
}

fn simplified(name: &str) -> String {
    name.chars().filter(|it| !matches!(it, '_' | '-' | ' ')).flat_map(char::to_lowercase).collect()
}
