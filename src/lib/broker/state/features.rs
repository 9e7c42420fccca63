//! The feature levels that ApiVersions and UpdateFeatures report (KIP-584).

use crate::protocol::api::k18_api_versions::{ResponseFinalizedFeature, ResponseSupportedFeature};

/// A feature flag. Its level is fixed, because klog has no older behaviour to downgrade to.
pub struct Feature {
    /// The name that Kafka uses.
    pub name: &'static str,
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level.
    pub max: i16,
    /// The finalized level. 0 means disabled.
    pub level: i16,
}

pub const FEATURES: &[Feature] = &[
    // The consumer group protocol (KIP-848).
    Feature { name: "group.version", min: 0, max: 1, level: 1 },
    // Tools derive a cluster's version from it. 32 is Kafka 4.4-IV1, the first level at which
    // brokers enforce subnets in ACLs (KIP-1276).
    Feature { name: "metadata.version", min: 7, max: 32, level: 32 },
    // Share groups (KIP-932). Level 2 adds dead-letter topics (KIP-1191).
    Feature { name: "share.version", min: 0, max: 2, level: 2 },
    // Streams groups (KIP-1071).
    Feature { name: "streams.version", min: 0, max: 1, level: 1 },
    // At level 2, each transaction bumps the producer epoch, and the broker adds partitions
    // implicitly (KIP-890).
    Feature { name: "transaction.version", min: 0, max: 2, level: 2 },
];

/// Returns the supported features for an ApiVersions response. Up to version 3, features with a
/// minimum level of 0 are omitted, because older Java clients cannot parse them.
pub fn supported(version: i16) -> Vec<ResponseSupportedFeature> {
    let listed = FEATURES.iter().filter(|feature| version >= 4 || feature.min > 0);
    let to_wire = |feature: &Feature| ResponseSupportedFeature {
        name: feature.name.to_owned(),
        min_version: feature.min,
        max_version: feature.max,
    };
    listed.map(to_wire).collect()
}

/// Returns the finalized features for an ApiVersions response.
pub fn finalized() -> Vec<ResponseFinalizedFeature> {
    let enabled = FEATURES.iter().filter(|feature| feature.level > 0);
    let to_wire = |feature: &Feature| ResponseFinalizedFeature {
        name: feature.name.to_owned(),
        max_version_level: feature.level,
        min_version_level: feature.level,
    };
    enabled.map(to_wire).collect()
}
