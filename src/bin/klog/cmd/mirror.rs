//! `klog mirror`: reads the flags, runs a [`Mirror`] and prints its plan or summary.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context as _;
use klog::client::{Cluster, TopicInfo, Topics};
use klog::internal::tools::ToolError;
use klog::internal::tools::admin::owned_topics::SparedTopics;
use klog::internal::tools::checkpoint::CheckpointOwner;
use klog::internal::tools::copy::mirror::{
    Mirror, MirrorOptions, MirrorSummary, PlanEvent, TopicSelector, require_distinct_clusters,
};
use klog::internal::tools::copy::{CLIENT_PROPERTIES, check_checkpoint_group, require_acks};
use klog::types::TopicName;
use regex::Regex;
use serde::Serialize;
use serde_json::Value;

use crate::args::patterns;
use crate::cmd::service::ServiceArgs;
use crate::cmd::topic;
use crate::cmd::topic::copy::{SafetyArgs, UNLIMITED_DELIVERY};
use crate::command::{Names, Resource, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{Report, Row, count_of, format_size};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::{self, CommandProperties, Session};

#[derive(clap::Args)]
struct MirrorArgs {
    /// Source profile, local cluster or brokers (HOST:PORT,…)
    from: String,
    /// Target profile, local cluster or brokers (HOST:PORT,…)
    to: String,
    /// Mirror only this topic (repeatable)
    ///
    /// Defaults to all topics. Like a pattern, that leaves out the bookkeeping of brokers, klog and
    /// MirrorMaker. An exact name includes one.
    #[arg(short, long)]
    topic: Vec<String>,
    /// Treat topic names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Leave out matching topics (repeatable)
    ///
    /// The regular expression must match a whole name.
    #[arg(long, value_name = "REGEX")]
    exclude: Vec<String>,
    /// Put this before each topic's name in the target
    ///
    /// Groups and _schemas keep their names.
    #[arg(long, value_name = "TEXT", value_parser = topic_prefix)]
    prefix: Option<String>,
    /// Also copy the committed offsets of matching groups
    ///
    /// Offsets are translated for the target. A group that is already further ahead there is not
    /// moved back. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    groups: Vec<String>,
    /// Source consumer group that stores the progress
    ///
    /// Defaults to klog-mirror-ID, where ID is the target's cluster ID, followed by any --prefix.
    /// Targets that share a cluster ID, such as containers from one image, each need their own
    /// name.
    #[arg(long, value_name = "GROUP")]
    name: Option<String>,
    /// Replication factor of new topics
    ///
    /// Defaults to the source's, as far as the target allows, and to at least the target's default.
    #[arg(long, value_name = "N")]
    replicas: Option<i16>,
    #[command(flatten)]
    safety: SafetyArgs,
    /// Also copy records whose schema ids conflict
    ///
    /// Consumers must then decode them with the source's schema registry.
    #[arg(long)]
    keep_schema_ids: bool,
    /// Keep mirroring new records
    ///
    /// Waits if the source is unavailable. Topics deleted on the source are kept on the target.
    #[arg(long)]
    follow: bool,
    /// Show what would be mirrored
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    service: ServiceArgs,
}

#[derive(Serialize)]
struct PlanRow {
    topic: String,
    partitions: usize,
    records: i64,
    /// What would happen to the topic in the target cluster.
    target: String,
    settings: BTreeMap<String, String>,
}

impl PlanRow {
    fn new(
        topic: &TopicInfo,
        records: i64,
        settings: BTreeMap<String, String>,
        existing: Option<&TopicInfo>,
    ) -> Self {
        let partitions = topic.partitions.len();
        let action = match existing.map(|existing| existing.partitions.len()) {
            None => "would be made".to_owned(),
            Some(current) if current < partitions => format!("would grow from {current}"),
            Some(_) => "is there".to_owned(),
        };
        PlanRow { topic: topic.name.to_string(), partitions, records, target: action, settings }
    }
}

impl Row for PlanRow {
    const HEADERS: &'static [&'static str] =
        &["topic", "partitions", "records", "target", "settings"];

    fn cells(&self) -> Vec<String> {
        let settings: Vec<String> =
            self.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        vec![
            self.topic.clone(),
            self.partitions.to_string(),
            self.records.to_string(),
            self.target.clone(),
            if settings.is_empty() { "-".to_owned() } else { settings.join(" ") },
        ]
    }
}

/// Identifies what a run would skip. Without a topic or a group, the whole run would fail.
#[derive(Serialize)]
struct PlanKey<'a> {
    topic: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
}

#[derive(Serialize)]
struct MirrorResult {
    records: u64,
    bytes: u64,
    groups: usize,
    seconds: f64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<Value>,
}

