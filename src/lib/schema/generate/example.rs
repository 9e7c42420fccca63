//! Plans documents that resemble an example.
//!
//! A string of no known kind keeps its letters, because it may be one of a fixed set, such as a
//! status.

use std::net::Ipv4Addr;

use jiff::civil::Date;
use jiff::fmt::strtime;

use super::node::{ListLayout, Member, Node};
use super::number::{Count, Domain, Number, NumberEncoding, SCALE_MAX, Step};
use super::planner::{Planned, Planner};
use super::random::{DAY_MS, DAY_SECONDS, Moment};
use super::text::{DATE, Text};
use crate::schema::json::Json;

/// The years 2001 to 2096, in days since 1970.
const RECENT_DAYS: std::ops::Range<i64> = 11_500..46_000;
/// Consumers often select by fields whose names end in these words, so their values stay.
const SELECTORS: [&str; 8] =
    ["version", "type", "status", "region", "encoding", "charset", "algorithm", "protocol"];
/// The layouts of dates other than ISO 8601's.
const DATE_LAYOUTS: [&str; 12] = [
    "%Y/%m/%d",
    "%Y.%m.%d",
    "%d.%m.%Y",
    "%d/%m/%Y",
    "%m/%d/%Y",
    "%d-%m-%Y",
    "%m-%d-%Y",
    "%d %b %Y",
    "%d-%b-%Y",
    "%b %d, %Y",
    "%a, %d %b %Y",
    "%Y-%m",
];
/// The suffixes that can follow such a date.
const CLOCK_LAYOUTS: [&str; 4] = ["", " %H:%M", " %H:%M:%S", " %H:%M:%S GMT"];

pub(super) fn plan(json: &Json<'_>, planner: &mut Planner<'_>) -> Planned {
    Ok(match json {
        Json::Null => Node::literal("null"),
        Json::Bool(_) => Node::json_boolean(),
        Json::Number(text) => {
            number(text, planner).map_or_else(|| Node::literal(text), Node::Number)
        }
        Json::String(text) => Node::JsonString(string(text, planner)),
        Json::Array(items) => array(items, planner)?,
        Json::Object(members) => {
            let mut planned = Vec::new();
            for (name, value) in members {
                let node = planner.field(name, |planner| plan(value, planner))?;
                planned.push(Member::new(name, node, false));
            }
            Node::JsonObject(planned)
        }
    })
}

/// Only an array of objects or of strings varies in length. Others may be coordinates or tuples.
fn array(items: &[Json<'_>], planner: &mut Planner<'_>) -> Planned {
    let mut nodes = Vec::new();
    for item in items {
        nodes.push(planner.nested(std::ptr::from_ref(item).addr(), |planner| plan(item, planner))?);
    }
    let has_strings = items.iter().all(|item| matches!(item, Json::String(_)));
    let has_objects = items.iter().all(|item| matches!(item, Json::Object(_)));
    if items.is_empty() || !(has_strings || has_objects) {
        return Ok(Node::json_tuple(nodes));
    }
    let layout = if has_strings { ListLayout::JsonSet } else { ListLayout::JsonArray };
    planner.list(layout, Vec::new(), 1..=usize::MAX, |_| Ok(Node::Choice(nodes)))
}

/// Returns `None` for a number that stays as it is.
fn number(text: &str, planner: &Planner<'_>) -> Option<Number> {
    let encoding = NumberEncoding::Json;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let step = Step::of_scale(u32::try_from(fraction.len()).ok()?);
    let count: i64 = format!("{whole}{fraction}").parse().ok()?;
    if step.scale > SCALE_MAX {
        return None;
    }

    let name = planner.name();
    let is_compact_date = !name.time_units().is_empty() && has_layout(text, "%Y%m%d");
    if is_compact_date || SELECTORS.iter().any(|word| name.ends_with(word)) {
        return None;
    }
    if step == Step::ONE && name.is_id() {
        let max = count.saturating_abs().saturating_mul(2).max(99_999);
        let count = planner.special_integer(&(1..=i64::MAX)).unwrap_or(Count::Range(1..=max));
        return Some(Number { count, step, encoding });
    }
    let mut units = [DAY_SECONDS, DAY_MS, 1000 * DAY_MS, 1_000_000 * DAY_MS].into_iter();
    if let Some(per_day) = units.find(|per_day| RECENT_DAYS.contains(&(count / per_day)))
        && !name.time_units().is_empty()
    {
        return Some(Number {
            count: Count::Time { moment: name.moment(), per_day },
            step,
            encoding,
        });
    }

    // Half to twice the example, but within the range of a rating or a latitude.
    let mut first = (count / 2).min(count.saturating_mul(2));
    let mut last = (count / 2).max(count.saturating_mul(2)).max(first.saturating_add(5));
    if count > 0 {
        first = first.max(1);
    }
    if let Some(typical) = name.typical_range() {
        let usual = Domain::between(typical.min, typical.max, None).counts(step);
        if usual.contains(&count) {
            first = first.max(*usual.start());
            last = last.min(*usual.end());
        }
    }
    Some(Number { count: Count::Range(first..=last), step, encoding })
}

fn string(text: &str, planner: &mut Planner<'_>) -> Text {
    if let Some(time) = time(text, planner.moment()).or_else(|| other_time(text, planner)) {
        return time;
    }
    let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit());
    let is_email = !text.contains([' ', '/'])
        && text.split_once('@').is_some_and(|(user, host)| !user.is_empty() && host.contains('.'));
    let is_code = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_full_name = text.split(' ').count() == 2
        && text.split(' ').all(|word| word.starts_with(char::is_uppercase));
    let has_digit = text.contains(|c: char| c.is_ascii_digit());

    let name = planner.name();
    let format = match text {
        _ if is_uuid => "uuid",
        _ if is_email => "email",
        _ if text.parse::<Ipv4Addr>().is_ok() => "ipv4",
        _ if text.parse::<std::net::Ipv6Addr>().is_ok() => "ipv6",
        _ if is_code && name.ends_with("country") => "countrycode",
        _ if is_full_name && name.ends_with("name") => "name",
        _ if !has_digit && name.is_bare_name() => "firstname",
        _ => "",
    };
    let known = planner.text_in_format(format);
    // `u-123` in a field `user` is an id, and no name.
    let may_be_personal = !has_digit || text.contains(' ');
    let personal = || if may_be_personal { planner.personal_text() } else { None };
    if let Some(known) = known.or_else(personal) {
        return known;
    }
    let is_selector = SELECTORS.iter().any(|word| name.ends_with(word));
    if is_selector || !name.is_id() && has_bounded_digits(text) {
        return Text::literal(text);
    }
    if name.is_id() && !has_digit {
        return Text::Integer(1..=9_999_999).between(&format!("{text}-"), "");
    }
    with_other_digits(text, name.is_id())
}

