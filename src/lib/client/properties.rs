//! The table of client properties: their Kafka names, and how their values are parsed.

use std::path::Path;
use std::time::Duration;

use super::config::{
    Acks, Assignor, ClientConfig, Codec, GroupProtocol, Isolation, OffsetReset, Partitioner,
};
use super::error::ConfigError;
use super::sasl::{GSSAPI, MSK_IAM, SecretCommand};
use super::security::{LoginMechanism, check_identity_options, login_module_properties};
use crate::config::items;
use crate::net::socks::SocksProxy;
use crate::security::Password;
use crate::security::tls::StoreSource;
use crate::types::limits;

/// A client property that [`ClientConfig::set`] accepts.
pub struct Property {
    /// The Kafka property name.
    pub key: &'static str,
    /// A description of the valid values, for errors and help. It also classifies the property as a
    /// secret, a file or a name.
    pub expects: &'static str,
    /// Parses a value and stores it. Returns `None` if the value is invalid.
    apply: fn(&mut ClientConfig, &str) -> Option<()>,
}

impl Property {
    /// Maps advertised addresses to reachable ones.
    pub const ADDRESS_MAP: &str = super::address_map::PROPERTY;
    /// The SOCKS5 proxy.
    pub const PROXY: &str = "proxy.url";
    /// The command that prints the password or token.
    pub const PASSWORD_COMMAND: &str = "sasl.password.command";

    /// Looks up a property by name.
    pub fn find(key: &str) -> Option<&'static Property> {
        PROPERTIES.iter().find(|property| property.key == key)
    }

    /// Returns whether the value must be hidden in output. The arguments of a command may include a
    /// secret.
    pub fn is_secret(&self) -> bool {
        [PASSWORD, PEM].contains(&self.expects)
            || [JAAS, Property::PASSWORD_COMMAND].contains(&self.key)
    }

    /// Returns whether the value is a file path.
    pub fn is_file(&self) -> bool {
        [FILE, FILES, KEY_FILE, KEYTAB, TICKET_CACHE].contains(&self.expects)
    }

    /// Returns whether the property runs a program or redirects connections. Do not take it from a
    /// file that others may have written.
    pub fn is_privileged(&self) -> bool {
        [Property::ADDRESS_MAP, Property::PROXY, Property::PASSWORD_COMMAND].contains(&self.key)
    }

    /// May leave `config` partly changed if it fails.
    fn set(&self, config: &mut ClientConfig, value: &str) -> Result<(), ConfigError> {
        if self.key == JAAS {
            check_identity_options(value)?;
            if let Some(properties) = login_module_properties(value) {
                for (key, value) in &properties {
                    config.set(key, value)?;
                }
                return Ok(());
            }
        }

        // Spaces are significant in a name or a password, but a trailing line ending is not.
        let is_verbatim = [NAME, PASSWORD].contains(&self.expects);
        let text = if is_verbatim { value.trim_end_matches(['\r', '\n']) } else { value.trim() };
        if self.expects == NAME && text.len() > limits::TEXT_BYTES_MAX {
            return Err(self.bad_value(text, "…"));
        }
        // The error must not reveal a private key given instead of a path, or a URL with a
        // password.
        let is_hidden = self.is_secret() || value.contains("-BEGIN ") || value.contains('@');
        let shown = if is_hidden { "…" } else { value };
        (self.apply)(config, text).ok_or_else(|| self.bad_value(text, shown))
    }

    fn bad_value(&self, text: &str, shown: &str) -> ConfigError {
        let mut expected = self.expects.to_owned();
        if self.is_file() && Path::new(text).try_exists().is_ok_and(|exists| !exists) {
            expected += ", but the file does not exist";
        }
        ConfigError::BadValue { key: self.key, value: shown.to_owned(), expected }
    }
}

impl ClientConfig {
    /// Sets a property by its Kafka name; [`PROPERTIES`] lists them. On error, the configuration is
    /// unchanged.
    ///
    /// `address.map` adds to the earlier entries, unless it is empty. Of a password and a password
    /// command, the one set last is used.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        let Some(property) = Property::find(key) else {
            return Err(ConfigError::Unknown { key: key.to_owned(), near: nearest(key) });
        };
        let mut changed = self.clone();
        property.set(&mut changed, value)?;
        *self = changed;
        Ok(())
    }
}

