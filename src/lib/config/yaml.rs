//! What is wrong with a file of settings, in words that may be shown. Owns which of them may be a password; must never know a setting.

/// The error with its place in the file, and without text that stood in the wrong place: `sasl.password=…` for `sasl.password: …` is one
/// text, or one key.
pub fn problem(error: &serde_yaml::Error) -> String {
    let mut told = error.to_string();
    if let Some(((before, _), (_, expected))) = told.split_once("invalid type: string \"").zip(told.rsplit_once("\", expected ")) {
        told = format!("{before}found a text, expected {expected}");
    }
    let is_value = |rest: &str| rest.trim_start().starts_with('=') || (rest.starts_with(':') && !rest.starts_with(": "));
    let key_end = told.to_ascii_lowercase().match_indices("password").map(|(at, word)| at + word.len()).find(|end| is_value(&told[*end..]));
    if let Some(end) = key_end {
        told = format!("{}…: write a colon and a space between key and value", &told[..end]);
    }
    match error.location() {
        // The very first character is a place that is not told by itself.
        Some(at) if !told.contains(" at line ") => format!("{told} at line {} column {}", at.line(), at.column()),
        Some(_) | None => told,
    }
}
