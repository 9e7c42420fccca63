//! What the guards of a target know about its topic.

use tokio::task::JoinHandle;

use crate::client::{ClientError, ConfigEntry};
use crate::tools::admin::topic_config::policy_of;
use crate::tools::{Endpoint, Reporter};
use crate::types::TopicName;

/// A topic's configs, or `None` if the broker refuses to describe them.
type Described = Option<Vec<ConfigEntry>>;

/// A topic, its cluster and its cached configs.
pub(super) struct Topic<'a> {
    pub endpoint: Endpoint<'a>,
    pub name: TopicName,
    pub reporter: &'a dyn Reporter,
    /// Whether this run has created the topic.
    pub is_new: bool,
    /// Whether the topic gains the partitions that records name.
    pub may_grow: bool,
    configs: Option<Described>,
    prefetch: Option<JoinHandle<Result<Vec<ConfigEntry>, ClientError>>>,
}

impl<'a> Topic<'a> {
    pub fn new(endpoint: Endpoint<'a>, name: TopicName, reporter: &'a dyn Reporter) -> Topic<'a> {
        Topic {
            endpoint,
            name,
            reporter,
            is_new: false,
            may_grow: false,
            configs: None,
            prefetch: None,
        }
    }

    /// Returns the partition count in the client's metadata.
    pub fn partitions_count(&self) -> usize {
        let cluster = self.endpoint.client.cluster();
        cluster.topics.get(&self.name).map_or(0, |topic| topic.partitions.len())
    }

    pub fn prefetch(&mut self) {
        if self.configs.is_some() || self.prefetch.is_some() {
            return;
        }
        let admin = self.endpoint.client.admin();
        let name = self.name.clone();
        let request = async move { admin.topic_configs(name.as_str()).await };
        self.prefetch = Some(self.endpoint.runtime.spawn(request));
    }

    pub fn configs(&mut self) -> Result<Option<&[ConfigEntry]>, ClientError> {
        if let Some(task) = self.prefetch.take()
            && let Ok(result) = self.endpoint.wait(task)
            && !result.as_ref().is_err_and(ClientError::is_retriable)
        {
            self.configs = Some(result.ok());
        }
        if self.configs.is_none() {
            let client = self.endpoint.client;
            let admin = client.admin();
            // A broker may not know a new topic yet.
            let request =
                client.retry("DescribeConfigs", || admin.topic_configs(self.name.as_str()));
            self.configs = Some(unless_refused(self.endpoint.wait(request))?);
        }
        Ok(self.configs.as_ref().and_then(Option::as_deref))
    }

    /// Like [`Topic::configs`], but does not use the cache.
    pub fn current_configs(&mut self) -> Result<Option<&[ConfigEntry]>, ClientError> {
        Ok(self.configs.insert(describe(self.endpoint, &self.name)?).as_deref())
    }

    /// Returns `None` if the configs cannot be read.
    pub fn is_compacted(&mut self) -> Result<Option<bool>, ClientError> {
        Ok(self.configs()?.map(|entries| policy_of(entries).contains("compact")))
    }

    pub fn may_be_compacted(&mut self) -> Result<bool, ClientError> {
        Ok(self.is_compacted()? != Some(false))
    }
}

pub(super) fn describe(endpoint: Endpoint<'_>, name: &TopicName) -> Result<Described, ClientError> {
    unless_refused(endpoint.wait(endpoint.client.admin().topic_configs(name.as_str())))
}

/// Turns a broker's refusal into `None`. Only an unreachable cluster remains an error.
pub(super) fn unless_refused<T>(result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.is_retriable() && error.code().is_none() => Err(error),
        Err(_) => Ok(None),
    }
}
