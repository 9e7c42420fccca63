//! Quota entities, keys and values, validated like Kafka's `QuotaConfig` and
//! `ClientQuotaControlManager`.

use std::fmt;
use std::net::IpAddr;

/// The clients that a quota applies to: a user, a client id, both, or an IP address. At least one
/// field is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    /// The user.
    pub user: Option<EntityName>,
    /// The `client.id`.
    pub client_id: Option<EntityName>,
    /// The client's IP address.
    pub ip: Option<EntityName>,
}

/// One component of a quota entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    /// The default, for all names that have no quota of their own.
    Default,
    /// A specific name.
    Name(String),
}

impl EntityName {
    /// Returns the lookup key for `name` in an entity of type `kind`. An IP address is converted to
    /// its canonical form.
    pub fn sought(kind: &str, name: &str) -> EntityName {
        if kind == IP
            && let Ok(canonical) = address(name)
        {
            return canonical;
        }
        EntityName::Name(name.to_owned())
    }

    /// Returns the name, or `None` for the default, which the protocol encodes as null.
    pub fn name(&self) -> Option<&str> {
        match self {
            EntityName::Default => None,
            EntityName::Name(name) => Some(name),
        }
    }
}

/// Kafka's names of the entity types.
const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

impl QuotaEntity {
    /// Builds an entity from pairs of type and name, where `None` is the default. As in Kafka, the
    /// last of a repeated type wins.
    pub fn read<'a>(
        parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<QuotaEntity, QuotaError> {
        let mut entity = QuotaEntity::default();
        for (kind, name) in parts {
            if name == Some("") {
                return Err(QuotaError::NoName { kind: kind.to_owned() });
            }
            let named = name.map_or(EntityName::Default, |name| EntityName::Name(name.to_owned()));
            match kind {
                USER => entity.user = Some(named),
                CLIENT_ID => entity.client_id = Some(named),
                IP => entity.ip = Some(name.map_or(Ok(EntityName::Default), address)?),
                other => return Err(QuotaError::UnknownKind { kind: other.to_owned() }),
            }
        }
        let has_client = entity.user.is_some() || entity.client_id.is_some();
        if !has_client && entity.ip.is_none() {
            return Err(QuotaError::EmptyEntity);
        }
        if has_client && entity.ip.is_some() {
            return Err(QuotaError::AddressAndClient);
        }
        Ok(entity)
    }

    /// Returns the type and name of each component.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &EntityName)> {
        let parts = [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)];
        parts.into_iter().filter_map(|(kind, named)| Some((kind, named.as_ref()?)))
    }
}

/// Parses an IP address into its canonical form.
fn address(name: &str) -> Result<EntityName, QuotaError> {
    let address: IpAddr =
        name.parse().map_err(|_| QuotaError::NoAddress { name: name.to_owned() })?;
    Ok(EntityName::Name(address.to_canonical().to_string()))
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (kind, named)) in self.parts().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            match named {
                EntityName::Default => write!(f, "{separator}default {kind}")?,
                EntityName::Name(name) => write!(f, "{separator}{kind} '{name}'")?,
            }
        }
        Ok(())
    }
}

/// A kind of quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// Fetched bytes per second.
    ConsumerByteRate,
    /// Partitions created or deleted per second.
    ControllerMutationRate,
    /// New connections per second. Applies only to IP addresses.
    ConnectionCreationRate,
    /// Produced bytes per second.
    ProducerByteRate,
    /// Request handling time, as a percentage of one thread.
    RequestPercentage,
}

impl QuotaKey {
    /// All keys, sorted by name.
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

    /// Returns the key with this name.
    pub fn of_name(name: &str) -> Option<QuotaKey> {
        QuotaKey::ALL.into_iter().find(|key| key.name() == name)
    }

    /// Returns the maximum of an integer quota, or `None` if the quota may be fractional.
    fn integer_max(self) -> Option<f64> {
        match self {
            QuotaKey::ConsumerByteRate | QuotaKey::ProducerByteRate => Some(i64::MAX as f64),
            QuotaKey::ConnectionCreationRate => Some(f64::from(i32::MAX)),
            QuotaKey::ControllerMutationRate | QuotaKey::RequestPercentage => None,
        }
    }
}

/// A quota value: a finite, positive number in the unit of its key.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Quota(f64);

/// A quota is never NaN.
impl Eq for Quota {}

