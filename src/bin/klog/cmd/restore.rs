//! `klog restore`: reads the flags, and verifies a backup or writes it to a cluster.

use std::path::PathBuf;
use std::time::Instant;

use klog::client::ClientError;
use klog::internal::records::time::{format_time, invalid_time_message, now_ms, parse_time};
use klog::internal::tools::apply::Kind;
use klog::internal::tools::backup::{
    Depth, Moment, MomentParams, MomentTopic, Restore, RestoreParams, SavedOffsets,
};
use klog::types::TopicName;
use serde::Serialize;

use crate::args::{self, ConfirmArgs, InvalidValue, KeyValue, patterns};
use crate::cmd::apply::saved;
use crate::cmd::backup::{Outcome, SelectionArgs};
use crate::cmd::mirror::topic_prefix;
use crate::cmd::schema::RegistryArgs;
use crate::cmd::topic::copy::{client_config, connect};
use crate::command::{Names, Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::{Report, Row, count_of, format_size, or_dash};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::{Session, registry};

const OPTIONAL_KINDS: &[(&str, Kind)] =
    &[("acls", Kind::Acls), ("quotas", Kind::Quotas), ("group-configs", Kind::GroupConfigs)];

#[derive(clap::Args)]
struct RestoreArgs {
    /// Directory that 'klog backup' has written
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Restore this moment [default: the last run]
    ///
    /// A date and time such as '2027-01-05 14:00', or a duration before now such as -2h. The
    /// restore fails first if the backup may lack records of that moment.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time)]
    until: Option<Until>,
    #[command(flatten)]
    selection: SelectionArgs,
    /// Put this before each topic's name
    ///
    /// Subjects keep their names. Only the groups in --groups get offsets in these topics.
    #[arg(long, value_name = "TEXT", value_parser = topic_prefix)]
    prefix: Option<String>,
    /// Only set the groups back to their saved offsets
    ///
    /// It uses the last run before --until. The topics must still be those that were saved.
    #[arg(long, requires = "groups")]
    #[arg(conflicts_with_all = ["prefix", "include_deleted", "with", "replicas", "config", "dry_run"])]
    offsets_only: bool,
    /// Also restore deleted topics and records
    ///
    /// Without it, the restore leaves out what retention, a trim or a deletion had removed by that
    /// moment, although the backup has it.
    #[arg(long)]
    include_deleted: bool,
    /// Also restore these kinds, separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = args::choice(OPTIONAL_KINDS))]
    with: Vec<Kind>,
    /// Replication factor of new topics
    ///
    /// Defaults to the saved one, as far as the cluster allows, and to at least the cluster's default.
    #[arg(long, value_name = "N")]
    replicas: Option<i16>,
    /// Override a config of all topics (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = args::key_value)]
    config: Vec<KeyValue>,
    /// Restore no schemas, and change no schema ids
    #[arg(long)]
    keep_schema_ids: bool,
    /// Restore what exists, even if records are lost
    ///
    /// Without it, the restore fails if the backup is damaged or may lack records of the moment, or
    /// if the cluster rejects a config that keeps them.
    #[arg(long, hide_short_help = true)]
    allow_loss: bool,
    /// Store the progress in this topic
    ///
    /// Every run must name it. Defaults to a name that starts with __klog-progress-.
    #[arg(long, value_name = "TOPIC", hide_short_help = true)]
    progress_topic: Option<String>,
    /// Verify and list the backup, without a cluster
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before ACLs take access away
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Clone)]
struct Until {
    text: String,
    ms: i64,
}

#[derive(Serialize)]
struct TopicRow {
    topic: String,
    partitions: usize,
    records: u64,
    bytes: u64,
    oldest_ms: Option<i64>,
    newest_ms: Option<i64>,
    groups: Vec<String>,
}

