use std::collections::{BTreeSet, HashMap};

use super::*;
use crate::clusters::probe::Probe;
use logbus_connect::{Connector, State, Task};
use logbus_watch::ClusterSnapshot;
use logbus_watch::parts::{Brokers, Groups, Node, PartData, Poll};
use logbus_watch::samples::{BrokerStatus, Since};

fn apply(cluster: &mut ClusterSnapshot, part: Part, answer: Result<PartData, String>) {
    cluster.apply(Poll::new(part, cluster.now + 1, cluster.now + 2, answer));
}

fn brokers(second: BrokerStatus, leaderless: Option<&str>) -> Result<PartData, String> {
    let nodes = vec![Node { id: 1, ..Node::default() }, Node { id: 2, standing: second, ..Node::default() }];
    Ok(PartData::Brokers(Brokers { nodes, leaderless: leaderless.map(str::to_owned), ..Brokers::default() }))
}

fn topics(names: impl Iterator<Item = String>) -> Result<PartData, String> {
    let partition = PartitionSample { leader: Some(1), replicas: vec![1, 2], isr: vec![1, 2], ..Default::default() };
    let topic = |name| TopicSample { name, partitions: vec![partition.clone()], ..TopicSample::default() };
    Ok(PartData::Partitions(names.map(topic).collect()))
}

fn group(id: &str, lags: &[Option<u64>]) -> GroupSample {
    let offset = |(partition, lag): (i32, &Option<u64>)| GroupOffset {
        topic: "t".into(),
        partition,
        committed: Some(1),
        lag: *lag,
        untold: lag.is_none().then(|| "no leader".to_owned()),
        ..GroupOffset::default()
    };
    GroupSample { id: id.into(), offsets: (0..).zip(lags).map(offset).collect(), ..GroupSample::default() }
}

fn healthy() -> ClusterSnapshot {
    let mut cluster = ClusterSnapshot::default();
    apply(&mut cluster, Part::Brokers, brokers(BrokerStatus::Serves, None));
    apply(&mut cluster, Part::Partitions, topics(["t".to_owned()].into_iter()));
    apply(&mut cluster, Part::Ends, Ok(PartData::Ends(HashMap::from([("t".to_owned(), [(0, 9)].into())]))));
    let unreachable = GroupSample { untold: Some(Since::default()), ..group("unreachable", &[Some(1)]) };
    let groups = vec![group("complete", &[Some(3), Some(4)]), group("partial", &[Some(3), None]), unreachable];
    apply(&mut cluster, Part::Groups, Ok(PartData::Groups(Groups { groups, ..Groups::default() })));
    cluster
}

/// Renders one chunk of a family, and returns it with the place to resume.
fn chunk(cluster: &ClusterSnapshot, family: &Family, after: Option<&str>) -> (String, Option<String>) {
    let mut text = String::new();
    let mut samples = Samples { text: &mut text, name: family.metric.name, cluster: None };
    let next = family.source.render(&View::new(cluster, None, &Probe::default()), after, &mut samples);
    (text, next)
}

fn all_families() -> Vec<&'static Family> {
    families(&[KAFKA_EXPORTER.into(), KMINION.into()], true)
}

/// Returns the samples whose name ends in `suffix`, without the name.
fn samples(cluster: &ClusterSnapshot, suffix: &str) -> Vec<String> {
    let family = all_families().into_iter().find(|family| family.metric.name.ends_with(suffix)).unwrap();
    chunk(cluster, family, None).0.lines().map(|line| line[family.metric.name.len()..].trim().to_owned()).collect()
}

