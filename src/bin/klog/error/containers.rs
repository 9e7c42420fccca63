//! Maps the errors in Compose projects and in the variables of Kafka images to failures.

use super::Failure;
use super::hints::Hint;
use crate::containers::ContainerError;

impl From<ContainerError> for Failure {
    fn from(error: ContainerError) -> Failure {
        Failure { hint: error.hint.map(Hint::Text), ..Failure::usage(error.message) }
    }
}
