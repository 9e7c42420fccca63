//! Finds AWS credentials in the environment, in the shared credentials file or through the AWS CLI.
//!
//! The CLI covers everything that needs a network, such as SSO, roles and instance metadata.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::{AwsConfig, variable};
use crate::client::sasl::cache::Secret;
use crate::client::sasl::command::{Invocation, SecretCommand};
use crate::client::sasl::error::no_token;
use crate::client::{ClientError, CredentialFailure, CredentialSource};
use crate::config::text;
use crate::security::Password;

/// In a profile with one of these settings, the keys are not the identity to use.
const DELEGATING_SETTINGS: [&str; 3] = ["role_arn", "sso_session", "sso_start_url"];
/// A fixed name keeps the principal the same, which re-authentication requires.
const SESSION_NAME: &str = "klog";
const NO_SECRET_KEY: &str =
    "AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not: set both, or neither";

/// A file that AWS's tools share.
#[derive(Clone, Copy)]
pub struct SharedFile {
    /// The environment variable that overrides its path.
    variable: &'static str,
    /// Its name in `~/.aws`.
    name: &'static str,
}

const CREDENTIALS_FILE: SharedFile =
    SharedFile { variable: "AWS_SHARED_CREDENTIALS_FILE", name: "credentials" };
pub const CONFIG_FILE: SharedFile = SharedFile { variable: "AWS_CONFIG_FILE", name: "config" };

/// The keys that sign a request.
pub struct AwsCredentials {
    pub access_key_id: String,
    pub secret_access_key: Password,
    pub session_token: Option<Password>,
    /// Names the origin in errors.
    pub source: String,
    /// The output of the AWS CLI, if that is the origin.
    pub output: Option<Secret>,
}

impl AwsCredentials {
    /// The file is read each time, so that keys which another program rotates take effect.
    pub async fn find(source: &CredentialSource) -> Result<AwsCredentials, ClientError> {
        let aws = &source.aws;
        if aws.role_arn.is_empty() {
            // As in AWS's library, a profile that is named in a property takes precedence over the
            // environment.
            if aws.profile.is_empty()
                && let Some(id) = variable("AWS_ACCESS_KEY_ID")
            {
                let secret =
                    variable("AWS_SECRET_ACCESS_KEY").ok_or(ClientError::Usage(NO_SECRET_KEY))?;
                return Ok(AwsCredentials::new(
                    id,
                    secret,
                    variable("AWS_SESSION_TOKEN"),
                    "the environment".to_owned(),
                ));
            }
            if let Some(credentials) = AwsCredentials::from_file(aws)? {
                return Ok(credentials);
            }
        }

        let command = SecretCommand::new("aws", cli_arguments(aws), Arc::clone(&aws.cache));
        let invocation = Invocation {
            timeout: source.command_timeout,
            parse: check_output,
            failure: CredentialFailure::Aws,
        };
        let output = command.get(invocation).await?;
        let (credentials, _) = parse_output(output.text.reveal())
            .expect("the output was checked before it was cached");
        Ok(AwsCredentials { output: Some(output), ..credentials })
    }

    fn new(
        access_key_id: String,
        secret: String,
        session_token: Option<String>,
        source: String,
    ) -> AwsCredentials {
        let session_token = session_token.filter(|token| !token.is_empty()).map(Password::new);
        AwsCredentials {
            access_key_id,
            secret_access_key: Password::new(secret),
            session_token,
            source,
            output: None,
        }
    }

    fn from_file(aws: &AwsConfig) -> Result<Option<AwsCredentials>, ClientError> {
        let (mut keys, path) = read_profile(CREDENTIALS_FILE, aws)?;
        let (config, _) = read_profile(CONFIG_FILE, aws)?;
        if DELEGATING_SETTINGS
            .iter()
            .any(|name| keys.contains_key(*name) || config.contains_key(*name))
        {
            return Ok(None);
        }
        let pair = keys.remove("aws_access_key_id").zip(keys.remove("aws_secret_access_key"));
        let source = format!("the profile '{}' in {path}", profile_name(aws));
        Ok(pair.map(|(id, secret)| {
            AwsCredentials::new(id, secret, keys.remove("aws_session_token"), source)
        }))
    }
}

fn profile_name(aws: &AwsConfig) -> String {
    let named = Some(aws.profile.clone()).filter(|name| !name.is_empty());
    named.or_else(|| variable("AWS_PROFILE")).unwrap_or_else(|| "default".to_owned())
}

/// Returns the selected profile's settings in `file`, and the file's path. A missing file has no
/// settings.
pub fn read_profile(
    file: SharedFile,
    aws: &AwsConfig,
) -> Result<(BTreeMap<String, String>, String), ClientError> {
    let path = variable(file.variable)
        .or_else(|| Some(format!("{}/.aws/{}", variable("HOME")?, file.name)))
        .unwrap_or_default();
    match text::read(&path) {
        Ok(text) => Ok((profile_settings(&text, &profile_name(aws)), path)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((BTreeMap::new(), path)),
        Err(error) => Err(no_token(&path, error).caused_by(CredentialFailure::Aws)),
    }
}

/// Returns the settings of the section `[NAME]` or `[profile NAME]` of an INI file.
fn profile_settings(text: &str, profile: &str) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let mut is_inside = false;
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = section.trim().trim_start_matches("profile ").trim() == profile;
        } else if is_inside && let Some((name, value)) = line.split_once('=') {
            // Neither keys nor tokens contain spaces, so any further words are a comment.
            let Some(value) = value.split_whitespace().next() else { continue };
            settings.insert(name.trim().to_ascii_lowercase(), value.to_owned());
        }
    }
    settings
}

/// Both subcommands print the same fields. Each value is attached to its flag, so that it cannot be
/// read as another flag.
fn cli_arguments(aws: &AwsConfig) -> Vec<String> {
    let session_name = if aws.session_name.is_empty() { SESSION_NAME } else { &aws.session_name };
    let (subcommand, mut flags) = if aws.role_arn.is_empty() {
        (["configure", "export-credentials"], vec![("format", "process")])
    } else {
        let role = [
            ("role-arn", aws.role_arn.as_str()),
            ("role-session-name", session_name),
            ("external-id", &aws.external_id),
        ];
        (
            ["sts", "assume-role"],
            [role, [("region", &aws.sts_region), ("query", "Credentials"), ("output", "json")]]
                .concat(),
        )
    };
    flags.push(("profile", &aws.profile));
    let flags = flags
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("--{name}={value}"));
    subcommand.into_iter().map(str::to_owned).chain(flags).collect()
}

fn check_output(stdout: &str) -> Result<(Password, Duration), &'static str> {
    let (_, expiry) = parse_output(stdout)
        .ok_or("its output is not JSON with an AccessKeyId and a SecretAccessKey")?;
    let lifetime = expiry
        .map_or(Ok(Duration::MAX), |expiry| expiry.duration_since(Timestamp::now()).try_into());
    Ok((Password::new(stdout), lifetime.map_err(|_| "the credentials have expired")?))
}

fn parse_output(stdout: &str) -> Option<(AwsCredentials, Option<Timestamp>)> {
    let json: Value = serde_json::from_str(stdout).ok()?;
    let field = |name: &str| json[name].as_str().map(str::to_owned);
    let credentials = AwsCredentials::new(
        field("AccessKeyId")?,
        field("SecretAccessKey")?,
        field("SessionToken"),
        "the AWS CLI".to_owned(),
    );
    Some((credentials, field("Expiration").and_then(|time| time.parse().ok())))
}
