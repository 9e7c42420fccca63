//! Quotas: what can be limited, for whom, and which limits there can be. Names and rules of Kafka's `QuotaConfig` and
//! `ClientQuotaControlManager`; must never know who is slowed down, or how.

use std::fmt;
use std::net::IpAddr;

/// Whom a quota is for: clients by user, by client id or by both, or addresses. At least one of the three is there.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    /// A user.
    pub user: Option<Named>,
    /// The name that clients give themselves.
    pub client_id: Option<Named>,
    /// The address that clients come from.
    pub ip: Option<Named>,
}

/// One by its name, or all that have no quota by theirs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Named {
    /// All others.
    Default,
    /// This one.
    Name(String),
}

impl Named {
    /// What is looked for under this name among parts of that kind: an address is the same however it is written.
    pub fn sought(kind: &str, name: &str) -> Named {
        address(name).ok().filter(|_| kind == IP).unwrap_or_else(|| Named::Name(name.to_owned()))
    }

    /// The name, where there is one: the wire's null is the default.
    pub fn name(&self) -> Option<&str> {
        match self {
            Named::Default => None,
            Named::Name(name) => Some(name),
        }
    }
}

/// Kafka's names of the kinds of entities.
const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

impl QuotaEntity {
    /// Reads it from pairs of kind and name; no name is the default. Of one kind named twice the last counts, as in Kafka.
    pub fn read<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Result<QuotaEntity, QuotaError> {
        let mut entity = QuotaEntity::default();
        for (kind, name) in parts {
            if name == Some("") {
                return Err(QuotaError::NoName { kind: kind.to_owned() });
            }
            let named = name.map_or(Named::Default, |name| Named::Name(name.to_owned()));
            match kind {
                USER => entity.user = Some(named),
                CLIENT_ID => entity.client_id = Some(named),
                IP => entity.ip = Some(name.map_or(Ok(Named::Default), address)?),
                other => return Err(QuotaError::UnknownKind { kind: other.to_owned() }),
            }
        }
        match (entity.user.is_some() || entity.client_id.is_some(), entity.ip.is_some()) {
            (false, false) => Err(QuotaError::Nobody),
            (true, true) => Err(QuotaError::AddressAndClient),
            (true, false) | (false, true) => Ok(entity),
        }
    }

    /// Its parts: kind and name, as [`QuotaEntity::read`] takes them.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &Named)> {
        let parts = [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)];
        parts.into_iter().filter_map(|(kind, named)| Some((kind, named.as_ref()?)))
    }
}

/// An address as it is looked up: written in one way only.
fn address(name: &str) -> Result<Named, QuotaError> {
    let address: IpAddr = name.parse().map_err(|_| QuotaError::NoAddress { name: name.to_owned() })?;
    Ok(Named::Name(address.to_canonical().to_string()))
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (kind, named)) in self.parts().enumerate() {
            let before = if at == 0 { "" } else { ", " };
            match named {
                Named::Default => write!(f, "{before}default {kind}")?,
                Named::Name(name) => write!(f, "{before}{kind} '{name}'")?,
            }
        }
        Ok(())
    }
}

/// What can be limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// Bytes a second that are read.
    ConsumerByteRate,
    /// Partitions a second that are made or deleted.
    ControllerMutationRate,
    /// New connections a second, of addresses alone.
    ConnectionCreationRate,
    /// Bytes a second that are written.
    ProducerByteRate,
    /// The time of one thread that requests take, in percent.
    RequestPercentage,
}

impl QuotaKey {
    /// All of them, in order of name.
    pub const ALL: [QuotaKey; 5] = [
        QuotaKey::ConnectionCreationRate,
        QuotaKey::ConsumerByteRate,
        QuotaKey::ControllerMutationRate,
        QuotaKey::ProducerByteRate,
        QuotaKey::RequestPercentage,
    ];

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            QuotaKey::ConsumerByteRate => "consumer_byte_rate",
            QuotaKey::ControllerMutationRate => "controller_mutation_rate",
            QuotaKey::ConnectionCreationRate => "connection_creation_rate",
            QuotaKey::ProducerByteRate => "producer_byte_rate",
            QuotaKey::RequestPercentage => "request_percentage",
        }
    }

    /// The key of that name.
    pub fn of_name(name: &str) -> Option<QuotaKey> {
        QuotaKey::ALL.into_iter().find(|key| key.name() == name)
    }

    /// The largest whole number that it can be; `None` where fractions are allowed.
    fn whole_max(self) -> Option<f64> {
        match self {
            QuotaKey::ConsumerByteRate | QuotaKey::ProducerByteRate => Some(i64::MAX as f64),
            QuotaKey::ConnectionCreationRate => Some(f64::from(i32::MAX)),
            QuotaKey::ControllerMutationRate | QuotaKey::RequestPercentage => None,
        }
    }
}

/// A limit: a finite number above zero, in the unit of its key.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Quota(f64);

/// It is never NaN.
impl Eq for Quota {}

impl Quota {
    /// A limit of any key.
    pub fn new(value: f64) -> Option<Quota> {
        (value.is_finite() && 0.0 < value).then_some(Quota(value))
    }

