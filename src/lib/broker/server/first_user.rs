//! Creates the first user of a cluster at startup.

use crate::access::Mechanism;
use crate::broker::api::node::Node;
use crate::broker::config::FirstUser;
use crate::broker::error::StartError;
use crate::broker::net::connection::login::nonce;
use crate::broker::telemetry::notices::Notice;
use crate::controller::{Command, CredentialChange, SaltedPassword};
use crate::types::limits;

/// Creates the configured first user if the cluster has no users at all. The option tends to stay in a service definition, and must not
/// bring back a user that was deleted. Fails if no client could ever authenticate.
pub async fn create(node: &Node) -> Result<(), StartError> {
    let has_users = || !node.image().access().credentials.is_empty();
    let Some(FirstUser { name, password }) = &node.config.first_user else {
        // Who gets in at one listener can make users for the others.
        let is_open = node.listeners.iter().any(|listener| listener.needs_no_users());
        return if is_open || has_users() { Ok(()) } else { Err(StartError::NobodyCanLogIn) };
    };
    let failed = |why: String| StartError::Failed(format!("cannot create user '{name:.255}': {why}"));
    if name.is_empty() || limits::TEXT_BYTES_MAX < name.len() {
        return Err(failed(format!("the name must be 1 to {} bytes long", limits::TEXT_BYTES_MAX)));
    }
    let change = |mechanism: Mechanism| {
        let (salt, iterations) = (nonce().into_bytes(), Mechanism::ITERATIONS_MIN);
        let salted = mechanism.salted(password.reveal(), &salt, iterations.unsigned_abs());
        CredentialChange { user: name.clone(), mechanism: Some(mechanism), password: Some(SaltedPassword { salt, salted, iterations }) }
    };
    if !has_users() {
        node.controller_client
            .control(Command::MakeFirstUser(Mechanism::ALL.map(change).to_vec()))
            .await
            .map_err(|error| failed(error.to_string()))?;
    }
    if !node.image().access().credentials.contains_key(name) {
        node.partitions.notices().log_once(&Notice::NotFirst(name.clone()));
    }
    Ok(())
}
