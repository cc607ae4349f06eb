//! Tests for feature updates and their error messages.

use super::super::testing::*;
use super::*;
use crate::metadata::SUPPORTED_FEATURES;
use logbus_wire::records::metadata::{
    BrokerFeature, ControllerFeature, RegisterBrokerRecord, RegisterControllerRecord,
};

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// Creates a cluster with one controller and a broker that supports this build's features.
fn cluster() -> Cluster {
    let mut cluster = Cluster::with_brokers(0);
    let features = SUPPORTED_FEATURES.iter().map(|f| BrokerFeature {
        name: f.name.into(),
        min_supported_version: f.min,
        max_supported_version: f.max,
    });
    cluster.apply(&[MetadataRecord::RegisterBrokerRecord(RegisterBrokerRecord {
        broker_id: 1,
        broker_epoch: 5,
        features: features.collect(),
        rack: None,
        ..RegisterBrokerRecord::default()
    })]);
    cluster
}

fn send_with(
    cluster: &mut Cluster,
    voters: &[i32],
    updates: &[(&str, i16, i8)],
    validate_only: bool,
) -> (ErrorCode, String) {
    let voters: Vec<BrokerId> = voters.iter().copied().map(BrokerId).collect();
    let updates = updates.iter().map(|(feature, max_version_level, upgrade_type)| FeatureUpdateKey {
        feature: (*feature).into(),
        max_version_level: *max_version_level,
        upgrade_type: *upgrade_type,
        ..FeatureUpdateKey::default()
    });
    let request =
        UpdateFeaturesRequest { feature_updates: updates.collect(), validate_only, ..UpdateFeaturesRequest::default() };
    let quorum = QuorumFacts { node: BrokerId(1), voters: &voters, kraft_version: 1, unnamed: None };
    let decision = update_features(&cluster.ctx(), &quorum, &request);
    cluster.apply(&decision.records);
    (ErrorCode::from_code(decision.answer.error_code), decision.answer.error_message.unwrap_or_default())
}

fn send(cluster: &mut Cluster, updates: &[(&str, i16, i8)]) -> (ErrorCode, String) {
    send_with(cluster, &[1], updates, false)
}

fn expect_error(cluster: &mut Cluster, update: (&str, i16, i8)) -> String {
    let before = cluster.image.clone();
    let (code, text) = send(cluster, &[update]);
    assert_eq!(code, ErrorCode::InvalidUpdateVersion, "{text}");
    assert_eq!(cluster.image, before);
    let intro = "The update failed for all features since the following feature had an error: ";
    text.strip_prefix(intro).unwrap().to_owned()
}

/// Requests `kraft.version` 1 on a quorum with statically configured voters.
fn upgrade_kraft_version(unnamed: Option<&str>) -> (i16, String, usize) {
    let cluster = cluster();
    let update = FeatureUpdateKey {
        feature: "kraft.version".into(),
        max_version_level: 1,
        upgrade_type: 1,
        ..Default::default()
    };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..UpdateFeaturesRequest::default() };
    let quorum = QuorumFacts { node: BrokerId(1), voters: &[], kraft_version: 0, unnamed };
    let decision = update_features(&cluster.ctx(), &quorum, &request);
    (decision.answer.error_code, decision.answer.error_message.unwrap_or_default(), decision.records.len())
}

#[test]
fn kraft_version_upgrade_needs_all_voters_and_writes_no_metadata_record() {
    assert_eq!(upgrade_kraft_version(None), (0, String::new(), 0));
    let (code, text, _) = upgrade_kraft_version(Some("Voter 2 is not known."));
    assert_eq!(ErrorCode::from_code(code), ErrorCode::InvalidUpdateVersion);
    assert!(text.ends_with("Invalid update version 1 for feature kraft.version. Voter 2 is not known."), "{text}");
}