const JAAS: &str = "sasl.jaas.config";

const MS: &str = "milliseconds, 0 to 4294967295";
const BYTES: &str = "bytes, 1 to 2147483647";
const NAME: &str = "a name of up to 32767 bytes";
const PASSWORD: &str = "a password";
const BOOLEAN: &str = "true or false";
const MECHANISMS: &str = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM";
const KEYTAB: &str = "a keytab file, to use instead of the ticket cache";
const TICKET_CACHE: &str = "a Kerberos ticket cache, as in KRB5CCNAME";
const FILE: &str = "a PEM, PKCS #12 or JKS file";
const FILES: &str = "a PEM, PKCS #12 or JKS file, or a directory of PEM files";
const KEY_FILE: &str = "a PEM file";
const PEM: &str = "PEM text";
const HANDLER: &str = "IAMClientCallbackHandler or IAMOAuthBearerLoginCallbackHandler, for MSK IAM";
const REGION: &str = "an AWS region, such as eu-west-1";
const STORE_TYPES: &str =
    "PEM, PKCS12 or JKS; convert other formats with 'keytool -importkeystore'";

/// All client properties, sorted by name.
pub const PROPERTIES: &[Property] = &[
    Property {
        key: "acks",
        expects: "0, 1 or all",
        apply: |c, v| {
            c.producer.acks = match v {
                "0" => Acks::None,
                "1" => Acks::Leader,
                "all" | "-1" => Acks::All,
                _ => return None,
            };
            Some(())
        },
    },
    Property {
        key: Property::ADDRESS_MAP,
        expects: "ADVERTISED=REACHABLE,… where each is HOST[:PORT], and an advertised host may \
             start with *",
        apply: |c, v| c.route.address_map.add(v),
    },
    Property {
        key: "address.map.sni",
        expects: "true if a mapped address selects the broker by its TLS server name, or false",
        apply: |c, v| put(&mut c.route.address_map.uses_sni, boolean(v)),
    },
    Property {
        key: "allow.auto.create.topics",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.allow_auto_create, boolean(v)),
    },
    Property {
        key: "auto.commit.interval.ms",
        expects: MS,
        apply: |c, v| put(&mut c.consumer.auto_commit_interval, ms(v)),
    },
    Property {
        key: "auto.offset.reset",
        expects: "earliest, latest, none or by_duration:PT…",
        apply: |c, v| put(&mut c.consumer.offset_reset, offset_reset(v)),
    },
    Property {
        key: "batch.size",
        expects: BYTES,
        apply: |c, v| put(&mut c.producer.batch_bytes, size(v)),
    },
    Property {
        key: "bootstrap.servers",
        expects: "host:port,…",
        apply: |c, v| {
            let servers: Vec<String> = items(v).map(str::to_owned).collect();
            put(&mut c.bootstrap_servers, (!servers.is_empty()).then_some(servers))
        },
    },
    Property {
        key: "buffer.memory",
        expects: BYTES,
        apply: |c, v| put(&mut c.producer.buffer_bytes, size(v)),
    },
    Property {
        key: "check.crcs",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.consumer.check_crcs, boolean(v)),
    },
    Property {
        key: "client.id",
        expects: NAME,
        apply: |c, v| put(&mut c.client_id, Some(v.to_owned())),
    },
    Property {
        key: "client.rack",
        expects: NAME,
        apply: |c, v| put(&mut c.rack, Some(v.to_owned())),
    },
    Property {
        key: "compression.gzip.level",
        expects: "1 to 9, for compression.type gzip",
        apply: |c, v| {
            put(
                &mut c.producer.gzip_level,
                v.parse().ok().filter(|level| (1..=9).contains(level)).map(Some),
            )
        },
    },
    Property {
        key: "compression.type",
        expects: "none, gzip[:level], snappy, lz4 or zstd[:level]",
        apply: |c, v| put(&mut c.producer.compression, Codec::parse(v)),
    },
    Property {
        key: "compression.zstd.level",
        expects: "-131072 to 22, for compression.type zstd",
        apply: |c, v| {
            put(
                &mut c.producer.zstd_level,
                v.parse().ok().filter(|level| (-131_072..=22).contains(level)).map(Some),
            )
        },
    },
    Property {
        key: "default.api.timeout.ms",
        expects: MS,
        apply: |c, v| {
            c.leader_timeout = ms(v)?;
            put(&mut c.api_timeout, ms(v))
        },
    },
    Property {
        key: "delivery.timeout.ms",
        expects: MS,
        apply: |c, v| put(&mut c.producer.delivery_timeout, ms(v)),
    },
    Property {
        key: "enable.auto.commit",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.consumer.auto_commit, boolean(v)),
    },
    Property {
        key: "enable.idempotence",
        expects: "true or false; true needs acks=all",
        apply: |c, v| {
            let wanted = boolean(v)?;
            put(
                &mut c.producer.idempotence,
                (!wanted || c.producer.acks == Acks::All).then_some(wanted),
            )
        },
    },
    Property {
        key: "enable.ssl.certificate.verification",
        expects: "true, or false to accept any certificate (insecure)",
        apply: |c, v| put(&mut c.security.any_certificate, boolean(v).map(|verifies| !verifies)),
    },
    Property {
        key: "fetch.max.bytes",
        expects: BYTES,
        apply: |c, v| put(&mut c.consumer.fetch_bytes_max, bytes(v)),
    },
    Property {
        key: "fetch.max.wait.ms",
        expects: MS,
        apply: |c, v| put(&mut c.consumer.fetch_wait_max, ms(v)),
    },
    Property {
        key: "fetch.min.bytes",
        expects: BYTES,
        apply: |c, v| put(&mut c.consumer.fetch_bytes_min, bytes(v)),
    },
    Property {
        key: "group.id",
        expects: NAME,
        apply: |c, v| put(&mut c.consumer.group_id, Some(Some(v.to_owned()))),
    },
    Property {
        key: "group.instance.id",
        expects: NAME,
        apply: |c, v| put(&mut c.consumer.instance_id, (!v.is_empty()).then(|| Some(v.to_owned()))),
    },
    Property {
        key: "group.protocol",
        expects: "classic or consumer",
        apply: |c, v| {
            c.consumer.group_protocol = match v {
                "classic" => GroupProtocol::Classic,
                "consumer" => GroupProtocol::Consumer,
                _ => return None,
            };
            Some(())
        },
    },
    Property {
        key: "group.remote.assignor",
        expects: "uniform, range or another server-side assignor",
        apply: |c, v| {
            put(&mut c.consumer.remote_assignor, (!v.is_empty()).then(|| Some(v.to_owned())))
        },
    },
    Property {
        key: "heartbeat.interval.ms",
        expects: MS,
        apply: |c, v| put(&mut c.consumer.heartbeat_interval, ms(v)),
    },
    Property {
        key: "https.ca.location",
        expects: FILES,
        apply: |c, v| put(&mut c.security.oauth.trusted.source, files(v)),
    },
    Property {
        key: "https.ca.password",
        expects: PASSWORD,
        apply: |c, v| put(&mut c.security.oauth.trusted.password, password(v)),
    },
    Property {
        key: "https.ca.pem",
        expects: PEM,
        apply: |c, v| put(&mut c.security.oauth.trusted.source, pem(v)),
    },
    Property {
        key: "isolation.level",
        expects: "read_committed or read_uncommitted",
        apply: |c, v| {
            c.consumer.isolation = match v {
                "read_committed" => Isolation::ReadCommitted,
                "read_uncommitted" => Isolation::ReadUncommitted,
                _ => return None,
            };
            Some(())
        },
    },
    Property {
        key: "linger.ms",
        expects: MS,
        apply: |c, v| put(&mut c.producer.linger, ms(v).map(Some)),
    },
    Property {
        key: "max.in.flight.requests.per.connection",
        expects: "1 to 5",
        apply: |c, v| put(&mut c.producer.in_flight_max, size(v).filter(|n| (1..=5).contains(n))),
    },
    Property {
        key: "max.partition.fetch.bytes",
        expects: BYTES,
        apply: |c, v| put(&mut c.consumer.partition_bytes_max, bytes(v)),
    },
    Property {
        key: "max.poll.interval.ms",
        expects: "milliseconds, 1 to 4294967295",
        apply: |c, v| put(&mut c.consumer.poll_interval_max, ms(v).filter(|ms| !ms.is_zero())),
    },
    Property {
        key: "max.request.size",
        expects: BYTES,
        apply: |c, v| put(&mut c.producer.request_bytes_max, size(v)),
    },
    Property {
        key: "metadata.max.age.ms",
        expects: MS,
        apply: |c, v| put(&mut c.metadata_age_max, ms(v)),
    },
    Property {
        key: "partition.assignment.strategy",
        expects: "a list of range, roundrobin, sticky, cooperative-sticky",
        apply: |c, v| {
            let assignors: Option<Vec<Assignor>> = items(v).map(Assignor::parse).collect();
            put(&mut c.consumer.assignors, assignors.filter(|assignors| !assignors.is_empty()))
        },
    },
    Property {
        key: "partitioner",
        expects: "murmur2, consistent, consistent_random, fnv1a, round-robin, random or sticky",
        apply: |c, v| put(&mut c.producer.partitioner, Partitioner::parse(v)),
    },
    Property {
        key: "partitioner.adaptive.partitioning.enable",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.producer.adaptive, boolean(v)),
    },
    Property {
        key: Property::PROXY,
        expects: "socks5://HOST:PORT, without credentials",
        apply: |c, v| put(&mut c.route.proxy, optional(v, SocksProxy::parse)),
    },
    Property {
        key: "queued.max.messages.kbytes",
        expects: "KiB, 1 to 2147483647",
        apply: |c, v| {
            put(&mut c.consumer.queued_bytes_max, size(v).and_then(|kib| kib.checked_mul(1024)))
        },
    },
    Property {
        key: "reconnect.backoff.max.ms",
        expects: MS,
        apply: |c, v| {
            c.reconnect_backoff = c.reconnect_backoff.min(ms(v)?);
            put(&mut c.reconnect_backoff_max, ms(v))
        },
    },
    Property {
        key: "reconnect.backoff.ms",
        expects: MS,
        apply: |c, v| put(&mut c.reconnect_backoff, ms(v)),
    },
    Property {
        key: "request.timeout.ms",
        expects: MS,
        apply: |c, v| put(&mut c.request_timeout, ms(v)),
    },
    Property {
        key: "retries",
        expects: "a count, 0 to 4294967295",
        apply: |c, v| put(&mut c.producer.retries, v.parse().ok()),
    },
    Property {
        key: "retry.backoff.max.ms",
        expects: MS,
        apply: |c, v| put(&mut c.retry_backoff_max, ms(v)),
    },
    Property {
        key: "retry.backoff.ms",
        expects: MS,
        apply: |c, v| put(&mut c.retry_backoff, ms(v)),
    },
    Property {
        key: "sasl.aws.profile",
        expects: "an AWS profile name",
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.profile, v),
    },
    Property {
        key: "sasl.aws.region",
        expects: REGION,
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.region, v),
    },
    Property {
        key: "sasl.aws.role.arn",
        expects: "the ARN of an IAM role to assume",
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.role_arn, v),
    },
    Property {
        key: "sasl.aws.role.external.id",
        expects: "the external id that the role requires",
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.external_id, v),
    },
    Property {
        key: "sasl.aws.role.session.name",
        expects: "a name for the role's session",
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.session_name, v),
    },
    Property {
        key: "sasl.aws.sts.region",
        expects: REGION,
        apply: |c, v| c.security.credential_source.aws.set(|aws| &mut aws.sts_region, v),
    },
    Property {
        key: "sasl.client.callback.handler.class",
        expects: HANDLER,
        apply: callback_handler,
    },
    Property {
        key: "sasl.command.timeout.ms",
        expects: "milliseconds for sasl.password.command and the AWS CLI, 1 to 4294967295",
        apply: |c, v| {
            put(&mut c.security.credential_source.command_timeout, ms(v).filter(|ms| !ms.is_zero()))
        },
    },
    Property {
        key: JAAS,
        expects: "a login module with username=\"…\" and password=\"…\", an \
             OAuthBearerLoginModule, a Krb5LoginModule or an IAMLoginModule",
        apply: |c, v| c.security.set_jaas(v),
    },
    Property {
        key: "sasl.kerberos.keytab",
        expects: KEYTAB,
        apply: |c, v| put(&mut c.security.credential_source.kerberos.keytab, kerberos_name(v)),
    },
    Property {
        key: "sasl.kerberos.principal",
        expects: "a Kerberos principal, such as alice@EXAMPLE.COM",
        apply: |c, v| put(&mut c.security.credential_source.kerberos.principal, kerberos_name(v)),
    },
    Property {
        key: "sasl.kerberos.service.name",
        expects: "the first part of the brokers' Kerberos principals, such as kafka",
        apply: |c, v| put(&mut c.security.credential_source.kerberos.service, kerberos_name(v)),
    },
    Property {
        key: "sasl.kerberos.ticket.cache",
        expects: TICKET_CACHE,
        apply: |c, v| {
            put(&mut c.security.credential_source.kerberos.ticket_cache, kerberos_name(v))
        },
    },
    Property {
        key: "sasl.login.callback.handler.class",
        expects: HANDLER,
        apply: callback_handler,
    },
    Property { key: "sasl.mechanism", expects: MECHANISMS, apply: mechanism },
    Property { key: "sasl.mechanisms", expects: MECHANISMS, apply: mechanism },
    Property {
        key: "sasl.oauthbearer.client.credentials.client.id",
        expects: NAME,
        apply: client_id,
    },
    Property {
        key: "sasl.oauthbearer.client.credentials.client.secret",
        expects: PASSWORD,
        apply: client_secret,
    },
    Property { key: "sasl.oauthbearer.client.id", expects: NAME, apply: client_id },
    Property { key: "sasl.oauthbearer.client.secret", expects: PASSWORD, apply: client_secret },
    Property {
        key: "sasl.oauthbearer.extensions",
        expects: "KEY=VALUE,KEY=VALUE with only letters in the keys",
        apply: |c, v| c.security.oauth.set_extensions(items(v).map(|one| one.split_once('='))),
    },
    Property {
        key: "sasl.oauthbearer.header.urlencode",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.security.oauth.is_url_encoded, boolean(v)),
    },
    Property {
        key: "sasl.oauthbearer.method",
        expects: "oidc or default; the token endpoint URL determines the method used",
        apply: |_, v| ["oidc", "default"].contains(&&*v.to_lowercase()).then_some(()),
    },
    Property {
        key: "sasl.oauthbearer.scope",
        expects: NAME,
        apply: |c, v| put(&mut c.security.oauth.scope, Some(v.to_owned())),
    },
    Property {
        key: "sasl.oauthbearer.token.endpoint.url",
        expects: "an https:// or http:// URL without credentials, or file:/… for a token file",
        apply: |c, v| c.security.oauth.set_endpoint(v),
    },
    Property {
        key: "sasl.password",
        expects: PASSWORD,
        apply: |c, v| {
            if !v.is_empty() {
                c.security.credential_source.command = None;
            }
            put(&mut c.security.password, Some(Password::new(v)))
        },
    },
    Property {
        key: Property::PASSWORD_COMMAND,
        expects: "a program and its arguments, quoted as in a shell; for a pipeline, use sh -c '…'",
        apply: |c, v| {
            put(&mut c.security.credential_source.command, optional(v, SecretCommand::parse))
        },
    },
    Property {
        key: "sasl.username",
        expects: NAME,
        apply: |c, v| put(&mut c.security.username, Some(v.to_owned())),
    },
    Property {
        key: "security.protocol",
        expects: "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
        apply: |c, v| c.security.set_protocol(v),
    },
    Property {
        key: "session.timeout.ms",
        expects: MS,
        apply: |c, v| put(&mut c.consumer.session_timeout, ms(v)),
    },
    Property {
        key: "socket.connection.setup.timeout.ms",
        expects: MS,
        apply: |c, v| put(&mut c.connect_timeout, ms(v)),
    },
    Property {
        key: "socket.keepalive.enable",
        expects: BOOLEAN,
        apply: |c, v| put(&mut c.keeps_alive, boolean(v)),
    },
    Property {
        key: "ssl.ca.location",
        expects: FILES,
        apply: |c, v| put(&mut c.security.trusted.source, files(v)),
    },
    Property {
        key: "ssl.ca.pem",
        expects: PEM,
        apply: |c, v| put(&mut c.security.trusted.source, pem(v)),
    },
    Property {
        key: "ssl.certificate.location",
        expects: FILE,
        apply: |c, v| put(&mut c.security.own.source, file(v)),
    },
    Property {
        key: "ssl.certificate.pem",
        expects: PEM,
        apply: |c, v| put(&mut c.security.own.source, pem(v)),
    },
    Property {
        key: "ssl.endpoint.identification.algorithm",
        expects: "https, or none to skip host name verification",
        apply: |c, v| {
            c.security.any_name = match v {
                "https" => false,
                "" | "none" => true,
                _ => return None,
            };
            Some(())
        },
    },
    Property {
        key: "ssl.key.location",
        expects: KEY_FILE,
        apply: |c, v| put(&mut c.security.own.key, file(v)),
    },
    Property {
        key: "ssl.key.password",
        expects: PASSWORD,
        apply: |c, v| put(&mut c.security.own.key_password, password(v)),
    },
    Property {
        key: "ssl.key.pem",
        expects: PEM,
        apply: |c, v| put(&mut c.security.own.key, pem(v)),
    },
    Property {
        key: "ssl.keystore.certificate.chain",
        expects: PEM,
        apply: |c, v| put(&mut c.security.own.source, pem(v)),
    },
    Property {
        key: "ssl.keystore.key",
        expects: PEM,
        apply: |c, v| put(&mut c.security.own.key, pem(v)),
    },
    Property {
        key: "ssl.keystore.location",
        expects: FILE,
        apply: |c, v| put(&mut c.security.own.source, file(v)),
    },
    Property {
        key: "ssl.keystore.password",
        expects: PASSWORD,
        apply: |c, v| put(&mut c.security.own.password, password(v)),
    },
    Property {
        key: "ssl.keystore.type",
        expects: STORE_TYPES,
        apply: |_, v| StoreSource::is_supported_type(v).then_some(()),
    },
    Property {
        key: "ssl.truststore.certificates",
        expects: PEM,
        apply: |c, v| put(&mut c.security.trusted.source, pem(v)),
    },
    Property {
        key: "ssl.truststore.location",
        expects: FILES,
        apply: |c, v| put(&mut c.security.trusted.source, files(v)),
    },
    Property {
        key: "ssl.truststore.password",
        expects: PASSWORD,
        apply: |c, v| put(&mut c.security.trusted.password, password(v)),
    },
    Property {
        key: "ssl.truststore.type",
        expects: STORE_TYPES,
        apply: |_, v| StoreSource::is_supported_type(v).then_some(()),
    },
    Property {
        key: "transaction.timeout.ms",
        expects: MS,
        apply: |c, v| put(&mut c.producer.transaction_timeout, ms(v)),
    },
];