    /// A limit for somebody, by its name.
    pub fn read(entity: &QuotaEntity, name: &str, value: f64) -> Result<(QuotaKey, Quota), QuotaError> {
        let is_for_addresses = |key: &QuotaKey| *key == QuotaKey::ConnectionCreationRate;
        let key = QuotaKey::of_name(name).filter(|key| is_for_addresses(key) == entity.ip.is_some());
        let key = key.ok_or_else(|| QuotaError::UnknownKey { name: name.to_owned(), entity: entity.clone() })?;
        let quota = Quota::new(value).ok_or(QuotaError::NotPositive { key })?;
        match key.whole_max() {
            Some(max) if max < value => Err(QuotaError::TooLarge { key }),
            // Kafka's tolerance for numbers that went through a text.
            Some(_) if 1e-6 < (value % 1.0).abs() => Err(QuotaError::Fraction { key }),
            Some(_) | None => Ok((key, quota)),
        }
    }

    /// The number.
    pub fn get(self) -> f64 {
        self.0
    }
}

/// Why there is no such quota.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// It is for nobody.
    #[error("Invalid empty client quota entity: expected a user, a client-id, both, or an ip.")]
    Nobody,
    /// A kind of entity that there is not.
    #[error("Unhandled client quota entity type: {kind}; expected user, client-id or ip.")]
    UnknownKind {
        /// As it was given.
        kind: String,
    },
    /// An empty name.
    #[error("The name of the {kind} is empty; omit the name to select the default.")]
    NoName {
        /// Of what.
        kind: String,
    },
    /// A name that is no address.
    #[error("'{name}' is not a valid IP address.")]
    NoAddress {
        /// As it was given.
        name: String,
    },
    /// Addresses and clients are limited apart.
    #[error("Invalid quota entity combination: ip cannot be combined with user or client-id.")]
    AddressAndClient,
    /// Nothing that can be limited, or not for them.
    #[error("Invalid configuration key {name}: not a quota that applies to {entity}.")]
    UnknownKey {
        /// As it was given.
        name: String,
        /// For whom.
        entity: QuotaEntity,
    },
    /// Zero or less, which would be no service at all.
    #[error("Quota {} must be greater than 0.", key.name())]
    NotPositive {
        /// Of what.
        key: QuotaKey,
    },
    /// A fraction where bytes or connections are counted.
    #[error("{} cannot be a fractional value.", key.name())]
    Fraction {
        /// Of what.
        key: QuotaKey,
    },
    /// More than can be counted.
    #[error("The value of {} is too large.", key.name())]
    TooLarge {
        /// Of what.
        key: QuotaKey,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_can_have_a_quota() {
        for (parts, shown) in [
            (&[("user", Some("a"))][..], "user 'a'"),
            (&[("client-id", None), ("user", Some("a"))], "user 'a', default client-id"),
            (&[("client-id", Some("x")), ("client-id", Some("y"))], "client-id 'y'"),
            (&[("ip", Some("::ffff:10.0.0.1"))], "ip '10.0.0.1'"),
            (&[], "Invalid empty client quota entity: expected a user, a client-id, both, or an ip."),
            (&[("planet", None)], "Unhandled client quota entity type: planet; expected user, client-id or ip."),
            (&[("user", Some(""))], "The name of the user is empty; omit the name to select the default."),
            (&[("ip", Some("home"))], "'home' is not a valid IP address."),
            (&[("ip", None), ("user", None)], "Invalid quota entity combination: ip cannot be combined with user or client-id."),
        ] {
            let read = QuotaEntity::read(parts.iter().copied());
            assert_eq!(read.map_or_else(|error| error.to_string(), |entity| entity.to_string()), shown);
        }
    }

    #[test]
    fn which_quotas_there_are() {
        let check = |kind: &str, name: &str, value: f64, words: &str| {
            let entity = QuotaEntity::read([(kind, None)]).expect("an entity");
            let read = Quota::read(&entity, name, value);
            let said = read.map_or_else(|error| error.to_string(), |(key, quota)| format!("{} {}", key.name(), quota.get()));
            assert!(said.contains(words), "{name}={value}: {said}");
        };
        check("user", "producer_byte_rate", 1e9, "producer_byte_rate 1000000000");
        check("user", "producer_byte_rate", 1.5, "fractional");
        check("user", "producer_byte_rate", 1e30, "too large");
        check("user", "producer_byte_rate", -1.0, "greater than 0");
        check("user", "request_percentage", 0.0, "greater than 0");
        check("user", "request_percentage", f64::NAN, "greater than 0");
        check("user", "request_percentage", 0.5, "request_percentage 0.5");
        check("user", "connection_creation_rate", 1.0, "Invalid configuration key");
        check("ip", "connection_creation_rate", 3e9, "too large");
        check("ip", "connection_creation_rate", 3.0, "connection_creation_rate 3");
        check("ip", "producer_byte_rate", 3.0, "Invalid configuration key");
        check("user", "no_such", 1.0, "Invalid configuration key");
    }
}
