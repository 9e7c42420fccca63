//! Formats lists and shell arguments for messages.

use crate::types::visible;

/// Joins items with commas. Returns `-` if there are none.
pub fn list_of(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "-".to_owned() } else { items.join(",") }
}

/// `1 record`, `2 records`.
pub fn count_of(count: u64, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Returns the start of some input, for a message.
pub(crate) fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    visible(&String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]))
        + if bytes.len() > BYTES_MAX { "…" } else { "" }
}

/// Quotes an untrusted name as one shell argument of a suggested command.
///
/// Backslashes are hex-escaped because shells treat them differently inside quotes. The space after
/// `klog` is escaped so that the name is not mistaken for a suggested command itself.
pub fn shell_quote(name: &str) -> String {
    if !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.,:/".contains(c)) {
        name.to_owned()
    } else if name.contains('\\') || name.contains("klog ") || visible(name) != name {
        format!(
            "$'{}'",
            visible(
                &name.replace('\\', r"\x5c").replace('\'', r"\x27").replace("klog ", r"klog\x20")
            )
        )
    } else {
        format!("'{}'", name.replace('\'', r"'\''"))
    }
}
