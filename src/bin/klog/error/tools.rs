//! Maps a `ToolError` to the error codes and exit statuses of the command line.

use klog::internal::tools::{ToolError, ToolErrorKind};

use super::{Failure, from_client};

impl From<ToolError> for Failure {
    fn from(error: ToolError) -> Failure {
        Failure::from(&error)
    }
}

impl From<&ToolError> for Failure {
    fn from(error: &ToolError) -> Failure {
        let message = error.message.clone();
        let failure = match &error.kind {
            ToolErrorKind::InvalidInput => Failure::usage(message),
            ToolErrorKind::Client(cause) | ToolErrorKind::Delivery(cause) => {
                from_client(cause, message)
            }
            ToolErrorKind::FormatTooNarrow => Failure::failed("format_too_narrow", message),
            ToolErrorKind::UnknownBroker => Failure::failed("unknown_broker", message),
            ToolErrorKind::TooFewBrokers => Failure::failed("too_few_brokers", message),
            ToolErrorKind::SourceDeleted => Failure::failed("unknown_topic", message),
            ToolErrorKind::SourceTruncated => Failure::failed("source_cut", message),
            ToolErrorKind::SourceGap => Failure::failed("source_gap", message),
            ToolErrorKind::TargetDeleted => Failure::failed("topic_remade", message),
            ToolErrorKind::TargetTruncated => Failure::failed("target_cut", message),
            ToolErrorKind::TopicHidden => Failure::failed("topic_hidden", message),
            ToolErrorKind::MirrorLoop => Failure::failed("mirror_loop", message),
            ToolErrorKind::SchemaConflict => Failure::failed("schema_conflict", message),
            ToolErrorKind::LossyTarget => Failure::failed("lossy_target", message),
            ToolErrorKind::RecordExpired => Failure::failed("record_expired", message),
            ToolErrorKind::Unreadable => Failure::failed("timeout", message),
            ToolErrorKind::UnreadableFile => Failure::failed("io", message),
            ToolErrorKind::StateTopic => Failure::failed("state_topic", message),
            ToolErrorKind::OffsetPastEnd => Failure::failed("OFFSET_OUT_OF_RANGE", message),
            ToolErrorKind::UnknownGroup => Failure::failed("unknown_group", message),
            ToolErrorKind::NoTopicsLeft => Failure::failed("failed", message),
            ToolErrorKind::RecordRejected => Failure::failed("not_stored", message),
            ToolErrorKind::GroupInUse => Failure::failed("group_in_use", message),
            ToolErrorKind::GroupActive => Failure::failed("group_active", message),
            ToolErrorKind::NothingToReset => Failure::failed("nothing_to_reset", message),
            ToolErrorKind::UnsupportedGroupType => Failure::failed("group_type", message),
            ToolErrorKind::OffsetTooOld => Failure::failed("position_unknown", message),
            ToolErrorKind::CannotRedrive => Failure::failed("cannot_redrive", message),
            ToolErrorKind::FilterFailed(code) => Failure::failed(code, message),
            ToolErrorKind::LimitExceeded => Failure::failed("limit_exceeded", message),
            ToolErrorKind::Undecodable => Failure::failed("cannot_decode", message),
            ToolErrorKind::Cancelled => Failure::failed("interrupted", message),
        };
        match &error.hint {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    }
}

#[cfg(test)]
mod tests {
    use klog::client::{ClientError, ErrorCode};

    use super::*;
    use crate::error::classify;

    #[test]
    fn a_wrapped_client_error_keeps_its_message_code_hint_and_status() {
        let errors: [fn() -> ClientError; 3] = [
            || ClientError::Connect {
                address: "h:1".to_owned(),
                source: std::io::Error::other("refused"),
                cause: None,
            },
            || ClientError::broker("t-0", ErrorCode::MessageTooLarge, None),
            || ClientError::Usage("invalid call"),
        ];
        for error in errors {
            let direct = classify(&anyhow::Error::from(error()).context("inner").context("outer"));
            let wrapped = classify(
                &anyhow::Error::from(ToolError::from(error()).context("inner")).context("outer"),
            );
            assert_eq!(format!("{wrapped:?}"), format!("{direct:?}"));
        }
    }
}
