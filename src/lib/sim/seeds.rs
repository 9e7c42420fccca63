//! The seeds that a developer asks for.

use std::ops::Range;

/// Reads `KLOG_SIM_SEEDS`, which is a seed such as `7` or a range such as `5..900`.
pub fn requested_seeds() -> Option<Range<u64>> {
    let text = std::env::var("KLOG_SIM_SEEDS").ok()?;
    let number = |text: &str| {
        text.parse::<u64>().expect("KLOG_SIM_SEEDS is a seed such as 7 or a range such as 5..900")
    };
    match text.split_once("..") {
        Some((start, end)) => Some(number(start)..number(end)),
        None => Some(number(&text)..number(&text) + 1),
    }
}
