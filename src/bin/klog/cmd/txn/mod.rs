//! `klog txn`: what its verbs share.

pub mod abort;
pub mod hanging;
pub mod list;

use std::time::Duration;

use klog::client::TransactionInfo;
use klog::toolkit::format::time::now_ms;

/// For how long the transaction of an id has been open, if its end is not written yet.
fn open_for(info: &TransactionInfo) -> Option<Duration> {
    let started = info.started.filter(|_| !info.is_ended())?;
    Some(Duration::from_millis(u64::try_from(now_ms() - started.0).unwrap_or_default()))
}

/// `950ms`, `12.3s`, `5m10s`, `3h2m`, `2d4h`: two digits of it are what a person looks at.
fn show_duration(duration: Duration) -> String {
    let (seconds, ms) = (duration.as_secs(), duration.subsec_millis());
    match seconds {
        0 => format!("{ms}ms"),
        1..60 => format!("{seconds}.{}s", ms / 100),
        60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h{}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d{}h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (ms, shown) in [(0, "0ms"), (950, "950ms"), (12_345, "12.3s"), (310_000, "5m10s"), (10_920_000, "3h2m"), (187_200_000, "2d4h")]
        {
            assert_eq!(show_duration(Duration::from_millis(ms)), shown);
        }
    }
}
