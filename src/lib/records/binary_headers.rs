//! Reads the numbers that frameworks write to headers in binary.

use super::record::HeaderView;

/// Returns the number in one of the headers that Spring writes in binary.
pub fn binary_number(header: &HeaderView<'_>) -> Option<i64> {
    let name = [&b"kafka_dlt-"[..], b"kafka_", b"x-"]
        .into_iter()
        .find_map(|prefix| header.name.strip_prefix(prefix))
        .unwrap_or(header.name);
    match name {
        b"original-partition"
        | b"original-offset"
        | b"original-timestamp"
        | b"deliveryAttempt"
        | b"retry_topic-attempts"
        | b"retry_topic-backoff-timestamp"
        | b"retry_topic-original-timestamp" => number(header.value?),
        _ => None,
    }
}

/// Parses decimal text, or a big-endian integer of up to 8 bytes. Every realistic binary value
/// starts with a byte that is not printable.
pub fn number(bytes: &[u8]) -> Option<i64> {
    let first = *bytes.first()?;
    if (b' '..=b'~').contains(&first) {
        return str::from_utf8(bytes).ok()?.parse().ok();
    }
    let mut padded = [if first < 0x80 { 0 } else { 0xff }; 8];
    padded[8usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
    Some(i64::from_be_bytes(padded))
}
