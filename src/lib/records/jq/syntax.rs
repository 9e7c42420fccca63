//! Parses an expression with jaq's parser.

use jaq_core::load::lex::{StrPart, Tok, Token};
use jaq_core::load::parse::BinaryOp;
use jaq_core::load::{Lexer, Parser};

pub(super) type Term<'a> = jaq_core::load::parse::Term<&'a str>;

/// Identifies one term of a syntax tree, as long as that is neither changed nor moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct TermId(usize);

impl TermId {
    pub fn of(term: &Term<'_>) -> TermId {
        TermId(std::ptr::from_ref(term).addr())
    }
}

/// The parser and the walk of a term are recursive, so the size of a term is limited.
const NESTING_MAX: usize = 48;
const TOKENS_MAX: usize = 4096;

pub(super) fn parse(code: &str) -> Result<Term<'_>, String> {
    if bracket_depth(code) > NESTING_MAX {
        return Err(too_deep());
    }
    let mut tokens = Lexer::new(code).lex().map_err(|errors| {
        errors
            .first()
            .map(|(expected, found)| mismatch(expected.as_str(), found))
            .unwrap_or_default()
    })?;
    if let Some(Token("import" | "include" | "module", _)) = tokens.first() {
        return Err("modules are not supported".to_owned());
    }
    join_fractions(&mut tokens, code);
    prepare(&mut tokens, 0, &mut 0)?;
    Parser::new(&tokens).parse(|parser| parser.term()).map_err(|errors| {
        let Some((expected, found)) = errors.first() else { return String::new() };
        mismatch(expected.as_str(), Token::opt_as_str(*found, code))
    })
}

/// Returns the text of a string that has neither escapes nor interpolation.
pub(super) fn literal_text<'a>(term: &Term<'a>) -> Option<&'a str> {
    let Term::Str(None, parts) = term else { return None };
    let [StrPart::Str(text)] = parts.as_slice() else { return None };
    Some(text)
}

/// Splits a term at its commas.
pub(super) fn items<'t, 'a>(mut term: &'t Term<'a>) -> Vec<&'t Term<'a>> {
    let mut items = Vec::new();
    while let Term::BinOp(rest, BinaryOp::Comma, last) = term {
        items.push(&**last);
        term = rest;
    }
    items.push(term);
    items.reverse();
    items
}

/// Makes one number of `.5`, which the lexer splits after the dot.
fn join_fractions<'a>(tokens: &mut Vec<Token<&'a str>>, code: &'a str) {
    let start_of = |text: &str| text.as_ptr().addr().wrapping_sub(code.as_ptr().addr());
    tokens.dedup_by(|Token(digits, kind), dot| {
        let is_fraction =
            dot.0 == "." && matches!(kind, Tok::Num) && start_of(digits) == start_of(dot.0) + 1;
        if is_fraction {
            *dot = Token(&code[start_of(dot.0)..][..=digits.len()], Tok::Num);
        }
        is_fraction
    });
    for Token(_, kind) in tokens {
        match kind {
            Tok::Block(inner) => join_fractions(inner, code),
            Tok::Str(parts) => {
                for part in parts {
                    if let StrPart::Term(Token(_, Tok::Block(inner))) = part {
                        join_fractions(inner, code);
                    }
                }
            }
            _ => {}
        }
    }
}

/// Checks the limits, and turns `(X) as` into `(X | .) as`. The parser drops parentheses, but the
/// compiler must tell `(1 + 2) as $x` from `1 + 2 as $x`.
fn prepare(tokens: &mut [Token<&str>], mut depth: usize, count: &mut usize) -> Result<(), String> {
    let outer_depth = depth;
    for index in 0..tokens.len() {
        *count += 1;
        if *count > TOKENS_MAX {
            return Err(format!("it has more than {TOKENS_MAX} tokens"));
        }
        let previous = index.checked_sub(1).map_or("", |previous| tokens[previous].0);
        match (previous, tokens[index].0) {
            (_, "if" | "try" | "catch" | "label" | "reduce" | "foreach" | "def") | ("-", "-") => {
                depth += 1;
            }
            (_, "end") => depth = outer_depth.max(depth.saturating_sub(1)),
            _ => {}
        }
        if depth > 4 * NESTING_MAX {
            return Err(too_deep());
        }

        let is_bound = matches!(tokens.get(index + 1), Some(Token("as", _)));
        match &mut tokens[index] {
            Token(text, Tok::Block(inner)) => {
                prepare(inner, depth + 1, count)?;
                if is_bound && text.starts_with('(') {
                    let close = inner.pop();
                    inner.extend([Token("|", Tok::Sym), Token(".", Tok::Sym)]);
                    inner.extend(close);
                }
            }
            Token(_, Tok::Str(parts)) => {
                for part in parts {
                    if let StrPart::Term(token) = part {
                        prepare(std::slice::from_mut(token), depth, count)?;
                    }
                }
            }
            Token(..) => {}
        }
    }
    Ok(())
}

/// Returns the deepest nesting of brackets outside strings and comments, before the lexer recurses.
fn bracket_depth(code: &str) -> usize {
    // For each open bracket, whether it is that of an interpolation.
    let mut open = Vec::new();
    let mut deepest = 0;
    let mut is_in_string = false;
    let mut bytes = code.bytes();
    while let Some(byte) = bytes.next() {
        match (is_in_string, byte) {
            (_, b'"') => is_in_string = !is_in_string,
            (true, b'\\') => {
                let escaped = bytes.next();
                if escaped == Some(b'(') {
                    open.push(true);
                    is_in_string = false;
                }
            }
            (false, b'(' | b'[' | b'{') => open.push(false),
            (false, b')' | b']' | b'}') => is_in_string = open.pop() == Some(true),
            (false, b'#') => _ = bytes.find(|byte| *byte == b'\n'),
            _ => {}
        }
        deepest = deepest.max(open.len());
    }
    deepest
}

fn too_deep() -> String {
    "it is nested too deeply".to_owned()
}

fn mismatch(expected: &str, found: &str) -> String {
    if found.is_empty() {
        format!("expected {expected} at the end")
    } else {
        format!("expected {expected} at '{found}'")
    }
}
