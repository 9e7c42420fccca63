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
use crate::tools::copy::target;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::TopicName;

/// The inputs of a validation: the source's replication factor and, in a dry run, the partition
/// count and the configs.
type Shape = (i16, Option<(Option<i32>, Configs)>);

/// Validation results for the topics that the target does not list.
pub(super) struct Validation {
    /// The topics that do not exist, and whose names the client may use.
    absent: BTreeSet<TopicName>,
    /// The replication factor to request for each shape. `None` is the target's default.
    factors: RefCell<BTreeMap<Shape, Rc<OnceCell<Option<i16>>>>>,
}

/// Whether a validation is followed by the creation, which finds the other faults of a topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Create,
    DryRun,
}

impl Mirror<'_> {
    /// Finds out which of the topics that `target` does not list are certainly absent.
    pub(super) async fn start_validation<'t>(
        &self,
        topics: impl Iterator<Item = &'t TopicInfo>,
        target: &Cluster,
    ) -> Result<Validation, ClientError> {
        let names: Vec<TopicName> = topics
            .map(|topic| topic.name.clone())
            .filter(|name| !target.topics.contains_key(name))
            .collect();
        let mut validation = Validation { absent: BTreeSet::new(), factors: RefCell::default() };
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

    /// Checks that the target accepts the topic. Without `--replicas`, raises its replication
    /// factor from the target's default towards the source's, as far as the target allows.
    pub(super) async fn validate_create(
        &self,
        topic: &TopicInfo,
        new: &mut NewTopic,
        validation: &Validation,
        purpose: Purpose,
    ) -> Result<(), ToolError> {
        // A partition lists more replicas while it is reassigned.
        let counts = topic.partitions.iter().map(|partition| partition.replicas.len());
        let source = counts.min().and_then(|count| i16::try_from(count).ok()).unwrap_or(1);
        let validate = || self.choose_factor(new.clone(), source, purpose);
        if !validation.absent.contains(&topic.name) {
            new.replicas = validate().await?;
            return Ok(());
        }

        let details = (purpose == Purpose::DryRun).then(|| (new.partitions, new.configs.clone()));
        let factor =
            Rc::clone(validation.factors.borrow_mut().entry((source, details)).or_default());
        new.replicas = *factor.get_or_try_init(validate).await?;
        Ok(())
    }

    /// Validates a topic, and returns the replication factor to request.
    async fn choose_factor(
        &self,
        mut new: NewTopic,
        source: i16,
        purpose: Purpose,
    ) -> Result<Option<i16>, ToolError> {
        let partitions = new.partitions;
        if purpose == Purpose::Create {
            new.partitions = Some(1);
        }
        let mut checked = self.create(&new, true).await;
        // A policy may require more partitions.
        let code = checked.as_ref().err().and_then(ClientError::code);
        if new.partitions != partitions
            && matches!(code, Some(ErrorCode::PolicyViolation | ErrorCode::InvalidPartitions))
        {
            new.partitions = partitions;
            checked = self.create(&new, true).await;
        }

        let default = match checked {
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                let failure = ToolError::new(
                    ToolErrorKind::TopicHidden,
                    "the topic exists but was not listed",
                );
                return Err(failure.hint(format!(
                    "it was just created, or you are not authorized to describe it; check with: \
                     klog acl list{}",
                    self.options.target_args
                )));
            }
            checked => checked?.unwrap_or(1),
        };
        if new.replicas.is_none() {
            let validate = async |candidate: &NewTopic| self.create(candidate, true).await;
            target::raise_replicas(&mut new, default, source, validate).await?;
        }
        Ok(new.replicas)
    }
}
