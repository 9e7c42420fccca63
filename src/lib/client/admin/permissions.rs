//! Queries the operations that the ACLs allow this client's principal (KIP-430).

use super::{Admin, ClientError};
use crate::client::Recipient;
use crate::protocol::api::k03_metadata::{MetadataRequest, RequestTopic};
use crate::protocol::api::k60_describe_cluster::DescribeClusterRequest;
use crate::security::{AclOperation, ResourceKind};
use crate::types::TopicName;

impl Admin {
    /// Returns the allowed operations for each topic, whether or not it exists. Without `Describe`,
    /// there are none.
    pub(crate) async fn topic_operations(
        &self,
        topics: &[TopicName],
    ) -> Result<Vec<(String, Vec<AclOperation>)>, ClientError> {
        let request = MetadataRequest {
            topics: Some(
                topics
                    .iter()
                    .map(|name| RequestTopic {
                        name: Some(name.to_string()),
                        ..RequestTopic::default()
                    })
                    .collect(),
            ),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..MetadataRequest::default()
        };
        let response =
            self.client.retry("Metadata", || self.client.send_metadata(&request)).await?;
        Ok(response
            .topics
            .into_iter()
            .filter_map(|topic| {
                Some((topic.name?, decode(ResourceKind::Topic, topic.topic_authorized_operations)))
            })
            .collect())
    }

    /// Returns the operations on the cluster that this client is allowed. Without `Describe`, there
    /// are none.
    pub async fn cluster_operations(&self) -> Result<Vec<AclOperation>, ClientError> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let response = self.client.request(Recipient::Any, &request).send().await?;
        ClientError::check(
            || "DescribeCluster".to_owned(),
            response.error_code,
            response.error_message,
        )?;
        Ok(decode(ResourceKind::Cluster, response.cluster_authorized_operations))
    }
}

/// A broker that reports nothing sets only the sign bit.
fn decode(kind: ResourceKind, bits: i32) -> Vec<AclOperation> {
    kind.operations()
        .iter()
        .copied()
        .filter(|operation| bits & (1 << operation.number()) != 0)
        .collect()
}
