//! Forwards the `slog` messages of the `raft` crate to `tracing`.

use std::fmt::{self, Write as _};

use slog::{Drain, KV as _, Level, Logger, OwnedKVList, Record};

use crate::types::BrokerId;

const TARGET: &str = "klog::raft";

/// Returns the logger for one member of the quorum.
pub(super) fn logger(node: BrokerId) -> Logger {
    Logger::root(ToTracing(node), slog::o!())
}

struct ToTracing(BrokerId);

impl Drain for ToTracing {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), slog::Never> {
        let node = self.0.get();
        match record.level() {
            Level::Critical | Level::Error => {
                tracing::error!(target: TARGET, node, "{}", message(record))
            }
            Level::Warning => tracing::warn!(target: TARGET, node, "{}", message(record)),
            // Without a majority, these repeat for every election timeout.
            Level::Info => tracing::debug!(target: TARGET, node, "{}", message(record)),
            // These print whole entries, which can contain credentials.
            Level::Debug | Level::Trace => (),
        }
        Ok(())
    }
}

/// The message followed by its key-value pairs.
fn message(record: &Record<'_>) -> String {
    let mut text = Text(record.msg().to_string());
    // Writing to a string cannot fail.
    let _ = record.kv().serialize(record, &mut text);
    text.0
}

struct Text(String);

impl slog::Serializer for Text {
    fn emit_arguments(&mut self, key: slog::Key, value: &fmt::Arguments<'_>) -> slog::Result {
        Ok(write!(self.0, " {key}={value}")?)
    }
}
