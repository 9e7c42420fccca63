//! Detects records whose timestamps are already older than the topic's retention. The broker would
//! acknowledge them and delete them minutes later.

use std::ops::Range;

use super::TargetRules;
use super::topic::{Topic, describe};
use crate::client::{AlterConfig, AlterOp, ConfigEntry, ConfigResource};
use crate::records::time::{format_time, now_ms};
use crate::tools::admin::retention::{CHECK_INTERVAL_MS, RETENTION_MS};
use crate::tools::admin::topic_config::{policy_of, value_in};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::WallMs;

/// Kafka's default retention, which is assumed for a topic whose configs cannot be read.
const ASSUMED_RETENTION_MS: i64 = 7 * 86_400_000;
/// Younger records are not checked, so that live data needs no request.
const AGE_MIN_MS: i64 = 60_000;
const ALL_TIMES: Range<i64> = i64::MIN..i64::MAX;

/// What to do with a record that is older than the retention of its topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnExpired {
    /// Like `Keep` in a topic that [`Targets`](super::Targets) has created. In any other, fail.
    #[default]
    Stop,
    /// Set `retention.ms=-1`.
    Keep,
    /// Write it, and warn once.
    Warn,
    /// Write it anyway.
    Allow,
}

pub(super) struct ExpiryCheck {
    /// The timestamps that pass without a look at the clock.
    passed_ms: Range<i64>,
}

impl ExpiryCheck {
    pub fn new(rules: &TargetRules<'_>) -> ExpiryCheck {
        let is_off = rules.allows_loss || rules.on_expired == OnExpired::Allow;
        ExpiryCheck { passed_ms: if is_off { ALL_TIMES } else { 0..0 } }
    }

    /// Fails with [`ToolErrorKind::RecordExpired`] if a record with this timestamp has expired in
    /// the topic, and the source, if any, retains records longer.
    #[inline]
    pub fn check(
        &mut self,
        topic: &mut Topic<'_>,
        rules: &TargetRules<'_>,
        time: WallMs,
    ) -> Result<(), ToolError> {
        // A negative timestamp means that the record has none.
        if time.0 >= 0 && !self.passed_ms.contains(&time.0) {
            self.passed_ms = check_age(topic, rules, time)?;
        }
        Ok(())
    }

    /// Returns whether retention spares a batch that has a record with this timestamp. Its other
    /// records may be older, because a broker deletes no batch before its newest record expires.
    pub fn retains_batch(&self, topic: &mut Topic<'_>, time: WallMs) -> bool {
        let age_ms = now_ms().saturating_sub(time.0);
        if self.passed_ms.contains(&time.0) || age_ms < AGE_MIN_MS {
            return true;
        }
        let Ok(entries) = topic.configs() else { return false };
        target_retention_ms(entries).is_none_or(|ms| !expires(age_ms, ms))
    }
}

/// The brokers' next retention check also deletes a record that is about to expire.
fn expires(age_ms: i64, retention_ms: i64) -> bool {
    age_ms > retention_ms - (retention_ms / 10).min(CHECK_INTERVAL_MS)
}

/// Returns the timestamps that pass like this one.
fn check_age(
    topic: &mut Topic<'_>,
    rules: &TargetRules<'_>,
    time: WallMs,
) -> Result<Range<i64>, ToolError> {
    let nearby = time.0..time.0.saturating_add(AGE_MIN_MS);
    let age_ms = now_ms().saturating_sub(time.0);
    let is_expired = |ms: &i64| expires(age_ms, *ms);
    if age_ms < AGE_MIN_MS
        || !target_retention_ms(topic.configs()?).as_ref().is_some_and(is_expired)
    {
        return Ok(nearby);
    }

    // The cached value may be stale.
    let entries = topic.current_configs()?;
    let Some(ms) = target_retention_ms(entries).filter(is_expired) else { return Ok(nearby) };
    let limit = match entries {
        Some(_) => format!("has retention.ms={ms}"),
        None => "has configs that cannot be read, and the default retention of 7 days".to_owned(),
    };
    let message = format!(
        "topic '{}' {limit}, so the broker would soon delete a record with the timestamp {}",
        topic.name,
        format_time(time.0)
    );
    let expired = ToolError::new(ToolErrorKind::RecordExpired, message);

    if let Some((from, source)) = &rules.source {
        let source_ms = describe(*from, source)?.as_deref().and_then(retention_ms);
        if source_ms.is_none_or(|source_ms| ms < source_ms) {
            let hint = "give the target retention.ms=-1, or copy anyway with --allow-loss";
            return Err(expired.hint(hint));
        }
    } else if rules.on_expired == OnExpired::Warn {
        topic.reporter.warn(&format!("{expired}; to keep such records, pass --keep-expired"));
    } else if rules.on_expired == OnExpired::Keep || topic.is_new {
        disable_retention(topic, &expired)?;
    } else {
        return Err(expired.hint(
            "set retention.ms=-1 on it with --keep-expired, or write such records anyway with \
             --allow-expired",
        ));
    }
    Ok(ALL_TIMES)
}

fn disable_retention(topic: &Topic<'_>, expired: &ToolError) -> Result<(), ToolError> {
    let Topic { endpoint, name, reporter, .. } = topic;
    let admin = endpoint.client.admin();
    let resource = ConfigResource::topic(name.as_str());
    let changes =
        [AlterConfig { name: RETENTION_MS.to_owned(), op: AlterOp::Set("-1".to_owned()) }];
    if let Err(error) = endpoint.wait(admin.alter_configs(&resource, &changes, false)) {
        return Err(ToolError::from(error)
            .context(format!("{expired}; cannot set retention.ms=-1"))
            .hint("have its retention raised, or write such records anyway with --allow-expired"));
    }
    reporter.info(&format!("set retention.ms=-1 on topic '{name}' to keep old records"));
    Ok(())
}

/// Returns `retention.ms` if the topic deletes records by the timestamps that producers set.
fn target_retention_ms(entries: Option<&[ConfigEntry]>) -> Option<i64> {
    let Some(entries) = entries else { return Some(ASSUMED_RETENTION_MS) };
    if value_in(entries, "message.timestamp.type") == Some("LogAppendTime") {
        return None;
    }
    retention_ms(entries)
}

/// Returns `retention.ms` if the topic deletes records by age.
fn retention_ms(entries: &[ConfigEntry]) -> Option<i64> {
    let deletes = policy_of(entries).contains("delete");
    value_in(entries, RETENTION_MS)?.parse().ok().filter(|ms| deletes && *ms >= 0)
}
