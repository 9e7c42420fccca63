//! Checks an existing target of `klog topic copy`, or creates a new one.

use klog::client::{AlterConfig, AlterOp, ConfigResource, ErrorCode, NewTopic, TopicInfo};
use klog::internal::config::Scope as ConfigScope;
use klog::internal::tools::admin::ineffective::note_ineffective_topic_configs;
use klog::internal::tools::admin::retention::LossCheck;
use klog::internal::tools::admin::topic_config::effective;
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::write::create::{self, Inherited, Probe, TopicCreator, TopicSpec};
use klog::internal::tools::write::target::check_schema_conflicts;
use klog::internal::tools::{ToolError, ToolErrorKind};
use klog::types::TopicName;

use super::args::CopyArgs;
use super::clusters::Clusters;
use crate::cmd::topic::reassignments::Reassignments;
use crate::error::{self, Code, Failure};
use crate::session::Session;

/// The hint for an existing target.
pub const APPEND_HINT: &str = "--append adds all records to the existing topic, and so duplicates \
     any that an earlier run copied";
/// The hint for an existing target without a checkpoint.
const NO_CHECKPOINT_HINT: &str = "no earlier run copied into it with this transactional id";

/// A target that does not exist yet.
pub struct NewTarget<'a> {
    /// The topic with the overrides that it inherits.
    pub topic: NewTopic,
    spec: TopicSpec,
    creator: TopicCreator<'a>,
}

impl<'a> NewTarget<'a> {
    /// Describes a topic like the source, except for `-p`, `-r` and `-c`.
    pub fn like(
        source: &TopicInfo,
        name: &TopicName,
        clusters: &'a Clusters,
        args: &CopyArgs,
    ) -> anyhow::Result<NewTarget<'a>> {
        let session = &clusters.source;
        let sources = match session.block_on(create::source_configs(&session.client, &source.name))
        {
            // Copying records needs only Read and Describe.
            Err(error)
                if error.code() == Some(ErrorCode::TopicAuthorizationFailed)
                    && !args.no_records =>
            {
                Vec::new()
            }
            sources => sources.map_err(|error| clusters.source_error(error.into()))?,
        };
        let mut spec = TopicSpec::new(source, sources, name);
        spec.new.partitions = args.partitions.or(spec.new.partitions);
        spec.new.replicas = args.replicas;
        spec.chosen = args.config.iter().cloned().collect();
        let inherited = match clusters.are_two() {
            _ if args.no_records => Inherited::Overrides,
            true => Inherited::InOtherCluster,
            false => Inherited::InSameCluster,
        };
        spec.inherit(source, inherited, &session.out);

        let target = clusters.target();
        let mut creator = TopicCreator::new(&target.client, &target.out);
        creator.allows_loss = args.safety.allow_loss || args.no_records;
        let source_replicas = args.replicas.or_else(|| replication_factor(session, source));
        if clusters.are_two() {
            let validated = creator.validate(&mut spec, source_replicas.unwrap_or(1), Probe::Exact);
            target.block_on(validated).map_err(|error| creation_error(error, args))?;
        } else {
            spec.new.replicas = source_replicas;
        }
        Ok(NewTarget { topic: spec.new.clone(), spec, creator })
    }

    pub fn create(self, clusters: &Clusters, args: &CopyArgs) -> anyhow::Result<TopicInfo> {
        let NewTarget { spec, creator, .. } = self;
        let session = clusters.target();
        session.block_on(creator.create(&spec)).map_err(|error| creation_error(error, args))?;

        let name = TopicName::new(&spec.new.name)?;
        let created = session.block_on(session.client.wait_for_topic(&name, 1))?;
        if (clusters.are_two() || spec.sources.is_empty()) && !args.no_records {
            session.block_on(creator.override_defaults(&spec))?;
        }
        let note = note_ineffective_topic_configs(
            &session.client,
            name.as_str(),
            &session.out,
            args.overrides(),
        );
        session.block_on(note);
        Ok(created)
    }
}

pub fn replication_factor(session: &Session, topic: &TopicInfo) -> Option<i16> {
    let reassignments = Reassignments::fetch(session, [topic], session.client.config().api_timeout);
    i16::try_from(reassignments.replication_factor(topic)).ok()
}

fn creation_error(error: ToolError, args: &CopyArgs) -> anyhow::Error {
    let ToolErrorKind::Client(error) = error.kind else { return error.into() };
    if error.code() == Some(ErrorCode::TopicAlreadyExists) {
        return Failure::failed(Code::Kafka(ErrorCode::TopicAlreadyExists), error.to_string())
            .hint(APPEND_HINT)
            .into();
    }
    error::from_config_request(*error, Some(ConfigScope::Topic), args.overrides()).into()
}

