//! Tests that recordings replay correctly, including damaged ones.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::*;
use crate::ClusterSnapshot;
use crate::parts::{Brokers, ByPartition, Groups, Node, PartData, Poll};
use crate::rows;
use crate::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, TopicSample};
use logbus_lag::Policy;

const START: i64 = 1_763_777_347_000;

/// A simulated cluster. Each topic has ten partitions.
struct TestCluster {
    topics: usize,
    groups: usize,
}

const SMALL: TestCluster = TestCluster { topics: 3, groups: 2 };

impl TestCluster {
    fn topic(&self, i: usize, is_out: bool) -> TopicSample {
        let isr = if is_out { vec![1, 2] } else { vec![1, 2, 3] };
        let partition = |index| PartitionSample {
            index,
            leader: Some(1),
            replicas: vec![1, 2, 3],
            isr: isr.clone(),
            ..Default::default()
        };
        TopicSample {
            name: format!("topic-{i:04}"),
            partitions: (0..10).map(partition).collect(),
            ..Default::default()
        }
    }

    fn end(t: i64, topic: usize, partition: i32) -> i64 {
        1_000_000 + t * (100 + topic as i64 % 7 + i64::from(partition) * 13 + t % 5)
    }

    fn ends(&self, t: i64) -> ByPartition<i64> {
        let of = |i: usize| (0..10).map(|p| (p, TestCluster::end(t, i, p))).collect();
        (0..self.topics).map(|i| (format!("topic-{i:04}"), of(i))).collect()
    }

    fn group(&self, t: i64, i: usize) -> GroupSample {
        let topics = (0..self.topics).skip(i % self.topics).step_by(self.groups.max(1)).take(2);
        let offset = |topic: usize, partition: i32| {
            let (end, committed) =
                (TestCluster::end(t, topic, partition), TestCluster::end(t - t % 5, topic, partition) - 40);
            GroupOffset {
                topic: format!("topic-{topic:04}"),
                partition,
                committed: Some(committed),
                start: Some(0),
                end: Some(end),
                lag: Some((end - committed) as u64),
                client_id: Some(format!("worker-{partition}")),
                ..Default::default()
            }
        };
        let offsets = topics.flat_map(|topic| (0..10).map(move |p| offset(topic, p))).collect();
        GroupSample { id: format!("group-{i:04}"), state: "Stable".into(), members: 3, offsets, ..Default::default() }
    }

    /// Returns the poll results at second `t`. From second 100 to 160, broker 3 is fenced and group polls fail.
    fn at(&self, t: i64) -> Vec<Poll> {
        let at = START + t * 1000;
        let is_out = (100..160).contains(&t);
        let standing = |id| if is_out && id == 3 { BrokerStatus::Fenced } else { BrokerStatus::Serves };
        let node = |id| Node { id, standing: standing(id), why: "no heartbeat".into(), ..Node::default() };
        let brokers = Brokers { controller: Some(1), nodes: [1, 2, 3].map(node).to_vec(), ..Brokers::default() };
        let topics = (0..self.topics).map(|i| self.topic(i, is_out)).collect();
        let groups = Groups { groups: (0..self.groups).map(|i| self.group(t, i)).collect(), ..Groups::default() };
        let groups = if is_out { Err("no answer within 30s".to_owned()) } else { Ok(PartData::Groups(groups)) };
        let polled = |part, response| Poll::new(part, at, at, response);
        vec![
            polled(Part::Brokers, Ok(PartData::Brokers(brokers))),
            polled(Part::Partitions, Ok(PartData::Partitions(topics))),
            polled(Part::Ends, Ok(PartData::Ends(self.ends(t)))),
            polled(Part::Groups, groups),
            polled(Part::Settings, Ok(PartData::Settings(HashMap::from([("topic-0000".to_owned(), 2)])))),
        ]
    }
}

/// Returns the bytes of a recording, and the cluster state at the end of each second.
fn recorded(cluster: &TestCluster, seconds: i64) -> (Vec<u8>, Vec<ClusterSnapshot>) {
    let mut recorder = Recorder::new(Duration::from_secs(1)).unwrap();
    let mut bytes = Vec::new();
    let mut snapshot = ClusterSnapshot::default();
    let mut seen = Vec::new();
    for t in 0..seconds {
        for polled in cluster.at(t) {
            bytes.extend(recorder.record_poll(polled.clone()).unwrap());
            snapshot.apply(polled);
        }
        seen.push(snapshot.clone());
    }
    bytes.extend(recorder.finish().unwrap());
    (bytes, seen)
}

struct File {
    _directory: tempfile::TempDir,
    path: PathBuf,
}

