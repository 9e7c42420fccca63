//! Builds the input of a jq expression, without the members that the expression cannot observe.

use jaq_json::read::parse_single;
use jaq_json::{Map, Val};

use super::demand::Demand;
use crate::records::json::{self, Scanner};
use crate::records::jsonl::{self, Embed};
use crate::records::record::RecordView;

/// Returns the needed part of a record's [`jsonl`] envelope.
pub(super) fn of_record(
    record: &RecordView<'_>,
    embed: Embed,
    demand: &Demand,
) -> Result<Val, String> {
    if let Some(partial) = partial_envelope(record, embed, demand) {
        return Ok(partial);
    }
    // jaq rejects unpaired surrogates, so such a value stays a string.
    parse_single(&envelope(record, embed))
        .or_else(|_| parse_single(&envelope(record, Embed::Nothing)))
        .map_err(|error| error.to_string())
}

/// Returns the needed part of JSON text.
pub(super) fn of_json(text: &[u8], demand: &Demand) -> Result<Val, String> {
    if *demand != Demand::Whole
        && !may_have_surrogate(text)
        && let Some(partial) = parse_needed(text, demand)
    {
        return Ok(partial);
    }
    parse_single(text).map_err(|error| error.to_string())
}

/// Returns `None` if the whole envelope has to be parsed.
fn partial_envelope(record: &RecordView<'_>, embed: Embed, demand: &Demand) -> Option<Val> {
    let Demand::Members(needed) = demand else { return None };
    if [record.key, record.value].into_iter().flatten().any(may_have_surrogate) {
        return None;
    }

    // The value is most of a record, so it is parsed in place, and not copied into the envelope.
    let value_demand = demand.of_member(b"value");
    let nested_value = value_demand.and_then(|demand| nested_value(record, embed, demand));
    let needs_value_text = value_demand.is_some() || demand.of_member(b"value_b64").is_some();
    let rest = if nested_value.is_none() && needs_value_text {
        *record
    } else {
        RecordView { value: None, ..*record }
    };

    let needs_only_nested_value = nested_value.is_some() && needed.len() == 1;
    let mut members = if needs_only_nested_value {
        Map::default()
    } else {
        needed_members(&mut Scanner::new(&envelope(&rest, embed)), demand, 0)?
    };
    if let Some(value) = nested_value {
        members.insert(Val::utf8_str("value"), value);
    }
    Some(Val::obj(members))
}

/// Returns the needed part of the record's value, or `None` if the envelope does not nest it.
fn nested_value(record: &RecordView<'_>, embed: Embed, demand: &Demand) -> Option<Val> {
    let value = record.value?;
    if !embed.includes_value() || jsonl::stays_text(value) {
        return None;
    }
    parse_needed(value, demand)
}

fn envelope(record: &RecordView<'_>, embed: Embed) -> Vec<u8> {
    let mut envelope = Vec::with_capacity(256 + record.value.map_or(0, <[u8]>::len));
    jsonl::write(&mut envelope, record, embed);
    envelope
}

/// Validates `text` and builds its needed part, in one pass. Returns `None` unless
/// [`json::is_valid`] holds.
fn parse_needed(text: &[u8], demand: &Demand) -> Option<Val> {
    let mut scanner = Scanner::new(text);
    let value = needed_value(&mut scanner, demand, 0)?;
    if !scanner.is_at_end() || str::from_utf8(text).is_err() {
        return None;
    }
    Some(value)
}

/// Reads the next value, which is nested in `depth` objects.
fn needed_value(scanner: &mut Scanner<'_>, demand: &Demand, depth: usize) -> Option<Val> {
    if *demand != Demand::Whole && scanner.next_token() == Ok(b'{') {
        return needed_members(scanner, demand, depth).map(Val::obj);
    }
    let text = scanner.nested_value(depth).ok()?;
    parse_single(text).ok()
}

/// Reads the object that is next. Of two members with one name, the last counts.
fn needed_members(scanner: &mut Scanner<'_>, demand: &Demand, depth: usize) -> Option<Map> {
    let mut members = Map::default();
    scanner.enter_object(depth).ok()?;
    let mut is_first = true;
    while let Some(quoted_name) = scanner.next_member(is_first).ok()? {
        is_first = false;
        let name = json::content(quoted_name).ok()??;
        match demand.of_member(&name) {
            Some(demand) => {
                let value = needed_value(scanner, demand, depth + 1)?;
                members.insert(Val::utf8_str(name.into_owned()), value);
            }
            None => scanner.skip_value(depth + 1).ok()?,
        }
    }
    Some(members)
}

/// Returns whether `text` may have an escape from `\ud800` to `\udfff`. An unpaired one changes
/// the result even if it is in a member that is left out.
fn may_have_surrogate(text: &[u8]) -> bool {
    memchr::memchr_iter(b'\\', text).any(|at| matches!(text[at + 1..], [b'u', b'd' | b'D', ..]))
}
