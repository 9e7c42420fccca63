//! Detects records whose schema id means another schema in the target cluster's registry.
//!
//! The registries' topics are read only when a record looks as if it had a schema id.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::schemas::schemas_by_id;
use crate::client::{ClientError, NewRecord, TopicInfo};
use crate::tools::Endpoint;
use crate::tools::admin::state_topics::SCHEMAS_TOPIC;
use crate::tools::offsets::is_unknown_topic;
use crate::types::{CollectMap as _, TopicName};

/// How long an id counts as unused in the target before the registries are read again.
const RELOAD_AFTER: Duration = Duration::from_secs(30);
/// The headers that can hold a schema id instead of the key and the value.
const ID_HEADERS: [&[u8]; 2] = [b"__key_schema_id", b"__value_schema_id"];

/// Compares the schema ids of records in the registries of two clusters.
pub(super) struct SchemaIdCheck<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    /// The target's ids, and whether the source has another schema for each. `None` if the source
    /// did not have the id.
    conflicts: BTreeMap<i32, Option<bool>>,
    /// The ids that were missing in the source even after a record had them.
    absent: BTreeSet<i32>,
    loaded_at: Option<Instant>,
    /// Why a cluster has refused to serve its registry's topic.
    denial: Option<ClientError>,
}

impl<'a> SchemaIdCheck<'a> {
    pub fn new(from: Endpoint<'a>, to: Endpoint<'a>) -> Self {
        SchemaIdCheck {
            from,
            to,
            conflicts: BTreeMap::new(),
            absent: BTreeSet::new(),
            loaded_at: None,
            denial: None,
        }
    }

    /// Describes a schema id of the record that means another schema in the target, or that cannot
    /// be checked.
    pub fn conflict(&mut self, record: &NewRecord<'_>) -> Result<Option<String>, ClientError> {
        let in_headers = record.headers.iter().filter(|header| ID_HEADERS.contains(&header.key));
        let parts = [record.key, record.value].into_iter().chain(in_headers.map(|it| it.value));
        for id in parts.flatten().filter_map(schema_id) {
            if self.conflicts(id)? {
                return Ok(Some(format!(
                    "schema id {id} is another schema in the target's registry, so consumers would \
                     decode the records wrongly"
                )));
            }
            if let Some(denial) = &self.denial {
                return Ok(Some(format!(
                    "cannot check that schema id {id} means the same in both clusters: {denial}"
                )));
            }
        }
        Ok(None)
    }

    fn conflicts(&mut self, id: i32) -> Result<bool, ClientError> {
        let is_stale = match self.conflicts.get(&id) {
            Some(Some(differs)) => return Ok(*differs),
            // A producer may have registered it since the last load.
            Some(None) => self.absent.insert(id),
            None => self.loaded_at.is_none_or(|at| at.elapsed() >= RELOAD_AFTER),
        };
        if is_stale && self.denial.is_none() {
            self.load()?;
        }
        Ok(self.conflicts.get(&id) == Some(&Some(true)))
    }

    fn load(&mut self) -> Result<(), ClientError> {
        match self.compare() {
            Ok(conflicts) => self.conflicts = conflicts,
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => self.denial = Some(error),
        }
        self.loaded_at = Some(Instant::now());
        Ok(())
    }

    fn compare(&self) -> Result<BTreeMap<i32, Option<bool>>, ClientError> {
        let (Some(source), Some(target)) = (registry_topic(self.from)?, registry_topic(self.to)?)
        else {
            return Ok(BTreeMap::new());
        };
        let targets = schemas_by_id(self.to, &target)?;
        let sources = schemas_by_id(self.from, &source)?;
        let differs = |id, schema| sources.get(id).map(|other| other != schema);
        Ok(targets.iter().map(|(id, schema)| (*id, differs(id, schema))).collect_map())
    }
}

fn registry_topic(endpoint: Endpoint<'_>) -> Result<Option<TopicInfo>, ClientError> {
    let name = TopicName::new(SCHEMAS_TOPIC)?;
    match endpoint.wait(endpoint.client.refresh_topic(&name, false)) {
        Err(error) if is_unknown_topic(&error) => Ok(None),
        found => found.map(Some),
    }
}

/// Reads the id that follows the magic byte 0. Registries count from 1.
fn schema_id(bytes: &[u8]) -> Option<i32> {
    let id = i32::from_be_bytes(*bytes.strip_prefix(&[0])?.first_chunk()?);
    (id > 0).then_some(id)
}
