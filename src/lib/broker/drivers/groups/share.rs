//! Runs the share groups of a group coordinator: appends their records, and delays results until
//! those are committed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::broker::controller::Resource;
use crate::broker::coordinator::group::{Expulsion, Groups};
use crate::broker::coordinator::share::{Environment, ShareError, ShareGroups};
use crate::broker::drivers::coordinators::{
    AppendStatus, CommitError, Coordinator, CoordinatorLog, CoordinatorService as _, encode_batch,
};
use crate::broker::error::Unavailable;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::partition::Written;
use crate::broker::telemetry::incidents::Incident;
use crate::config::Settings;
use crate::config::share::ShareConfig;
use crate::protocol::share_records::ShareRecord;
use crate::types::{Clock as _, Tick, TopicId};

use super::GroupService;
use super::coordinator::Core;

/// Parsed configs by their overrides, and the metadata index at which they were read.
#[derive(Default)]
pub struct ShareConfigs(Mutex<(u64, BTreeMap<Settings, ShareConfig>)>);

impl GroupService {
    /// Returns the current config of a share group.
    pub fn share_config(&self, group: &str) -> ShareConfig {
        let metadata = &self.runtime.metadata;
        let applied = metadata.applied();
        let image = metadata.image();
        let own = image.settings(&Resource::Group(group.to_owned()));
        let (read_at, configs) = &mut *self.share_configs.0.locked();
        if *read_at != applied {
            *read_at = applied;
            configs.clear();
        }
        if let Some(config) = configs.get(own) {
            return *config;
        }
        let config = ShareConfig::read(&metadata.layers(&image), own);
        configs.insert(own.clone(), config);
        config
    }

    /// Runs `step` at the coordinator of `group`, and waits until all state that it may have seen
    /// is committed.
    pub async fn with_share_groups<R>(
        self: &Arc<Self>,
        group: &str,
        step: impl FnOnce(&mut ShareGroups, &mut dyn Environment) -> Result<R, ShareError>,
    ) -> Result<R, ShareError> {
        let coordinator = self.groups.coordinators.for_key(self, group)?;
        coordinator.loaded().await?;
        let (result, uncommitted) = {
            let core = &mut coordinator.lock()?.core;
            let result = coordinator.share_step(self, core, step)?;
            (result, core.last_share_append.clone())
        };
        if let Some(written) = uncommitted {
            coordinator.log.committed(&self.runtime, &written).await?;
            if let Ok(mut state) = coordinator.lock() {
                state.core.last_share_append.take_if(|last| Arc::ptr_eq(last, &written));
            }
        }
        Ok(result)
    }

    /// Reads the share groups of the coordinators on this node that have loaded.
    pub fn read_loaded_share_groups(&self, read: &mut dyn FnMut(&ShareGroups)) {
        for coordinator in self.groups.coordinators.all() {
            if let Ok(state) = coordinator.lock() {
                read(&state.core.share);
            }
        }
    }

    /// Reads the consumer groups and share groups of every coordinator on this node.
    pub async fn read_all_groups(
        self: &Arc<Self>,
        mut read: impl FnMut(&Groups, &ShareGroups),
    ) -> Result<(), Unavailable> {
        for coordinator in self.groups.coordinators.ensure_all(self) {
            coordinator.read(|core| read(&core.groups, &core.share)).await?;
        }
        Ok(())
    }
}

impl Coordinator<GroupService> {
    pub(super) fn expire_share_members(&self, service: &GroupService) {
        let Ok(mut state) = self.lock() else { return };
        let expired =
            self.share_step(service, &mut state.core, |groups, env| groups.expire_members(env));
        for key in expired {
            let incident = Incident::MemberRemoved {
                group: key.group_id.into(),
                member: key.member_id,
                why: Expulsion::Silent,
            };
            service.runtime.partitions.notices().log_incident(&incident);
        }
    }

    pub(super) fn delete_share_topics(
        &self,
        service: &GroupService,
        core: &mut Core,
        is_deleted: &dyn Fn(TopicId) -> bool,
    ) {
        // After a failure, the next periodic sweep tries again.
        let _ = self.share_step(service, core, |groups, env| groups.delete_topics(env, is_deleted));
    }

    fn share_step<R>(
        &self,
        service: &GroupService,
        core: &mut Core,
        step: impl FnOnce(&mut ShareGroups, &mut dyn Environment) -> R,
    ) -> R {
        let now = self.advance_clock(service, core).tick;
        let mut env = StepEnvironment {
            service,
            log: &self.log,
            now,
            consumer_groups: &core.groups,
            last_append: &mut core.last_share_append,
        };
        let result = step(&mut core.share, &mut env);
        service.coordinators().schedule(GroupService::next_deadline(core));
        result
    }
}

struct StepEnvironment<'a> {
    service: &'a GroupService,
    log: &'a CoordinatorLog,
    now: Tick,
    consumer_groups: &'a Groups,
    last_append: &'a mut Option<Arc<Written>>,
}

impl Environment for StepEnvironment<'_> {
    fn now(&self) -> Tick {
        self.now
    }

    fn config(&self, group: &str) -> ShareConfig {
        self.service.share_config(group)
    }

    fn topic(&self, name: &str) -> Option<(TopicId, usize)> {
        self.service
            .runtime
            .partitions
            .table()
            .topic(name)
            .map(|topic| (topic.id, topic.partitions.len()))
    }

    fn is_consumer_group(&self, group: &str) -> bool {
        self.consumer_groups.contains(group)
    }

    fn append(&mut self, records: &[ShareRecord]) -> Result<(), ShareError> {
        let runtime = &self.service.runtime;
        let batch =
            encode_batch(records.iter().map(ShareRecord::encode), runtime.clock.wall(), None);
        let batch = batch.ok_or(ShareError::Invalid(
            "the change is too large: split it into several requests",
        ))?;
        let status = self.log.append(runtime, &batch).map_err(|error| CommitError::from(&error))?;
        if let AppendStatus::Pending(written) = status {
            *self.last_append = Some(Arc::new(written));
        }
        Ok(())
    }
}

impl From<Unavailable> for ShareError {
    fn from(error: Unavailable) -> ShareError {
        match error {
            Unavailable::NotCoordinator => ShareError::NotCoordinator,
            Unavailable::Loading => ShareError::Loading,
            Unavailable::Unreadable => ShareError::Unavailable,
        }
    }
}

impl From<CommitError> for ShareError {
    fn from(error: CommitError) -> ShareError {
        match error {
            CommitError::NotLeader => ShareError::NotCoordinator,
            CommitError::NotReplicated | CommitError::Storage => ShareError::Unavailable,
        }
    }
}