#[test]
fn downgrade_requires_a_downgrade_type() {
    let mut cluster = cluster();
    assert_eq!(
        expect_error(&mut cluster, (TRANSACTION, 1, UPGRADE)),
        "Invalid update version 1 for feature transaction.version. Can't downgrade the version of this feature without \
         setting the upgrade type to either safe or unsafe downgrade."
    );
    assert_eq!(send(&mut cluster, &[(TRANSACTION, 1, SAFE_DOWNGRADE)]).0, ErrorCode::None);
    assert_eq!(cluster.image.features().level(TRANSACTION), 1);
    assert_eq!(
        expect_error(&mut cluster, (TRANSACTION, 2, SAFE_DOWNGRADE)),
        "Invalid update version 2 for feature transaction.version. Can't downgrade to a newer version."
    );
    assert_eq!(send(&mut cluster, &[(TRANSACTION, 2, UPGRADE)]).0, ErrorCode::None);
    assert_eq!(cluster.image.features().level(TRANSACTION), 2);
    assert_eq!(send(&mut cluster, &[(TRANSACTION, 0, UNSAFE_DOWNGRADE)]).0, ErrorCode::None);
    assert_eq!(cluster.image.features().level(TRANSACTION), 0);
}

const TRANSACTION: &str = "transaction.version";

#[test]
fn invalid_update_and_validate_only_change_nothing() {
    let mut cluster = cluster();
    let both = [(TRANSACTION, 1, SAFE_DOWNGRADE), ("group.version", 9, UPGRADE)];
    assert_eq!(send(&mut cluster, &both).0, ErrorCode::InvalidUpdateVersion);
    assert_eq!(cluster.image.features().level(TRANSACTION), 2);
    assert_eq!(
        send_with(&mut cluster, &[1], &[(TRANSACTION, 1, SAFE_DOWNGRADE)], true),
        (ErrorCode::None, String::new())
    );
    assert_eq!(cluster.image.features().level(TRANSACTION), 2);
}

#[test]
fn version_0_uses_the_allow_downgrade_flag() {
    let mut cluster = cluster();
    let update = FeatureUpdateKey {
        feature: TRANSACTION.into(),
        max_version_level: 1,
        allow_downgrade: true,
        ..FeatureUpdateKey::default()
    };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..UpdateFeaturesRequest::default() };
    let quorum = QuorumFacts { node: BrokerId(1), voters: &[], kraft_version: 1, unnamed: None };
    let decision = update_features(&cluster.ctx(), &quorum, &request);
    assert_eq!((decision.answer.error_code, decision.answer.results.len()), (0, 1));
    cluster.apply(&decision.records);
    assert_eq!(cluster.image.features().level(TRANSACTION), 1);
}

#[test]
fn every_node_must_support_the_level() {
    let mut cluster = cluster();
    assert_eq!(
        expect_error(&mut cluster, ("no.such.version", 1, UPGRADE)),
        "Invalid update version 1 for feature no.such.version. Local controller 1 does not support this feature."
    );
    assert_eq!(
        expect_error(&mut cluster, ("group.version", 9, UPGRADE)),
        "Invalid update version 9 for feature group.version. Local controller 1 only supports versions 0-1"
    );
    cluster.apply(&[MetadataRecord::RegisterBrokerRecord(RegisterBrokerRecord {
        broker_id: 2,
        broker_epoch: 9,
        features: vec![BrokerFeature { name: TRANSACTION.into(), min_supported_version: 2, max_supported_version: 2 }],
        ..RegisterBrokerRecord::default()
    })]);
    assert_eq!(
        expect_error(&mut cluster, (TRANSACTION, 1, SAFE_DOWNGRADE)),
        "Invalid update version 1 for feature transaction.version. Broker 2 only supports versions 2"
    );
    assert!(
        expect_error(&mut cluster, (TRANSACTION, -1, SAFE_DOWNGRADE))
            .ends_with("A feature version cannot be less than 0.")
    );
    assert!(expect_error(&mut cluster, (TRANSACTION, 1, 0)).ends_with("does not support the given upgrade type."));
}

#[test]
fn other_controllers_must_be_registered_and_support_the_level() {
    let mut cluster = cluster();
    let (code, text) = send_with(&mut cluster, &[1, 2], &[(TRANSACTION, 1, SAFE_DOWNGRADE)], false);
    assert_eq!(code, ErrorCode::InvalidUpdateVersion);
    assert!(text.ends_with("controller 2 has not registered, and may not support this feature"), "{text}");
    let register = |max| {
        MetadataRecord::RegisterControllerRecord(RegisterControllerRecord {
            controller_id: 2,
            features: vec![ControllerFeature {
                name: TRANSACTION.into(),
                min_supported_version: 0,
                max_supported_version: max,
            }],
            ..RegisterControllerRecord::default()
        })
    };
    cluster.apply(&[register(0)]);
    let (_, text) = send_with(&mut cluster, &[1, 2], &[(TRANSACTION, 1, SAFE_DOWNGRADE)], false);
    assert!(text.ends_with("Controller 2 does not support this feature."), "{text}");
    cluster.apply(&[register(2)]);
    assert_eq!(send_with(&mut cluster, &[1, 2], &[(TRANSACTION, 1, SAFE_DOWNGRADE)], false).0, ErrorCode::None);
}

