//! Creates the first users of a cluster at startup.

use std::collections::BTreeMap;

use crate::broker::api::node::Node;
use crate::broker::config::ServerConfig;
use crate::broker::controller::{Command, CredentialChange, SaltedPassword};
use crate::broker::error::StartError;
use crate::broker::net::connection::sasl::nonce;
use crate::broker::telemetry::notices::Notice;
use crate::security::Mechanism;
use crate::types::limits;

/// Creates the configured users if the cluster has no users at all. The option tends to stay in a
/// service definition, and must not bring back a user that was deleted. Fails if no client could
/// ever authenticate.
pub async fn create(node: &Node) -> Result<(), StartError> {
    let has_users = || !node.image().access().credentials.is_empty();
    let users = configured_users(&node.config)?;
    if users.is_empty() {
        // A client of an open listener can create users for the other listeners.
        let is_open = node.listeners.iter().any(|listener| listener.needs_no_users());
        return if is_open || has_users() { Ok(()) } else { Err(StartError::NoCredentials) };
    }
    if !has_users() {
        let changes = users.iter().flat_map(|(name, password)| {
            Mechanism::ALL.map(|mechanism| credential(name, password, mechanism))
        });
        let command = Command::CreateFirstUser(changes.collect());
        node.controller_client.control(command).await.map_err(|error| {
            StartError::Failed(format!("cannot create the first user: {error}"))
        })?;
    }
    for name in
        users.into_keys().filter(|name| !node.image().access().credentials.contains_key(*name))
    {
        node.partitions.notices().log_once(&Notice::FirstUserSkipped(name.to_owned()));
    }
    Ok(())
}

/// Names and passwords from `sasl.scram.initial.users` and [`ServerConfig::first_user`].
fn configured_users(config: &ServerConfig) -> Result<BTreeMap<&str, &str>, StartError> {
    const KEY: &str = "sasl.scram.initial.users";
    let pairs = config.settings.get(KEY).into_iter().flat_map(|pairs| pairs.split_whitespace());
    let users: Option<BTreeMap<_, _>> = pairs
        .map(|pair| pair.split_once('=').filter(|(_, password)| !password.is_empty()))
        .collect();
    let mut users = users.ok_or_else(|| {
        StartError::Failed(format!(
            "invalid {KEY}: expected NAME=PASSWORD pairs separated by spaces"
        ))
    })?;
    users.extend(config.first_user.iter().map(|user| (user.name.as_str(), user.password.reveal())));
    if let Some(name) =
        users.keys().find(|name| name.is_empty() || name.len() > limits::TEXT_BYTES_MAX)
    {
        let why = format!("the name must be 1 to {} bytes long", limits::TEXT_BYTES_MAX);
        return Err(StartError::Failed(format!("cannot create user '{name:.255}': {why}")));
    }
    Ok(users)
}

fn credential(name: &str, password: &str, mechanism: Mechanism) -> CredentialChange {
    let salt = nonce().into_bytes();
    let iterations = Mechanism::ITERATIONS_MIN;
    let salted = mechanism.salted(password, &salt, iterations.unsigned_abs());
    CredentialChange {
        user: name.to_owned(),
        mechanism: Some(mechanism),
        password: Some(SaltedPassword { salt, salted, iterations }),
    }
}
