//! The features that this node has, as ApiVersions and UpdateFeatures speak of them (KIP-584). Owns the one table; must never know what
//! a feature does.

use crate::wire::api::k18_api_versions::{ResponseFinalizedFeature, ResponseSupportedFeature};

/// A feature. Its level is the same on every node and for good: klog has no older forms that it could go back to.
pub struct Feature {
    /// Kafka's name.
    pub name: &'static str,
    /// The lowest level that a node could run at.
    pub min: i16,
    /// The highest one.
    pub max: i16,
    /// The level that holds; 0 is off.
    pub level: i16,
}

/// All of them.
pub const FEATURES: &[Feature] = &[
    // Members of the newer group protocol (KIP-848) are served.
    Feature { name: "group.version", min: 0, max: 1, level: 1 },
    // Nothing here depends on it: it is what tools tell the version of a cluster by, and 30 is Kafka 4.3.
    Feature { name: "metadata.version", min: 7, max: 30, level: 30 },
    // Share groups (KIP-932).
    Feature { name: "share.version", min: 0, max: 1, level: 1 },
    // At level 2 clients end a transaction with another epoch, and leave adding partitions to the broker (KIP-890).
    Feature { name: "transaction.version", min: 0, max: 2, level: 2 },
];

/// What ApiVersions says could be. Up to version 3 features that may be off are left out: older Java clients cannot read them.
pub fn supported(version: i16) -> Vec<ResponseSupportedFeature> {
    let shown = FEATURES.iter().filter(|feature| 4 <= version || 0 < feature.min);
    let text =
        |feature: &Feature| ResponseSupportedFeature { name: feature.name.to_owned(), min_version: feature.min, max_version: feature.max };
    shown.map(text).collect()
}

/// What ApiVersions says holds.
pub fn finalized() -> Vec<ResponseFinalizedFeature> {
    let on = FEATURES.iter().filter(|feature| 0 < feature.level);
    let text = |feature: &Feature| ResponseFinalizedFeature {
        name: feature.name.to_owned(),
        max_version_level: feature.level,
        min_version_level: feature.level,
    };
    on.map(text).collect()
}
