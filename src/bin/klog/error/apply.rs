//! Maps an `ApplyError` to the error codes and hints of the command line.

use klog::client::ErrorCode;
use klog::internal::config::Scope;
use klog::internal::tools::apply::{ApplyError, Cause};

use super::hints::Hint;
use super::{Code, Failure, from_config_request};

impl From<ApplyError> for Failure {
    fn from(error: ApplyError) -> Failure {
        Failure::from(&error)
    }
}

impl From<&ApplyError> for Failure {
    fn from(error: &ApplyError) -> Failure {
        let message = error.message.clone();
        let failure = match &error.cause {
            Cause::Invalid => Failure::usage(message),
            Cause::Impossible => Failure::failed(Code::Impossible, message),
            Cause::LockedOut => Failure::failed(Code::LockedOut, message),
            Cause::NoPassword => Failure::failed(Code::Password, message),
            Cause::Skipped => Failure::failed(Code::Failed, message),
            Cause::MayNotAlterCluster => {
                Failure::failed(ErrorCode::ClusterAuthorizationFailed.into(), message)
            }
            Cause::NoController => {
                Failure::failed(Code::NoController, message).hint(Hint::NoController)
            }
            Cause::TopicRequest(cause, configs) => {
                let configs = configs.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                Failure {
                    message,
                    ..from_config_request(cause.duplicate(), Some(Scope::Topic), configs)
                }
            }
            Cause::Tool(cause) => Failure { message, ..Failure::from(&**cause) },
            Cause::Schema(cause) => Failure { message, ..Failure::from((**cause).clone()) },
        };
        match &error.hint {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    }
}
