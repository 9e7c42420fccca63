//! Maps the errors of serializers and deserializers to failures.

use klog::internal::registry::serdes::SerdeError;

use super::{Code, Failure};

impl From<SerdeError> for Failure {
    fn from(error: SerdeError) -> Failure {
        match error {
            SerdeError::Registry(error) => super::classify(&error.into()),
            SerdeError::Schema(message) => Failure::failed(Code::InvalidSchema, message),
            SerdeError::Data(message) => Failure::failed(Code::SchemaMismatch, message),
        }
    }
}
