//! Makes untrusted text safe to show in terminals and logs.

/// Returns a key for display. Anything after `=`, `:` or a space is elided, because it may be a
/// password.
pub fn shown_key(text: &str) -> String {
    text.split_once(['=', ':', ' ']).map_or_else(|| text.to_owned(), |(key, _)| format!("{key}…"))
}

/// Escapes control, zero-width and bidirectional characters in the shell's `$'…'` syntax. The
/// result is one line that cannot control a terminal or hide text. Joiners are kept, because some
/// writing systems need them.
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
