//! `klog backup`: reads the flags, and performs one run of a [`Backup`], or one at each interval.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use klog::client::{Cluster, TopicInfo, Topics};
use klog::internal::tools::apply::Kind;
use klog::internal::tools::backup::{Backup, BackupParams};
use klog::internal::tools::{CancellationToken, Reporter as _, Side, ToolError};
use regex::Regex;
use serde::Serialize;
use serde_json::Value;

use crate::args::{self, patterns};
use crate::cmd::apply::saved;
use crate::cmd::schema::RegistryArgs;
use crate::cmd::service::ServiceArgs;
use crate::cmd::topic;
use crate::cmd::topic::copy::{SourceWaitArgs, client_config};
use crate::command::{Names, Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, FAILED, Failure, SilentExit};
use crate::output::report::{count_of, format_size};
use crate::output::{Output, STATUS, Unit};
use crate::process::signals;
use crate::session::{Session, registry};

const INTERVAL: Duration = Duration::from_secs(60);
/// The wait after a run that could not reach the cluster.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const OPTIONAL_KINDS: &[(&str, Kind)] = &[
    ("users", Kind::Users),
    ("acls", Kind::Acls),
    ("quotas", Kind::Quotas),
    ("group-configs", Kind::GroupConfigs),
    ("schemas", Kind::Schemas),
];

#[derive(clap::Args)]
struct BackupArgs {
    /// Directory of the backup; created if it is missing
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    #[command(flatten)]
    selection: SelectionArgs,
    /// Leave out these kinds, separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = args::choice(OPTIONAL_KINDS))]
    without: Vec<Kind>,
    /// Delete what no moment of this period needs
    ///
    /// Without it, the backup keeps every moment.
    #[arg(long, value_name = "DURATION", value_parser = args::duration)]
    keep: Option<Duration>,
    /// Keep running, and save what is new at each interval
    #[arg(long)]
    follow: bool,
    /// The interval of --follow [default: 1m]
    #[arg(long, value_name = "DURATION", requires = "follow", value_parser = args::duration)]
    interval: Option<Duration>,
    #[command(flatten)]
    wait: SourceWaitArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    service: ServiceArgs,
}

/// The flags that `klog restore` has too.
#[derive(clap::Args)]
pub struct SelectionArgs {
    /// Only this topic (repeatable) [default: all]
    #[arg(short, long)]
    topic: Vec<String>,
    /// Treat topic names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long, requires = "topic")]
    regex: bool,
    /// Leave out matching topics (repeatable)
    ///
    /// The regular expression must match a whole name.
    #[arg(long, value_name = "REGEX")]
    exclude: Vec<String>,
    /// Only the offsets of matching groups (repeatable)
    #[arg(long, value_name = "REGEX")]
    pub groups: Vec<String>,
}

/// The topics that the flags select.
pub struct TopicSelection {
    pub exact_names: Vec<String>,
    patterns: Vec<(String, Regex)>,
    excluded: Vec<(String, Regex)>,
}

/// What a backup or a restore has done.
#[derive(Default)]
pub struct Outcome {
    pub records: u64,
    pub bytes: u64,
    pub topics: usize,
    pub groups: usize,
    pub failures: Vec<Failure>,
}

#[derive(Serialize)]
struct OutcomeJson {
    records: u64,
    bytes: u64,
    topics: usize,
    groups: usize,
    seconds: f64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<Value>,
}

struct Runner<'a> {
    args: &'a BackupArgs,
    session: &'a Session,
    selection: &'a TopicSelection,
    backup: Backup<'a>,
    /// The sums of all runs, and what the cluster had lost.
    outcome: Outcome,
    /// What the last run could not save.
    failures: Vec<Failure>,
}

pub fn command() -> Subcommand {
    Subcommand::new("backup", "Save records, groups, schemas and ACLs to a directory", run)
        .details(
            "Each run adds what is new: committed records, topic configs, group offsets, schemas, \
             ACLs, quotas and the names of users. It changes nothing in the cluster. A run that \
             fails or is killed leaves the earlier ones intact.\n\n\
             Topics whose names start with __ are left out, unless -t names them. So is _schemas, \
             because the schemas are saved anyway. With -t, a run saves no users, ACLs or quotas.\n\n\
             The command exits with 1 if the cluster has deleted records before they \
             were saved. The rest of that run is saved all the same.",
        )
        .examples(&[
            ("klog backup ./nightly --profile prod", "Save what is new since the last run"),
            ("klog backup ./nightly --keep 30d", "Also delete what only older moments need"),
            ("klog backup ./orders -t orders --follow", "Save one topic every minute"),
        ])
        .acls(&[
            (Resource::Topic, "read describe-configs"),
            (Resource::Group, "describe"),
            (Resource::Cluster, "describe describe-configs"),
        ])
        .complete("topic", Names::Topics)
        .scope(Scope::Brokers)
}

