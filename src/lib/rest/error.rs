//! Errors in the form of Confluent's REST Proxy.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;

use super::media;
use crate::client::{ClientError, ErrorCode};
use crate::registry::RegistryError;
use crate::registry::serdes::SerdeError;
use crate::tools::admin::required_acls::Resource;
use crate::tools::{ToolError, ToolErrorKind};

pub type Result<T> = std::result::Result<T, RestError>;

/// The body of an error response.
#[derive(Clone, Debug, Serialize)]
pub struct RestError {
    #[serde(rename = "error_code")]
    pub code: Code,
    pub message: String,
}

/// An `error_code`. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Code(pub u32);

impl Code {
    pub const BAD_REQUEST: Code = Code(400);
    pub const KAFKA_REJECTED: Code = Code(40002);
    pub const UNAUTHENTICATED: Code = Code(40101);
    pub const FORBIDDEN: Code = Code(403);
    pub const DENIED: Code = Code(40301);
    pub const NOT_FOUND: Code = Code(404);
    pub const UNKNOWN_TOPIC: Code = Code(40401);
    pub const UNKNOWN_PARTITION: Code = Code(40402);
    pub const METHOD_NOT_ALLOWED: Code = Code(405);
    pub const REQUEST_TIMEOUT: Code = Code(408);
    pub const REGISTRY_FAILED: Code = Code(40801);
    pub const TOO_LARGE: Code = Code(413);
    pub const UNSUPPORTED_MEDIA_TYPE: Code = Code(415);
    pub const UNPROCESSABLE: Code = Code(422);
    pub const KEY_SCHEMA_MISSING: Code = Code(42201);
    pub const VALUE_SCHEMA_MISSING: Code = Code(42202);
    pub const SCHEMA_MISMATCH: Code = Code(42203);
    pub const INVALID_SCHEMA: Code = Code(42205);
    pub const TOO_MANY: Code = Code(429);
    pub const INTERNAL: Code = Code(500);
    pub const KAFKA: Code = Code(50002);
    pub const KAFKA_RETRIABLE: Code = Code(50003);
    pub const UNAVAILABLE: Code = Code(503);

    pub fn with(self, message: impl ToString) -> RestError {
        RestError { code: self, message: message.to_string() }
    }

    pub fn status(self) -> StatusCode {
        let status = if self.0 >= 10_000 { self.0 / 100 } else { self.0 };
        let status = u16::try_from(status).ok().and_then(|it| StatusCode::from_u16(it).ok());
        status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    pub fn of_client(error: &ClientError) -> Code {
        if error.code().and_then(Resource::denied_by).is_some() {
            return Code::DENIED;
        }
        match (error, error.code()) {
            (ClientError::UnknownTopic { .. }, _)
            | (_, Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)) => {
                Code::UNKNOWN_TOPIC
            }
            (ClientError::UnknownPartition { .. }, _) => Code::UNKNOWN_PARTITION,
            (ClientError::ReadOnly { .. }, _) => Code::DENIED,
            (ClientError::Login { .. }, _) => Code::UNAUTHENTICATED,
            (ClientError::RecordTooLarge { .. }, _)
            | (_, Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)) => {
                Code::TOO_LARGE
            }
            (ClientError::TopicName(_) | ClientError::Config(_), _) => Code::BAD_REQUEST,
            _ if error.is_retriable() => Code::KAFKA_RETRIABLE,
            (_, Some(ErrorCode::UnknownServerError) | None) => Code::KAFKA,
            (_, Some(_)) => Code::KAFKA_REJECTED,
        }
    }
}

impl RestError {
    /// Prefixes the message with the part of the request that has failed.
    pub fn within(self, place: impl std::fmt::Display) -> RestError {
        self.code.with(format!("{place}: {}", self.message))
    }
}

impl IntoResponse for RestError {
    fn into_response(self) -> Response {
        let mut response = media::json(media::JSON, &self);
        *response.status_mut() = self.code.status();
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl From<ClientError> for RestError {
    fn from(error: ClientError) -> RestError {
        Code::of_client(&error).with(error)
    }
}

/// Leaves out the hint, which names flags of the command line.
impl From<ToolError> for RestError {
    fn from(error: ToolError) -> RestError {
        let code = match (error.client_cause(), &error.kind) {
            (Some(cause), _) => Code::of_client(cause),
            (None, ToolErrorKind::InvalidInput) => Code::BAD_REQUEST,
            (None, ToolErrorKind::RecordRejected) => Code::SCHEMA_MISMATCH,
            (None, _) => Code::UNPROCESSABLE,
        };
        code.with(error)
    }
}

impl From<RegistryError> for RestError {
    fn from(error: RegistryError) -> RestError {
        let code = match error {
            RegistryError::Rejected { status: 401 | 403, .. } | RegistryError::ReadOnly { .. } => {
                Code::DENIED
            }
            RegistryError::Rejected { status: 400..500, .. } | RegistryError::Schema(_) => {
                Code::INVALID_SCHEMA
            }
            _ => Code::REGISTRY_FAILED,
        };
        code.with(error)
    }
}

impl From<SerdeError> for RestError {
    fn from(error: SerdeError) -> RestError {
        match error {
            SerdeError::Registry(error) => error.into(),
            SerdeError::Schema(message) => Code::INVALID_SCHEMA.with(message),
            SerdeError::Data(message) => Code::SCHEMA_MISMATCH.with(message),
        }
    }
}
