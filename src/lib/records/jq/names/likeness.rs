//! Says whether one name can be a mistake for another.

use crate::records::text::excerpt;

const SUGGESTIONS_MAX: usize = 3;
/// Shorter names, such as `code` and `node`, often differ in one letter by chance.
const TYPO_BYTES_MIN: usize = 5;
/// A longer name is data.
const NAME_BYTES_MAX: usize = 128;

/// How a field resembles the name that an expression uses, from the most. Only a mask looks at
/// the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::records::jq) enum Likeness {
    /// Only case and separators differ.
    Spelling,
    /// Two letters are swapped, or one is added or missing.
    Typo,
    /// One letter is another, as in `state` and `stage`.
    Letter,
    /// It is a [namesake](is_namesake) anywhere in the value.
    Elsewhere,
    /// It is the same field in `before`, and the name is in `after`.
    Earlier,
}

impl Likeness {
    /// Compares two names. `line1` and `line2` are two fields, and so are `error` and `errors`.
    #[inline]
    pub fn of(typed: &str, existing: &str) -> Option<Likeness> {
        // This runs for each member of each record, and few have almost the same letters.
        let is_unlike = (letters(typed) ^ letters(existing)).count_ones() > 2;
        if is_unlike || typed == existing || existing.len() > NAME_BYTES_MAX {
            return None;
        }
        let mut names = [typed, existing].map(|name| String::from_iter(simplified(name)));
        names.sort_by_key(String::len);
        let [short, long] = &names;
        if short == long {
            return Some(Likeness::Spelling);
        }
        let digits = |name: &str| String::from_iter(name.chars().filter(char::is_ascii_digit));
        let is_near = strsim::osa_distance(short, long) == 1
            && digits(short) == digits(long)
            && long.strip_suffix('s') != Some(short);
        match strsim::hamming(short, long) {
            _ if !is_near => None,
            Ok(2) => Some(Likeness::Typo),
            _ if long.len() < TYPO_BYTES_MIN => None,
            Ok(_) => Some(Likeness::Letter),
            Err(_) => Some(Likeness::Typo),
        }
    }
}

/// Returns whether `existing` is `typed` in any spelling, or a flattened path that ends in it.
pub(in crate::records::jq) fn is_namesake(typed: &str, existing: &str) -> bool {
    let is_typed = |name: &str| simplified(name).eq(simplified(typed));
    let flattened = existing.rsplit_once('.');
    is_typed(existing)
        || flattened.is_some_and(|(path, last)| is_typed(last) && !path.contains('@'))
}

/// Lists the names that are most like `typed`.
pub(super) fn nearest(typed: &str, mut names: Vec<String>) -> String {
    names.retain(|name| is_plain(name));
    let simple = |name: &str| String::from_iter(simplified(name));
    names.sort_by_cached_key(|name| strsim::osa_distance(&simple(typed), &simple(name)));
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

fn simplified(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|it| !matches!(it, '_' | '-' | ' ')).flat_map(char::to_lowercase)
}
