//! Derives the name of a log from the names that rotation gives it.

const COMPRESSED_EXTENSIONS: [&str; 7] = [".gz", ".zst", ".zstd", ".bz2", ".xz", ".lz4", ".zip"];
const SEPARATORS: [char; 3] = ['.', '-', '_'];
/// A number this long is a date. A shorter one after `-` or `_` usually names another program's
/// log, as in `worker-2.log`.
const DATE_DIGITS_MIN: usize = 6;
const YEAR_DIGITS: usize = 4;

/// The names that one log gives its generations: a fixed start, and a rest in which only the
/// numbers vary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Naming {
    start: String,
    shape: String,
}

impl Naming {
    /// Learns from a log that was renamed, as from `app.log` to `app-1.log`.
    pub fn of_rename(origin: &str, rotated: &str) -> Option<Naming> {
        let rotated = without_compression(rotated);
        Naming::new(rotated, shared_start(origin, rotated).len())
    }

    /// Learns from two files that a link has pointed to.
    pub fn of_series(old: &str, new: &str) -> Option<Naming> {
        let shared = shared_start(old, new);
        let is_year = |text: &[u8]| text.iter().all(u8::is_ascii_digit);
        let year_at = shared.as_bytes().windows(YEAR_DIGITS).position(is_year);
        let len = year_at.unwrap_or(shared.trim_end_matches(|c: char| c.is_ascii_digit()).len());
        Naming::new(new, len).filter(|naming| naming.matches(old))
    }

    fn new(name: &str, start_len: usize) -> Option<Naming> {
        let (start, rest) = name.split_at_checked(start_len)?;
        let shape = shape_of(rest);
        shape.contains('0').then(|| Naming { start: start.to_owned(), shape })
    }

    pub fn matches(&self, name: &str) -> bool {
        let rest = without_compression(name).strip_prefix(&self.start);
        rest.is_some_and(|rest| shape_of(rest) == self.shape)
    }
}

fn shared_start<'a>(one: &str, other: &'a str) -> &'a str {
    let shared = one.chars().zip(other.chars()).take_while(|(a, b)| a == b);
    &other[..shared.map(|(c, _)| c.len_utf8()).sum()]
}

/// Replaces each number with one zero.
pub(super) fn shape_of(name: &str) -> String {
    let mut chars = Vec::from_iter(name.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }));
    chars.dedup_by(|c, before| (*c, *before) == ('0', '0'));
    chars.into_iter().collect()
}

/// Returns the numbers in the name of a rotated file, apart from those of its log's name.
pub(super) fn numbers_of(origin: &str, path: &str) -> Vec<u64> {
    let origin = file_name(origin);
    let name = without_compression(file_name(path));
    let start = shared_start(origin, name).trim_end_matches(|c: char| c.is_ascii_digit());
    let numbers = name[start.len()..].split(|c: char| !c.is_ascii_digit());
    numbers.filter_map(|number| number.parse().ok()).collect()
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

pub(super) fn without_compression(name: &str) -> &str {
    COMPRESSED_EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name)
}

/// Returns the names that become `name` when a counter, a date or `.gz` is appended.
pub(super) fn suffix_origins(name: &str) -> Vec<String> {
    let plain = without_compression(name);
    let counted = counters(plain).filter(|(_, counter)| is_rotation(counter));
    let mut origins: Vec<String> = counted.map(|(origin, _)| origin.to_owned()).collect();
    if plain != name {
        origins.push(plain.to_owned());
    }
    origins
}

/// Returns the names that become `name` when a counter or a date is put before the extension.
pub(super) fn infix_origins(name: &str) -> Vec<String> {
    let plain = without_compression(name);
    let Some((stem, extension)) = plain.rsplit_once('.') else { return Vec::new() };
    // No program writes to a compressed name, so there any number is a counter.
    let counted = counters(stem).filter(|(_, counter)| plain != name || is_rotation(counter));
    counted.map(|(stem, _)| format!("{stem}.{extension}")).collect()
}

/// Returns the names that `name` may be a copy of, such as `app.log` for `app.log.old`.
pub(super) fn originals(name: &str) -> Vec<String> {
    let starts = name.match_indices(['.', '-', '_', '~']).map(|(at, _)| name[..at].to_owned());
    starts.chain(infix_origins(name)).collect()
}

/// Returns each way to split `text` before a separator that only a number or a time follows.
fn counters(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices(SEPARATORS).map(|(at, _)| text.split_at(at)).filter(|(start, counter)| {
        !start.is_empty()
            && counter[1..].starts_with(|c: char| c.is_ascii_digit())
            && counter.chars().all(|c| c.is_ascii_digit() || ".-_:TZ".contains(c))
    })
}

fn is_rotation(counter: &str) -> bool {
    counter.starts_with('.')
        || counter.bytes().filter(u8::is_ascii_digit).count() >= DATE_DIGITS_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learned_naming_spares_the_files_of_similar_logs() {
        for (naming, own, other) in [
            (Naming::of_rename("app.log", "app3.log"), "app12.log.gz", "app-1.log"),
            (Naming::of_rename("w-1.log", "w-1-2.log.gz"), "w-1-3.log", "w-2-3.log"),
            (Naming::of_series("w1-2027-01-30", "w1-2027-01-31"), "w1-2026-12-01", "w2-2027-01-31"),
            (Naming::of_series("w1.10.log", "w1.13.log"), "w1.9.log", "w2.11.log"),
        ] {
            let naming = naming.expect(own);
            assert_eq!([own, other].map(|name| naming.matches(name)), [true, false], "{naming:?}");
        }
        assert_eq!(Naming::of_rename("app1.log", "app1.log.old"), None);
        assert_eq!(Naming::of_series("a-1.log", "b-2.log"), None);
    }
}
