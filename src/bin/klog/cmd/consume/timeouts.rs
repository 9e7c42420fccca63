//! The waits that all modes of `klog consume` share.

use std::time::Duration;

/// The longest wait for records or for stdout between two checks of the timers.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a wait may last before klog prints the reason.
pub const NOTICE_AFTER: Duration = Duration::from_secs(5);
