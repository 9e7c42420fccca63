//! Records keep their times, so a target may delete at once what its source would have kept. Owns the warning; must never keep a record
//! out.

use std::collections::BTreeMap;

use klog::client::ConfigEntry;
use klog::types::{TopicName, WallMs};

use super::settings::{if_told, value_in};
use crate::session::Session;
use crate::text::time::{now_ms, show_time};

/// A topic in its cluster.
pub type Side<'a> = (&'a Session, &'a TopicName);

/// For each source: for how many milliseconds its target keeps records, while a warning may still be due. A target without a source stands
/// for itself.
#[derive(Default)]
pub struct Retention(BTreeMap<TopicName, Option<i64>>);

impl Retention {
    /// Asks about the targets of these sources, all together.
    pub fn learn<'a>(&mut self, to: &Session, routes: impl Iterator<Item = (&'a TopicName, &'a TopicName)>) {
        let new: Vec<_> = routes.filter(|(source, _)| !self.0.contains_key(*source)).collect();
        let told = if_told(to, new.iter().map(|(_, target)| *target));
        for ((source, _), entries) in new.into_iter().zip(told) {
            self.0.extend(entries.map(|entries| (source.clone(), kept_ms(&entries))));
        }
    }

    /// This source is read no more.
    pub fn forget(&mut self, source: &TopicName) {
        self.0.remove(source);
    }

    /// A record of that time goes over. Gives what is to be said of the target, once for each topic, where that takes it for expired and
    /// no source keeps as little.
    pub fn check(&mut self, from: Option<Side<'_>>, to: Side<'_>, oldest: WallMs) -> Option<String> {
        let is_expired = |ms: &mut i64| *ms < now_ms().saturating_sub(oldest.0);
        let ask = |(session, topic): Side<'_>| kept_ms(&if_told(session, [topic]).pop()??);
        let key = from.unwrap_or(to).1;
        let is_known = self.0.contains_key(key);
        let kept = self.0.entry(key.clone()).or_insert_with(|| ask(to));
        if is_known && kept.as_mut().is_some_and(is_expired) {
            // Who follows may have asked long ago.
            *kept = ask(to);
        }
        let ms = kept.take_if(is_expired).filter(|ms| from.and_then(ask).is_none_or(|source_ms| *ms < source_ms))?;
        let (target, time) = (to.1, show_time(oldest.0));
        Some(format!(
            "'{target}' has retention.ms={ms} and may soon delete records with timestamps as old as {time}; set \
             retention.ms=-1 to keep them"
        ))
    }
}

/// For how long from their own times on a topic keeps records; `None` where that has no end.
fn kept_ms(entries: &[ConfigEntry]) -> Option<i64> {
    let value = |name| value_in(entries, name);
    let deletes = value("cleanup.policy")?.contains("delete") && value("message.timestamp.type") != Some("LogAppendTime");
    value("retention.ms")?.parse().ok().filter(|ms| deletes && 0 <= *ms)
}
