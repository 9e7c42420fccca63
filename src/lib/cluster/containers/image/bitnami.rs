//! The variables for users and certificates that only Bitnami's image has.

/// Bitnami's variables, without `KAFKA_`. Nodes authenticate with the cluster secret, so the
/// controller's user has no effect.
const SECURITY_VARIABLES: &str = "CLIENT_USERS CLIENT_PASSWORDS INTER_BROKER_USER \
     INTER_BROKER_PASSWORD CONTROLLER_USER CONTROLLER_PASSWORD CERTIFICATE_PASSWORD TLS_TYPE \
     TLS_TRUSTSTORE";

/// Whether this is one of Bitnami's variables for users and certificates.
pub fn is_security_variable(name: &str) -> bool {
    let Some(name) = name.trim_end_matches("_FILE").strip_prefix("KAFKA_") else { return false };
    SECURITY_VARIABLES.split(' ').any(|known| known == name)
        || (name.starts_with("TLS_") && name.ends_with("_CLIENT_AUTH"))
}
