//! Separates Rust source into code and string literals. A literal may be raw and may span lines.

use std::sync::LazyLock;

use regex::Regex;

/// Matches a line comment, a character literal, an ordinary string or the start of a raw string.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r##"//.*|'(?:\\.|[^\\'])'|"(?s:\\.|[^\\"])*"|(?-u:\b)[bc]?r#*""##).unwrap()
});

/// A string literal.
#[derive(Debug)]
pub struct Literal {
    /// The number of its first line.
    pub line: usize,
    /// The contents, with continued lines joined and `\n` resolved. Other escapes lose their
    /// backslash.
    pub text: String,
}

enum Piece<'a> {
    Code(&'a str),
    Escaped(&'a str),
    Raw(&'a str),
}

/// Removes line comments, and replaces the contents of string literals with spaces. Every line
/// keeps its number.
pub fn blank(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for piece in pieces(text) {
        match piece {
            Piece::Code(code) => out.push_str(code),
            Piece::Escaped(contents) | Piece::Raw(contents) => {
                out.extend(contents.chars().map(|c| if c == '\n' { c } else { ' ' }));
            }
        }
    }
    if !out.is_empty() && !text.ends_with('\n') {
        out.push('\n');
    }
    out
}

pub fn literals(text: &str) -> Vec<Literal> {
    let mut found = Vec::new();
    let mut line = 1;
    for piece in pieces(text) {
        match piece {
            Piece::Code(_) => {}
            Piece::Escaped(contents) => found.push(Literal { line, text: unescape(contents) }),
            Piece::Raw(contents) => found.push(Literal { line, text: contents.to_owned() }),
        }
        let (Piece::Code(source) | Piece::Escaped(source) | Piece::Raw(source)) = piece;
        line += source.matches('\n').count();
    }
    found
}

/// Splits `text` and omits its line comments. The quotes of a literal count as code.
fn pieces(mut text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    while let Some(found) = TOKEN.find(text) {
        let token = found.as_str();
        let mut end = found.end();
        if token.starts_with("//") {
            pieces.push(Piece::Code(&text[..found.start()]));
        } else if token.starts_with('\'') {
            pieces.push(Piece::Code(&text[..found.start()]));
            pieces.push(Piece::Code("' '"));
        } else if token.starts_with('"') {
            pieces.push(Piece::Code(&text[..=found.start()]));
            pieces.push(Piece::Escaped(&token[1..token.len() - 1]));
            pieces.push(Piece::Code("\""));
        } else {
            let closing = format!("\"{}", "#".repeat(token.matches('#').count()));
            let contents_end = end + text[end..].find(&closing).expect("the raw string ends");
            pieces.push(Piece::Code(&text[..end]));
            pieces.push(Piece::Raw(&text[end..contents_end]));
            end = contents_end + closing.len();
            pieces.push(Piece::Code(&text[contents_end..end]));
        }
        text = &text[end..];
    }
    pieces.push(Piece::Code(text));
    pieces
}

fn unescape(mut contents: &str) -> String {
    let mut out = String::new();
    while let Some((before, escape)) = contents.split_once('\\') {
        out.push_str(before);
        let (kind, after) = escape.split_at(1);
        contents = after;
        match kind {
            "\n" => contents = after.trim_start(),
            "n" => out.push('\n'),
            other => out.push_str(other),
        }
    }
    out + contents
}

#[test]
fn literals_may_be_raw_and_span_lines() {
    for (source, code, expected) in [
        ("f(\"a \\\n  b\", c)\n", "f(\"   \n   \", c)\n", &[(1, "a b")][..]),
        ("r#\"a\"\n//\"#; \"b\"\n", "r#\"  \n  \"#; \" \"\n", &[(1, "a\"\n//"), (2, "b")]),
        ("r\"\\\"; x // \"y\"\n", "r\" \"; x \n", &[(1, "\\")]),
        ("f::<'a>('\"', '\\'', \"a\\n\")\n", "f::<'a>(' ', ' ', \"   \")\n", &[(1, "a\n")]),
    ] {
        assert_eq!(blank(source), code);
        let literals = literals(source);
        let found: Vec<_> = literals.iter().map(|found| (found.line, &*found.text)).collect();
        assert_eq!(found, expected);
    }
}