impl Quota {
    /// Returns `None` unless `value` is finite and positive.
    pub fn new(value: f64) -> Option<Quota> {
        (value.is_finite() && value > 0.0).then_some(Quota(value))
    }

    /// Validates the quota `name` with this value for `entity`.
    pub fn read(
        entity: &QuotaEntity,
        name: &str,
        value: f64,
    ) -> Result<(QuotaKey, Quota), QuotaError> {
        let is_for_addresses = |key: &QuotaKey| *key == QuotaKey::ConnectionCreationRate;
        let key =
            QuotaKey::of_name(name).filter(|key| is_for_addresses(key) == entity.ip.is_some());
        let key = key.ok_or_else(|| QuotaError::UnknownKey {
            name: name.to_owned(),
            entity: entity.clone(),
        })?;
        let quota = Quota::new(value).ok_or(QuotaError::NotPositive { key })?;
        match key.integer_max() {
            Some(max) if value > max => Err(QuotaError::TooLarge { key }),
            // Kafka's tolerance for rounding errors.
            Some(_) if (value % 1.0).abs() > 1e-6 => Err(QuotaError::Fraction { key }),
            Some(_) | None => Ok((key, quota)),
        }
    }

    /// Returns the value.
    pub fn get(self) -> f64 {
        self.0
    }
}

/// An invalid quota entity or value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// The entity has no components.
    #[error("Invalid empty client quota entity: expected a user, a client-id, both, or an ip.")]
    EmptyEntity,
    /// The entity type is unknown.
    #[error("Unhandled client quota entity type: {kind}; expected user, client-id or ip.")]
    UnknownKind {
        /// The unknown type.
        kind: String,
    },
    /// An empty name.
    #[error("The name of the {kind} is empty; omit the name to select the default.")]
    NoName {
        /// The entity type.
        kind: String,
    },
    /// The name of an `ip` entity is not an IP address.
    #[error("'{name}' is not a valid IP address.")]
    NoAddress {
        /// The invalid name.
        name: String,
    },
    /// The entity combines an IP address with a user or client id.
    #[error("Invalid quota entity combination: ip cannot be combined with user or client-id.")]
    AddressAndClient,
    /// The quota key is unknown, or does not apply to this entity.
    #[error("Invalid configuration key {name}: not a quota that applies to {entity}.")]
    UnknownKey {
        /// The key.
        name: String,
        /// The entity.
        entity: QuotaEntity,
    },
    /// The value is not a finite, positive number.
    #[error("Quota {} must be greater than 0.", key.name())]
    NotPositive {
        /// The key.
        key: QuotaKey,
    },
    /// A quota of bytes or connections is fractional.
    #[error("{} cannot be a fractional value.", key.name())]
    Fraction {
        /// The key.
        key: QuotaKey,
    },
    /// The value exceeds the key's integer type.
    #[error("The value of {} is too large.", key.name())]
    TooLarge {
        /// The key.
        key: QuotaKey,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entity_validation() {
        for (parts, shown) in [
            (&[("user", Some("a"))][..], "user 'a'"),
            (&[("client-id", None), ("user", Some("a"))], "user 'a', default client-id"),
            (&[("client-id", Some("x")), ("client-id", Some("y"))], "client-id 'y'"),
            (&[("ip", Some("::ffff:10.0.0.1"))], "ip '10.0.0.1'"),
            (
                &[],
                "Invalid empty client quota entity: expected a user, a client-id, both, or an ip.",
            ),
            (
                &[("planet", None)],
                "Unhandled client quota entity type: planet; expected user, client-id or ip.",
            ),
            (
                &[("user", Some(""))],
                "The name of the user is empty; omit the name to select the default.",
            ),
            (&[("ip", Some("home"))], "'home' is not a valid IP address."),
            (
                &[("ip", None), ("user", None)],
                "Invalid quota entity combination: ip cannot be combined with user or client-id.",
            ),
        ] {
            let read = QuotaEntity::read(parts.iter().copied());
            assert_eq!(
                read.map_or_else(|error| error.to_string(), |entity| entity.to_string()),
                shown
            );
        }
    }

    #[test]
    fn value_validation() {
        let check = |kind: &str, name: &str, value: f64, expected: &str| {
            let entity = QuotaEntity::read([(kind, None)]).expect("an entity");
            let read = Quota::read(&entity, name, value);
            let message = read.map_or_else(
                |error| error.to_string(),
                |(key, quota)| format!("{} {}", key.name(), quota.get()),
            );
            assert!(message.contains(expected), "{name}={value}: {message}");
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
