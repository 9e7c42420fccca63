//! Says whether one name can be a mistake for another.

use crate::records::text::excerpt;

const SUGGESTIONS_MAX: usize = 3;
/// Shorter names, such as `code` and `node`, often differ in one letter by chance.
const TYPO_BYTES_MIN: usize = 5;
/// A longer name is data.
const NAME_BYTES_MAX: usize = 128;
/// A shorter name, such as `id`, is a part of too many others.
const PART_BYTES_MIN: usize = 4;

/// How a field resembles the name that an expression uses, from the most. Only a mask looks at
/// the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::records::jq) enum Likeness {
    /// Only case and separators differ.
    Spelling,
    /// Two letters are swapped, or one is different, added or missing.
    Typo,
    /// It has the same name, in any spelling, in another object.
    Elsewhere,
    /// One name contains the other, as with `user_email` and `email`.
    Part,
}

impl Likeness {
    /// Compares two names. `line1` and `line2` are two fields, and so are `error` and `errors`.
    #[inline]
    pub fn of(typed: &str, existing: &str) -> Option<Likeness> {
        // This runs for each member of each record, and few have almost the same letters.
        let [own, other] = [typed, existing].map(letters);
        let is_unlike = (own & !other).count_ones() > 1 && other & !own != 0;
        if is_unlike || existing.len() > NAME_BYTES_MAX {
            return None;
        }
        let mut names = [typed, existing].map(simplified);
        names.sort_by_key(String::len);
        let [short, long] = &names;
        if short == long {
            return Some(Likeness::Spelling);
        }
        let digits = |name: &str| String::from_iter(name.chars().filter(char::is_ascii_digit));
        let is_swap = || strsim::levenshtein(short, long) == 2;
        if strsim::osa_distance(short, long) == 1
            && (long.len() >= TYPO_BYTES_MIN || is_swap())
            && digits(short) == digits(long)
            && long.strip_suffix('s') != Some(short)
        {
            return Some(Likeness::Typo);
        }
        let is_part = short.len() >= PART_BYTES_MIN && long.contains(short) && is_plain(existing);
        is_part.then_some(Likeness::Part)
    }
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
