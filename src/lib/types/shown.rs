//! What of a mistyped setting may be repeated to whoever looks on. Must never know which settings there are.

/// The key alone, of text that was given as one: what follows `=`, `:` or a space in it may be a password.
pub fn shown_key(text: &str) -> String {
    text.split_once(['=', ':', ' ']).map_or_else(|| text.to_owned(), |(key, _)| format!("{key}…"))
}
