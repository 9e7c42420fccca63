//! Parses durations as users write them.

use std::time::Duration;

use jiff::Span;

/// Parses `10s`, `1m30s` or a number of seconds.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if let Ok(seconds) = text.parse::<u32>() {
        return Some(Duration::from_secs(u64::from(seconds)));
    }
    let span = parse_span(text)?;
    let days = jiff::SpanRelativeTo::days_are_24_hours();
    span.to_duration(days).ok().and_then(|span| Duration::try_from(span).ok())
}

/// Rejects commas, which may be decimal or thousands separators (`1,440m`).
pub fn parse_span(text: &str) -> Option<Span> {
    if text.contains(',') { None } else { text.parse().ok() }
}
