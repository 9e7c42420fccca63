//! Key 49, AlterClientQuotas (KIP-546).

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{Command, QuotaChange};
use crate::broker::to_wire;
use crate::protocol::api::k49_alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, RequestEntry, ResponseEntity,
    ResponseEntry,
};
use crate::protocol::error::ErrorCode;
use crate::security::{AclOperation, Quota, QuotaEntity, QuotaError, QuotaKey};

use super::{NOT_AUTHORIZED, merged};

/// Alters client quotas. The changes to one entity are applied atomically.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let denied = cx.may(AclOperation::AlterConfigs, AclResource::Cluster).err();
    let checked =
        request.entries.into_iter().map(|entry| (checked_change(&entry), entry)).collect();
    let distinct = merged(
        checked,
        |(_, entry)| entity_of(entry),
        |(change, _), _| *change = Err("Duplicate quota entity.".to_owned()),
    );
    let (read, entries): (Vec<_>, Vec<_>) = distinct.unzip();

    let changes = read.iter().filter_map(|change| change.as_ref().ok()).cloned().collect();
    let failed = match denied {
        Some(code) => Some((code, NOT_AUTHORIZED.to_owned())),
        None => {
            let altered = cx
                .node
                .controller_client
                .control(Command::AlterQuotas { changes, validate_only: request.validate_only })
                .await;
            altered.err().map(|error| (to_wire::control(&error), error.to_string()))
        }
    };

    let entries = entries.into_iter().zip(read).map(|(entry, change)| {
        let failure = match change {
            Err(error) if denied.is_none() => Some((ErrorCode::InvalidRequest, error)),
            Ok(_) | Err(_) => failed.clone(),
        };
        let entity = entry.entity.into_iter();
        ResponseEntry {
            error_code: failure.as_ref().map_or(0, |(code, _)| code.code()),
            error_message: failure.map(|(_, text)| text),
            entity: entity
                .map(|part| ResponseEntity {
                    entity_type: part.entity_type,
                    entity_name: part.entity_name,
                })
                .collect(),
        }
    });
    AlterClientQuotasResponse { entries: entries.collect(), ..AlterClientQuotasResponse::default() }
}

fn entity_of(entry: &RequestEntry) -> Vec<(String, Option<String>)> {
    let mut parts: Vec<_> = entry
        .entity
        .iter()
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect();
    parts.sort();
    parts
}

fn checked_change(entry: &RequestEntry) -> Result<QuotaChange, String> {
    let keys: BTreeSet<_> = entry.ops.iter().map(|op| &op.key).collect();
    if keys.len() < entry.ops.len() {
        return Err("Duplicate quota key.".to_owned());
    }
    change(entry).map_err(|error| error.to_string())
}

fn change(entry: &RequestEntry) -> Result<QuotaChange, QuotaError> {
    let entity = QuotaEntity::read(
        entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())),
    )?;
    let mut limits = Vec::new();
    for op in &entry.ops {
        if op.remove {
            // Removing an unknown key does nothing.
            if let Some(key) = QuotaKey::of_name(&op.key) {
                limits.push((key, None));
            }
        } else {
            let (key, quota) = Quota::read(&entity, &op.key, op.value)?;
            limits.push((key, Some(quota)));
        }
    }
    Ok(QuotaChange { entity, limits })
}
