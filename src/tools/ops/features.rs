//! Describes and updates feature levels (KIP-584).

pub use logbus_model::feature_levels::{
    KRAFT_VERSION, LATEST_METADATA_VERSION, METADATA_VERSION, NEWEST_METADATA_VERSION, dependencies, is_known,
    level_text, levels_of, metadata_version_level, metadata_version_name, unknown_metadata_version,
};

use std::collections::{BTreeMap, HashMap};

use serde::Serialize;

use super::cluster::{self, Side};
use crate::{Outcome, Refusal, Result};
use logbus_client::{Capability, Cluster, Target};
use logbus_model::CollectRows as _;
use logbus_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

/// The features of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Features {
    /// The finalized features epoch, which increases with every change. `None` if there is none yet.
    pub epoch: Option<i64>,
    /// The features, sorted by name.
    pub features: Vec<Feature>,
}

/// One feature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Feature {
    /// The feature name.
    pub name: String,
    /// Lowest level that the responding node supports.
    pub min: i16,
    /// Highest level that it supports.
    pub max: i16,
    /// The finalized level, or 0 if the feature is disabled.
    pub finalized: i16,
}

/// Describes the features as the bootstrap node reports them.
pub async fn describe(cluster: &Cluster, side: Side) -> Result<Features> {
    let cluster = cluster::administrator(cluster, side).await?;
    let connection = cluster.connection(Target::Any).await?;
    // The response from the start of the connection has the levels of that time.
    let response = connection.send(&logbus_client::api_versions_request()).await?;
    let mut features: BTreeMap<&str, Feature> = BTreeMap::new();
    for f in &response.supported_features {
        let feature = Feature { name: f.name.clone(), min: f.min_version, max: f.max_version, finalized: 0 };
        features.insert(&f.name, feature);
    }
    for f in &response.finalized_features {
        let unsupported = || Feature { name: f.name.clone(), min: 0, max: 0, finalized: 0 };
        features.entry(&f.name).or_insert_with(unsupported).finalized = f.max_version_level;
    }
    let epoch = (response.finalized_features_epoch >= 0).then_some(response.finalized_features_epoch);
    Ok(Features { epoch, features: features.into_values().collect() })
}

/// Returns the feature levels of the release with this metadata version. It leaves out the features that the release
/// has disabled and the cluster does not know, because an older controller rejects their names.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn levels_of_release(cluster: &Cluster, side: Side, metadata_version: i16) -> Result<BTreeMap<String, i16>> {
    let known = describe(cluster, side).await?.features;
    let levels =
        levels_of(metadata_version).filter(|(name, level)| *level > 0 || known.iter().any(|f| f.name == *name));
    Ok(levels.chain([(METADATA_VERSION, metadata_version)]).map(|(name, level)| (name.to_owned(), level)).to_map())
}

/// The upgrade to the newest release that a cluster supports.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LatestRelease {
    /// The highest `metadata.version`, and the features that are below their known level in that release.
    pub levels: BTreeMap<String, i16>,
    /// The highest levels of the features that can go higher still. Only Kafka knows whether they are ready for production.
    pub undecided: BTreeMap<String, i16>,
}

impl Features {
    /// Returns the upgrade to the newest release, which may be one that logbus does not know.
    pub fn latest_release(&self) -> Option<LatestRelease> {
        let metadata_version = self.features.iter().find(|feature| feature.name == METADATA_VERSION)?.max;
        let defaults = levels_of(metadata_version).chain([(METADATA_VERSION, metadata_version)]).to_map();
        let mut latest = LatestRelease::default();
        for Feature { name, max, finalized, .. } in &self.features {
            let level = defaults.get(name.as_str()).map_or(0, |level| *level.min(max));
            if level > *finalized || name == METADATA_VERSION {
                latest.levels.insert(name.clone(), level);
            }
            if *max > level.max(*finalized) {
                latest.undecided.insert(name.clone(), *max);
            }
        }
        Some(latest)
    }
}

/// The allowed direction of a change (`UpgradeType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpgradeType {
    /// Upgrade only.
    Upgrade = 1,
    /// Downgrade, if no metadata is lost.
    SafeDowngrade = 2,
    /// Downgrade, even if metadata is lost.
    UnsafeDowngrade = 3,
}

/// Updates feature levels atomically. With `dry_run`, only validates the update.
pub async fn update(
    cluster: &Cluster,
    side: Side,
    updates: &BTreeMap<String, i16>,
    kind: UpgradeType,
    dry_run: bool,
) -> Result<Vec<Outcome>> {
    cluster.require(Capability::KRaft).await?;
    let cluster = cluster::administrator(cluster, side).await?;
    let change = |(feature, level): (&String, &i16)| FeatureUpdateKey {
        feature: feature.clone(),
        max_version_level: *level,
        upgrade_type: kind as i8,
        ..Default::default()
    };
    let request = UpdateFeaturesRequest {
        timeout_ms: i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX),
        feature_updates: updates.iter().map(change).collect(),
        validate_only: dry_run,
    };
    let target = if side == Side::Brokers { Target::Controller } else { Target::Any };
    let response = cluster.request(target, &request).await?;
    let top_level = Refusal::check(response.error_code, response.error_message);
    let mut each: HashMap<String, Result<(), Refusal>> =
        response.results.into_iter().map(|r| (r.feature, Refusal::check(r.error_code, r.error_message))).collect();
    let outcome = |name: &String| {
        let result = top_level.clone().and_then(|()| each.remove(name).unwrap_or(Ok(())));
        Outcome { name: name.clone(), result }
    };
    Ok(updates.keys().map(outcome).collect())
}
