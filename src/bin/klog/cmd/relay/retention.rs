//! Records keep their times, so a target may delete at once what its source would have kept. Owns the warning; must never hold a record back.

use std::collections::BTreeMap;

use klog::types::{TopicName, WallMs};

use crate::output::Talk;
use crate::session::Session;
use crate::text::time::{now_ms, show_time};

/// A topic in its cluster.
pub type Side<'a> = (&'a Session, &'a TopicName);

/// For each source that has had records: for how many milliseconds its target keeps them, while a warning may still be due.
#[derive(Default)]
pub struct Retention(BTreeMap<TopicName, Option<i64>>);

impl Retention {
    /// A record of that time has gone over: warns, once for each topic, where the target takes it for expired and the source keeps more.
    pub fn check(&mut self, talk: Talk, from: Side<'_>, to: Side<'_>, oldest: WallMs) {
        let kept = self.0.entry(from.1.clone()).or_insert_with(|| kept_ms(to));
        let Some(ms) = kept.take_if(|ms| *ms < now_ms().saturating_sub(oldest.0)) else { return };
        if kept_ms(from).is_none_or(|source_ms| ms < source_ms) {
            let (target, time) = (to.1, show_time(oldest.0));
            talk.warn(format!(
                "the target '{target}' has retention.ms={ms}, and may soon delete records as old as that of {time}: \
                 with retention.ms=-1 it keeps them"
            ));
        }
    }
}

/// For how long from their own times on a topic keeps records; `None` where that has no end, or cannot be read.
fn kept_ms((session, topic): Side<'_>) -> Option<i64> {
    let entries = session.topic_settings(topic.as_str()).ok()?;
    let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
    let deletes = value("cleanup.policy")?.contains("delete") && value("message.timestamp.type") != Some("LogAppendTime");
    value("retention.ms")?.parse().ok().filter(|ms| deletes && 0 <= *ms)
}
