//! Draws strings.

use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::sync::Arc;

use jiff::Timestamp;

use super::number::Iteration;
use super::random::{Moment, Random};

/// Repetitions stop past this size.
pub(in crate::schema) const TEXT_BYTES_MAX: usize = 256 << 10;
pub(in crate::schema) const DATE: &str = "%Y-%m-%d";
pub(in crate::schema) const DATE_TIME: &str = "%Y-%m-%dT%H:%M:%S%.3fZ";
const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

/// A grammar of strings. No list in it is empty.
#[derive(Clone)]
pub(in crate::schema) enum Text {
    Literal(String),
    Sequence(Vec<Text>),
    Choice(Vec<Text>),
    Repeat(Box<Text>, RangeInclusive<usize>),
    /// One of these characters.
    Char(Vec<char>),
    /// One of these strings.
    Pool(Arc<[String]>),
    /// The string of the record's person, plus an offset. Such pools list the same persons.
    Person(Arc<[String]>, usize),
    Integer(RangeInclusive<i64>),
    Iteration(Iteration),
    Uuid,
    /// A time in UTC, with its `strftime` format.
    Time(Moment, String),
}

impl Text {
    pub fn literal(text: &str) -> Text {
        Text::Literal(text.to_owned())
    }

    pub fn one_of(texts: &[&str]) -> Text {
        Text::Pool(texts.iter().map(|text| (*text).to_owned()).collect())
    }

    pub fn repeat(alphabet: &str, count: RangeInclusive<usize>) -> Text {
        Text::Repeat(Box::new(Text::Char(alphabet.chars().collect())), count)
    }

    pub fn letters(count: RangeInclusive<usize>) -> Text {
        Text::repeat("abcdefghijklmnopqrstuvwxyz", count)
    }

    /// Any 16 letters are valid base64.
    pub fn base64() -> Text {
        Text::letters(16..=16)
    }

    /// Returns `prefix`, this text and `suffix`.
    pub fn between(self, prefix: &str, suffix: &str) -> Text {
        Text::Sequence(vec![Text::literal(prefix), self, Text::literal(suffix)])
    }

    pub fn draw<'a>(&'a self, random: &'a mut Random) -> &'a str {
        if let Text::Pool(pool) = self {
            return random.pick(pool).as_str();
        }
        let mut text = std::mem::take(&mut random.text);
        text.clear();
        self.append(random, &mut text);
        random.text = text;
        &random.text
    }

    fn append(&self, random: &mut Random, out: &mut String) {
        match self {
            Text::Literal(text) => out.push_str(text),
            Text::Sequence(parts) => {
                for part in parts {
                    part.append(random, out);
                }
            }
            Text::Choice(parts) => random.pick(parts).append(random, out),
            Text::Repeat(part, count) => {
                for _ in 0..random.rng.usize(count.clone()) {
                    if out.len() > TEXT_BYTES_MAX {
                        break;
                    }
                    part.append(random, out);
                }
            }
            Text::Char(chars) => out.push(*random.pick(chars)),
            Text::Pool(pool) => out.push_str(random.pick(pool).as_str()),
            Text::Person(pool, offset) => {
                out.push_str(&pool[(random.person + offset) % pool.len()])
            }
            Text::Integer(range) => {
                let number = random.rng.i64(range.clone());
                write!(out, "{number}").expect("writing to memory cannot fail");
            }
            Text::Iteration(iteration) => {
                write!(out, "{}", iteration.next(random)).expect("writing to memory cannot fail");
            }
            Text::Uuid => append_uuid(random, out),
            Text::Time(moment, format) => {
                let time = Timestamp::from_millisecond(random.time_ms(*moment)).unwrap_or_default();
                write!(out, "{}", time.strftime(format.as_str())).expect("the format is valid");
            }
        }
    }
}

/// Appends a UUID of version 4.
fn append_uuid(random: &mut Random, out: &mut String) {
    let mut text = *b"xxxxxxxx-xxxx-4xxx-xxxx-xxxxxxxxxxxx";
    let mut bits = random.rng.u128(..);
    for digit in text.iter_mut().filter(|digit| **digit == b'x') {
        *digit = HEX_DIGITS[bits as usize % 16];
        bits >>= 4;
    }
    // The two top bits of this digit are the variant.
    text[19] = HEX_DIGITS[8 + bits as usize % 4];
    out.push_str(str::from_utf8(&text).expect("hex digits are ASCII"));
}
