//! The filters that take a regular expression, in the dialect that jq has from Oniguruma.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::OnceLock;

use fancy_regex::{Captures, Regex, RegexBuilder};
use jaq_core::ops::Math;

use super::operators::calculate;
use super::text::Text;
use super::value::exception::{Emit, Exception, Flow, Outcome};
use super::value::{Items, Value};

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Search {
    Test,
    Match,
    Capture,
    Scan,
    Splits,
    Sub,
    Gsub,
}

/// A compiled call of one of the filters.
pub(super) struct Pattern {
    call: Call,
    regex: Regex,
    /// `$` also matches before a final newline. That takes a look-ahead, which is slower.
    regex_for_line: OnceLock<Option<Regex>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Call {
    search: Search,
    source: String,
    flags: String,
}

/// Returns the outputs of the replacement for the named groups of a match.
type Replace<'r, 'a> = &'r mut dyn FnMut(Value<'a>) -> Outcome<'a, Items<'a>>;

impl Search {
    pub fn named(name: &str, arity: usize) -> Option<Search> {
        Some(match (name, arity) {
            ("test", 1 | 2) => Search::Test,
            ("match", 1 | 2) => Search::Match,
            ("capture", 1 | 2) => Search::Capture,
            ("scan", 1 | 2) => Search::Scan,
            ("splits", 1 | 2) => Search::Splits,
            ("sub", 2 | 3) => Search::Sub,
            ("gsub", 2 | 3) => Search::Gsub,
            _ => return None,
        })
    }

    pub fn replaces(self) -> bool {
        matches!(self, Search::Sub | Search::Gsub)
    }
}