fn run(args: BackupArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let started = Instant::now();
    let selection = args.selection.parse()?;
    let saves_schemas = !args.without.contains(&Kind::Schemas);
    let registry =
        if saves_schemas { registry::find(ctx, args.registry.registry.as_deref())? } else { None };
    let params = BackupParams {
        is_selected: &|name| selection.has(name),
        names_topics: selection.names_topics(),
        groups: patterns(&args.selection.groups)?,
        saves_schemas,
        registry: registry.as_ref(),
        saves_group_configs: !args.without.contains(&Kind::GroupConfigs),
        timeout: args.wait.timeout(),
        follows: args.follow,
    };
    let session = Session::open_parallel(client_config(ctx)?)?;
    session.prefer_current();
    let backup = Backup::open(&args.dir, session.endpoint(), params, &out)?;
    let mut runner = Runner {
        args: &args,
        session: &session,
        selection: &selection,
        backup,
        outcome: Outcome::default(),
        failures: Vec::new(),
    };

    let shutdown = signals::install(out)?;
    args.service.run(args.follow, &format!("backing up to {}", args.dir.display()), out, || {
        if args.follow {
            runner.follow(&shutdown)?
        } else {
            runner.run_once(Some(&shutdown))?
        }
        let Runner { mut outcome, failures, .. } = runner;
        outcome.failures.extend(failures);
        outcome.print("saved", started, out)
    })
}

impl Runner<'_> {
    fn follow(&mut self, shutdown: &CancellationToken) -> anyhow::Result<()> {
        let out = self.session.out;
        let interval = self.args.interval.unwrap_or(INTERVAL);
        while !shutdown.is_cancelled() {
            let mut due = Instant::now() + interval;
            let reported =
                Vec::from_iter(self.failures.iter().map(|failure| failure.message.clone()));
            let losses_count = self.outcome.failures.len();
            let result = self.run_once(Some(shutdown));
            let cause = result
                .as_ref()
                .err()
                .and_then(|error| error.downcast_ref::<ToolError>()?.client_error());
            match cause.filter(|cause| cause.is_retriable() && !shutdown.is_cancelled()) {
                Some(cause) => {
                    out.outage(Side::Source, cause, "retrying");
                    due = Instant::now() + RETRY_DELAY.min(interval);
                }
                None => {
                    result?;
                    out.recovered(Side::Source);
                    let failure = self.failures.first().or(self.outcome.failures.get(losses_count));
                    STATUS.set_failure(failure.map(|failure| failure.message.clone()));
                }
            }
            if shutdown.is_cancelled() {
                break;
            }
            let failures =
                self.failures.iter().filter(|failure| !reported.contains(&failure.message));
            for failure in failures.chain(&self.outcome.failures[losses_count..]) {
                out.warn(&failure.message);
            }

            while let Some(left) = due.checked_duration_since(Instant::now())
                && !shutdown.is_cancelled()
            {
                shutdown.wait_for(None, u64::try_from(left.as_millis() + 1).ok())?;
            }
        }
        // What was written before the signal belongs to the backup.
        self.run_once(None)
    }

    fn run_once(&mut self, cancellation: Option<&CancellationToken>) -> anyhow::Result<()> {
        let session = self.session;
        let cluster =
            session.block_on(session.client.metadata(Topics::All)).map_err(ToolError::from)?;
        let mut failures = Vec::new();
        let topics = self.select(&cluster, &mut failures)?;
        let exports = if self.selection.names_topics() {
            saved::Exports::new()
        } else {
            saved::export(session, &self.args.without, &mut failures)
        };
        let mut progress = session.out.progress("saved", None, Unit::Records);
        let summary = self
            .backup
            .run((&cluster, &topics), exports, cancellation, &mut |count| progress.set(count));
        progress.clear();
        let summary = summary?;

        self.outcome.records += summary.records;
        self.outcome.bytes += summary.bytes;
        self.outcome.topics = topics.len();
        self.outcome.groups = summary.groups;
        self.outcome.failures.extend(summary.losses.iter().map(Failure::from));
        failures.extend(summary.errors.iter().map(Failure::from));
        if !summary.is_complete {
            let failure =
                Failure::interrupted("interrupted: a restore will use the last complete run");
            failures.push(failure.hint("run the same command again to resume"));
        }
        if let Some(keep) = self.args.keep.filter(|_| summary.is_complete)
            && let Err(error) = self.backup.expire(keep)
        {
            failures.push(Failure::from(&error.context("while expiring old runs")));
        }
        self.failures = failures;
        Ok(())
    }

    fn select(
        &mut self,
        cluster: &Cluster,
        failures: &mut Vec<Failure>,
    ) -> anyhow::Result<Vec<TopicInfo>> {
        let TopicSelection { exact_names, patterns, .. } = &self.selection;
        for name in exact_names.iter().filter(|name| !cluster.topics.contains_key(name.as_str())) {
            let message =
                format!("topic '{name}' does not exist, or you are not authorized to describe it");
            let failure = Failure::failed(Code::UnknownTopic, message)
                .hint("to list topics, run: klog topic list");
            // The run must record that a saved topic is gone. With --follow, the topic may appear.
            if !self.args.follow && !self.backup.has_topic(name)? {
                return Err(failure.into());
            }
            failures.push(failure);
        }
        if !self.args.follow {
            failures
                .extend(topic::check_patterns(cluster, patterns, false, self.session.out).err());
        }
        let is_selected = |topic: &&TopicInfo| {
            let name = topic.name.as_str();
            let is_own = topic.internal || name.starts_with("__") || name == "_schemas";
            self.selection.has(name) && (!is_own || !exact_names.is_empty())
        };
        let topics = Vec::from_iter(cluster.topics.values().filter(is_selected).cloned());
        if topics.is_empty() && !patterns.is_empty() && !self.args.follow {
            failures.push(Failure::failed(Code::UnknownTopic, "no topic matches"));
        }
        Ok(topics)
    }
}