#[test]
fn a_lag_that_is_not_fully_known_is_counted_instead_of_reported() {
    assert_eq!(samples(&healthy(), "group_lag_records"), [r#"{group="complete",topic="t"} 7"#]);
    assert_eq!(samples(&healthy(), "group_lag_unknown"), ["2"]);
    assert_eq!(samples(&healthy(), "group_lag_seconds"), [""; 0]);
}

#[test]
fn a_cluster_that_fails_or_hangs_has_no_values_from_before() {
    let mut failed = healthy();
    let mut hung = healthy();
    apply(&mut failed, Part::Brokers, Err("connection refused".into()));
    hung.now += 60_000;
    let unreachable = r#"{id="cluster-unreachable",kind="cluster-unreachable",subject="",level="fail"} 1"#;
    assert_eq!(samples(&failed, "logbus_finding"), [unreachable]);
    assert_eq!(samples(&hung, "logbus_finding"), [""; 0]);
    for cluster in [failed, hung] {
        let is_present =
            |family: &&Family| family.metric.name != "logbus_finding" && !chunk(&cluster, family, None).0.is_empty();
        let present: Vec<&str> = all_families().into_iter().filter(is_present).map(|f| f.metric.name).collect();
        let expected = [
            "logbus_cluster_up",
            "logbus_cluster_data_age_seconds",
            "logbus_cluster_data_complete",
            "logbus_health_up",
            "logbus_health_level",
            "logbus_group_lag_unknown",
            "logbus_group_verdict",
            "kminion_exporter_up",
        ];
        assert_eq!(present, expected);
        assert_eq!(samples(&cluster, "cluster_up"), ["0"]);
        assert!(samples(&cluster, "verdict").iter().all(|line| line.contains(r#"verdict="unknown""#)));
    }
}

#[test]
fn without_a_controller_problems_are_reported_but_their_absence_is_not() {
    let mut cluster = healthy();
    assert_eq!(samples(&cluster, "offlinepartitionscount"), ["0"]);
    apply(&mut cluster, Part::Brokers, brokers(BrokerStatus::Silent, Some("no quorum")));
    assert_eq!(samples(&cluster, "activecontrollercount"), ["0"]);
    assert_eq!(samples(&cluster, "offlinepartitionscount"), [""; 0]);
    assert_eq!(samples(&cluster, "underreplicatedpartitions"), [r#"{broker="1"} 1"#]);
    assert_eq!(samples(&cluster, "underminisrpartitioncount"), [""; 0]);
}

#[test]
fn a_poll_between_two_chunks_neither_repeats_nor_skips_a_topic() {
    let family = all_families().into_iter().find(|family| family.metric.name == "kafka_topic_partitions").unwrap();
    let mut cluster = healthy();
    let mut lines = Vec::new();
    let mut after = None;
    let mut first = 500;
    loop {
        // Topics are created in front of the place to resume.
        first -= 10;
        apply(&mut cluster, Part::Partitions, topics((first..5_000).map(|n| format!("topic-{n:04}"))));
        let text;
        (text, after) = chunk(&cluster, family, after.as_deref());
        assert!(text.len() < CHUNK_BYTES + 100);
        lines.extend(text.lines().map(str::to_owned));
        if after.is_none() {
            break;
        }
    }
    assert!(first < 480, "there are several chunks");
    assert_eq!((lines.len(), BTreeSet::from_iter(&lines).len()), (4_510, 4_510));
}

#[test]
fn a_failed_task_is_reported_with_its_cause_until_connect_stops_responding() {
    let mut cluster = healthy();
    assert_eq!(samples(&cluster, "connect_up"), [""; 0]);
    let cause = Some("IOException: \"/out\" is full".to_owned());
    let tasks = vec![Task { state: State::Failed, cause: cause.clone(), ..Task::default() }];
    let sink = Connector { name: "files".into(), state: State::Running, cause, tasks, ..Connector::default() };
    cluster.take_connectors(None, Ok(vec![sink]), cluster.now);
    let task = r#"{connector="files",task="0",state="FAILED",cause="IOException: \"/out\" is full"} 1"#;
    assert_eq!(samples(&cluster, "task_state"), [task]);
    let check = r#"{check="failed connectors",level="fail",detail="task 0 of connector files failed: IOException"#;
    assert!(samples(&cluster, "check_info")[0].starts_with(check));

    cluster.take_connectors(None, Err("connection refused".into()), cluster.now);
    assert_eq!(samples(&cluster, "connect_up"), ["0"]);
    assert_eq!(samples(&cluster, "task_state"), [""; 0]);
    // The failure lasts until Connect shows that it is over, so an alert on these does not resolve.
    assert!(samples(&cluster, "check_level").contains(&r#"{check="failed connectors",level="fail"} 1"#.into()));
    assert!(samples(&cluster, "finding").iter().any(|sample| sample.contains("connector-failed:files")));
}
