//! Creates the topics in which klog keeps its own state, within the policy of the cluster.

use super::{Admin, NewTopic};
use crate::client::{ClientError, ErrorCode};
use crate::types::TopicName;

impl Admin {
    /// Creates a compacted topic with one partition, unless it exists. Returns those of the
    /// `preferred` configs that the cluster rejected.
    ///
    /// A policy may forbid one config and require another, and its error does not say which in a
    /// fixed form. So this tries each subset of the few `preferred`, and gives up later ones first.
    pub(crate) async fn create_state_topic<'a>(
        &self,
        name: &TopicName,
        replicas: Option<i16>,
        preferred: &[(&'a str, &'a str)],
    ) -> Result<Vec<(&'a str, &'a str)>, ClientError> {
        let last_subset = (1_u32 << preferred.len()) - 1;
        let mut omitted_bits = 0_u32;
        loop {
            let mut topic = NewTopic {
                name: name.to_string(),
                partitions: Some(1),
                replicas,
                configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
                ..NewTopic::default()
            };
            let mut omitted = Vec::new();
            for (bit, &(key, value)) in preferred.iter().rev().enumerate() {
                if omitted_bits & (1 << bit) == 0 {
                    topic.configs.insert(key.to_owned(), value.to_owned());
                } else {
                    omitted.push((key, value));
                }
            }

            let mut results = self.create_topics(&[topic], false).await?;
            let Some((_, Err(error))) = results.pop() else { return Ok(omitted) };
            match error.code() {
                Some(ErrorCode::TopicAlreadyExists) => return Ok(Vec::new()),
                Some(ErrorCode::PolicyViolation | ErrorCode::InvalidConfig)
                    if omitted_bits < last_subset =>
                {
                    omitted_bits += 1;
                }
                _ => return Err(error),
            }
        }
    }
}