#[test]
fn metadata_version_downgrades_only_if_lossless() {
    let mut cluster = cluster();
    assert_eq!(
        expect_error(&mut cluster, (METADATA_VERSION_FEATURE, 32, SAFE_DOWNGRADE)),
        "Unsupported metadata.version downgrade from 33 to 32. Refusing to perform the requested downgrade because it \
         might delete metadata information."
    );
    assert!(
        expect_error(&mut cluster, (METADATA_VERSION_FEATURE, 32, UNSAFE_DOWNGRADE))
            .ends_with("Unsafe metadata downgrade is not supported in this version.")
    );
    cluster.apply(&[MetadataRecord::FeatureLevelRecord(FeatureLevelRecord {
        name: METADATA_VERSION_FEATURE.into(),
        feature_level: 29,
    })]);
    assert_eq!(send(&mut cluster, &[(METADATA_VERSION_FEATURE, 24, SAFE_DOWNGRADE)]).0, ErrorCode::None);
    expect_error(&mut cluster, (METADATA_VERSION_FEATURE, 22, SAFE_DOWNGRADE));
    assert_eq!(send(&mut cluster, &[(METADATA_VERSION_FEATURE, 33, UPGRADE)]).0, ErrorCode::None);
    assert_eq!(cluster.image.features().metadata_version(), 33);
}

#[test]
fn enforces_feature_dependencies() {
    let mut cluster = cluster();
    for (name, feature_level) in [(METADATA_VERSION_FEATURE, 22), (ELR_FEATURE, 0)] {
        cluster.apply(&[MetadataRecord::FeatureLevelRecord(FeatureLevelRecord { name: name.into(), feature_level })]);
    }
    assert_eq!(
        expect_error(&mut cluster, (ELR_FEATURE, 1, UPGRADE)),
        "Invalid update version 1 for feature eligible.leader.replicas.version. eligible.leader.replicas.version could \
         not be set to 1 because it depends on metadata.version level 23"
    );
    let both = [(ELR_FEATURE, 1, UPGRADE), (METADATA_VERSION_FEATURE, 23, UPGRADE)];
    assert_eq!(send(&mut cluster, &both).0, ErrorCode::None, "both can be upgraded in one request");
}

#[test]
fn enabling_elr_sets_cluster_level_min_isr() {
    let mut cluster = cluster();
    cluster.apply(&[
        MetadataRecord::FeatureLevelRecord(FeatureLevelRecord { name: ELR_FEATURE.into(), feature_level: 0 }),
        MetadataRecord::ConfigRecord(ConfigRecord {
            resource_type: ConfigKind::Broker.code(),
            resource_name: "1".into(),
            name: MIN_ISR.into(),
            value: Some("3".into()),
        }),
    ]);
    assert_eq!(send(&mut cluster, &[(ELR_FEATURE, 1, UPGRADE)]).0, ErrorCode::None);
    let all = cluster.image.config(&ConfigResource::all_brokers()).unwrap();
    assert_eq!(all.get(MIN_ISR).map(String::as_str), Some("1"));
    assert!(cluster.image.config(&ConfigResource::broker(BrokerId(1))).is_none());
}

#[test]
fn kraft_version_is_not_stored_as_a_feature_record() {
    let mut cluster = cluster();
    assert_eq!(send(&mut cluster, &[(KRAFT_FEATURE, 1, UPGRADE)]).0, ErrorCode::None);
    assert_eq!(cluster.image.features().level(KRAFT_FEATURE), 0, "the level is stored in control records");
    assert!(
        expect_error(&mut cluster, (KRAFT_FEATURE, 0, SAFE_DOWNGRADE))
            .ends_with("Can't downgrade the version of this feature.")
    );
}
