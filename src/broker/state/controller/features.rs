//! Feature upgrades and downgrades (KIP-584, KIP-778, KIP-1022; `FeatureControlManager`).

use std::collections::BTreeMap;

use super::decision::{Context, Decision, Refusal};
use super::default_replication::MIN_ISR;
use crate::metadata::{
    ConfigKind, ConfigResource, ELR_FEATURE, KRAFT_FEATURE, METADATA_VERSION_FEATURE, MetadataImage, supported_feature,
};
use logbus_model::{BrokerId, ErrorCode, SortRows as _};
use logbus_wire::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use logbus_wire::records::metadata::{ConfigRecord, FeatureLevelRecord, MetadataRecord};

/// Levels of `metadata.version` that added records or fields (`MetadataVersion.didMetadataChange`). A downgrade across
/// one of them could lose metadata.
const METADATA_CHANGING_VERSIONS: [i16; 10] = [8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

/// Feature dependencies as (feature, level, required feature, required level) (`FeatureVersion.dependencies`).
const DEPENDENCIES: [(&str, i16, &str, i16); 2] =
    [(ELR_FEATURE, 1, METADATA_VERSION_FEATURE, 23), (KRAFT_FEATURE, 1, METADATA_VERSION_FEATURE, 21)];

/// Quorum state needed to validate feature updates.
#[derive(Clone, Copy, Debug)]
pub struct QuorumFacts<'a> {
    /// This controller.
    pub node: BrokerId,
    /// All voters.
    pub voters: &'a [BrokerId],
    /// Current level of `kraft.version`.
    pub kraft_version: i16,
    /// The reason, if any, why the voter set cannot be written to the log yet, as `kraft.version` 1 requires.
    pub unnamed: Option<&'a str>,
}

/// Direction of a feature update (`FeatureUpdate.UpgradeType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpgradeType {
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl UpgradeType {
    fn from_update(update: &FeatureUpdateKey) -> Option<UpgradeType> {
        // Version 0 has a flag instead of the type.
        match (update.allow_downgrade, update.upgrade_type) {
            (true, _) | (_, 2) => Some(UpgradeType::SafeDowngrade),
            (_, 1) => Some(UpgradeType::Upgrade),
            (_, 3) => Some(UpgradeType::UnsafeDowngrade),
            _ => None,
        }
    }
}

/// Handles UpdateFeatures. If one update is invalid, none is applied.
pub fn update_features(
    ctx: &Context<'_>,
    quorum: &QuorumFacts<'_>,
    request: &UpdateFeaturesRequest,
) -> Decision<UpdateFeaturesResponse> {
    let mut updates: BTreeMap<&str, &FeatureUpdateKey> = BTreeMap::new();
    for update in &request.feature_updates {
        updates.insert(&update.feature, update);
    }
    match feature_records(ctx, quorum, &updates) {
        Ok(records) => {
            let results = request.feature_updates.iter().map(|update| UpdatableFeatureResult {
                feature: update.feature.clone(),
                error_code: ErrorCode::None.code(),
                error_message: None,
            });
            let response = UpdateFeaturesResponse {
                error_message: None,
                results: results.collect(),
                ..UpdateFeaturesResponse::default()
            };
            Decision { records, answer: response }.dry(request.validate_only)
        }
        Err(refusal) => Decision::only(UpdateFeaturesResponse {
            error_code: refusal.code.code(),
            error_message: Some(format!(
                "The update failed for all features since the following feature had an error: {}",
                refusal.text()
            )),
            ..UpdateFeaturesResponse::default()
        }),
    }
}

fn feature_records(
    ctx: &Context<'_>,
    quorum: &QuorumFacts<'_>,
    updates: &BTreeMap<&str, &FeatureUpdateKey>,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let level_after = |name: &str| match updates.get(name) {
        Some(update) => update.max_version_level,
        None => current_level(ctx.image, quorum, name),
    };
    let mut records = Vec::new();
    for (name, update) in updates {
        let level = update.max_version_level;
        validate_update(ctx.image, quorum, update, &level_after)?;
        // The level of kraft.version is stored in control records, which the Raft layer writes.
        if *name != KRAFT_FEATURE {
            let record = FeatureLevelRecord { name: (*name).to_owned(), feature_level: level };
            records.push(MetadataRecord::FeatureLevelRecord(record));
        }
    }
    if updates.get(ELR_FEATURE).is_some_and(|update| update.max_version_level > 0) {
        add_elr_safety_records(ctx, &mut records);
    }
    Ok(records)
}

fn current_level(image: &MetadataImage, quorum: &QuorumFacts<'_>, name: &str) -> i16 {
    if name == KRAFT_FEATURE { quorum.kraft_version } else { image.features().level(name) }
}