/// Stores a parsed value, or returns `None` if parsing failed. For an optional field `T` is itself
/// an `Option`, so parsers such as [`password`] return `Some(None)` to unset it.
fn put<T>(field: &mut T, value: Option<T>) -> Option<()> {
    *field = value?;
    Some(())
}

/// Parses the value of a property that an empty value unsets.
fn optional<T>(text: &str, parse: fn(&str) -> Option<T>) -> Option<Option<T>> {
    if text.is_empty() { Some(None) } else { parse(text).map(Some) }
}

fn ms(text: &str) -> Option<Duration> {
    text.parse::<u32>().ok().map(|ms| Duration::from_millis(u64::from(ms)))
}

fn bytes(text: &str) -> Option<i32> {
    text.parse::<i32>().ok().filter(|n| *n >= 1)
}

fn size(text: &str) -> Option<usize> {
    text.parse::<usize>().ok().filter(|n| (1..=i32::MAX as usize).contains(n))
}

fn file(text: &str) -> Option<Option<StoreSource>> {
    Path::new(text).is_file().then(|| Some(StoreSource::File(text.to_owned())))
}

fn files(text: &str) -> Option<Option<StoreSource>> {
    file(text)
        .or_else(|| Path::new(text).is_dir().then(|| Some(StoreSource::File(text.to_owned()))))
}