impl Pattern {
    /// Compiles the pattern and the optional flags.
    pub fn of_arguments<'a>(search: Search, arguments: &[Value<'a>]) -> Outcome<'a, Pattern> {
        Call::of_arguments(search, arguments)?.compile()
    }

    /// Like [`Pattern::of_arguments`], for a pattern that is likely to be the same for each record.
    pub fn cached<'a>(search: Search, arguments: &[Value<'a>]) -> Outcome<'a, Rc<Pattern>> {
        const CACHED_MAX: usize = 64;
        thread_local!(static CACHE: RefCell<HashMap<Call, Rc<Pattern>>> = RefCell::default());
        let call = Call::of_arguments(search, arguments)?;
        CACHE.with_borrow_mut(|cache| {
            if let Some(pattern) = cache.get(&call) {
                return Ok(Rc::clone(pattern));
            }
            if cache.len() == CACHED_MAX {
                cache.clear();
            }
            let pattern = Rc::new(call.clone().compile()?);
            cache.insert(call, Rc::clone(&pattern));
            Ok(pattern)
        })
    }

    pub fn run<'a>(
        &self,
        input: &Value<'a>,
        replace: Replace<'_, 'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        let Value::String(text) = input else {
            return Err(Exception::error("%v cannot be matched, as it is not a string", &[input]));
        };
        match self.call.search {
            Search::Test => {
                emit(Value::Bool(self.regex_for(text)?.is_match(&**text).map_err(gave_up)?))
            }
            Search::Match => self.each_match(text, &mut |found| emit(found.to_object())),
            Search::Capture => self.each_match(text, &mut |found| emit(found.named_groups())),
            Search::Scan => self.each_match(text, &mut |found| match found.captures.len() {
                1 => emit(found.group(0)),
                len => emit((1..len).map(|index| found.group(index)).collect()),
            }),
            Search::Splits => {
                let mut start = 0;
                self.each_match(text, &mut |found| {
                    let piece = text.slice(start..found.range.start);
                    start = found.range.end;
                    emit(Value::String(piece))
                })?;
                emit(Value::String(text.slice(start..text.len())))
            }
            Search::Sub | Search::Gsub => self.substitute(text, replace, emit),
        }
    }

    /// The nth result has the nth output of the replacement in place of each match.
    fn substitute<'a>(
        &self,
        text: &Text<'a>,
        replace: Replace<'_, 'a>,
        emit: Emit<'_, 'a>,
    ) -> Flow<'a> {
        let mut results = Items::default();
        let mut start = 0;
        self.each_match(text, &mut |found| {
            let gap = Value::String(text.slice(start..found.range.start));
            start = found.range.end;
            for (index, replacement) in replace(found.named_groups())?.iter().enumerate() {
                if found.is_repeated && replacement.as_str() != Some("") {
                    return Err(splits_character());
                }
                let piece = calculate(gap.clone(), Math::Add, replacement)?;
                let result = results.replace(index, Value::Null);
                results.replace(index, calculate(result, Math::Add, &piece)?);
            }
            Ok(())
        })?;
        if results.is_empty() {
            return emit(Value::String(text.clone()));
        }
        let rest = Value::String(text.slice(start..text.len()));
        results.iter().try_for_each(|result| emit(calculate(result.clone(), Math::Add, &rest)?))
    }

    /// Unlike the iterators of the regex crates, jq finds an empty match right after another match.
    fn each_match<'a>(
        &self,
        text: &Text<'a>,
        each: &mut dyn FnMut(Found<'_, 'a>) -> Flow<'a>,
    ) -> Flow<'a> {
        let is_global = matches!(self.call.search, Search::Scan | Search::Splits | Search::Gsub)
            || self.call.flags.contains('g');
        let regex = self.regex_for(text)?;
        let mut start = 0;
        while start <= text.len()
            && let Some(captures) = regex.captures_from_pos(&**text, start).map_err(gave_up)?
            && let Some(whole) = captures.get(0)
        {
            // `\K` in a look-around can move the start of a match anywhere.
            let range = whole.start().clamp(start, whole.end().max(start))..whole.end().max(start);
            start = if range.is_empty() {
                range.end + text[range.end..].chars().next().map_or(1, char::len_utf8)
            } else {
                range.end
            };
            let inside = if is_global && range.is_empty() {
                match_inside_character(regex, &text[range.end..])?
            } else {
                None
            };
            if inside.is_some_and(|len| len > 0 || !self.call.search.replaces()) {
                return Err(splits_character());
            }
            each(Found { regex, text, captures, range, is_repeated: inside.is_some() })?;
            if !is_global {
                break;
            }
        }
        Ok(())
    }

    fn regex_for<'a>(&self, text: &str) -> Outcome<'a, &Regex> {
        if !text.ends_with('\n') || !self.call.source.contains('$') {
            return Ok(&self.regex);
        }
        let regex = self.regex_for_line.get_or_init(|| self.call.build(r"(?:$|(?=\n\z))").ok());
        regex
            .as_ref()
            .ok_or_else(|| Exception::fatal("the pattern has an unsupported use of $", &[]))
    }
}

impl Call {
    fn of_arguments<'a>(search: Search, arguments: &[Value<'a>]) -> Outcome<'a, Call> {
        let items;
        let arguments = match (search, arguments) {
            (Search::Test | Search::Match | Search::Capture, [Value::Array(array)]) => {
                items = array.items();
                &items[..]
            }
            _ => arguments,
        };
        let text = |index: usize| match arguments.get(index).unwrap_or(&Value::Null) {
            Value::String(text) => Ok(text.to_string()),
            Value::Null if index == 1 => Ok(String::new()),
            other => Err(Exception::error("%v is not a string", &[other])),
        };
        Ok(Call { search, source: text(0)?, flags: text(1)? })
    }

    fn compile<'a>(self) -> Outcome<'a, Pattern> {
        if !self.flags.chars().all(|flag| "gimnpsx".contains(flag)) {
            let template = "the flags '%s' are not among g, i, m, n, p, s and x";
            return Err(Exception::fatal(template, &[&self.flags.into()]));
        }
        match self.build("$") {
            Ok(regex) => Ok(Pattern { call: self, regex, regex_for_line: OnceLock::new() }),
            // jq may accept the pattern, so `try` must not catch this.
            Err(reason) => Err(Exception::fatal(
                "invalid pattern '%s': %s",
                &[&self.source.into(), &reason.into()],
            )),
        }
    }

    fn build(&self, end_anchor: &str) -> Result<Regex, String> {
        let ignores_case = self.flags.contains('i');
        let source =
            translate(&self.source, end_anchor, ignores_case || self.source.starts_with("(?i)"))?;
        RegexBuilder::new(&source)
            .oniguruma_mode(true)
            .case_insensitive(ignores_case)
            .ignore_whitespace(self.flags.contains('x'))
            .dot_matches_new_line(self.flags.contains(['m', 'p']))
            .find_not_empty(self.flags.contains('n'))
            .build()
            .map_err(|error| error.to_string())
    }
}

