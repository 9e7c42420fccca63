//! What is wrong with a file of settings, in words that may be shown. Owns which of them may be a password; must never know a setting.

/// Why a text is refused that looks like a fraction or a huge number: of a password `2024.10` the reader would give `2024.1`.
pub const NEEDS_QUOTES: &str = "YAML takes this text for a number, and would change it: put it in quotes";

/// The error of reading `file` with its place there, and without text that stood in the wrong place: `sasl.password=…`
/// for `sasl.password: …` is one text, or one key.
pub fn problem(file: &str, error: &serde_yaml::Error) -> String {
    let mut told = error.to_string();
    if let Some(((before, _), (_, expected))) = told.split_once("invalid type: string \"").zip(told.rsplit_once("\", expected ")) {
        told = format!("{before}found a text, expected {expected}");
    }
    let is_value = |rest: &str| rest.trim_start().starts_with('=') || (rest.starts_with(':') && !rest.starts_with(": "));
    // Behind a space alone stand the error's own words, unless they stand in the file too.
    let lines = || file.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = || lines().flat_map(|line| key_ends(line).into_iter().filter_map(|end| word_behind_space(&line[end..])));
    let is_quoted = |rest: &str| word_behind_space(rest).is_some_and(|word| words().any(|there| there == word));
    let key_end = key_ends(&told).into_iter().find(|end| is_value(&told[*end..]) || is_quoted(&told[*end..]));
    if let Some(end) = key_end {
        told = format!("{}…: write a colon and a space between key and value", &told[..end]);
    }
    match error.location() {
        // The very first character is a place that is not told by itself.
        Some(at) if !told.contains(" at line ") => format!("{told} at line {} column {}", at.line(), at.column()),
        Some(_) | None => told,
    }
}

/// Where keys of passwords end, and those of login modules.
fn key_ends(text: &str) -> Vec<usize> {
    let text = text.to_ascii_lowercase();
    let mut ends: Vec<usize> =
        ["password", "jaas.config"].iter().flat_map(|key| text.match_indices(key)).map(|(at, key)| at + key.len()).collect();
    ends.sort_unstable();
    ends
}

/// Its letters and digits, or the one sign that it begins with.
fn word_behind_space(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(' ')?.trim_start();
    let end = rest.find(|sign: char| !sign.is_alphanumeric()).unwrap_or(rest.len());
    rest.get(..end.max(rest.chars().next()?.len_utf8()))
}
