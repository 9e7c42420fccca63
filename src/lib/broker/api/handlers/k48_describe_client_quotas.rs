//! Key 48, DescribeClientQuotas (KIP-546). Filters match as in Kafka's `ClientQuotasImage`.

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k48_describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, RequestComponent, ResponseEntity,
    ResponseEntry, ResponseValue,
};
use crate::protocol::error::ErrorCode;
use crate::security::{AclOperation, EntityName, Quota, QuotaEntity, QuotaKey};

use super::NOT_AUTHORIZED;

/// The filter for one entity type.
enum Match {
    /// Any name, or the default.
    Any,
    /// Exactly this name, or exactly the default.
    Exactly(EntityName),
}

/// Returns the quotas of the matching entities, from this node's image.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let allowed = cx
        .may(AclOperation::DescribeConfigs, AclResource::Cluster)
        .map_err(|code| (code, NOT_AUTHORIZED.to_owned()));
    let wanted = match allowed.and_then(|()| filter(&request.components)) {
        Ok(wanted) => wanted,
        Err((code, text)) => {
            return DescribeClientQuotasResponse {
                error_code: code.code(),
                error_message: Some(text),
                entries: None,
                ..DescribeClientQuotasResponse::default()
            };
        }
    };

    let image = cx.node.image();
    let quotas = &image.access().quotas;
    let matching: Vec<_> = match only_entity(&wanted) {
        Some(entity) if request.strict => quotas.get_key_value(&entity).into_iter().collect(),
        Some(_) | None => {
            quotas.iter().filter(|(entity, _)| matches(entity, &wanted, request.strict)).collect()
        }
    };
    let entry = |(entity, limits): (&QuotaEntity, &BTreeMap<QuotaKey, Quota>)| ResponseEntry {
        entity: entity
            .parts()
            .map(|(kind, named)| ResponseEntity {
                entity_type: kind.to_owned(),
                entity_name: named.name().map(str::to_owned),
            })
            .collect(),
        values: limits
            .iter()
            .map(|(key, quota)| ResponseValue { key: key.name().to_owned(), value: quota.get() })
            .collect(),
    };
    DescribeClientQuotasResponse {
        entries: Some(matching.into_iter().map(entry).collect()),
        ..DescribeClientQuotasResponse::default()
    }
}

/// Returns the one entity that a strict filter can match, or `None` if it has a wildcard.
fn only_entity(filter: &BTreeMap<&str, Match>) -> Option<QuotaEntity> {
    let part = |kind: &str| match filter.get(kind) {
        None => Some(None),
        Some(Match::Exactly(name)) => Some(Some(name.clone())),
        Some(Match::Any) => None,
    };
    Some(QuotaEntity { user: part("user")?, client_id: part("client-id")?, ip: part("ip")? })
}

fn matches(entity: &QuotaEntity, filter: &BTreeMap<&str, Match>, strict: bool) -> bool {
    let parts: BTreeMap<&str, &EntityName> = entity.parts().collect();
    let has = |(kind, filter): (&&str, &Match)| match (parts.get(kind), filter) {
        (None, _) => false,
        (Some(_), Match::Any) => true,
        (Some(named), Match::Exactly(filter)) => *named == filter,
    };
    filter.iter().all(has) && (!strict || parts.len() == filter.len())
}

fn filter(components: &[RequestComponent]) -> Result<BTreeMap<&str, Match>, (ErrorCode, String)> {
    let mut filter = BTreeMap::new();
    let invalid = |text: String| Err((ErrorCode::InvalidRequest, text));
    for RequestComponent { entity_type: kind, match_type, match_name } in components {
        if !["user", "client-id", "ip"].contains(&kind.as_str()) {
            return Err((
                ErrorCode::UnsupportedVersion,
                format!("Custom entity type '{kind}' not supported"),
            ));
        }
        let is = match (match_type, match_name) {
            (0, Some(name)) => Match::Exactly(EntityName::sought(kind, name)),
            (1, None) => Match::Exactly(EntityName::Default),
            (2, None) => Match::Any,
            (0..=2, _) => {
                return invalid(format!(
                    "Match type {match_type} is not valid for {kind} with the name {match_name:?}."
                ));
            }
            (other, _) => return invalid(format!("Unknown match type {other}")),
        };
        if filter.insert(kind.as_str(), is).is_some() {
            return invalid(format!(
                "Entity type {kind} cannot appear more than once in the filter."
            ));
        }
    }

    if filter.contains_key("ip") && filter.len() > 1 {
        return invalid(
            "Invalid entity filter component combination: ip cannot be combined with other entity \
             types."
                .to_owned(),
        );
    }
    Ok(filter)
}
