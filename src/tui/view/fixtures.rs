//! Test data that is fetched only on demand: detail views, a drain, the quorum and open transactions.

use logbus_model::ErrorCode;
use logbus_model::Uuid;
use logbus_ops::log_dirs::LogDirDescription;
use logbus_ops::quorum::{Quorum, QuorumNode, Replica};
use logbus_ops::reassign::progress::{PartitionProgress, Progress};
use logbus_ops::transactions::Described;
use logbus_watch::details::{DetailsResponse, ReadRecord, Setting};
use logbus_watch::parts::{Part, PartData};

use super::super::model::Model;
use super::super::update::{Event, Key, update};
use super::tests::press;

/// Returns the detail views with their data, each labelled with the keys that open it.
pub(super) fn detail_views(watched: &Model) -> Vec<(&'static str, Model)> {
    let set = |(name, value, place): (&str, &str, &'static str)| Setting {
        name: name.to_owned(),
        value: (!value.is_empty()).then(|| value.to_owned()),
        place,
    };
    let dir = |path: &str, free: i64, error| LogDirDescription {
        path: path.to_owned(),
        error,
        total_bytes: Some(200_000_000_000),
        usable_bytes: Some(free),
        replicas: Vec::new(),
    };
    let dirs = vec![
        dir("/var/lib/kafka/a", 78_000_000_000, ErrorCode::None),
        dir("/var/lib/kafka/b", 4_000_000_000, ErrorCode::None),
        dir("/var/lib/kafka/c", 0, ErrorCode::KafkaStorageError),
    ];
    let of_broker = [
        ("advertised.listeners", "PLAINTEXT://kafka-2.example:9092", "file"),
        ("log.dirs", "/var/lib/kafka/a,/var/lib/kafka/b,/var/lib/kafka/c", "file"),
        ("log.retention.hours", "72", "all brokers"),
        ("ssl.keystore.password", "", "file"),
    ];
    let of_topic = [("cleanup.policy", "delete", "topic"), ("min.insync.replicas", "2", "topic")];
    let record = |n: i64| ReadRecord {
        partition: 0,
        offset: 10_616_600 + n,
        time: 1_763_777_640_000 + n * 100,
        key: Some(format!("user-{}", n % 7)),
        value: (n != 2).then(|| format!("{{\"page\":\"/checkout\",\"user\":{},\"ms\":{}}}", n % 7, 40 + n)),
        value_bytes: if n == 2 { 0 } else { 37 },
        headers: vec![("trace-id".to_owned(), format!("4bf92f3577b34da6a3ce929d0e0e47{n:02}"))],
    };
    let respond = |keys: &[Key], response: DetailsResponse| {
        let model = press(watched.clone(), keys);
        let request = model.details.as_ref().map(|details| details.request.clone()).unwrap();
        update(model, Event::DetailsLoaded(request, Ok(response)))
    };
    let down = Key::Char('j');
    let records = || DetailsResponse::Records((0..20).map(record).collect(), None);
    let messages = [Key::Char('2'), Key::Enter, Key::Char('m')];
    let all_configs = [("cleanup.policy", "delete", "default"), ("retention.ms", "86400000", "topic")].map(set);
    let configs = press(watched.clone(), &[Key::Char('2'), Key::Char('e')]);
    let configs = update(configs, Event::ConfigsLoaded("clicks".to_owned(), Ok(all_configs.to_vec())));
    vec![
        (
            "keys: 5 j Enter",
            respond(
                &[Key::Char('5'), down, Key::Enter],
                DetailsResponse::Broker(Ok(dirs), Ok(of_broker.map(set).to_vec())),
            ),
        ),
        ("keys: 2 Enter", respond(&messages[..2], DetailsResponse::Topic(of_topic.map(set).to_vec()))),
        ("keys: 2 e", configs.clone()),
        ("keys: 2 e Enter", press(configs, &[Key::Enter])),
        ("keys: 2 Enter m", respond(&messages, records())),
        ("keys: 2 Enter m Enter", press(respond(&messages, records()), &[Key::Enter])),
    ]
}

/// Returns the on-demand responses at `now`, `seconds` after the reassignments started.
pub(super) fn on_demand(now: i64, seconds: u64) -> [(Part, PartData); 3] {
    let moving = |partition: i32, done: u64| PartitionProgress {
        topic: "clicks".to_owned(),
        partition,
        replicas: vec![1, 2, 3],
        adding: vec![2],
        removing: vec![3],
        done_bytes: done * seconds,
        total_bytes: 6_700_000_000,
    };
    let replica = |id: i32, behind: i64, silent: i64| Replica {
        id,
        directory_id: Uuid::ZERO,
        log_end_offset: 1_204_411 - behind,
        last_fetch: Some(now - silent),
        last_caught_up: Some(now - silent),
    };
    let transaction = |id: &str, open_for: i64, partitions: &[i32]| Described {
        transactional_id: id.to_owned(),
        coordinator: 2,
        producer_id: 4_012,
        producer_epoch: 3,
        state: "Ongoing".to_owned(),
        timeout_ms: 60_000,
        started_ms: Some(now - open_for),
        partitions: partitions.iter().map(|p| ("orders".to_owned(), *p)).collect(),
    };
    let node = |id: i32| QuorumNode { id, endpoints: vec![format!("CONTROLLER://kafka-{id}.example:9093")] };
    let quorum = Quorum {
        cluster_id: "prod-eu-qP3vWm8lR6eYwA".to_owned(),
        leader_id: 2,
        leader_epoch: 14,
        high_watermark: 1_204_411,
        voters: vec![replica(1, 0, 300), replica(2, 0, 0), replica(3, 812, 59_000)],
        observers: vec![replica(4, 1, 400)],
        nodes: [1, 2, 3].map(node).to_vec(),
    };
    let open =
        vec![transaction("billing-7", 1_200, &[0, 4]), transaction("exactly-once-export-eu-west-1", 90_000, &[3])];
    [
        (Part::Moves, PartData::Moves(Progress { partitions: vec![moving(0, 48_000_000), moving(3, 0)] })),
        (Part::Quorum, PartData::Quorum(quorum)),
        (Part::Transactions, PartData::Transactions(open)),
    ]
}
