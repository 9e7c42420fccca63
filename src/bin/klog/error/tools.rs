//! Maps a `ToolError` to the error codes and exit statuses of the command line.

use klog::internal::tools::{ToolError, ToolErrorKind};

use super::{Code, Failure, from_client};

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
            ToolErrorKind::FormatTooNarrow => Failure::failed(Code::FormatTooNarrow, message),
            ToolErrorKind::UnknownBroker => Failure::failed(Code::UnknownBroker, message),
            ToolErrorKind::TooFewBrokers => Failure::failed(Code::TooFewBrokers, message),
            ToolErrorKind::NotDone => Failure::failed(Code::NotDone, message),
            ToolErrorKind::SourceDeleted => Failure::failed(Code::UnknownTopic, message),
            ToolErrorKind::SourceTruncated => Failure::failed(Code::SourceCut, message),
            ToolErrorKind::SourceGap => Failure::failed(Code::SourceGap, message),
            ToolErrorKind::TargetDeleted => Failure::failed(Code::TopicRemade, message),
            ToolErrorKind::TargetTruncated => Failure::failed(Code::TargetCut, message),
            ToolErrorKind::TopicHidden => Failure::failed(Code::TopicHidden, message),
            ToolErrorKind::MirrorLoop => Failure::failed(Code::MirrorLoop, message),
            ToolErrorKind::SchemaConflict => Failure::failed(Code::SchemaConflict, message),
            ToolErrorKind::LossyTarget => Failure::failed(Code::LossyTarget, message),
            ToolErrorKind::RecordExpired => Failure::failed(Code::RecordExpired, message),
            ToolErrorKind::Unreadable => Failure::failed(Code::Timeout, message),
            ToolErrorKind::UnreadableFile => Failure::failed(Code::Io, message),
            ToolErrorKind::StateTopic => Failure::failed(Code::StateTopic, message),
            ToolErrorKind::OffsetPastEnd => Failure::failed(Code::OffsetOutOfRange, message),
            ToolErrorKind::UnknownGroup => Failure::failed(Code::UnknownGroup, message),
            ToolErrorKind::NoTopicsLeft => Failure::failed(Code::Failed, message),
            ToolErrorKind::RecordRejected => Failure::failed(Code::NotStored, message),
            ToolErrorKind::GroupInUse => Failure::failed(Code::GroupInUse, message),
            ToolErrorKind::GroupActive => Failure::failed(Code::GroupActive, message),
            ToolErrorKind::NothingToReset => Failure::failed(Code::NothingToReset, message),
            ToolErrorKind::UnsupportedGroupType => Failure::failed(Code::GroupType, message),
            ToolErrorKind::OffsetTooOld => Failure::failed(Code::PositionUnknown, message),
            ToolErrorKind::CannotRedrive => Failure::failed(Code::CannotRedrive, message),
            ToolErrorKind::FilterFailed(code) => Failure::failed(Code::named(code), message),
            ToolErrorKind::LimitExceeded => Failure::failed(Code::LimitExceeded, message),
            ToolErrorKind::Undecodable => Failure::failed(Code::CannotDecode, message),
            ToolErrorKind::WrongPartition => Failure::failed(Code::WrongPartition, message),
            ToolErrorKind::Superseded => Failure::failed(Code::Fenced, message),
            ToolErrorKind::DamagedBackup => Failure::failed(Code::DamagedBackup, message),
            ToolErrorKind::BackupInUse => Failure::failed(Code::BackupInUse, message),
            ToolErrorKind::OtherCluster => Failure::failed(Code::OtherCluster, message),
            ToolErrorKind::TargetNotEmpty => Failure::failed(Code::TargetNotEmpty, message),
            ToolErrorKind::Cancelled => Failure::failed(Code::Interrupted, message),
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
