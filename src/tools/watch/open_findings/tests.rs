use crate::ClusterSnapshot;
use crate::parts::{Brokers, Groups, Node, Part, PartData, Poll};
use crate::samples::{GroupOffset, GroupSample, PartitionSample, Since, TopicSample, Waiting};
use logbus_findings::{Finding, Kind};

const START: i64 = 1_790_000_000_000;

/// Returns a group with one member, whose next record is a day old unless it has read all 100.
fn group(committed: i64) -> GroupSample {
    let offset = GroupOffset {
        topic: "t".into(),
        committed: Some(committed),
        start: Some(0),
        end: Some(100),
        lag: Some(100u64.abs_diff(committed as u64)),
        member: Some(0),
        ..GroupOffset::default()
    };
    GroupSample { id: "g".into(), state: "Stable".into(), members: 1, offsets: vec![offset], ..GroupSample::default() }
}

/// Polls the groups every five seconds.
fn run(cluster: &mut ClusterSnapshot, seconds: i64, groups: &[GroupSample]) {
    for _ in 0..seconds / 5 {
        let at = cluster.now.max(START) + 5_000;
        let nodes = vec![Node { id: 1, ..Node::default() }];
        let partition = PartitionSample { leader: Some(1), replicas: vec![1], isr: vec![1], ..Default::default() };
        let topic = TopicSample { name: "t".into(), partitions: vec![partition], ..TopicSample::default() };
        let waiting = |group: &GroupSample| {
            let committed = group.offsets[0].committed.unwrap();
            let written = (committed < 100).then_some(START - 86_400_000);
            let waiting = Waiting { committed, written, looked: at, ..Waiting::default() };
            (group.id.clone(), [("t".to_owned(), [(0, waiting)].into())].into())
        };

        for (part, data) in [
            (Part::Brokers, PartData::Brokers(Brokers { nodes, ..Brokers::default() })),
            (Part::Partitions, PartData::Partitions(vec![topic])),
            (Part::Groups, PartData::Groups(Groups { groups: groups.to_vec(), ..Groups::default() })),
            (Part::Waiting, PartData::Waiting(groups.iter().map(waiting).collect())),
        ] {
            cluster.apply(Poll::new(part, at, at, Ok(data)));
        }
    }
}

fn stall(cluster: &ClusterSnapshot) -> Option<Finding> {
    cluster.evaluate().findings.into_iter().find(|finding| finding.id.kind == Kind::GroupStalled)
}

fn stalled() -> ClusterSnapshot {
    let mut cluster = ClusterSnapshot { interval: std::time::Duration::from_secs(5), ..ClusterSnapshot::default() };
    run(&mut cluster, 1_200, &[group(10)]);
    cluster
}

#[test]
fn a_finding_keeps_its_start_and_lasts_until_its_group_has_recovered() {
    let mut cluster = stalled();
    let first = stall(&cluster).unwrap();
    assert!(first.is_current);

    run(&mut cluster, 60, &[GroupSample { untold: Some(Since::default()), ..group(10) }]);
    let lasting = stall(&cluster).unwrap();
    assert_eq!((lasting.is_current, lasting.since), (false, first.since));

    run(&mut cluster, 60, &[group(10)]);
    assert_eq!(stall(&cluster).unwrap().since, first.since);

    run(&mut cluster, 10, &[group(100)]);
    assert_eq!(stall(&cluster), None);
}

#[test]
fn the_finding_of_a_deleted_group_ends() {
    let mut cluster = stalled();
    run(&mut cluster, 5, &[]);
    assert_eq!(stall(&cluster), None);
}

#[test]
fn a_restored_finding_lasts_until_a_poll_clears_it() {
    let before = stall(&stalled()).unwrap();
    let mut cluster = ClusterSnapshot::default();
    cluster.restore_findings(vec![before.clone()]);
    assert_eq!(stall(&cluster).unwrap().since, before.since);

    run(&mut cluster, 10, &[group(100)]);
    assert_eq!(stall(&cluster), None);
}

#[test]
fn a_new_view_has_the_start_of_a_finding() {
    let whole = stalled();
    let mut view = whole.clone();
    view.history.open = super::OpenFindings::default();
    view.inherit_starts(&whole);
    assert_eq!(stall(&view).unwrap().since, stall(&whole).unwrap().since);
}
