//! Saves and restores schemas through a registry, or else through the cluster's `_schemas`.

use std::sync::{Arc, Mutex, PoisonError};

use crate::client::{DeliveryReport, Isolation, NewRecord};
use crate::records::error::Context as _;
use crate::registry::archive::{Archive, Destination, NewIds};
use crate::registry::{RegistryClient, RegistryError};
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::tools::read::blocking::read_records;
use crate::tools::read::source::Ranges;
use crate::tools::write::job::{Guarantee, Job, JobParams};
use crate::tools::write::target::{CreateSpec, Origin, TargetRules, Targets, find_registry_topic};
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// Returns the schemas of a cluster. It has none if it has neither a registry nor its topic.
pub(super) fn fetch(
    from: Endpoint<'_>,
    registry: Option<&RegistryClient>,
    reporter: &dyn Reporter,
) -> Result<Archive, ToolError> {
    if let Some(registry) = registry {
        return Archive::fetch(registry).map_err(registry_error);
    }
    let Some(topic) = find_registry_topic(from)? else { return Ok(Archive::default()) };
    let isolation = Isolation::ReadCommitted;
    let logs =
        from.watermarks_at(&crate::tools::copy::partitions_of(&topic), isolation)?.require_all()?;
    let range = |tp| logs.of(tp).map(|(start, end)| (tp.clone(), start..end));
    let ranges: Ranges = logs.partitions().filter_map(range).collect();
    let mut archive = Archive::default();
    read_records(from, ranges, isolation, reporter, &mut |_, record| {
        archive.apply(record.key.unwrap_or_default(), record.value);
        Ok(())
    })?;
    Ok(archive)
}

/// Adds the saved schemas that the cluster lacks, and returns the ids that differ there.
pub(super) fn restore(
    saved: &Archive,
    (to, registry): (Endpoint<'_>, Option<&RegistryClient>),
    destination: &Destination<'_>,
    reporter: &dyn Reporter,
) -> Result<NewIds, ToolError> {
    if let Some(registry) = registry {
        return saved.restore(registry, destination).map_err(registry_error);
    }
    if let Some(conflict) = saved.conflict(destination.existing) {
        let message = format!("{conflict} is another schema in this cluster's {SCHEMAS_TOPIC}");
        return Err(ToolError::new(ToolErrorKind::SchemaConflict, message)
            .hint("name its registry with --registry URL, so that the records get its ids"));
    }
    let records = saved.missing_records(destination);
    if !records.is_empty() {
        write(to, &records, reporter).context(&format!("cannot write to {SCHEMAS_TOPIC}"))?;
    }
    Ok(NewIds::new())
}

fn write(
    to: Endpoint<'_>,
    records: &[(String, String)],
    reporter: &dyn Reporter,
) -> Result<(), ToolError> {
    let failure = Arc::new(Mutex::new(None));
    let shared = Arc::clone(&failure);
    let on_delivery = Arc::new(move |report: &DeliveryReport| {
        if let Err(error) = report.outcome() {
            shared.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(error.duplicate());
        }
    });
    let params = JobParams { guarantee: Guarantee::Gapless, follows: false, on_delivery };
    let mut job = Job::new(to, params, reporter)?;
    let mut targets =
        Targets::new(to, TargetRules::default(), Some(CreateSpec::default()), reporter);
    let index = targets.open(job.producer(), &TopicName::new(SCHEMAS_TOPIC).expect("valid"))?;
    let target = targets.get(index);
    for (key, value) in records {
        let mut record = NewRecord {
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        target.admit(&mut record, Origin::default())?;
        let sent = job.send(target.writer(), &record, 0)?;
        sent.map_err(|error| ToolError::new(ToolErrorKind::RecordRejected, error.to_string()))?;
    }
    job.close()?;
    let failure = failure.lock().unwrap_or_else(PoisonError::into_inner).take();
    failure.map_or(Ok(()), |error| Err(error.into()))
}

pub(super) fn registry_error(error: RegistryError) -> ToolError {
    let kind = match error {
        RegistryError::Rejected { status: 409, .. } => ToolErrorKind::SchemaConflict,
        _ => ToolErrorKind::Undecodable,
    };
    ToolError::new(kind, error.to_string())
}
