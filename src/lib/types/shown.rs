//! How text that somebody else chose is repeated to whoever looks on. Must never know which settings or names there are.

/// The key alone, of text that was given as one: what follows `=`, `:` or a space in it may be a password.
pub fn shown_key(text: &str) -> String {
    text.split_once(['=', ':', ' ']).map_or_else(|| text.to_owned(), |(key, _)| format!("{key}…"))
}

/// One line that commands no terminal and hides nothing: control characters, and those that have no width or turn the direction of
/// writing, are written as a shell takes them within `$'…'`. Joiners stay, for scripts need them.
pub fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\t' | '\n' | '\r' => shown.extend(letter.escape_default()),
            ..' ' | '\x7f' => shown += &format!("\\x{:02x}", u32::from(letter)),
            '\u{80}'..='\u{9f}'
            | '\u{ad}'
            | '\u{61c}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{2069}'
            | '\u{feff}' => {
                shown += &format!("\\u{:04x}", u32::from(letter));
            }
            '\u{e0000}'..='\u{e007f}' => shown += &format!("\\U{:08x}", u32::from(letter)),
            _ => shown.push(letter),
        }
    }
    shown
}