pub fn command() -> Subcommand {
    Subcommand::new("mirror", "Copy topics, configs and group offsets to another cluster", run)
        .details(
            "Records:\nPartitions, keys, values, headers and timestamps are preserved, but \
             offsets may differ. Records that the source deletes before they are mirrored are \
             reported.\n\nConfigs:\nTopic config overrides are copied, and --follow also copies \
             later changes and removals. So is a default of the source, if the target's would \
             delete or reject more. Configs that would replace or reject timestamps are not \
             copied. The target keeps its other overrides. Configs that it does not support \
             are skipped with a warning. So is a retention, compaction lag or cleanup policy that \
             could delete records that the target topic held when the run started.\n\n\
             Resuming:\nProgress is committed to a consumer group on the source, and each run \
             resumes where the last run to the same target stopped. Records may be duplicated \
             after a run is killed. If the target rejects a record, the run fails and the next \
             run retries that record.\n\nData loss on the target:\n\
             A topic that was deleted or recreated on the target is mirrored again from the \
             start. So is a partition that lost records there; the records are appended after \
             those that remain. If this happens during a run, the run stops and the next one \
             recovers. With --follow, only lost records stop the run.\n\n\
             Authentication:\nUse profile names for FROM and TO to give each cluster its own \
             credentials and client properties. -X, --profile, --proxy, --address-map and \
             --password-command apply to both clusters.",
        )
        .examples(&[
            (
                "klog mirror old:9092 new:9092 --groups '.*'",
                "Copy all topics and committed offsets, then exit",
            ),
            ("klog mirror old:9092 new:9092 -t orders --follow", "Mirror one topic continuously"),
            (
                "klog mirror localhost:9092 prod",
                "Mirror to the profile 'prod', using its credentials",
            ),
        ])
        .acls(&[(Resource::Topic, "read describe-configs"), (Resource::Group, "read")])
        .topic_acl_note(
            " (on the source); the target needs 'create write read alter alter-configs'",
        )
        .complete("topic", Names::None)
        .complete("name", Names::None)
}

fn run(args: MirrorArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let follows = args.follow;
    // Without exact names, topics that are created later are mirrored too. Named topics can only be
    // deleted and recreated.
    let topic_patterns =
        if args.topic.is_empty() || args.regex { Some(patterns(&args.topic)?) } else { None };
    let excluded = patterns(&args.exclude)?;
    let groups = patterns(&args.groups)?;

    let defaults = if follows { UNLIMITED_DELIVERY } else { &[] };
    let config = |side, name| {
        session::config_for_side(
            ctx,
            side,
            name,
            CommandProperties { defaults, required: CLIENT_PROPERTIES },
        )
    };
    let from = Session::open_parallel(config(&args.from, "FROM")?).context("source cluster")?;
    let to = Session::open_parallel(config(&args.to, "TO")?).context("target cluster")?;
    require_acks(to.endpoint())?;
    from.prefer_current();
    to.prefer_current();
    let names = args.topic.iter().map(String::as_str);
    let spared = RefCell::new(SparedTopics::except(names).in_mirror());
    let leave_out = |topics: &mut Vec<TopicInfo>, source: &Cluster| {
        topics.retain(|topic| !excluded.iter().any(|(_, it)| it.is_match(topic.name.as_str())));
        if topic_patterns.is_none() {
            return;
        }
        // The names of the topics have still counted.
        if let Err(error) = topic::leave_out_spared(&mut spared.borrow_mut(), topics, &from, source)
        {
            out.debug(format!("{error:#}"));
        }
    };
    let waits = follows && !out.dry_run;
    let timeout = if waits { Duration::MAX } else { Duration::ZERO };
    let (source, target, topics) = from.await_topic(timeout, |has_waited| {
        if has_waited {
            args.service.serve_early(out)?;
        }
        let source = from.block_on(from.client.metadata(Topics::All))?;
        let target = to.block_on(to.client.metadata(Topics::All)).context("target cluster")?;
        require_distinct_clusters(&source, &target)?;
        let mut topics = select_topics(&source, &args.topic, topic_patterns.as_deref());
        leave_out(&mut topics, &source);
        let is_missing =
            |name: &&String| topic_patterns.is_none() && !source.topics.contains_key(name.as_str());
        for name in args.topic.iter().filter(is_missing) {
            let message = format!(
                "topic '{name}' does not exist in the source, or you are not authorized to \
                 describe it"
            );
            let missing = no_topics(&message, &from.broker_flag());
            if !waits || topics.is_empty() {
                return Err(missing.into());
            }
            from.report_awaited(&missing);
        }
        if topics.is_empty() {
            return Err(no_topics("no matching topics in the source", &from.broker_flag()).into());
        }
        Ok((source, target, topics))
    })?;
    if let Some(patterns) = &topic_patterns {
        topic::check_patterns(&source, patterns, follows, out)?;
    }
    let reads = |name: &TopicName| topics.iter().any(|topic| topic.name == *name);
    let is_own = |note: &str| CheckpointOwner::of(note) == Some(CheckpointOwner::Mirror);
    if let Some(name) = &args.name {
        check_checkpoint_group(from.endpoint(), ("--name", name), reads, is_own)?;
    }

    let options = MirrorOptions {
        name: args.name.as_deref(),
        prefix: args.prefix.as_deref().unwrap_or_default(),
        exact_names: &args.topic,
        groups,
        replicas: args.replicas,
        allows_loss: args.safety.allow_loss,
        keeps_schema_ids: args.keep_schema_ids,
        timeout: args.safety.wait.timeout(),
        follows,
        source_args: from.broker_flag(),
        target_args: to.broker_flag(),
        on_skipped: &|error| print_skipped(error, follows, out),
    };
    let mirror = Mirror::new(from.endpoint(), to.endpoint(), &target, options, &out);
    if out.dry_run {
        return print_plan(&mirror, &topics, &target, out);
    }

    let activity = format!("mirroring {} to {}", args.from, args.to);
    args.service.run(follows, &activity, out, || {
        let topics = mirror.prepare_topics(topics, &target)?;
        let reselect: TopicSelector<'_> = &|current| {
            let mut selected = select_topics(current, &args.topic, topic_patterns.as_deref());
            leave_out(&mut selected, current);
            // A named topic that was skipped at the start is not tried again.
            let was_skipped = |name: &TopicName| {
                source.topics.contains_key(name) && !topics.iter().any(|it| it.name == *name)
            };
            selected.retain(|topic| topic_patterns.is_some() || !was_skipped(&topic.name));
            selected
        };
        let start = mirror.start_offsets(&topics, &BTreeSet::new())?;
        let shutdown = signals::install(out)?;
        let mut progress = out.progress(
            "mirrored",
            (!follows).then_some(u64::try_from(start.total)?),
            Unit::Records,
        );
        let summary =
            mirror.run(&topics, start, reselect, &shutdown, |records| progress.set(records))?;
        progress.clear();
        print_summary(summary, out)
    })
}

