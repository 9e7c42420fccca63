//! Parses Java and kcat properties files.
//!
//! A backslash is an escape, as in Java, except in the values of credentials that only librdkafka
//! has.

pub mod providers;

use std::io;
use std::path::Path;

use crate::config::text;

/// librdkafka keys whose values are read without unescaping.
const VERBATIM: [&str; 3] = ["sasl.username", "sasl.password", "sasl.oauthbearer.client.secret"];
const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// One property.
#[derive(Clone, Debug)]
pub struct Property {
    /// The line on which the property starts, counted from 1.
    pub line: usize,
    /// The key as written.
    pub key: String,
    /// The value without surrounding whitespace.
    pub value: String,
}

impl Property {
    /// Returns whether the key is safe to show in a message. A broken continuation line may be part
    /// of a password.
    pub fn has_printable_key(&self) -> bool {
        let is_word = |word: &str| {
            word.bytes().all(|byte| {
                byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte)
            })
        };
        let is_key =
            self.key.contains('.') || ["listeners", "retries"].contains(&self.key.as_str());
        !self.value.is_empty() && is_key && self.key.split('.').all(is_word)
    }
}

/// Reads all properties in order. If a key is repeated, only its last occurrence is returned.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<Property>> {
    decode(&std::fs::read(path)?)
}

/// Like [`read`], for the contents of a file.
pub fn decode(bytes: &[u8]) -> io::Result<Vec<Property>> {
    Ok(parse(&text::decode_properties(bytes)?))
}

fn parse(text: &str) -> Vec<Property> {
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_start_matches(BLANKS)));
    let mut entries: Vec<Property> = Vec::new();
    while let Some((line, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let is_verbatim = VERBATIM.contains(&split(first).0);
        let mut whole = first.to_owned();
        while !is_verbatim && whole.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
        {
            whole.pop();
            whole += lines.next().map_or("", |(_, next)| next);
        }
        let (key, value) = split(&whole);
        let value = if is_verbatim { value.to_owned() } else { unescaped(value) };
        entries.retain(|entry| entry.key != key);
        entries.push(Property { line, key: key.to_owned(), value: value.trim_ascii().to_owned() });
    }
    entries
}

/// Resolves the line continuations and escapes of one value. Other line breaks are kept.
pub fn parse_value(text: &str) -> String {
    let joined: String = text.split("\\\n").map(|line| line.trim_start_matches(BLANKS)).collect();
    unescaped(&joined).trim_ascii().to_owned()
}

/// Splits a line at `=`, `:` or whitespace.
fn split(line: &str) -> (&str, &str) {
    let (key, rest) = line.split_at(
        line.find(|sign| BLANKS.contains(&sign) || ['=', ':'].contains(&sign))
            .unwrap_or(line.len()),
    );
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

fn unescaped(value: &str) -> String {
    // `\uXXXX` is a UTF-16 code unit, so one character may take two escapes.
    let mut units = Vec::new();
    let mut letters = value.chars();
    while let Some(letter) = letters.next() {
        let escaped = if letter == '\\' { letters.next() } else { None };
        let letter = match escaped {
            None => letter,
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            Some('u')
                if let Some(unit) =
                    letters.as_str().get(..4).and_then(|hex| u16::from_str_radix(hex, 16).ok()) =>
            {
                units.push(unit);
                letters.nth(3);
                continue;
            }
            Some(other) => other,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_as_their_own_programs_read_them() {
        for (text, expected) in [
            ("a=1\r\n\r\n  b = 2 \nc:3\nd 4\ne\nf==", "1 a<1> 3 b<2> 4 c<3> 5 d<4> 6 e<> 7 f<=>"),
            ("# a=1 \\\nb=2 # x\n! c=3", "2 b<2 # x>"),
            ("a=x \\\r\n   y\\\n#z\nb=\\\\\nc=1\\", "1 a<x y#z> 4 b<\\> 5 c<1>"),
            (r"a=h\:1\t\u00e4\ud83e\udeb5ä\q", "1 a<h:1\tä🪵äq>"),
            ("a=1\nb=2\na=3", "2 b<2> 3 a<3>"),
            ("sasl.password=a\\n#\\\nb=1", "1 sasl.password<a\\n#\\> 2 b<1>"),
        ] {
            let each: Vec<String> = parse(text)
                .iter()
                .map(|Property { line, key, value }| format!("{line} {key}<{value}>"))
                .collect();
            assert_eq!(each.join(" "), expected, "{text:?}");
        }
    }
}
