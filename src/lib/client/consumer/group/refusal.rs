//! Explains why a coordinator does not let a consumer join. The response has only an error code.

use std::time::Duration;

use super::member::Member;
use crate::client::{Assignor, ClientError, ErrorCode, GroupInfo, GroupKind};

/// The error is final, so its explanation is not worth a long wait.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The assignor of Kafka Streams with the classic protocol.
const STREAMS_ASSIGNOR: &str = "stream";

impl Member {
    /// Returns the error of a join that the group's type or assignor rules out. `message` is the
    /// broker's, which stays if the group cannot be described.
    pub async fn refusal(&self, code: ErrorCode, message: Option<String>) -> ClientError {
        let admin = self.client.admin();
        let timeout = DESCRIBE_TIMEOUT + self.client.latency_allowance();
        let described = tokio::time::timeout(timeout, admin.describe_group(&self.group)).await;
        let group = described.ok().and_then(Result::ok);
        self.error(code, group.and_then(|group| reason(&group, code)).or(message))
    }
}

fn reason(group: &GroupInfo, code: ErrorCode) -> Option<String> {
    let assignor = group.protocol.as_str();
    Some(match &group.kind {
        GroupKind::Streams => {
            "it is the streams group of a Kafka Streams application, which consumers cannot join"
                .to_owned()
        }
        GroupKind::Share | GroupKind::Other(_) => {
            format!("it is a {} group, which consumers cannot join", group.kind.as_str())
        }
        GroupKind::Classic if !group.is_of_consumers() => {
            format!("its members are not consumers, but of the type '{}'", group.protocol_type)
        }
        GroupKind::Classic if assignor == STREAMS_ASSIGNOR => {
            format!("its members use '{assignor}', the assignor of Kafka Streams")
        }
        GroupKind::Classic if code == ErrorCode::InconsistentGroupProtocol => {
            match Assignor::parse(assignor) {
                Some(_) => format!(
                    "its members use the assignor '{assignor}'; to join them, set \
                     partition.assignment.strategy={assignor}"
                ),
                // A group has no assignor during a rebalance.
                None if assignor.is_empty() => return None,
                None => format!("its members use the assignor '{assignor}', which klog lacks"),
            }
        }
        GroupKind::Classic | GroupKind::Consumer => return None,
    })
}