/// Fails unless the run may add records to a target that already exists.
pub fn check_existing(
    clusters: &Clusters,
    args: &CopyArgs,
    plan: &CopyPlan<'_>,
    existing: &TopicInfo,
) -> anyhow::Result<()> {
    let to = &existing.name;
    if !args.append && !plan.resumes && !is_reused(args, plan) {
        let failure = Failure::failed(
            Code::Kafka(ErrorCode::TopicAlreadyExists),
            format!("topic '{to}' already exists"),
        );
        let hint = match args.txn {
            Some(_) => format!("{NO_CHECKPOINT_HINT}; {APPEND_HINT}"),
            None => {
                format!("{APPEND_HINT}; to start over, choose another target or delete this one")
            }
        };
        return Err(failure.hint(hint).into());
    }

    // A resumed run repeats the flags of the run that created the topic.
    if args.append && !plan.resumes {
        if args.partitions.is_some() || args.replicas.is_some() || !args.config.is_empty() {
            let failure = Failure::usage(format!(
                "topic '{to}' already exists: -p, -r and -c apply only to a new topic"
            ));
            return Err(failure.hint(format!("omit them; {APPEND_HINT}")).into());
        }
    } else if is_reused(args, plan) {
        let partitions = i32::try_from(existing.partitions.len()).ok();
        let replicas = args.replicas.and_then(|_| replication_factor(clusters.target(), existing));
        if args.partitions.or(partitions) != partitions || args.replicas != replicas {
            let failure = Failure::usage(format!(
                "topic '{to}' already exists, with other values than those of -p and -r"
            ));
            let hint = format!("it has no records; omit them, or run: klog topic delete {to}");
            return Err(failure.hint(hint).into());
        }
    }
    Ok(())
}

/// Fails if an existing target would not keep the source's records as they are.
pub fn check_contents(
    clusters: &Clusters,
    args: &CopyArgs,
    plan: &CopyPlan<'_>,
    existing: &TopicInfo,
) -> anyhow::Result<()> {
    let from = &plan.source.name;
    if !args.no_records {
        let hint = "add the schemas with 'klog schema register' instead, which assigns unused ids";
        let source = clusters.source.endpoint();
        check_schema_conflicts(source, &plan.source, clusters.target().endpoint(), existing, hint)?;
    }
    if !args.no_records && !args.safety.allow_loss {
        check_lossless(clusters, args, &plan.source, existing)?;
    }
    if args.txn.is_some() && args.append && !plan.resumes {
        clusters.source.out.info(format!(
            "starting a new copy of {from}: found no earlier run with this transactional id"
        ));
    }
    Ok(())
}

/// Returns the existing target. An empty one gets the configs of `-c`, like a new one.
pub fn reuse(
    clusters: &Clusters,
    args: &CopyArgs,
    plan: &CopyPlan<'_>,
) -> anyhow::Result<TopicInfo> {
    let existing = plan.existing_target.clone().expect("a target is new or exists");
    if !is_reused(args, plan) || args.config.is_empty() {
        return Ok(existing);
    }
    let session = clusters.target();
    let name = existing.name.as_str();
    let current = effective(&session.topic_configs(name)?);
    let mut changes = Vec::new();
    for (name, value) in args.config.iter().filter(|(name, value)| current.get(name) != Some(value))
    {
        changes.push(AlterConfig { name: name.clone(), op: AlterOp::Set(value.clone()) });
    }
    if !changes.is_empty() {
        let admin = session.client.admin();
        let altered =
            session.block_on(admin.alter_configs(&ConfigResource::topic(name), &changes, false));
        altered.map_err(|error| creation_error(error.into(), args))?;
    }
    Ok(existing)
}

/// Returns whether the target stands in for a new one. A run that failed at its first record leaves
/// such a topic behind.
fn is_reused(args: &CopyArgs, plan: &CopyPlan<'_>) -> bool {
    plan.has_empty_target && !plan.resumes && !args.append && !args.no_records
}

/// Fails if the configs of an existing target would lose records or timestamps. Those of `-c` are
/// the user's choice.
fn check_lossless(
    clusters: &Clusters,
    args: &CopyArgs,
    source: &TopicInfo,
    existing: &TopicInfo,
) -> anyhow::Result<()> {
    let describe =
        |session: &Session, topic: &TopicInfo| match session.topic_configs(topic.name.as_str()) {
            Err(error) if !error.is_retriable() => Ok(Vec::new()),
            entries => entries,
        };
    let session = &clusters.source;
    let sources = describe(session, source)?;
    let mut targets = effective(&describe(clusters.target(), existing)?);
    targets.retain(|name, _| args.overrides().all(|(chosen, _)| chosen != name));

    let loss = LossCheck::new(&session.client);
    let count = existing.partitions.len();
    let checked =
        session.block_on(create::check_lossless(&loss, (source, &sources), targets, count));
    Ok(checked.map_err(|error| error.context(format!("cannot copy into '{}'", existing.name)))?)
}