impl SelectionArgs {
    pub fn parse(&self) -> Result<TopicSelection, Failure> {
        let (exact_names, texts) =
            if self.regex { (&[][..], &self.topic[..]) } else { (&self.topic[..], &[][..]) };
        let excluded = patterns(&self.exclude)?;
        let mut selection = TopicSelection {
            exact_names: exact_names.to_vec(),
            patterns: patterns(texts)?,
            excluded,
        };
        if let Some(name) = exact_names.iter().find(|name| !selection.has(name)) {
            return Err(Failure::usage(format!("--exclude leaves out '{name}', which -t names")));
        }
        selection.exact_names.sort();
        Ok(selection)
    }
}

impl TopicSelection {
    /// Returns whether `-t` is given.
    pub fn names_topics(&self) -> bool {
        !self.exact_names.is_empty() || !self.patterns.is_empty()
    }

    pub fn has(&self, name: &str) -> bool {
        let matches =
            |patterns: &[(String, Regex)]| patterns.iter().any(|(_, it)| it.is_match(name));
        let is_named = self.exact_names.iter().any(|it| it == name) || matches(&self.patterns);
        (is_named || !self.names_topics()) && !matches(&self.excluded)
    }
}

impl Outcome {
    /// Prints the failures and the summary. `verb` is a past participle.
    pub fn print(self, verb: &str, started: Instant, out: Output) -> anyhow::Result<()> {
        let Outcome { records, bytes, topics, groups, failures } = self;
        let seconds = started.elapsed().as_secs_f64();
        if out.json {
            let errors = failures.iter().map(|failure| out.error_json(failure)).collect();
            out.print_json(&OutcomeJson { records, bytes, topics, groups, seconds, errors })?;
        } else {
            for failure in &failures {
                out.error(failure);
            }
            out.info(format!(
                "{verb} {} ({}) of {}, and {}, in {seconds:.2} s",
                count_of(records, "record"),
                format_size(bytes),
                count_of(topics as u64, "topic"),
                count_of(groups as u64, "group")
            ));
        }
        if failures.is_empty() { Ok(()) } else { Err(SilentExit(FAILED).into()) }
    }
}