/// Rewrites what fancy-regex would read differently from Oniguruma's Perl syntax.
fn translate(source: &str, end_anchor: &str, ignores_case: bool) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = source;
    // The length of the output at the first item of the open character class.
    let mut class_start = None;
    while let Some(first) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let (len, replacement) = match (rest.as_bytes(), class_start) {
            ([b'\\', b'h' | b'H' | b'u' | b'U' | b'v', ..], _) | ([b'}', b'+', ..], None) => {
                return Err(format!("{} is not supported", &rest[..2]));
            }
            ([b'\\', b'd' | b's' | b'w', b'-', ..], Some(_)) => {
                out += &rest[..2];
                (3, Some(r"\-"))
            }
            ([b'\\', _, b'{', ..], _) if rest[1..].starts_with(['p', 'P', 'x']) => {
                (through("}"), None)
            }
            ([b'\\', b'k' | b'g', b'<', ..], None) => (through(">"), None),
            ([b'\\', ..], _) => (1 + rest[1..].chars().next().map_or(0, char::len_utf8), None),
            ([b'[', b':', ..], Some(_)) => {
                let len = through(":]");
                out += &unicode_class(&rest[..len])?;
                (len, Some(""))
            }
            ([b'[', ..], Some(_)) => (1, Some(r"\[")),
            ([b'&', ..], Some(_)) => (1, Some(r"\&")),
            ([b'~', ..], Some(_)) => (1, Some(r"\~")),
            ([b'-', b'-', ..], Some(start)) if start == out.len() => (2, Some(r"\--")),
            ([b'-', b'-', ..], Some(_)) => (2, Some(r"-\-")),
            ([b']', ..], Some(start)) if start < out.len() => {
                class_start = None;
                (1, None)
            }
            (_, Some(_)) => (first.len_utf8(), None),
            ([b'[', after @ ..], None) => {
                let len = if after.starts_with(b"^") { 2 } else { 1 };
                class_start = Some(out.len() + len);
                (len, None)
            }
            ([b'(', b'?', b'<', name, ..], None) if !b"=!".contains(name) => (through(">"), None),
            ([b'(', b'?', b'#', ..], None) => (through(")"), None),
            ([b'{', b',', ..], None) => (1, Some(r"\{")),
            ([b'$', ..], None) => (1, Some(end_anchor)),
            // The one common character that folds to two.
            _ if ignores_case && first == 'ß' => (2, Some("(?:ß|ss)")),
            ([b's' | b'S', b's' | b'S', ..], None)
                if ignores_case && !rest[2..].starts_with(['?', '*', '+', '{']) =>
            {
                (2, Some("(?:ss|ß)"))
            }
            _ => (first.len_utf8(), None),
        };
        out += replacement.unwrap_or(&rest[..len]);
        rest = &rest[len..];
    }
    Ok(out)
}

