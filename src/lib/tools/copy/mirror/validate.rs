//! Checks that the target would accept new topics, with as little of its quota as possible.
//!
//! Apache Kafka charges a validated partition to `controller_mutation_rate` like a created one. So
//! names are checked with a request that must fail, and topics that are alike share a validation.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tokio::sync::OnceCell;

use super::{Configs, Mirror};
use crate::client::{ClientError, Cluster, ErrorCode, NewTopic, TopicInfo, Topics};
use crate::tools::write::create::{Probe, TopicSpec};
use crate::tools::write::job::replicas_of;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::TopicName;

/// The inputs of a validation: the source's replication factor and, in a dry run, the partition
/// count and the configs.
type Shape = (i16, Option<(Option<i32>, Configs)>);

/// The replication factor to request, or `None` for the target's default, and the overrides that
/// the target accepts.
type Accepted = (Option<i16>, Configs);

/// Validation results for the topics that the target does not list.
pub(super) struct Validation {
    /// The topics that do not exist, and whose names the client may use.
    absent: BTreeSet<TopicName>,
    results: RefCell<BTreeMap<Shape, Rc<OnceCell<Accepted>>>>,
}

impl Mirror<'_> {
    /// Finds out which of the topics that `target` does not list are certainly absent.
    pub(super) async fn start_validation<'t>(
        &self,
        topics: impl Iterator<Item = &'t TopicInfo>,
        target: &Cluster,
    ) -> Result<Validation, ClientError> {
        let names: Vec<TopicName> = topics
            .map(|topic| self.prefix.topic(&topic.name))
            .filter(|name| !target.topics.contains_key(name))
            .collect();
        let mut validation = Validation { absent: BTreeSet::new(), results: RefCell::default() };
        if names.is_empty() {
            return Ok(validation);
        }

        // The controller checks the permission and the name before the partition count. The
        // metadata shows a topic that ACLs hide, in case a service checks in another order.
        let probe = |name: &TopicName| NewTopic {
            name: name.to_string(),
            partitions: Some(0),
            replicas: Some(1),
            ..NewTopic::default()
        };
        let probes: Vec<NewTopic> = names.iter().map(probe).collect();
        let results = match self.to.client.admin().create_topics(&probes, true).await {
            Err(error) if !error.is_retriable() => return Ok(validation),
            results => results?,
        };
        let listed = self.to.client.metadata(Topics::Named(&names)).await?;
        for (name, (_, result)) in names.into_iter().zip(results) {
            if result.is_err_and(|error| error.code() == Some(ErrorCode::InvalidPartitions))
                && listed.failed.get(name.as_str()) == Some(&ErrorCode::UnknownTopicOrPartition)
            {
                validation.absent.insert(name);
            }
        }
        Ok(validation)
    }

    /// Checks that the target accepts the topic, and chooses its replication factor. After
    /// [`Probe::Exact`], returns the overrides that it would get.
    pub(super) async fn validate_create(
        &self,
        topic: &TopicInfo,
        spec: &mut TopicSpec,
        validation: &Validation,
        probe: Probe,
    ) -> Result<Configs, ToolError> {
        let source = replicas_of(topic).unwrap_or(1);
        let mut result: Rc<OnceCell<Accepted>> = Rc::default();
        if validation.absent.contains(&self.prefix.topic(&topic.name)) {
            let NewTopic { partitions, configs, .. } = &spec.new;
            let details = (probe == Probe::Exact).then(|| (*partitions, configs.clone()));
            result =
                Rc::clone(validation.results.borrow_mut().entry((source, details)).or_default());
        }
        let validate = async || {
            let configs = self.creator.validate(spec, source, probe).await;
            configs.map(|configs| (spec.new.replicas, configs))
        };
        match result.get_or_try_init(validate).await.cloned() {
            Ok((replicas, configs)) => {
                spec.new.replicas = replicas;
                Ok(configs)
            }
            Err(error)
                if error.client_error().and_then(ClientError::code)
                    == Some(ErrorCode::TopicAlreadyExists) =>
            {
                let message = "the topic exists but was not listed";
                Err(ToolError::new(ToolErrorKind::TopicHidden, message).hint(format!(
                    "it was just created, or you are not authorized to describe it; check with: \
                     klog acl list{}",
                    self.options.target_args
                )))
            }
            Err(error) => Err(error),
        }
    }
}
