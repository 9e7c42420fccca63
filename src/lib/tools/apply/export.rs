//! Reads a cluster as the file that would declare it.

use super::connection::Connection;
use super::error::ApplyError;
use super::kind::Kind;
use super::selection::Selection;
use super::{acls, limits, schemas, topics, users};
use crate::client::ClientError;
use crate::registry::RegistryClient;
use crate::resources::{Resources, TopicMap};

/// Sets the key of a kind that the brokers have. Brokers without the API for a kind have none of
/// it.
pub fn read(
    file: &mut Resources,
    kind: Kind,
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<(), ApplyError> {
    let is_unsupported =
        |error: &ApplyError| error.client_error().is_some_and(ClientError::is_unsupported);
    match fetch(file, kind, connection, selection) {
        // Every cluster has topics.
        Err(error) if kind != Kind::Topics && is_unsupported(&error) => {
            connection.reporter().info(&format!("these brokers have no API for {}", kind.key()));
            Ok(())
        }
        fetched => fetched,
    }
}

fn fetch(
    file: &mut Resources,
    kind: Kind,
    connection: &dyn Connection,
    selection: &Selection,
) -> Result<(), ApplyError> {
    match kind {
        Kind::Topics => {
            file.topics = unless_empty(topics::export(connection, selection)?).map(TopicMap)
        }
        Kind::Users => file.users = unless_empty(users::export(connection, selection)?),
        Kind::Acls => file.acls = unless_empty(acls::export(connection, selection)?),
        Kind::Quotas => file.quotas = unless_empty(limits::export_quotas(connection, selection)?),
        Kind::GroupConfigs => {
            file.group_configs = Some(limits::export_group_configs(connection, selection)?)
                .filter(|groups| !groups.is_empty());
        }
        Kind::Schemas => {}
    }
    Ok(())
}

/// Sets the key of the schemas.
pub fn read_schemas(
    file: &mut Resources,
    registry: &RegistryClient,
    selection: &Selection,
) -> Result<(), ApplyError> {
    file.schemas = unless_empty(schemas::export(registry, selection)?);
    Ok(())
}

fn unless_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}