impl TopicRow {
    fn of(topic: &MomentTopic, prefix: &str) -> TopicRow {
        TopicRow {
            topic: format!("{prefix}{}", topic.name()),
            partitions: topic.partitions_count(),
            records: topic.records_count(),
            bytes: topic.bytes_len(),
            oldest_ms: topic.times_ms().map(|times| *times.start()),
            newest_ms: topic.times_ms().map(|times| *times.end()),
            groups: topic.groups().map(str::to_owned).collect(),
        }
    }
}

impl Row for TopicRow {
    const HEADERS: &'static [&'static str] =
        &["topic", "partitions", "records", "size", "oldest", "newest", "groups"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.topic.clone(),
            self.partitions.to_string(),
            self.records.to_string(),
            format_size(self.bytes),
            or_dash(self.oldest_ms.map(format_time)),
            or_dash(self.newest_ms.map(format_time)),
            self.groups.len().to_string(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("restore", "Write a backup to a cluster, as of any moment", run)
        .details(
            "The restore verifies the backup, creates its topics and schemas, writes each record \
             exactly once, and sets each group to the record at which it was. If it is stopped or \
             killed, the same command resumes it. After later runs of the backup, that command adds \
             what is new.\n\n\
             It never writes into a topic that has other records. A topic gets retention.ms=-1 if \
             its records would expire at once. Schemas keep their ids, unless the registry uses \
             those for other schemas: then the records get the registry's ids.",
        )
        .examples(&[
            ("klog restore ./nightly --dry-run", "Verify a backup, and list its topics"),
            ("klog restore ./nightly --profile dr --with acls,quotas", "Restore a whole cluster"),
            ("klog restore ./nightly -t orders --until -2h --prefix old.", "Restore a topic beside the original, as it was two hours ago"),
            ("klog restore ./nightly --groups billing --offsets-only", "Undo a reset of a group"),
        ])
        .acls(&[
            (Resource::Topic, "create read write alter alter-configs"),
            (Resource::Group, "read"),
            (Resource::Txn, "write"),
        ])
        .topic_acl_note(", and 'create read write' on its progress topic")
        .complete("topic", Names::None)
        .scope(Scope::Brokers)
}

fn run(args: RestoreArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let started = Instant::now();
    let selection = args.selection.parse()?;
    let groups = patterns(&args.selection.groups)?;
    let mut until_ms = args.until.as_ref().map(|until| until.ms);
    if args.offsets_only {
        let saved = SavedOffsets::load(&args.dir, until_ms, &|name| selection.has(name), &groups)?;
        return restore_offsets(&saved, started, ctx);
    }
    let progress_topic = args.progress_topic.as_deref().map(TopicName::new).transpose();
    let progress_topic = progress_topic.map_err(ClientError::from)?;
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let is_selected = &|name: &str| selection.has(name);
    let until_text = args.until.as_ref().map(|until| until.text.as_str());
    let mut session = None;
    if let Some(text) = until_text.filter(|_| !args.dry_run) {
        let to = session.insert(connect(client_config(ctx)?)?).endpoint();
        let target = (to, prefix, progress_topic.as_ref());
        let resumed = Restore::resumed_until((&args.dir, text), is_selected, target, &out)?;
        if let Some(ms) = resumed.filter(|ms| until_ms != Some(*ms)) {
            out.info(format!("resuming the restore of {}", format_time(ms)));
            until_ms = resumed;
        }
    }
    let params = MomentParams {
        until_ms,
        is_selected,
        allows_loss: args.allow_loss,
        exact_names: &selection.exact_names,
        includes_deleted: args.include_deleted,
    };
    let moment = Moment::load(&args.dir, &params, &out)?;
    let declared = saved::declared(&moment.definitions, &args.with)?;
    if args.dry_run {
        return print_plan(moment, &args, out);
    }

    let registry = if args.keep_schema_ids {
        None
    } else {
        registry::find(ctx, args.registry.registry.as_deref())?
    };
    let session = match session {
        Some(session) => session,
        None => connect(client_config(ctx)?)?,
    };
    let params = RestoreParams {
        until_text,
        prefix,
        replicas: args.replicas,
        configs: args.config.iter().cloned().collect(),
        groups,
        group_configs: saved::group_configs(&moment.definitions),
        names_topics: selection.names_topics(),
        keeps_schema_ids: args.keep_schema_ids,
        registry: registry.as_ref(),
        allows_loss: args.allow_loss,
        progress_topic: progress_topic.as_ref(),
    };
    let mut restore = Restore::new(moment, session.endpoint(), params, &out)?;
    let mut plan = saved::plan(&session, &declared, ConfirmArgs { yes: args.yes, dry_run: false })?;

    let shutdown = signals::install(out)?;
    let total = restore.moment().topics.iter().map(MomentTopic::records_count).sum();
    let mut progress = out.progress("restored", Some(total), Unit::Records);
    let summary = restore.run(&shutdown, &mut |count| progress.set(count));
    progress.clear();
    let summary = summary?;
    // A quota or an ACL could have slowed or stopped the restore.
    plan.perform(false);
    let mut failures = Vec::from_iter(summary.errors.iter().map(Failure::from));
    failures.extend(plan.failures().map(Failure::from));
    if plan.has_changes() && !plan.has_failed() {
        out.info(format!(
            "made {} to ACLs, quotas or group configs",
            count_of(plan.changes().count() as u64, "change")
        ));
    }
    list_users(restore.moment(), Some(&session), out);
    if summary.earlier_records > 0 {
        let earlier = count_of(summary.earlier_records, "record");
        let advice =
            if summary.records == 0 { "; to write them again, delete their topics" } else { "" };
        out.info(format!("an earlier run has restored {earlier}{advice}"));
    }
    let topics = restore.moment().topics.len();
    let outcome = Outcome {
        records: summary.records,
        bytes: summary.bytes,
        topics,
        groups: summary.groups,
        failures,
    };
    outcome.print("restored", started, out)
}

fn restore_offsets(saved: &SavedOffsets, started: Instant, ctx: &Context) -> anyhow::Result<()> {
    let session = Session::open_current(ctx)?;
    let summary = saved.restore(session.endpoint(), &ctx.out)?;
    ctx.out.info(format!("the offsets are those of {}", format_time(saved.time_ms)));
    let outcome = Outcome {
        topics: saved.topics_count(),
        groups: summary.groups,
        failures: summary.errors.iter().map(Failure::from).collect(),
        ..Outcome::default()
    };
    outcome.print("restored", started, ctx.out)
}

fn print_plan(mut moment: Moment, args: &RestoreArgs, out: Output) -> anyhow::Result<()> {
    let prefix = args.prefix.as_deref().unwrap_or_default();
    moment.verify(Depth::Records)?;
    if !args.keep_schema_ids {
        moment.check_schema_ids()?;
    }
    moment.report_left_out(&out);
    let time = format_time(moment.time_ms);
    if moment.allows_loss {
        out.info(format!("this is what the backup has of {time}"));
    } else {
        out.info(format!("the backup is intact; this is its state at {time}"));
    }
    list_users(&moment, None, out);
    let mut report = Report::new(out, "topics");
    for topic in &moment.topics {
        report.add(TopicRow::of(topic, prefix));
    }
    report.finish()
}

fn list_users(moment: &Moment, session: Option<&Session>, out: Output) {
    let users = saved::missing_users(&moment.definitions, session);
    if !users.is_empty() {
        out.info(format!(
            "a backup has no passwords, so create these users with 'klog user create': {}",
            users.join(", ")
        ));
    }
}

fn time(text: &str) -> Result<Until, InvalidValue> {
    let invalid = || InvalidValue::new(format!("it {}", invalid_time_message()));
    Ok(Until { text: text.to_owned(), ms: parse_time(text, now_ms()).ok_or_else(invalid)? })
}