fn pem(text: &str) -> Option<Option<StoreSource>> {
    text.contains("-BEGIN ").then(|| Some(StoreSource::Text(Password::new(text))))
}

fn password(text: &str) -> Option<Option<Password>> {
    Some((!text.is_empty()).then(|| Password::new(text)))
}

/// The system's library would end a name at a NUL.
fn kerberos_name(text: &str) -> Option<String> {
    (!text.contains(char::is_control)).then(|| text.to_owned())
}

fn mechanism(config: &mut ClientConfig, name: &str) -> Option<()> {
    let mechanism = match name {
        GSSAPI => LoginMechanism::Gssapi,
        MSK_IAM => LoginMechanism::MskIam,
        _ => LoginMechanism::of_name(name)?,
    };
    config.security.mechanism = Some(mechanism);
    Some(())
}

/// Ignores the package, which shaded jars change.
fn callback_handler(config: &mut ClientConfig, class: &str) -> Option<()> {
    let name = class.rsplit('.').next()?;
    let is_iam = ["IAMClientCallbackHandler", "IAMOAuthBearerLoginCallbackHandler"].contains(&name);
    if !is_iam && !class.is_empty() {
        return None;
    }
    config.security.credential_source.has_iam_handler = is_iam;
    Some(())
}

fn client_id(config: &mut ClientConfig, text: &str) -> Option<()> {
    put(&mut config.security.oauth.client_id, Some(text.to_owned()))
}

