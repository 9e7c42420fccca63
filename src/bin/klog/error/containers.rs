//! Maps the errors in Compose projects and in the variables of Kafka images to failures.

use klog::internal::cluster::containers::ContainerError;

use super::Failure;
use super::hints::Hint;

impl From<ContainerError> for Failure {
    fn from(error: ContainerError) -> Failure {
        Failure { hint: error.hint.map(Hint::Text), ..Failure::usage(error.message) }
    }
}
