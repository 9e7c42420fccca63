//! Classifies the client properties of the schema registry.

use klog::internal::registry::{ISSUER_PROPERTY, RegistryProperty, USER_INFO_PROPERTY};

/// Whether `key` configures the registry client instead of the Kafka client.
pub fn is_property(key: &str) -> bool {
    RegistryProperty::find(key).is_some()
}

/// Whether `key` is a spelling of the registry property `name`.
pub fn is_named(key: &str, name: &str) -> bool {
    RegistryProperty::find(key).is_some_and(|property| property.key == name)
}

/// Whether `key` is the registry's OAuth client id or secret.
pub fn is_oauth_client(key: &str) -> bool {
    RegistryProperty::find(key)
        .is_some_and(|property| property.key.starts_with("bearer.auth.client."))
}

/// Whether `key` is, or leads to, a secret that the registry receives.
pub fn is_credential(key: &str) -> bool {
    is_oauth_client(key)
        || [USER_INFO_PROPERTY, "bearer.auth.token", ISSUER_PROPERTY]
            .iter()
            .any(|name| is_named(key, name))
}

/// Whether this property makes the registry use the brokers' SASL credentials.
pub fn inherits(key: &str, value: &str) -> bool {
    key.ends_with(".credentials.source") && value.trim().to_ascii_uppercase().ends_with("_INHERIT")
}
