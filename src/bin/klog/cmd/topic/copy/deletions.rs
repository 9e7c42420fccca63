//! Keeps deleted keys deleted in a copy that selects the records of a compacted topic by value.
//!
//! A tombstone has no value to match, so the target would keep its key forever. It is copied only
//! if its key was: the others would reveal keys that the user did not select, and with `--append`
//! delete records that the copy did not write.

use std::collections::HashSet;
use std::hash::BuildHasher as _;

use anyhow::Context as _;
use klog::internal::records::offset_expr::OffsetRange;
use klog::internal::records::record::InputRecord;
use klog::internal::tools::admin::topic_config::effective;
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::read_records;
use klog::internal::tools::read::pipeline::{OnError, Worker};
use klog::internal::tools::read::snapshot;

use super::args::CopyArgs;
use super::clusters::Clusters;
use crate::cmd::topic::filter::Filter;
use crate::session::Session;

/// Decides which of the tombstones that the filters drop are copied anyway.
pub struct Deletions {
    /// The copy's pipeline, without its filters on the value.
    pub worker: Worker,
    /// The hashes of the copied keys, as they are in the target.
    keys: HashSet<u64>,
}

impl Deletions {
    /// Returns `None` if the filters alone decide. Earlier runs must have been fenced.
    pub fn new(
        filter: &Filter,
        plan: &CopyPlan<'_>,
        clusters: &Clusters,
        args: &CopyArgs,
    ) -> anyhow::Result<Option<Deletions>> {
        let mut pipeline = filter.pipeline.clone();
        let had_value_filters = pipeline.selection.remove_value_filters();
        if !had_value_filters || filter.excludes_tombstones {
            return Ok(None);
        }
        let configs = match clusters.source.topic_configs(&args.from) {
            Ok(entries) => effective(&entries),
            Err(error) if error.is_retriable() => return Err(clusters.source_error(error.into())),
            Err(_) => return Ok(None),
        };
        if !configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact")) {
            return Ok(None);
        }

        // A record that was not selected must not stop the copy.
        pipeline.on_error = OnError::Skip;
        let mut deletions = Deletions { worker: pipeline.worker(), keys: HashSet::new() };
        if plan.resumes && !args.append {
            let read = deletions.read_keys(clusters.target(), args);
            read.context(format!("cannot read the keys that '{}' already has", args.to))?;
        }
        Ok(Some(deletions))
    }

    /// Notes that the target gets this key.
    pub fn add(&mut self, key: Option<&[u8]>) {
        if let Some(key) = key {
            let hash = self.keys.hasher().hash_one(key);
            self.keys.insert(hash);
        }
    }

    /// Returns whether the key of this tombstone was copied.
    pub fn includes(&self, tombstone: &InputRecord<'_>) -> bool {
        let key = tombstone.key.as_deref();
        key.is_some_and(|key| self.keys.contains(&self.keys.hasher().hash_one(key)))
    }

    fn read_keys(&mut self, target: &Session, args: &CopyArgs) -> anyhow::Result<()> {
        let tps = target.partitions(&args.to, None)?;
        let endpoint = target.endpoint();
        let all = OffsetRange { from: None, to: None };
        let timeout = args.safety.wait.timeout();
        let ranges = snapshot::ranges(endpoint, &tps, all, timeout, &target.out)?;
        let isolation = target.client.config().consumer.isolation;
        Ok(read_records(endpoint, ranges, isolation, &target.out, &mut |_, record| {
            self.add(record.key);
            Ok(())
        })?)
    }
}
