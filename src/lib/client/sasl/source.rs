//! The config of the programs that supply a client's credentials: a password command, AWS's tools
//! or Kerberos.

use std::sync::Arc;
use std::time::Duration;

use super::cache::SecretCache;
use super::command::SecretCommand;
use super::kerberos::KerberosConfig;

/// Long enough to unlock a password manager, and shorter than `default.api.timeout.ms`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Where a client gets the credentials that its config does not contain.
///
/// [`ClientConfig::set`](crate::client::ClientConfig::set) sets it from `sasl.password.command`,
/// `sasl.command.timeout.ms`, `sasl.aws.*`, `sasl.kerberos.*` and the callback handler classes.
/// Clones share the cached output of commands.
#[derive(Clone, Debug, PartialEq)]
pub struct CredentialSource {
    pub(in crate::client) command: Option<SecretCommand>,
    pub(in crate::client) command_timeout: Duration,
    pub(in crate::client) aws: AwsConfig,
    pub(in crate::client) kerberos: KerberosConfig,
    /// Whether an OAUTHBEARER token is a signed IAM request.
    pub(in crate::client) has_iam_handler: bool,
}

impl Default for CredentialSource {
    fn default() -> CredentialSource {
        CredentialSource {
            command: None,
            command_timeout: COMMAND_TIMEOUT,
            aws: AwsConfig::default(),
            kerberos: KerberosConfig::default(),
            has_iam_handler: false,
        }
    }
}

/// The `sasl.aws.*` properties. Each is empty if it is not set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AwsConfig {
    pub profile: String,
    pub region: String,
    pub role_arn: String,
    pub external_id: String,
    pub session_name: String,
    pub sts_region: String,
    /// The output of the AWS CLI.
    pub(super) cache: Arc<SecretCache>,
}
