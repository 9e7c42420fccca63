//! What the planner needs from its caller.

use std::pin::{Pin, pin};

use super::error::{ApplyError, Cause};
use crate::client::{AclOperation, Client, ClientError};
use crate::tools::Reporter;

/// A cluster that is used from a thread that may block.
pub trait Connection {
    fn client(&self) -> &Client;

    fn reporter(&self) -> &dyn Reporter;

    /// Blocks on the future of one step. The caller may say that it is slow.
    fn run(&self, future: Pin<&mut dyn Future<Output = ()>>);

    /// Returns the super user that klog generated, if the brokers are those of a local cluster.
    fn generated_user(&self) -> Option<&str>;
}

impl dyn Connection + '_ {
    pub(super) fn block_on<F: Future>(&self, future: F) -> F::Output {
        let mut output = None;
        self.run(pin!(async { output = Some(future.await) }));
        output.expect("the future has completed")
    }

    /// Returns `false` only if the brokers say so. Some do not report the operations.
    pub(super) fn may_alter_cluster(&self) -> bool {
        let operations = self.block_on(self.client().admin().cluster_operations());
        let operations = operations.unwrap_or_default();
        operations.is_empty() || operations.contains(&AclOperation::Alter)
    }
}

/// Makes `client` use a broker with current metadata. An isolated broker could wrongly report that
/// there is nothing to change.
pub async fn catch_up(client: &Client) -> Result<(), ApplyError> {
    match client.admin().catch_up().await {
        Err(error) if error.code().is_some() || matches!(error, ClientError::Timeout { .. }) => {
            let seconds = client.config().api_timeout.as_secs_f64();
            let message = format!("the brokers found no controller within {seconds} s");
            Err(ApplyError::new(Cause::NoController, message))
        }
        caught_up => Ok(caught_up?),
    }
}
