//! The options of a client that say how to reach the brokers, and which programs supply its
//! credentials.

use std::collections::BTreeMap;
use std::time::Duration;

use super::address_map::AddressMap;
use super::properties::{boolean, ms, put};
use super::sasl::{AwsConfig, MSK_IAM, SecretCommand};
use super::security::{is_oauth_option, unsupported_identity_option};
use super::socks::SocksProxy;
use super::{
    BrokerInfo, ClientConfig, ConfigError, Diagnostics, LoginMechanism, SecurityConfig,
    oauth_module_properties,
};
use crate::access::jaas_options;
use crate::types::BrokerId;

/// Long enough to unlock a password manager, and shorter than `default.api.timeout.ms`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Proxies, address maps, password commands and MSK IAM, for
/// [`Client::connect_with`](super::Client::connect_with).
///
/// [`CONNECT_PROPERTIES`] lists the properties. Clones share the cached output of commands.
///
/// # Examples
///
/// ```
/// use klog::client::{ClientConfig, ConnectOptions};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut config = ClientConfig::new("SASL_SSL://b-1.demo.kafka.eu-west-1.amazonaws.com:9098");
/// let mut options = ConnectOptions::default();
/// options.set(&mut config, "sasl.mechanism", "AWS_MSK_IAM")?;
/// options.set(&mut config, "proxy.url", "socks5://127.0.0.1:1080")?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct ConnectOptions {
    /// Receives the causes of connection failures.
    pub diagnostics: Diagnostics,
    pub(super) address_map: AddressMap,
    /// Addresses that replace whatever these brokers advertise.
    pub(crate) pinned: BTreeMap<BrokerId, String>,
    pub(crate) proxy: Option<SocksProxy>,
    pub(super) command: Option<SecretCommand>,
    command_timeout: Option<Duration>,
    pub(super) aws: AwsConfig,
    /// [`LoginMechanism`] cannot gain a variant, so `AWS_MSK_IAM` is this flag together with no
    /// mechanism.
    has_iam_mechanism: bool,
    has_iam_handler: bool,
}

/// A property that [`ConnectOptions::set`] accepts in addition to
/// [`PROPERTIES`](super::PROPERTIES).
pub struct ConnectProperty {
    /// The property name.
    pub key: &'static str,
    /// A description of the valid values.
    pub expects: &'static str,
    apply: fn(&mut ConnectOptions, &str) -> Option<()>,
}

impl ConnectProperty {
    /// Maps advertised addresses to reachable ones.
    pub const ADDRESS_MAP: &str = "address.map";
    /// The SOCKS5 proxy.
    pub const PROXY: &str = "proxy.url";
    /// The command that prints the password or token.
    pub const PASSWORD_COMMAND: &str = "sasl.password.command";

    /// Looks up a property by name.
    pub fn find(key: &str) -> Option<&'static ConnectProperty> {
        CONNECT_PROPERTIES.iter().find(|property| property.key == key)
    }

    /// Returns whether the value must be hidden in output. The arguments of a command may include a
    /// secret.
    pub fn is_secret(&self) -> bool {
        self.key == ConnectProperty::PASSWORD_COMMAND
    }

    /// Returns whether the property runs a program or redirects connections. Do not take it from a
    /// file that others may have written.
    pub fn is_privileged(&self) -> bool {
        [ConnectProperty::ADDRESS_MAP, ConnectProperty::PROXY, ConnectProperty::PASSWORD_COMMAND]
            .contains(&self.key)
    }
}

const HANDLER: &str = "IAMClientCallbackHandler or IAMOAuthBearerLoginCallbackHandler, for MSK IAM";
const REGION: &str = "an AWS region, such as eu-west-1";

