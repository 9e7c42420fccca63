//! Plans documents that resemble an example.
//!
//! A string of no known kind keeps its letters, because it may be one of a fixed set, such as a
//! status.

use jiff::civil::Date;

use super::node::{ListLayout, Member, Node};
use super::number::{Count, Domain, Number, NumberEncoding, SCALE_MAX, Step};
use super::planner::{Planned, Planner};
use super::random::{DAY_MS, DAY_SECONDS, Moment};
use super::text::{DATE, Text};
use crate::schema::json::Json;

/// The years 2001 to 2096, in days since 1970.
const RECENT_DAYS: std::ops::Range<i64> = 11_500..46_000;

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
    if let Some(time) = time(text, planner.moment()) {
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
        _ if text.parse::<std::net::Ipv4Addr>().is_ok() => "ipv4",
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
    // Consumers often select by these.
    if ["version", "type", "status", "region"].iter().any(|word| name.ends_with(word)) {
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
    let offset = match pieces.offset() {
        None => "",
        Some(_) if rest.ends_with('Z') => "Z",
        Some(_) => "+00:00",
    };
    Some(Text::Time(moment, format!("{DATE}{separator}%H:%M:%S{fraction}{offset}")))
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
