//! Formats the errors in a YAML file without revealing passwords.

/// Formats an error in the YAML text `file`, with its location. The message is cut off
/// where it would reveal a password.
///
/// If a user writes `sasl.password=…` instead of `sasl.password: …`, YAML sees a single string or
/// key, which the error would quote.
pub fn problem(file: &str, message: &str, line: usize, column: usize) -> String {
    let mut message = message.to_owned();
    // serde's derived messages name Rust types.
    for (phrase, plain) in [
        ("expected struct ", "expected a mapping"),
        (
            "data did not match any variant of untagged enum ",
            "expected a string or a list of strings",
        ),
    ] {
        if let Some((before, after)) = message.split_once(phrase) {
            message = format!("{before}{plain}{}", after.trim_start_matches(char::is_alphanumeric));
        }
    }
    if let Some(((before, _), (_, expected))) =
        message.split_once("invalid type: string \"").zip(message.rsplit_once("\", expected "))
    {
        message = format!("{before}found a string, expected {expected}");
    }

    let is_value = |rest: &str| {
        rest.trim_start().starts_with('=') || (rest.starts_with(':') && !rest.starts_with(": "))
    };
    // The user may also have written `sasl.password secret`. But an ordinary message can have a
    // space after the key too, as in "sasl.password has no value". The next word counts as a secret
    // only if it also follows such a key in the file.
    let lines = || file.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = || {
        lines().flat_map(|line| {
            key_ends(line).into_iter().filter_map(|end| word_after_space(&line[end..]))
        })
    };
    let is_quoted = |rest: &str| {
        word_after_space(rest).is_some_and(|word| words().any(|in_file| in_file == word))
    };
    let key_end = key_ends(&message)
        .into_iter()
        .find(|end| is_value(&message[*end..]) || is_quoted(&message[*end..]));
    if let Some(end) = key_end {
        message = format!("{}…: write a colon and a space between key and value", &message[..end]);
    }

    message += &format!(" at line {line} column {column}");
    match file.lines().nth(line.saturating_sub(1)) {
        Some(line) if line.trim_start_matches(' ').starts_with('\t') => {
            message += " (indent with spaces, not tabs)"
        }
        Some(line) if line.contains('\u{a0}') => message += " (the line contains a no-break space)",
        _ => {}
    }
    message
}

/// Returns the sorted positions at which a password or JAAS key ends.
fn key_ends(text: &str) -> Vec<usize> {
    let text = text.to_ascii_lowercase();
    let mut ends: Vec<usize> = ["password", "jaas.config"]
        .iter()
        .flat_map(|key| text.match_indices(key))
        .map(|(at, key)| at + key.len())
        .collect();
    ends.sort_unstable();
    ends
}

/// If `text` starts with a space, returns the alphanumeric word or the single other character that
/// follows.
fn word_after_space(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(' ')?.trim_start();
    let end = rest.find(|character: char| !character.is_alphanumeric()).unwrap_or(rest.len());
    rest.get(..end.max(rest.chars().next()?.len_utf8()))
}
