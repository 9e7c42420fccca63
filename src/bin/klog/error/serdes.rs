//! Maps the errors of serializers and deserializers to failures.

use klog::internal::registry::serdes::SerdeError;

use super::Failure;

impl From<SerdeError> for Failure {
    fn from(error: SerdeError) -> Failure {
        match error {
            SerdeError::Registry(error) => super::classify(&error.into()),
            SerdeError::Schema(message) => Failure::failed("invalid_schema", message),
            SerdeError::Data(message) => Failure::failed("schema_mismatch", message),
        }
    }
}