/// The properties of [`ConnectOptions`], sorted by name.
pub const CONNECT_PROPERTIES: &[ConnectProperty] = &[
    ConnectProperty {
        key: ConnectProperty::ADDRESS_MAP,
        expects: "ADVERTISED=REACHABLE,… where each is HOST[:PORT], and an advertised host may \
             start with *",
        apply: |o, v| o.address_map.add(v),
    },
    ConnectProperty {
        key: "address.map.sni",
        expects: "true if a mapped address selects the broker by its TLS server name, or false",
        apply: |o, v| put(&mut o.address_map.uses_sni, boolean(v)),
    },
    ConnectProperty {
        key: ConnectProperty::PROXY,
        expects: "socks5://HOST:PORT, without credentials",
        apply: |o, v| {
            put(
                &mut o.proxy,
                if v.is_empty() { Some(None) } else { SocksProxy::parse(v).map(Some) },
            )
        },
    },
    ConnectProperty {
        key: "sasl.aws.profile",
        expects: "an AWS profile name",
        apply: |o, v| o.aws.set(|aws| &mut aws.profile, v),
    },
    ConnectProperty {
        key: "sasl.aws.region",
        expects: REGION,
        apply: |o, v| o.aws.set(|aws| &mut aws.region, v),
    },
    ConnectProperty {
        key: "sasl.aws.role.arn",
        expects: "the ARN of an IAM role to assume",
        apply: |o, v| o.aws.set(|aws| &mut aws.role_arn, v),
    },
    ConnectProperty {
        key: "sasl.aws.role.external.id",
        expects: "the external id that the role requires",
        apply: |o, v| o.aws.set(|aws| &mut aws.external_id, v),
    },
    ConnectProperty {
        key: "sasl.aws.role.session.name",
        expects: "a name for the role's session",
        apply: |o, v| o.aws.set(|aws| &mut aws.session_name, v),
    },
    ConnectProperty {
        key: "sasl.aws.sts.region",
        expects: REGION,
        apply: |o, v| o.aws.set(|aws| &mut aws.sts_region, v),
    },
    ConnectProperty {
        key: "sasl.client.callback.handler.class",
        expects: HANDLER,
        apply: ConnectOptions::set_handler,
    },
    ConnectProperty {
        key: "sasl.command.timeout.ms",
        expects: "milliseconds for sasl.password.command or the AWS CLI, 1 to 4294967295",
        apply: |o, v| put(&mut o.command_timeout, ms(v).filter(|ms| !ms.is_zero()).map(Some)),
    },
    ConnectProperty {
        key: "sasl.login.callback.handler.class",
        expects: HANDLER,
        apply: ConnectOptions::set_handler,
    },
    ConnectProperty {
        key: ConnectProperty::PASSWORD_COMMAND,
        expects: "a program and its arguments, quoted as in a shell; for a pipeline, use sh -c '…'",
        apply: |o, v| {
            put(
                &mut o.command,
                if v.is_empty() { Some(None) } else { SecretCommand::parse(v).map(Some) },
            )
        },
    },
];

/// Each property with its equivalent option of AWS's login modules.
const AWS_OPTIONS: [(&str, &str); 5] = [
    ("sasl.aws.profile", "awsProfileName"),
    ("sasl.aws.role.arn", "awsRoleArn"),
    ("sasl.aws.role.external.id", "awsRoleExternalId"),
    ("sasl.aws.role.session.name", "awsRoleSessionName"),
    ("sasl.aws.sts.region", "awsStsRegion"),
];
/// Ignoring this option would assume the role with other credentials than the file names.
const AWS_KEY_OPTION: &str = "awsRoleAccessKeyId";

impl ConnectOptions {
    /// Returns the default options, which record failures in `diagnostics`.
    pub fn new(diagnostics: Diagnostics) -> ConnectOptions {
        ConnectOptions { diagnostics, ..ConnectOptions::default() }
    }

    /// Sets any client property, in these options or in `config`.
    ///
    /// `address.map` adds to the earlier entries, unless it is empty. Of a password and a password
    /// command, the one set last is used.
    pub fn set(
        &mut self,
        config: &mut ClientConfig,
        key: &str,
        value: &str,
    ) -> Result<(), ConfigError> {
        if let Some(property) = ConnectProperty::find(key) {
            return self.set_own(property, value);
        }
        match key {
            "sasl.mechanism" | "sasl.mechanisms" if value.trim() == MSK_IAM => {
                self.has_iam_mechanism = true;
                config.security.mechanism = None;
            }
            "sasl.jaas.config" if value.contains(AWS_KEY_OPTION) => {
                let expected = format!(
                    "no {AWS_KEY_OPTION}: put the keys and the role in an AWS profile, and name \
                     it in awsProfileName"
                );
                return Err(ConfigError::BadValue {
                    key: "sasl.jaas.config",
                    value: "…".to_owned(),
                    expected,
                });
            }
            "sasl.jaas.config" if let Some(option) = unsupported_identity_option(value) => {
                let expected = format!(
                    "no {option}, because klog would authenticate as someone else: use only \
                     client credentials, or get the token with --password-command"
                );
                return Err(ConfigError::BadValue {
                    key: "sasl.jaas.config",
                    value: "…".to_owned(),
                    expected,
                });
            }
            "sasl.jaas.config" if let Some(properties) = login_module_properties(value) => {
                for (key, value) in &properties {
                    self.set(config, key, value)?;
                }
            }
            _ => {
                config.set(key, value)?;
                if ["sasl.password", "sasl.jaas.config"].contains(&key) && !value.is_empty() {
                    self.command = None;
                }
            }
        }
        Ok(())
    }

