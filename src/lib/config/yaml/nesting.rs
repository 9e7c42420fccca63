//! Rejects deep nesting before the parser sees it.
//!
//! serde_yaml applies its limit only after it has parsed a whole document, which takes time
//! quadratic in the number of open brackets.

pub const TOO_DEEP: &str = "the values are nested more than 128 levels deep";
/// Twice serde_yaml's limit, because brackets in unquoted and multi-line strings count too.
const OPEN_BRACKETS_MAX: usize = 256;

/// Fails if too many brackets are open outside of comments and quoted strings.
pub fn check(text: &str) -> Result<(), String> {
    let mut open = 0_usize;
    for (line, number) in text.lines().zip(1..) {
        let mut bytes = line.bytes();
        let mut previous = b' ';
        while let Some(byte) = bytes.next() {
            match byte {
                b'[' | b'{' => open += 1,
                b']' | b'}' => open = open.saturating_sub(1),
                b'#' if previous.is_ascii_whitespace() => break,
                b'"' | b'\'' if b" \t[{,:'".contains(&previous) => skip_string(&mut bytes, byte),
                _ => {}
            }
            if open > OPEN_BRACKETS_MAX {
                return Err(format!("{TOO_DEEP} at line {number}"));
            }
            previous = byte;
        }
    }
    Ok(())
}

/// Advances past the closing `quote`, or to the end of the line.
fn skip_string(bytes: &mut std::str::Bytes<'_>, quote: u8) {
    while let Some(byte) = bytes.next() {
        if byte == quote {
            return;
        }
        if byte == b'\\' && quote == b'"' {
            bytes.next();
        }
    }
}