/// Returns times in the layout of `text`, if that starts with an ISO 8601 date.
fn time(text: &str, moment: Moment) -> Option<Text> {
    let (date, rest) = text.split_at_checked("2026-01-31".len())?;
    if date.as_bytes()[4] != b'-' || date.parse::<Date>().is_err() {
        return None;
    }
    if rest.is_empty() {
        return Some(Text::Time(moment, DATE.to_owned()));
    }

    let pieces = jiff::fmt::temporal::Pieces::parse(text).ok()?;
    let separator = if rest.starts_with(' ') { ' ' } else { 'T' };
    let fraction = rest.split_once('.').map_or(String::new(), |(_, fraction)| {
        format!("%.{}f", fraction.bytes().take_while(u8::is_ascii_digit).count().clamp(1, 9))
    });
    let offset = match (pieces.offset(), rest.rsplit(['+', '-']).next().map(str::len)) {
        (None, _) => "",
        _ if rest.ends_with('Z') => "Z",
        (_, Some(2)) => "+00",
        (_, Some(4)) => "+0000",
        _ => "+00:00",
    };
    let has_seconds = rest.as_bytes().get("T10:30".len()) == Some(&b':');
    let seconds = if has_seconds { ":%S" } else { "" };
    Some(Text::Time(moment, format!("{DATE}{separator}%H:%M{seconds}{fraction}{offset}")))
}

/// Returns times in the layout of `text`, if that is a date in another common layout.
fn other_time(text: &str, planner: &Planner<'_>) -> Option<Text> {
    // Digits alone are a date only if the name says so.
    let compact = (!planner.name().time_units().is_empty()).then_some("%Y%m%d");
    let dates = DATE_LAYOUTS.into_iter().chain(compact);
    let layouts = dates.flat_map(|date| CLOCK_LAYOUTS.map(|clock| format!("{date}{clock}")));
    let mut fitting = layouts.filter(|layout| has_layout(text, layout));
    let layout = fitting.next()?;
    // Other dates than 01/02/2026 would be valid in only one of its two orders.
    let is_ambiguous = fitting.next().is_some();
    Some(if is_ambiguous { Text::literal(text) } else { Text::Time(planner.moment(), layout) })
}

fn has_layout(text: &str, layout: &str) -> bool {
    let year = strtime::parse(layout, text).ok().and_then(|time| time.year());
    year.is_some_and(|year| (1900..=2100).contains(&year))
}

/// Returns whether other digits would be invalid, as in a time of day, a date of an unknown layout
/// or a network, or would address a stranger's host.
fn has_bounded_digits(text: &str) -> bool {
    let is_clock = |part: &[u8]| matches!(part, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']);
    let has_clock = text.as_bytes().windows(4).any(is_clock);
    let mut numbers = text.split(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '/'));
    let is_short_date = |part: &str| {
        ['.', '/'].into_iter().any(|mark| {
            let lengths = Vec::from_iter(part.split(mark).map(str::len));
            matches!((mark, &lengths[..]), ('/', [1 | 2, 1 | 2, 2]) | ('.', [2, 2, 2]))
        })
    };
    let has_address = |part: &str| part.split('/').any(|host| host.parse::<Ipv4Addr>().is_ok());
    has_clock || numbers.any(|part| is_short_date(part) || has_address(part))
}

/// Replaces each run of digits with random ones. The last run of an id is long enough for many ids.
fn with_other_digits(text: &str, is_id: bool) -> Text {
    const ID_DIGITS_MIN: usize = 5;
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, digits) = rest.split_at(start);
        rest = digits.trim_start_matches(|c: char| c.is_ascii_digit());
        let mut len = digits.len() - rest.len();
        if is_id && rest.is_empty() {
            len = len.max(ID_DIGITS_MIN);
        }
        parts.push(Text::literal(before));
        parts.push(Text::repeat(if digits.starts_with('0') { "0" } else { "123456789" }, 1..=1));
        parts.push(Text::repeat("0123456789", len - 1..=len - 1));
    }
    parts.push(Text::literal(rest));
    Text::Sequence(parts)
}
