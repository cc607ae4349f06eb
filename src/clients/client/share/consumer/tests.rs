use super::*;
use crate::{ClientConfig, Properties, scripted};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::share_fetch::{AcquiredRecords, ShareFetchableTopicResponse};
use logbus_wire::messages::share_group_heartbeat::ShareGroupHeartbeatResponse;

const T: Uuid = Uuid(7);

fn consumer(implicit: bool) -> ShareConsumer {
    let mut properties = Properties::default();
    properties.set("group.id", "g");
    properties.set("share.acknowledgement.mode", if implicit { "implicit" } else { "explicit" });
    let config = ShareConfig::from_properties(&properties).unwrap();
    let cluster = Cluster::new(ClientConfig::new(vec!["127.0.0.1:1".into()]));
    let mut consumer = ShareConsumer::subscribe(cluster, config, vec!["t".into()]);
    consumer.names.insert(T, "t".into());
    consumer
}

/// Returns a response with records at offsets 0 and 1, and a gap at 2.
fn fetch_response() -> ShareFetchResponse {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    for _ in 0..2 {
        builder.append(&RecordToWrite { value: Some(b"v"), ..Default::default() });
    }
    let p = PartitionData {
        records: builder.build().unwrap().into(),
        acquired_records: vec![AcquiredRecords { first_offset: 0, last_offset: 2, delivery_count: 1 }],
        ..PartitionData::default()
    };
    let topic = ShareFetchableTopicResponse { topic_id: T, partitions: vec![p] };
    ShareFetchResponse { responses: vec![topic], ..Default::default() }
}

#[test]
fn implicit_mode_accepts_remaining_records_and_acknowledges_gaps() {
    let mut consumer = consumer(true);
    consumer.handle_fetch_response((1, BTreeMap::new(), Ok(fetch_response()))).unwrap();
    assert_eq!(consumer.take_ready().unwrap().len(), 1);
    assert!(consumer.acknowledge("t", 0, 1, Acknowledge::Reject));
    assert!(!consumer.acknowledge("t", 0, 1, Acknowledge::Accept), "the record is already acknowledged");
    consumer.accept_implicitly();
    let verdicts = &consumer.sessions[&1].pending_acks[&(T, 0)];
    let expected = [(0, Acknowledge::Accept), (1, Acknowledge::Reject), (2, Acknowledge::Gap)];
    assert_eq!(*verdicts, Acknowledgements::from(expected));
}

#[test]
fn explicit_mode_accepts_nothing_automatically() {
    let mut consumer = consumer(false);
    consumer.handle_fetch_response((1, BTreeMap::new(), Ok(fetch_response()))).unwrap();
    consumer.take_ready().unwrap();
    consumer.accept_implicitly();
    assert_eq!(consumer.sessions[&1].pending_acks[&(T, 0)], Acknowledgements::from([(2, Acknowledge::Gap)]));
}

#[test]
fn a_lost_session_fails_its_acknowledgements() {
    let mut consumer = consumer(true);
    let acknowledgements = BTreeMap::from([((T, 0), Acknowledgements::from([(4, Acknowledge::Accept)]))]);
    let lost = ShareFetchResponse { error_code: ErrorCode::ShareSessionNotFound.code(), ..Default::default() };
    consumer.handle_fetch_response((1, acknowledgements, Ok(lost))).unwrap();
    let acknowledgements = consumer.take_acknowledged();
    assert_eq!((acknowledgements[0].topic.as_str(), acknowledgements[0].offsets.as_slice()), ("t", &[4][..]));
    assert_eq!(acknowledgements[0].error.as_ref().unwrap().0, ErrorCode::ShareSessionNotFound);
}

#[tokio::test]
async fn a_member_survives_coordinator_loss() {
    let mut heartbeats = 0;
    let cluster = scripted::cluster(move |requested| {
        (requested.key == ApiKey::ShareGroupHeartbeat).then(|| heartbeats += 1)?;
        let refused = ErrorCode::GroupAuthorizationFailed.code();
        match heartbeats {
            1 => requested.answer(&ShareGroupHeartbeatResponse { member_epoch: 1, ..Default::default() }),
            2..20 => None,
            _ => requested.answer(&ShareGroupHeartbeatResponse { error_code: refused, ..Default::default() }),
        }
    });
    let mut consumer = ShareConsumer::subscribe(cluster.await, consumer(true).config, vec!["t".into()]);
    let ended = loop {
        if let Err(error) = consumer.poll(Duration::from_millis(1)).await {
            break error;
        }
    };
    assert_eq!(ended.code(), Some(ErrorCode::GroupAuthorizationFailed), "{ended}");
}
