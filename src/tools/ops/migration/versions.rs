//! The checks of Kafka's release and of the cluster's feature levels.

use super::check::names;
use super::{Finding, Software, Status, clients};
use crate::Result;
use crate::cluster::Side;
use crate::doctor::Health;
use crate::features::{self, Feature, LATEST_METADATA_VERSION, METADATA_VERSION};
use crate::groups::{self, ListedGroup};
use crate::topics::DescribedTopic;
use logbus_client::{Capability, Cluster, Target};
use logbus_config::ZOOKEEPER_ROUTES;
use logbus_model::SHARE_STATE_TOPIC;
use logbus_model::feature_levels::{level_text, metadata_version_name};

// The newest `metadata.version` of each release, which identifies it.
pub(super) const KAFKA_3_9: i16 = 21;
pub(super) const KAFKA_4_0: i16 = 25;
pub(super) const KAFKA_4_1: i16 = 27;
const KAFKA_4_2: i16 = 29;
const KAFKA_4_4: i16 = 33;

/// 3.3-IV3, the oldest `metadata.version` that logbus and Kafka 4 read.
const OLDEST_METADATA_VERSION: i16 = 7;
/// 3.6-IV1, the first `metadata.version` with metadata transactions (KIP-868).
const METADATA_TRANSACTIONS: i16 = 13;
/// 3.7-IV2, the first `metadata.version` that records the log directory of each replica (KIP-858).
const DIRECTORY_ASSIGNMENTS: i16 = 17;

/// The release that first supports each feature level.
const INTRODUCED: [(&str, i16, i16); 6] = [
    ("transaction.version", 1, KAFKA_4_0),
    ("group.version", 1, KAFKA_4_0),
    ("eligible.leader.replicas.version", 1, KAFKA_4_0),
    ("share.version", 1, KAFKA_4_1),
    ("streams.version", 1, KAFKA_4_2),
    ("share.version", 2, KAFKA_4_4),
];
/// The feature that enables each type of group. Kafka's early access releases enabled them with configs instead.
const GROUP_FEATURES: [(&str, &str); 3] =
    [("consumer", "group.version"), ("share", "share.version"), ("streams", "streams.version")];

/// Returns the release of a `metadata.version` level, such as `3.9`.
fn release(level: i16) -> Option<&'static str> {
    metadata_version_name(level)?.split('-').next()
}

fn finalized(features: &[Feature], name: &str) -> i16 {
    features.iter().find(|feature| feature.name == name).map_or(0, |feature| feature.finalized)
}

/// Checks that logbus can run beside the cluster's Kafka brokers, and can read what they have stored.
pub(super) async fn check_for_logbus(
    cluster: &Cluster,
    status: &Status,
    topics: &[DescribedTopic],
    max_level: fn(&str) -> i16,
) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    let mut oldest = i16::MAX;
    for node in status.nodes.iter().filter(|node| node.broker && node.software == Some(Software::Kafka)) {
        let connection = cluster.connection(Target::Broker(node.id)).await?;
        let supported = &connection.versions().response.supported_features;
        let newest = supported.iter().find(|feature| feature.name == METADATA_VERSION).map_or(0, |f| f.max_version);
        oldest = oldest.min(newest);
        let finding = if connection.versions().supports(Capability::KRaft) {
            check_release(newest)
        } else {
            Finding::new("ZooKeeper", Health::Failed, "the broker still uses it").with_hint(ZOOKEEPER_ROUTES)
        };
        findings.push(finding.about(node.id));
    }
    let features = features::describe(cluster, Side::Brokers).await?.features;
    findings.extend(check_levels(&features, max_level));
    if oldest <= KAFKA_4_0 && topics.iter().any(|topic| topic.name == SHARE_STATE_TOPIC) {
        let detail = "the early access of share groups in Kafka 4.0 has left records that no later release can read";
        let hint = "start a new cluster, and move the records with `logbus copy`";
        findings.push(Finding::new("groups", Health::Failed, detail).with_hint(hint));
    }
    let has_scram_users = crate::scram::describe(cluster, &[]).await.is_ok_and(|users| !users.is_empty());
    findings.extend(clients::check(oldest, has_scram_users));
    let (groups, unlisted) = groups::list(cluster, &[], &[]).await?.into_parts();
    findings.extend(check_groups(&groups, &features));
    findings.extend(unlisted.into_iter().map(|shortfall| Finding::new("groups", Health::Failed, shortfall.fact)));
    Ok(findings)
}

/// Names the oldest release of Kafka that can take the cluster over.
pub(super) async fn check_for_kafka(cluster: &Cluster) -> Result<Finding> {
    Ok(required_release(&features::describe(cluster, Side::Brokers).await?.features))
}

fn required_release(features: &[Feature]) -> Finding {
    let level = finalized(features, METADATA_VERSION);
    let enabled = INTRODUCED.iter().filter(|(name, from, _)| finalized(features, name) >= *from);
    let needed = enabled.map(|(.., release)| *release).fold(level.max(KAFKA_3_9), i16::max);
    match release(needed) {
        Some(name) => Finding::new("version", Health::Ok, format!("the feature levels need Kafka {name} or later")),
        None => Finding::new("version", Health::Warning, format!("no known release has {METADATA_VERSION} {level}")),
    }
}