/// Translates a POSIX class such as `[:alpha:]`, which fancy-regex limits to ASCII.
fn unicode_class(class: &str) -> Result<String, String> {
    let items = match class.trim_matches(['[', ':', '^', ']']) {
        "ascii" | "xdigit" => return Ok(class.to_owned()),
        "alnum" => r"\p{Alphabetic}\d",
        "alpha" => r"\p{Alphabetic}",
        "blank" => r"\p{Zs}\t",
        "cntrl" => r"\p{Cc}",
        "digit" => r"\d",
        "graph" => r"\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}\p{Co}",
        "lower" => r"\p{Lowercase}",
        "print" => r"\p{L}\p{M}\p{N}\p{P}\p{S}\p{Cf}\p{Co}\p{Zs}",
        "punct" => r"\p{P}\p{S}",
        "space" => r"\s",
        "upper" => r"\p{Uppercase}",
        "word" => r"\w",
        _ => return Err(format!("unknown class {class}")),
    };
    Ok(format!("[{}{items}]", if class.starts_with("[:^") { "^" } else { "" }))
}

/// One match.
struct Found<'t, 'a> {
    regex: &'t Regex,
    text: &'t Text<'a>,
    captures: Captures<'t, str>,
    range: std::ops::Range<usize>,
    /// Whether jq repeats this empty match inside the next character.
    is_repeated: bool,
}

impl<'a> Found<'_, 'a> {
    /// In an empty match, jq gives every group as empty, even one that did not take part.
    fn group_range(&self, index: usize) -> Option<std::ops::Range<usize>> {
        if index == 0 || self.range.is_empty() {
            return Some(self.range.clone());
        }
        self.captures.get(index).map(|group| group.range())
    }

    fn group(&self, index: usize) -> Value<'a> {
        self.group_range(index).map_or(Value::Null, |range| Value::String(self.text.slice(range)))
    }

    fn named_groups(&self) -> Value<'a> {
        let names = self.regex.capture_names().enumerate();
        names
            .filter_map(|(index, name)| Some((Text::from(name?.to_owned()), self.group(index))))
            .collect()
    }

    /// The result of `match`. Offsets count characters.
    fn to_object(&self) -> Value<'a> {
        let describe = |index: usize, last: (&'static str, Value<'a>)| {
            let range = self.group_range(index);
            let count = |range| Value::count(str::chars(&self.text[range]).count());
            let offset = range.as_ref().map_or(Value::from(-1_i64), |range| count(0..range.start));
            let range = range.unwrap_or(0..0);
            let is_empty_group = index > 0 && range.is_empty();
            let mut members =
                [("offset", offset), ("length", count(range)), ("string", self.group(index)), last];
            if is_empty_group {
                members.swap(1, 2);
            }
            Value::object(members)
        };
        let groups = self.regex.capture_names().enumerate().skip(1).map(|(index, name)| {
            describe(index, ("name", name.map_or(Value::Null, |name| name.to_owned().into())))
        });
        describe(0, ("captures", groups.collect()))
    }
}

/// After an empty match, jq continues at the next byte, even inside a character, and reads such a
/// byte as Latin-1. Returns the length of a match that starts inside the first character of `rest`.
fn match_inside_character<'a>(regex: &Regex, rest: &str) -> Outcome<'a, Option<usize>> {
    let mut chars = rest.chars();
    let Some(first) = chars.next().filter(|first| !first.is_ascii()) else { return Ok(None) };
    let mut probe = String::from(first);
    probe.extend(rest.bytes().take(first.len_utf8()).skip(1).map(char::from));
    let character_end = probe.len();
    probe.extend(chars.next());
    let captures = regex.captures_from_pos(probe.as_str(), first.len_utf8()).map_err(gave_up)?;
    let found = captures.and_then(|captures| captures.get(0)).map(|whole| whole.range());
    Ok(found.filter(|range| range.start < character_end).map(|range| range.len()))
}

fn splits_character<'a>() -> Exception<'a> {
    let template = "the pattern matches the empty string, so jq would split a multi-byte \
                    character; use + instead of *, or split(\"\") for characters";
    Exception::fatal(template, &[])
}

fn gave_up<'a>(_: fancy_regex::Error) -> Exception<'a> {
    Exception::fatal("the pattern backtracks too much", &[])
}