fn file(bytes: &[u8]) -> File {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("incident");
    std::fs::write(&path, bytes).unwrap();
    File { _directory: directory, path }
}

fn opened(bytes: &[u8]) -> Result<Recording, RecordingError> {
    Recording::open(&file(bytes).path)
}

fn assert_same(shown: &ClusterSnapshot, seen: &ClusterSnapshot, t: i64) {
    assert_eq!(shown.snapshot, seen.snapshot, "second {t}");
    assert_eq!((&shown.seen, &shown.incidents), (&seen.seen, &seen.incidents), "second {t}");
    assert_eq!((shown.now, shown.interval), (seen.now, seen.interval), "second {t}");
    let verdicts =
        |snapshot| rows::groups(snapshot).into_iter().map(|g| (g.id, g.rate_out, g.verdict.text)).collect::<Vec<_>>();
    assert_eq!(verdicts(shown), verdicts(seen), "second {t}");
    let rates = |snapshot| rows::topics(snapshot).into_iter().map(|t| (t.name, t.rate_in)).collect::<Vec<_>>();
    assert_eq!(rates(shown), rates(seen), "second {t}");
}

#[test]
fn replays_forward_backward_and_after_a_jump() {
    let (bytes, seen) = recorded(&SMALL, 700);
    let recording = opened(&bytes).unwrap();
    assert!(recording.chapters.len() > 3 && recording.damage.is_empty(), "{:?}", recording.damage);
    assert_eq!(recording.span(), (START, START + 699_000));
    assert_eq!(recording.events, [START + 100_000, START + 160_000]);
    let mut player = Player::new(recording);
    let mut snapshot = ClusterSnapshot::default();
    let forward = (0..700).step_by(7);
    for t in forward.chain([650, 649, 99, 100, 101, 0, 699, 420]) {
        player.seek(&mut snapshot, START + t * 1000).unwrap();
        assert_same(&snapshot, &seen[t as usize], t);
    }
}

#[test]
fn every_chapter_replays_with_the_limits_of_the_live_session() {
    let configs = HashMap::from([
        (Policy::MAX_TIME_CONFIG, "10s,group-0001=1h"),
        (Policy::SERVICES_CONFIG, "billing"),
        (Policy::JOBS_CONFIG, "group-0000"),
        (Policy::IGNORE_CONFIG, "test-*"),
    ]);
    let policy = Policy::read(|key| configs.get(key).copied()).unwrap();
    let mut recorder = Recorder::new(Duration::from_secs(1)).unwrap().with_lag_policy(policy.clone());
    let polls = (0..700).flat_map(|t| SMALL.at(t));
    let mut bytes: Vec<u8> = polls.flat_map(|polled| recorder.record_poll(polled).unwrap()).collect();
    bytes.extend(recorder.finish().unwrap());
    let mut player = Player::new(opened(&bytes).unwrap());
    let mut snapshot = ClusterSnapshot::default();
    for t in [699, 0, 300] {
        player.seek(&mut snapshot, START + t * 1000).unwrap();
        assert_eq!(snapshot.lag_policy(), &policy, "second {t}");
    }
}

#[test]
fn replays_the_intact_part_of_a_truncated_file() {
    let (bytes, seen) = recorded(&SMALL, 200);
    for share in [3, 6, 9] {
        let recording = opened(&bytes[..bytes.len() * share / 10]).unwrap();
        let (_, until) = recording.span();
        assert!(until > START && until < START + 199_000);
        assert_eq!(recording.damage.len(), 1, "{:?}", recording.damage);
        assert!(recording.damage[0].contains("is truncated or damaged after 2025-11-22 02:"), "{:?}", recording.damage);
        let mut player = Player::new(recording);
        let mut snapshot = ClusterSnapshot::default();
        // The last second may be incomplete.
        let t = (until - START) / 1000 - 1;
        player.seek(&mut snapshot, START + t * 1000).unwrap();
        assert_same(&snapshot, &seen[t as usize], t);
    }
}

#[test]
fn damage_in_the_middle_loses_only_one_chapter() {
    let (mut bytes, seen) = recorded(&SMALL, 400);
    let middle = bytes.len() / 2;
    bytes[middle..middle + 40].fill(0x55);
    let recording = opened(&bytes).unwrap();
    assert_eq!((recording.span().1, recording.damage.len()), (START + 399_000, 1), "{:?}", recording.damage);
    let mut player = Player::new(recording);
    let mut snapshot = ClusterSnapshot::default();
    player.seek(&mut snapshot, START + 399_000).unwrap();
    assert_eq!(snapshot.snapshot, seen[399].snapshot);
}