fn check_release(newest_metadata_version: i16) -> Finding {
    match release(newest_metadata_version) {
        Some(name) if (KAFKA_3_9..=LATEST_METADATA_VERSION).contains(&newest_metadata_version) => {
            Finding::new("version", Health::Ok, format!("Kafka {name}"))
        }
        _ if newest_metadata_version > LATEST_METADATA_VERSION => {
            Finding::new("version", Health::Warning, "Kafka is newer than 4.4, with which logbus is tested")
        }
        _ => Finding::new("version", Health::Failed, "Kafka is older than 3.9")
            .with_hint("upgrade to Kafka 3.9 or later"),
    }
}

fn check_levels(features: &[Feature], max_level: fn(&str) -> i16) -> Vec<Finding> {
    const CHECK: &str = "features";
    let describe = |name: &str| format!("{name} is {}", level_text(name, finalized(features, name)));
    let too_new = features.iter().filter(|feature| feature.finalized > max_level(&feature.name)).map(|feature| {
        Finding::new(CHECK, Health::Failed, format!("{}, which logbus does not support", describe(&feature.name)))
            .with_hint("use a newer release of logbus")
    });
    let level = finalized(features, METADATA_VERSION);
    let upgrade = "raise it with `logbus features upgrade --release 3.9`";
    let own = if level < OLDEST_METADATA_VERSION {
        let detail = format!("{METADATA_VERSION} is older than 3.3-IV3, which logbus needs");
        Some(Finding::new(CHECK, Health::Failed, detail).with_hint(upgrade))
    } else if level < DIRECTORY_ASSIGNMENTS {
        let mut risk =
            "before 3.7-IV2, the controller does not track log directories, so a broker that returns with an \
                        empty disk can become leader and lose a partition's records"
                .to_owned();
        if level < METADATA_TRANSACTIONS {
            risk.push_str("; Kafka cannot take over from a logbus controller that crashes during a change");
        }
        Some(Finding::new(CHECK, Health::Warning, format!("{}: {risk}", describe(METADATA_VERSION))).with_hint(upgrade))
    } else {
        (level <= max_level(METADATA_VERSION)).then(|| Finding::new(CHECK, Health::Ok, describe(METADATA_VERSION)))
    };
    own.into_iter().chain(too_new).collect()
}

fn check_groups(groups: &[ListedGroup], features: &[Feature]) -> Vec<Finding> {
    let check = |(kind, feature): (&str, &str)| {
        let found =
            names(groups.iter().filter(|group| group.kind.eq_ignore_ascii_case(kind)).map(|g| g.group.as_str()));
        (finalized(features, feature) == 0 && !found.is_empty()).then(|| {
            Finding::new(
                "groups",
                Health::Failed,
                format!("logbus serves no {kind} group while {feature} is 0: {found}"),
            )
            .with_hint(format!("delete these groups, or enable {feature} on a Kafka release that has it"))
        })
    };
    GROUP_FEATURES.into_iter().filter_map(check).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Health::{Failed, Ok, Warning};

    fn levels(levels: &[(&str, i16)]) -> Vec<Feature> {
        levels
            .iter()
            .map(|&(name, finalized)| Feature { name: name.into(), min: 0, max: finalized, finalized })
            .collect()
    }

    #[test]
    fn accepts_kafka_3_9_and_later() {
        let health = [0, 20, 21, 25, 27, 33, 34, 99].map(|level| check_release(level).health);
        assert_eq!(health, [Failed, Failed, Ok, Ok, Ok, Ok, Warning, Warning]);
        assert_eq!([21, 25, 27].map(|level| check_release(level).detail), ["Kafka 3.9", "Kafka 4.0", "Kafka 4.1"]);
    }

    #[test]
    fn rejects_unreadable_metadata_versions_and_warns_below_3_7() {
        let health = |level| -> Vec<Health> {
            check_levels(&levels(&[(METADATA_VERSION, level)]), |_| 33).iter().map(|finding| finding.health).collect()
        };
        assert_eq!(
            [0, 6, 7, 12, 16, 17, 33, 34].map(health),
            [[Failed], [Failed], [Warning], [Warning], [Warning], [Ok], [Ok], [Failed]]
        );
    }

    #[test]
    fn rejects_groups_from_an_early_access_release() {
        let group = |kind: &str| ListedGroup {
            group: "g".into(),
            kind: kind.into(),
            protocol_type: "consumer".into(),
            state: "Stable".into(),
            coordinator: 1,
        };
        assert_eq!(check_groups(&[group("classic"), group("Consumer")], &[]).len(), 1);
        assert_eq!(check_groups(&[group("classic"), group("consumer")], &levels(&[("group.version", 1)])), []);
    }

    #[test]
    fn the_way_back_needs_a_release_that_knows_every_level() {
        let needed = |features: &[(&str, i16)]| required_release(&levels(features)).detail;
        assert_eq!(needed(&[(METADATA_VERSION, 14)]), "the feature levels need Kafka 3.9 or later");
        assert!(needed(&[(METADATA_VERSION, 21), ("transaction.version", 2)]).contains("Kafka 4.0"));
        assert!(needed(&[(METADATA_VERSION, 30), ("share.version", 1)]).contains("Kafka 4.3"));
    }
}