    /// Returns whether a command or AWS supplies the secret, so that `security` needs no password.
    pub fn supplies_credentials(&self, security: &SecurityConfig) -> bool {
        self.command.is_some() || self.uses_iam(security)
    }

    /// Returns only the options that reach the brokers, for a connection on behalf of another user.
    pub(crate) fn without_credentials(&self) -> ConnectOptions {
        ConnectOptions {
            address_map: self.address_map.clone(),
            pinned: self.pinned.clone(),
            proxy: self.proxy.clone(),
            ..ConnectOptions::default()
        }
    }

    /// Returns the address of a broker, before `address.map` applies.
    pub(crate) fn address_of<'a>(&'a self, broker: &'a BrokerInfo) -> &'a str {
        self.pinned.get(&broker.id).unwrap_or(&broker.address)
    }

    fn set_own(&mut self, property: &ConnectProperty, value: &str) -> Result<(), ConfigError> {
        (property.apply)(self, value.trim()).ok_or_else(|| ConfigError::BadValue {
            key: property.key,
            value: if property.is_secret() || value.contains('@') { "…" } else { value }.to_owned(),
            expected: property.expects.to_owned(),
        })
    }

    pub(super) fn uses_iam(&self, security: &SecurityConfig) -> bool {
        match security.mechanism {
            None => self.has_iam_mechanism,
            Some(LoginMechanism::OAuthBearer) => self.has_iam_handler,
            Some(LoginMechanism::Password(_)) => false,
        }
    }

    pub(super) fn command_timeout(&self) -> Duration {
        self.command_timeout.unwrap_or(COMMAND_TIMEOUT)
    }

    /// Ignores the package, which shaded jars change.
    fn set_handler(&mut self, class: &str) -> Option<()> {
        let name = class.rsplit('.').next()?;
        let is_iam =
            ["IAMClientCallbackHandler", "IAMOAuthBearerLoginCallbackHandler"].contains(&name);
        if !is_iam && !class.is_empty() {
            return None;
        }
        self.has_iam_handler = is_iam;
        Some(())
    }
}

/// Like [`oauth_module_properties`], and also expands AWS's `IAMLoginModule` and options. The
/// result is for [`ConnectOptions::set`].
pub fn login_module_properties(jaas: &str) -> Option<Vec<(&'static str, String)>> {
    let mut options = jaas_options(jaas).filter(|options| !options.contains_key(AWS_KEY_OPTION))?;
    let is_iam_module =
        jaas.split_whitespace().next().is_some_and(|module| module.ends_with("IAMLoginModule"));
    let mut properties = if is_iam_module {
        vec![("sasl.mechanism", MSK_IAM.to_owned())]
    } else {
        oauth_module_properties(jaas)?
    };
    // AWS's library prefers the profile, and then does not assume the role.
    if options.contains_key("awsProfileName") {
        options.remove("awsRoleArn");
    }
    // A module that sets any part of the identity replaces all of it.
    if AWS_OPTIONS.iter().any(|(_, option)| options.contains_key(option)) {
        for (key, option) in AWS_OPTIONS {
            let value = options.remove(option).unwrap_or_default();
            properties.push((key, value));
        }
    }
    Some(properties)
}

/// Returns the options in a `sasl.jaas.config` value that have no effect in klog.
#[doc(hidden)]
pub fn ignored_login_options(jaas: &str) -> Vec<&str> {
    let is_expanded = login_module_properties(jaas).is_some();
    let is_applied = |name: &str| {
        if is_expanded {
            is_oauth_option(name) || AWS_OPTIONS.iter().any(|(_, option)| *option == name)
        } else {
            ["username", "password", "tokenauth"].contains(&name)
        }
    };
    // After a stray quote, a part of a password looks like a name.
    let is_name = |name: &str| {
        !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte))
    };
    jaas_options(jaas)
        .unwrap_or_default()
        .into_keys()
        .filter(|name| is_name(name) && !is_applied(name))
        .collect()
}
