//! Derives the name of a log from the names that rotation gives it.

const COMPRESSED_EXTENSIONS: [&str; 7] = [".gz", ".zst", ".zstd", ".bz2", ".xz", ".lz4", ".zip"];
const SEPARATORS: [char; 3] = ['.', '-', '_'];
/// A number this long is a date. A shorter one after `-` or `_` usually names another program's
/// log, as in `worker-2.log`.
const DATE_DIGITS_MIN: usize = 6;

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
