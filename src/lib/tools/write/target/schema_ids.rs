//! Detects copied records whose schema id means another schema in the target cluster's registry.
//!
//! The registries' topics are read only when a record looks as if it had a schema id.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::schemas_topic::{find_registry_topic, lacks_registry_topic, schemas_by_id};
use crate::client::{Header, NewRecord};
use crate::registry::serdes::RecordPart;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};

/// How long an id counts as unused before a registry's topic is read again.
pub(super) const RELOAD_AFTER: Duration = Duration::from_secs(30);
/// How long the target counts as having no registry, and how long it may take to say so.
const NO_REGISTRY_FOR: Duration = Duration::from_secs(1);

/// Compares the schema ids of records in the registries of two clusters. Clones share what they
/// have read.
#[derive(Clone)]
pub struct SchemaIdCheck<'a>(Rc<RefCell<Registries<'a>>>);

struct Registries<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    /// The target's ids, and whether the source has another schema for each. `None` if the source
    /// did not have the id.
    conflicts: BTreeMap<i32, Option<bool>>,
    /// The ids that were missing in the source even after a record had them.
    absent: BTreeSet<i32>,
    loaded_at: Option<Instant>,
    /// Why a cluster has refused to serve its registry's topic.
    denial: Option<ToolError>,
    /// Whether the target is known to have no registry, and when to ask again.
    lacks_registry: Option<(bool, Instant)>,
}

impl<'a> SchemaIdCheck<'a> {
    /// Names the clusters, without sending a request.
    pub fn new(from: Endpoint<'a>, to: Endpoint<'a>) -> Self {
        SchemaIdCheck(Rc::new(RefCell::new(Registries {
            from,
            to,
            conflicts: BTreeMap::new(),
            absent: BTreeSet::new(),
            loaded_at: None,
            denial: None,
            lacks_registry: None,
        })))
    }

    /// Fails with [`ToolErrorKind::SchemaConflict`] if a schema id of the record means another
    /// schema in the target, or cannot be checked.
    #[inline]
    pub(super) fn check(&self, record: &NewRecord<'_>) -> Result<(), ToolError> {
        for (part, bytes) in [(RecordPart::Key, record.key), (RecordPart::Value, record.value)] {
            if let Some(id) = schema_id(bytes, id_header(record.headers, part)) {
                self.0.borrow_mut().check(id)?;
            }
        }
        Ok(())
    }

    /// Returns whether the target has no registry, so that no id can mean another schema there.
    pub(super) fn passes_any_id(&self) -> bool {
        let mut registries = self.0.borrow_mut();
        if let Some((lacks, until)) = registries.lacks_registry
            && Instant::now() < until
        {
            return lacks;
        }
        let lacks = lacks_registry_topic(registries.to, NO_REGISTRY_FOR);
        let valid_for = if lacks { NO_REGISTRY_FOR } else { RELOAD_AFTER };
        registries.lacks_registry = Some((lacks, Instant::now() + valid_for));
        lacks
    }
}

impl Registries<'_> {
    fn check(&mut self, id: i32) -> Result<(), ToolError> {
        let reason = match (self.conflicts(id)?, &self.denial) {
            (true, _) => other_schema(id),
            (false, Some(denial)) => {
                format!(
                    "cannot check that schema id {id} means the same in both clusters: {denial}"
                )
            }
            (false, None) => return Ok(()),
        };
        Err(ToolError::new(ToolErrorKind::SchemaConflict, reason).hint(
            "give them the target's ids with 'topic copy --to', --registry and --to-registry, or \
             pass --keep-schema-ids and decode them with the source's registry",
        ))
    }

    fn conflicts(&mut self, id: i32) -> Result<bool, ToolError> {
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

    fn load(&mut self) -> Result<(), ToolError> {
        match self.compare() {
            Ok(conflicts) => self.conflicts = conflicts,
            Err(error) if error.is_retriable() => {
                return Err(error.context("cannot compare schema ids"));
            }
            Err(error) => self.denial = Some(error),
        }
        self.loaded_at = Some(Instant::now());
        Ok(())
    }

    fn compare(&self) -> Result<BTreeMap<i32, Option<bool>>, ToolError> {
        let source = find_registry_topic(self.from)?;
        let target = find_registry_topic(self.to)?;
        let (Some(source), Some(target)) = (source, target) else { return Ok(BTreeMap::new()) };
        let targets = schemas_by_id(self.to, &target)?;
        let sources = schemas_by_id(self.from, &source)?;
        let differs = |id, schema| sources.get(id).map(|other| other != schema);
        Ok(targets.iter().map(|(id, schema)| (*id, differs(id, schema))).collect())
    }
}

pub(super) fn other_schema(id: i32) -> String {
    format!(
        "schema id {id} is another schema in the target's registry, so consumers would decode the \
         records wrongly"
    )
}

/// Returns the value of the header that names the schema of a part.
#[inline]
pub(in crate::tools) fn id_header<'r>(
    headers: &[Header<'r>],
    part: RecordPart,
) -> Option<&'r [u8]> {
    headers.iter().rfind(|header| header.key == part.header().as_bytes())?.value
}

/// Reads the id that follows the magic byte 0, in the header if there is one. Registries count
/// from 1.
#[inline]
pub(in crate::tools) fn schema_id(bytes: Option<&[u8]>, header: Option<&[u8]>) -> Option<i32> {
    let id = i32::from_be_bytes(*header.or(bytes)?.strip_prefix(&[0])?.first_chunk()?);
    (id > 0).then_some(id)
}