#[test]
fn reads_uncompressed_json_lines() {
    let (bytes, seen) = recorded(&SMALL, 90);
    let text = zstd::decode_all(&bytes[..]).unwrap();
    for line in text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        serde_json::from_slice::<serde_json::Value>(line).unwrap();
    }
    let mut player = Player::new(opened(&text).unwrap());
    let mut snapshot = ClusterSnapshot::default();
    player.seek(&mut snapshot, START + 89_000).unwrap();
    assert_same(&snapshot, &seen[89], 89);
}

#[test]
fn rejects_other_files_and_newer_versions() {
    for bytes in [&b""[..], b"{}\n", b"\x28\xb5\x2f\xfdnonsense", b"hello"] {
        let refused = opened(bytes).unwrap_err().to_string();
        assert!(refused.contains("incident is not a top recording"), "{refused}");
    }
    let later = br#"{"recording":"logbus top","version":99,"at":1,"interval_ms":1000}"#;
    let refused = opened(&[later, &b"\n"[..]].concat()).unwrap_err().to_string();
    assert!(refused.contains("has format version 99, but this logbus supports up to 2"), "{refused}");
}

/// `UPDATE_GOLDEN=1` creates the file if it is missing. An existing file was released and is never rewritten.
#[test]
fn reads_the_stored_recording_of_every_version() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/recordings");
    let (bytes, seen) = recorded(&TestCluster { topics: 1, groups: 1 }, 110);

    for version in 1..=super::VERSION {
        let path = fixtures.join(format!("version-{version}.jsonl.zst"));
        if std::env::var_os("UPDATE_GOLDEN").is_some() && !path.exists() {
            std::fs::write(&path, &bytes).unwrap();
        }

        let mut player = Player::new(Recording::open(&path).unwrap());
        let mut snapshot = ClusterSnapshot::default();
        for t in [60, 105] {
            player.seek(&mut snapshot, START + t * 1000).unwrap();
            assert_same(&snapshot, &seen[t as usize], t);
        }
    }
}

#[test]
fn only_version_1_takes_the_cause_of_an_outage_from_its_text() {
    use crate::samples::OutageCause::{NotRegistered, StillListed, UnreachableFromHere, ZookeeperDown};

    let lines = r#"{"at":1,"change":{"brokers":{"1":{"id":1,"out":{"why":"refused; the cluster is up, but this address does not work from this machine"}}}}}
{"at":2,"change":{"brokers":{"1":{"out":{"why":"refused; the cluster still lists it as live"}}}}}
{"at":3,"change":{"brokers":{"1":{"out":{"at":3}}},"leaderless":{"why":"ZooKeeper does not respond to the brokers"}}}
{"at":4,"change":{"brokers":{"1":{"out":{"why":"refused"}}},"leaderless":null}}
{"at":5,"change":{"brokers":{"1":{"out":{"why":"not listed"}}}}}
"#;
    let causes = |version: u32| {
        let header = format!(r#"{{"recording":"logbus top","version":{version},"at":1,"interval_ms":1000}}"#);
        let mut player = Player::new(opened(format!("{header}\n{lines}").as_bytes()).unwrap());
        let mut shown = ClusterSnapshot::default();
        [1, 2, 3, 4, 5].map(|at| {
            player.seek(&mut shown, at).unwrap();
            let outages = [&shown.snapshot.brokers[0].out, &shown.snapshot.leaderless];
            outages.map(|outage| outage.as_ref().and_then(|since| since.cause))
        })
    };

    let migrated = [
        [Some(UnreachableFromHere), None],
        [Some(StillListed), None],
        [Some(StillListed), Some(ZookeeperDown)],
        [None, None],
        [Some(NotRegistered), None],
    ];
    assert_eq!(causes(1), migrated);
    assert_eq!(causes(2), [[None, None]; 5]);
}

#[test]
fn records_offsets_only_as_often_as_the_budget_allows() {
    let cluster = TestCluster { topics: 40, groups: 20 };
    let mut recorder = Recorder::new(Duration::from_secs(1)).unwrap();
    let polls = |recorder: &mut Recorder, t: i64| -> usize {
        cluster.at(t).into_iter().map(|polled| recorder.record_poll(polled).unwrap().len()).sum()
    };
    polls(&mut recorder, 0);
    // The first poll is always written in full. Later ones omit offsets while the budget is exhausted.
    polls(&mut recorder, 0);
    recorder.spend_all();
    polls(&mut recorder, 1);
    let without = polls(&mut recorder, 2);
    // The last lines are flushed only by the next poll.
    let later = polls(&mut recorder, 200) + polls(&mut recorder, 201);
    assert!(without * 5 < later, "{without} bytes without offsets, {later} with them");
}