/// Selects topics by `patterns`, or else by `names`. An empty list of patterns selects all
/// non-internal topics.
fn select_topics(
    source: &Cluster,
    names: &[String],
    patterns: Option<&[(String, Regex)]>,
) -> Vec<TopicInfo> {
    let is_selected = |topic: &&TopicInfo| match patterns {
        Some(patterns) => {
            let is_match = patterns.iter().any(|(_, it)| it.is_match(topic.name.as_str()));
            !topic.internal && (patterns.is_empty() || is_match)
        }
        None => names.iter().any(|name| name == topic.name.as_str()),
    };
    source.topics.values().filter(is_selected).cloned().collect()
}

pub fn topic_prefix(text: &str) -> Result<String, String> {
    let is_valid = !text.is_empty() && TopicName::new(&format!("{text}t")).is_ok();
    let expected = "expected the start of a topic name: letters, digits, '.', '_' and '-'";
    if is_valid { Ok(text.to_owned()) } else { Err(expected.to_owned()) }
}

fn no_topics(message: &str, flag: &str) -> Failure {
    let hint = format!("to list topics, run: klog topic list{flag}");
    Failure::failed(Code::UnknownTopic, message).hint(hint)
}

fn print_skipped(error: &ToolError, follows: bool, out: Output) {
    // A dry run lists the error in its plan.
    if out.dry_run {
        return;
    }
    if !out.json {
        out.error(&error.into());
    } else if follows {
        // The JSON summary includes the error, but is printed only when the mirror stops.
        out.warn(&error.message);
    }
}

fn print_plan(
    mirror: &Mirror<'_>,
    topics: &[TopicInfo],
    target: &Cluster,
    out: Output,
) -> anyhow::Result<()> {
    let mut report = Report::new(out, "topics");
    mirror.plan(topics, target, &mut |event| match event {
        PlanEvent::Topic { topic, records, configs } => {
            report.add(PlanRow::new(topic, records, configs, mirror.existing(topic, target)));
        }
        PlanEvent::TopicFailed(topic, error) => {
            report.fail(PlanKey { topic: Some(topic.name.as_str()), group: None }, error);
        }
        PlanEvent::GroupFailed(group, error) => {
            report.fail(PlanKey { topic: None, group: Some(group) }, error);
        }
        PlanEvent::Failed(error) => report.fail(PlanKey { topic: None, group: None }, error),
    })?;
    report.finish()
}

fn print_summary(summary: MirrorSummary, out: Output) -> anyhow::Result<()> {
    let MirrorSummary { records, bytes, groups, elapsed, is_incomplete, skipped } = summary;
    let seconds = elapsed.as_secs_f64();
    let interrupted = is_incomplete.then(|| {
        let failure = Failure::interrupted(
            "interrupted before the end of the source: the mirror is incomplete",
        );
        failure.hint("run the same command again to resume")
    });

    if out.json {
        let errors: Vec<_> = skipped
            .iter()
            .map(Failure::from)
            .chain(interrupted)
            .map(|failure| out.error_json(&failure))
            .collect();
        out.print_json(&MirrorResult { records, bytes, groups, seconds, errors })?;
    } else {
        if let Some(failure) = &interrupted {
            out.error(failure);
        }
        out.info(format!(
            "{}, {} and {} in {seconds:.2} s",
            count_of(records, "record"),
            format_size(bytes),
            count_of(groups as u64, "group")
        ));
    }
    if !is_incomplete && skipped.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
}