fn client_secret(config: &mut ClientConfig, text: &str) -> Option<()> {
    put(&mut config.security.oauth.client_secret, Some(Password::new(text)))
}

fn boolean(text: &str) -> Option<bool> {
    text.parse().ok()
}

fn offset_reset(text: &str) -> Option<OffsetReset> {
    Some(match text {
        "earliest" | "smallest" | "beginning" => OffsetReset::Earliest,
        "latest" | "largest" | "end" => OffsetReset::Latest,
        "none" | "error" => OffsetReset::None,
        _ => {
            let span: jiff::Span = text
                .strip_prefix("by_duration:")
                .filter(|span| !span.contains(','))?
                .parse()
                .ok()?;
            let days = jiff::SpanRelativeTo::days_are_24_hours();
            OffsetReset::ByDuration(span.to_duration(days).ok()?.try_into().ok()?)
        }
    })
}

/// Returns the known property that shares the most words with `key`, if it shares more than half.
fn nearest(key: &str) -> Option<&'static str> {
    let words: Vec<String> = key.to_lowercase().split(['.', '_', '-']).map(str::to_owned).collect();
    let shared = |property: &&Property| {
        property.key.split('.').filter(|word| words.iter().any(|other| other == word)).count()
    };
    // `sasl_password` means `sasl.password`, not `sasl.password.command`.
    let best =
        PROPERTIES.iter().max_by_key(|property| (shared(property), !property.is_privileged()))?;
    let most = best.key.split('.').count().max(words.len());
    (2 * shared(&best) > most).then_some(best.key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(key: &str, value: &str) -> Result<ClientConfig, ConfigError> {
        let mut config = ClientConfig::default();
        config.set(key, value).map(|()| config)
    }

    #[test]
    fn properties_are_set_by_their_kafka_names() {
        assert_eq!(
            check("linger.ms", "20").expect("known").producer.linger,
            Some(Duration::from_millis(20))
        );
        assert_eq!(
            check("compression.type", "zstd:19").expect("known").producer.compression,
            Codec::Zstd(Some(19))
        );
        assert_eq!(
            check("reconnect.backoff.ms", "3000").expect("known").clamped().reconnect_backoff_max,
            Duration::from_secs(3)
        );
        assert_eq!(
            check("reconnect.backoff.max.ms", "10").expect("known").clamped().reconnect_backoff_max,
            Duration::from_millis(10)
        );
        assert_eq!(
            check("linger.ms", "120000").expect("known").clamped().producer.linger,
            Some(Duration::from_secs(60))
        );
        assert!(!check("acks", "1").expect("known").producer.is_idempotent());
        let day = OffsetReset::ByDuration(Duration::from_secs(86_400));
        assert_eq!(
            check("auto.offset.reset", "by_duration:P1D").expect("known").consumer.offset_reset,
            day
        );
        let java = check(
            "partition.assignment.strategy",
            "org.apache.kafka.clients.consumer.StickyAssignor, range",
        );
        assert_eq!(java.expect("known").consumer.assignors, [Assignor::Sticky, Assignor::Range]);
    }

    #[test]
    fn a_missing_store_is_reported_as_missing() {
        for (key, path, is_missing) in [
            ("ssl.keystore.location", "absent.jks", true),
            ("ssl.ca.location", "absent.pem", true),
            ("ssl.keystore.location", "/", false),
        ] {
            let message = check(key, path).expect_err("is no file").to_string();
            assert_eq!(message.ends_with("the file does not exist"), is_missing, "{message}");
        }
    }

    #[test]
    fn errors_name_the_property() {
        let near = Some("session.timeout.ms");
        assert_eq!(
            check("session.timeout", "1"),
            Err(ConfigError::Unknown { key: "session.timeout".into(), near })
        );
        assert_eq!(
            check("nonsense", "1"),
            Err(ConfigError::Unknown { key: "nonsense".into(), near: None })
        );
        for (key, value) in [
            ("acks", "2"),
            ("linger.ms", "-1"),
            ("linger.ms", "soon"),
            ("compression.type", "lz4:3"),
            ("batch.size", "0"),
        ] {
            assert!(
                matches!(
                    check(key, value),
                    Err(ConfigError::BadValue { key: named, .. }) if named == key
                ),
                "{key}={value}"
            );
        }
    }

    #[test]
    fn acks_all_restores_idempotence_unless_it_is_disabled() {
        for (wanted, is_restored) in [("true", true), ("false", false)] {
            let mut config = check("enable.idempotence", wanted).expect("known");
            ["1", "all"].into_iter().for_each(|acks| config.set("acks", acks).expect("known"));
            assert_eq!(config.producer.is_idempotent(), is_restored, "{wanted}");
        }
    }

    #[test]
    fn a_level_may_come_before_its_codec() {
        let mut config = check("compression.gzip.level", "9").expect("known");
        assert_eq!(config.producer.codec(), Codec::None, "a level alone enables no codec");
        config.set("compression.type", "gzip").expect("known");
        config.set("compression.zstd.level", "3").expect("is for another codec");
        assert_eq!(config.producer.codec(), Codec::Gzip(Some(9)));
    }

    #[test]
    fn jaas_config_is_parsed_as_in_java() {
        for (options, password) in [
            (r#"username="u" password="p";"#, "p"),
            ("password=p username=u;", "p"),
            (
                r#"password="a" username="u" password="b\t/*" /* password="c" */; // password="d""#,
                "b\t/*",
            ),
            (r#"username = "u"password='p' ;"#, "p"),
            (r#"password="a username=\"x\";" username="u";"#, r#"a username="x";"#),
        ] {
            let security =
                check("sasl.jaas.config", &format!("a.PlainLoginModule required {options}"))
                    .expect(options)
                    .security;
            assert_eq!(
                (security.username.as_str(), security.password),
                ("u", Password::new(password)),
                "{options}"
            );
        }
        assert!(
            check("sasl.jaas.config", r#"a.PlainLoginModule required username="u" password="p;"#)
                .is_err()
        );
    }

    #[test]
    fn the_later_of_a_password_and_a_command_is_used() {
        let mut config = check("sasl.password", "first").expect("known");
        config.set("sasl.password.command", "pass kafka").expect("known");
        assert!(config.security.has_external_credentials());
        config.set("sasl.password", "").expect("known");
        assert!(config.security.has_external_credentials());
        config.set("sasl.password", "second").expect("known");
        assert!(!config.security.has_external_credentials());
    }

    #[test]
    fn an_invalid_login_module_changes_nothing() {
        let mut config = ClientConfig::default();
        let module = r#"a.IAMLoginModule required awsProfileName="file://p";"#;
        let error = config.set("sasl.jaas.config", module);
        assert!(matches!(error, Err(ConfigError::BadValue { key: "sasl.aws.profile", .. })));
        assert_eq!(config, ClientConfig::default());
    }

    #[test]
    fn a_misspelled_password_property_does_not_suggest_the_command() {
        assert_eq!(nearest("SASL_PASSWORD"), Some("sasl.password"));
    }

    #[test]
    fn the_table_is_sorted() {
        assert!(PROPERTIES.is_sorted_by_key(|property| property.key));
    }

    #[test]
    fn names_and_passwords_keep_their_spaces() {
        assert_eq!(
            check("group.id", " g ").expect("known").consumer.group_id.as_deref(),
            Some(" g ")
        );
        assert_eq!(
            check("sasl.password", "pw \r\n").expect("known").security.password,
            Password::new("pw ")
        );
        assert_eq!(
            check("linger.ms", " 20 ").expect("known").producer.linger,
            Some(Duration::from_millis(20))
        );
    }
}
