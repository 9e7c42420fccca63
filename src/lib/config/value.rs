//! The types of config values, their parsing, and the constraints that a key can put on them.

use std::fmt;
use std::net::IpAddr;

/// The type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, in any case.
    Boolean,
    /// A string.
    Text,
    /// A 32-bit integer.
    Int,
    /// A 16-bit integer.
    Short,
    /// A 64-bit integer.
    Long,
    /// A finite floating-point number.
    Double,
    /// A comma-separated list of strings.
    List,
    /// The name of a Java class.
    Class,
    /// A secret.
    Password,
}

impl Kind {
    /// Returns Kafka's name for the type.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Boolean => "BOOLEAN",
            Kind::Text => "STRING",
            Kind::Int => "INT",
            Kind::Short => "SHORT",
            Kind::Long => "LONG",
            Kind::Double => "DOUBLE",
            Kind::List => "LIST",
            Kind::Class => "CLASS",
            Kind::Password => "PASSWORD",
        }
    }

    /// Parses a value, ignoring surrounding whitespace.
    pub(super) fn parse(self, text: &str) -> Option<Value> {
        let text = text.trim();
        let number = |min: i64, max: i64| {
            text.parse().ok().filter(|n| (min..=max).contains(n)).map(Value::Number)
        };
        match self {
            Kind::Boolean if text.eq_ignore_ascii_case("true") => Some(Value::Boolean(true)),
            Kind::Boolean if text.eq_ignore_ascii_case("false") => Some(Value::Boolean(false)),
            Kind::Boolean => None,
            Kind::Int => number(i32::MIN.into(), i32::MAX.into()),
            Kind::Short => number(i16::MIN.into(), i16::MAX.into()),
            Kind::Long => number(i64::MIN, i64::MAX),
            Kind::Double => text
                .parse()
                .ok()
                .filter(|n: &f64| n.is_finite())
                .map(|n| Value::Fraction(n, text.to_owned())),
            Kind::List if text.is_empty() => Some(Value::List(Vec::new())),
            Kind::List => {
                Some(Value::List(text.split(',').map(|item| item.trim().to_owned()).collect()))
            }
            Kind::Text | Kind::Class | Kind::Password => Some(Value::Text(text.to_owned())),
        }
    }
}

/// A parsed config value. It is displayed as Kafka's tools display it.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A boolean.
    Boolean(bool),
    /// An int, short or long.
    Number(i64),
    /// A double, with its original text.
    Fraction(f64, String),
    /// A string, class or password.
    Text(String),
    /// A list.
    List(Vec<String>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Boolean(value) => value.fmt(f),
            Value::Number(value) => value.fmt(f),
            Value::Fraction(_, written) => f.write_str(written),
            Value::Text(value) => f.write_str(value),
            Value::List(items) => f.write_str(&items.join(",")),
        }
    }
}

/// A constraint on the values of a key.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    /// Any value of the key's type.
    Any,
    /// A number with this minimum.
    AtLeast(i64),
    /// A number in this inclusive range.
    Between(i64, i64),
    /// A positive duration, or a negative number for no limit. Zero would expire everything
    /// immediately.
    NotZero,
    /// A compression level.
    Level {
        /// The lowest level.
        from: i64,
        /// The highest level.
        to: i64,
        /// An additional value that selects the codec's default.
        or: Option<i64>,
    },
    /// From 0 to 1.
    Fraction,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// A list whose items are among these strings.
    Each(&'static [&'static str]),
    /// `*`, or a list of `partition:broker`.
    Throttled,
    /// A comma-separated list of `address:count`, which may be empty.
    AddressCounts,
    /// Only `false`, because klog does not implement the feature.
    OnlyFalse,
}

impl Rule {
    /// Checks a value. The error describes the constraint, for the end of a
    /// [`ConfigError`](super::ConfigError) message.
    pub(super) fn check(&self, value: &Value) -> Result<(), String> {
        let allowed = |ok: bool, what: String| if ok { Ok(()) } else { Err(what) };
        match (self, value) {
            (Rule::Any, _) => Ok(()),
            (Rule::AtLeast(min), Value::Number(n)) => {
                allowed(n >= min, format!("Value must be at least {min}"))
            }
            (Rule::NotZero, Value::Number(n)) => {
                allowed(*n != 0, "Value must be at least 1, or -1 for no limit".to_owned())
            }
            (Rule::Between(min, max), Value::Number(n)) => {
                allowed(n >= min, format!("Value must be at least {min}"))?;
                allowed(n <= max, format!("Value must be no more than {max}"))
            }
            (Rule::Level { from, to, or }, Value::Number(n)) => {
                let or_text = or.map_or(String::new(), |n| format!(" or equal to {n}"));
                allowed(
                    (from <= n && n <= to) || Some(*n) == *or,
                    format!("Value must be between {from} and {to}{or_text}"),
                )
            }
            (Rule::Fraction, Value::Fraction(n, _)) => {
                allowed(*n >= 0.0, "Value must be at least 0".to_owned())?;
                allowed(*n <= 1.0, "Value must be no more than 1".to_owned())
            }
            (Rule::OneOf(texts), Value::Text(text)) => allowed(
                texts.contains(&text.as_str()),
                format!("String must be one of: {}", texts.join(", ")),
            ),
            (Rule::Each(texts), Value::List(items)) => {
                let unknown = items.iter().find(|item| !texts.contains(&item.as_str()));
                allowed(unknown.is_none(), format!("String must be one of: {}", texts.join(", ")))
            }
            (Rule::Throttled, Value::List(items)) => {
                let all = items.iter().all(|item| is_replica(item))
                    || matches!(&items[..], [only] if only == "*");
                allowed(all, "Value must be '*' or a list of partition:broker pairs".to_owned())
            }
            (Rule::AddressCounts, Value::Text(text)) => allowed(
                address_counts(text).is_some(),
                "Value must be a list of address:count pairs with numeric IP addresses".to_owned(),
            ),
            (Rule::OnlyFalse, Value::Boolean(on)) => {
                allowed(!on, "Value must be false: klog does not support tiered storage".to_owned())
            }
            (rule, value) => {
                unreachable!("the table gives {rule:?} to a key whose values are like {value:?}")
            }
        }
    }
}

fn is_replica(text: &str) -> bool {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    text.split_once(':').is_some_and(|(partition, broker)| digits(partition) && digits(broker))
}

/// Parses a comma-separated list of `address:count`. Returns `None` if it is malformed.
pub(super) fn address_counts(text: &str) -> Option<Vec<(IpAddr, usize)>> {
    let pairs = super::items(text);
    pairs
        .map(|pair| {
            pair.rsplit_once(':').and_then(|(address, count)| {
                Some((address.parse::<IpAddr>().ok()?.to_canonical(), count.parse().ok()?))
            })
        })
        .collect()
}