fn validate_update(
    image: &MetadataImage,
    quorum: &QuorumFacts<'_>,
    update: &FeatureUpdateKey,
    level_after: &dyn Fn(&str) -> i16,
) -> Result<(), Refusal> {
    let name = update.feature.as_str();
    let level = update.max_version_level;
    let refuse = |reason: String| {
        let text = format!("Invalid update version {level} for feature {name}. {reason}");
        Err(Refusal::new(ErrorCode::InvalidUpdateVersion, text))
    };
    let Some(upgrade_type) = UpgradeType::from_update(update) else {
        return refuse("The controller does not support the given upgrade type.".to_owned());
    };
    if level < 0 {
        return refuse("A feature version cannot be less than 0.".to_owned());
    }
    if let Some(reason) = reason_not_supported(image, quorum, name, level) {
        return refuse(reason);
    }
    let current = current_level(image, quorum, name);
    if level < current && upgrade_type == UpgradeType::Upgrade {
        let reason = "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.";
        return refuse(reason.to_owned());
    }
    if level > current && upgrade_type != UpgradeType::Upgrade {
        return refuse("Can't downgrade to a newer version.".to_owned());
    }
    if name == METADATA_VERSION_FEATURE {
        return check_metadata_version(current, level, upgrade_type);
    }
    if name == KRAFT_FEATURE {
        if level < current {
            return refuse("Can't downgrade the version of this feature.".to_owned());
        }
        if let (true, Some(reason)) = (level > current, quorum.unnamed) {
            return refuse(reason.to_owned());
        }
    }
    let unmet = DEPENDENCIES
        .iter()
        .find(|(feature, from, other, needed)| *feature == name && level >= *from && level_after(other) < *needed);
    match unmet {
        Some((_, _, other, needed)) => {
            refuse(format!("{name} could not be set to {level} because it depends on {other} level {needed}"))
        }
        None => Ok(()),
    }
}

/// Returns whether raising `metadata.version` adds records or fields, so that it cannot be lowered again.
pub fn changes_metadata_format(from: i16, to: i16) -> bool {
    METADATA_CHANGING_VERSIONS.iter().any(|changed| from < *changed && *changed <= to)
}

fn check_metadata_version(current: i16, level: i16, upgrade_type: UpgradeType) -> Result<(), Refusal> {
    if !changes_metadata_format(level, current) {
        return Ok(());
    }
    let reason = if upgrade_type == UpgradeType::UnsafeDowngrade {
        "Unsafe metadata downgrade is not supported in this version."
    } else {
        "Refusing to perform the requested downgrade because it might delete metadata information."
    };
    let text = format!("Unsupported metadata.version downgrade from {current} to {level}. {reason}");
    Err(Refusal::new(ErrorCode::InvalidUpdateVersion, text))
}

/// Returns the reason why some node does not support the level. Checks this controller, then the brokers, then the
/// other controllers.
fn reason_not_supported(image: &MetadataImage, quorum: &QuorumFacts<'_>, name: &str, level: i16) -> Option<String> {
    let check_range = |node: String, min: i16, max: i16| {
        if (min..=max).contains(&level) {
            None
        } else if max == 0 {
            Some(format!("{node} does not support this feature."))
        } else {
            let range = if min == max { min.to_string() } else { format!("{min}-{max}") };
            Some(format!("{node} only supports versions {range}"))
        }
    };
    let (min, max) = supported_feature(name).map_or((0, 0), |range| (range.min, range.max));
    if let Some(reason) = check_range(format!("Local controller {}", quorum.node), min, max) {
        return Some(reason);
    }
    for broker in image.brokers() {
        let range = broker.features.iter().find(|(feature, ..)| feature == name);
        let (min, max) = range.map_or((0, 0), |(_, min, max)| (*min, *max));
        if let Some(reason) = check_range(format!("Broker {}", broker.id), min, max) {
            return Some(reason);
        }
    }
    if !image.features().registers_controllers() {
        return None;
    }
    for controller in image.controllers().filter(|controller| controller.controller_id != quorum.node.get()) {
        let range = controller.features.iter().find(|feature| feature.name == name);
        let (min, max) = range.map_or((0, 0), |f| (f.min_supported_version, f.max_supported_version));
        if let Some(reason) = check_range(format!("Controller {}", controller.controller_id), min, max) {
            return Some(reason);
        }
    }
    let unknown = quorum.voters.iter().find(|id| **id != quorum.node && image.controller(**id).is_none());
    unknown.map(|id| format!("controller {id} has not registered, and may not support this feature"))
}

/// Sets `min.insync.replicas` at cluster level and removes per-broker overrides, because KIP-966 requires the same
/// value on all brokers (`ConfigurationControlManager.maybeGenerateElrSafetyRecords`).
fn add_elr_safety_records(ctx: &Context<'_>, records: &mut Vec<MetadataRecord>) {
    let set = |resource_name: String, value: Option<String>| {
        let resource_type = ConfigKind::Broker.code();
        MetadataRecord::ConfigRecord(ConfigRecord { resource_type, resource_name, name: MIN_ISR.to_owned(), value })
    };
    let is_set = |resource: &ConfigResource| ctx.image.config(resource).is_some_and(|v| v.contains_key(MIN_ISR));
    if !is_set(&ConfigResource::all_brokers()) {
        let value = ctx.rules.default_value(ConfigKind::Topic, MIN_ISR).unwrap_or_else(|| "1".to_owned());
        records.push(set(String::new(), Some(value)));
    }
    let mut overrides: Vec<String> = ctx
        .image
        .configs()
        .filter(|(resource, values)| {
            resource.kind == ConfigKind::Broker && !resource.name.is_empty() && values.contains_key(MIN_ISR)
        })
        .map(|(resource, _)| resource.name.to_string())
        .collect();
    overrides.sort_rows();
    records.extend(overrides.into_iter().map(|name| set(name, None)));
}

#[cfg(test)]
mod tests;
