//! Key 57, UpdateFeatures (KIP-584). klog's feature levels are fixed.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::state::features::FEATURES;
use crate::protocol::api::k57_update_features::{
    RequestFeatureUpdate, ResponseResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

/// Last version with a result per feature.
const RESULTS_UNTIL: i16 = 1;
/// The valid upgrade types from version 1: upgrade, safe downgrade and unsafe downgrade.
const UPGRADE_TYPES: std::ops::RangeInclusive<i8> = 1..=3;

/// Accepts only updates to the current level. One invalid update fails the whole request.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    if let Err(code) = cx.may(AclOperation::Alter, AclResource::Cluster) {
        return UpdateFeaturesResponse {
            error_code: code.code(),
            ..UpdateFeaturesResponse::default()
        };
    }

    if let Some(why) = request.feature_updates.iter().find_map(|update| validate(update).err()) {
        let error_code = ErrorCode::InvalidUpdateVersion.code();
        return UpdateFeaturesResponse {
            error_code,
            error_message: Some(why),
            ..UpdateFeaturesResponse::default()
        };
    }

    let result = |update: RequestFeatureUpdate| ResponseResult {
        feature: update.feature,
        ..ResponseResult::default()
    };
    let results = if version <= RESULTS_UNTIL {
        request.feature_updates.into_iter().map(result).collect()
    } else {
        Vec::new()
    };
    UpdateFeaturesResponse { results, ..UpdateFeaturesResponse::default() }
}

fn validate(update: &RequestFeatureUpdate) -> Result<(), String> {
    let RequestFeatureUpdate { feature: name, max_version_level: level, upgrade_type, .. } = update;
    let Some(feature) = FEATURES.iter().find(|feature| feature.name == name) else {
        let known: Vec<&str> = FEATURES.iter().map(|feature| feature.name).collect();
        return Err(format!(
            "Could not finalize '{name}': unknown feature. The supported features are {}.",
            known.join(", ")
        ));
    };
    if !UPGRADE_TYPES.contains(upgrade_type) {
        return Err(format!("Could not finalize '{name}': invalid upgrade type {upgrade_type}."));
    }
    if *level != feature.level {
        return Err(format!(
            "Could not finalize '{name}' at level {level}: klog supports only level {}.",
            feature.level
        ));
    }
    Ok(())
}
