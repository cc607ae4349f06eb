use super::*;
use crate::controller::testing::Cluster;
use crate::controller::{balance_leaders, fence_broker};
use crate::metadata::image_records;
use logbus_model::{Offset, Uuid};
use logbus_wire::messages::replica_log_info::{Delay, DirDelay, PeerDelay};
use logbus_wire::records::metadata::{ConfigRecord, PartitionChangeRecord};

/// A cluster whose brokers report what `faults` says, once per second.
struct World {
    cluster: Cluster,
    manager: DemotionManager,
    now: TimestampMs,
    faults: BTreeMap<i32, Faults>,
}

#[derive(Clone, Copy, Default)]
struct Faults {
    disk_ms: i32,
    link_ms: i32,
    is_hung: bool,
    bytes_per_second: i64,
}

const SLOW_DISK: Faults = Faults { disk_ms: 2_000, link_ms: 0, is_hung: false, bytes_per_second: 0 };
const BAD_LINK: Faults = Faults { disk_ms: 0, link_ms: 400, ..SLOW_DISK };
const HUNG_DISK: Faults = Faults { disk_ms: 60_000, is_hung: true, ..SLOW_DISK };
const SECOND_DIR: Uuid = Uuid(900);

fn steady(ms: i32) -> Delay {
    Delay { lasting_ms: ms, longest_ms: ms }
}

impl World {
    fn new(brokers: i32) -> World {
        let mut cluster = Cluster::with_brokers(brokers);
        cluster.create("t", 6, brokers.min(3) as i16);

        let mut world =
            World { cluster, manager: DemotionManager::default(), now: TimestampMs(0), faults: BTreeMap::new() };
        world.run(1);
        world
    }

    fn with(mut self, faults: &[(i32, Faults)]) -> World {
        self.faults = faults.iter().copied().collect();
        self
    }

    fn change_registration(&mut self, id: i32, change: impl FnOnce(&mut BrokerRegistration)) {
        let mut broker = (**self.cluster.image.broker(BrokerId(id)).unwrap()).clone();
        change(&mut broker);
        self.cluster.apply(&[broker.to_record().into()]);
    }

    /// Returns the brokers that are demoted after this time.
    fn run(&mut self, seconds: i64) -> Vec<i32> {
        let brokers = Vec::from_iter(self.cluster.image.brokers().map(|broker| (broker.id, broker.epoch)));
        let faults = |id: BrokerId| self.faults.get(&id.get()).copied().unwrap_or_default();

        for _ in 0..seconds {
            self.now = self.now + 1_000;
            for &(id, epoch) in &brokers {
                let own = faults(id);
                let probe = |(peer, _): &(BrokerId, i64)| PeerDelay {
                    broker_id: peer.get(),
                    delay: steady(own.link_ms.max(faults(*peer).link_ms)),
                };
                let directory_id = Uuid(800 + id.get() as u128);
                let report = DelayReport {
                    bytes_per_second: own.bytes_per_second,
                    dirs: vec![DirDelay { directory_id, delay: steady(own.disk_ms), is_hung: own.is_hung }],
                    peers: brokers.iter().filter(|(peer, _)| *peer != id).map(probe).collect(),
                };
                self.cluster.sessions.touch(id, false, Offset(0), self.now);
                self.manager.report(id, epoch, Some(report));
            }
            let records = self.manager.review(&self.cluster.ctx(), &self.cluster.sessions, self.now).records;
            self.cluster.apply(&records);
        }
        self.cluster.image.brokers().filter(|broker| broker.demotion.is_some()).map(|broker| broker.id.get()).collect()
    }

    fn led_by(&self, id: i32) -> Vec<i32> {
        let topic = self.cluster.image.topic("t").unwrap();
        topic.iter().filter(|(_, partition)| partition.leader == BrokerId(id)).map(|(index, _)| index).collect()
    }

    fn change_partition(&mut self, partition_id: i32, change: PartitionChangeRecord) {
        let topic_id = self.cluster.image.topic("t").unwrap().id;
        self.cluster.apply(&[PartitionChangeRecord { topic_id, partition_id, ..change }.into()]);
    }

    fn switch_off(&mut self) {
        let resource_type = ConfigKind::Broker.code();
        let value = Some("false".to_owned());
        self.cluster
            .apply(&[ConfigRecord { resource_type, resource_name: String::new(), name: ENABLE.into(), value }.into()]);
    }
}

#[test]
fn a_broker_with_a_slow_disk_or_a_bad_link_hands_over_its_leaderships() {
    for (faults, cause) in [(SLOW_DISK, DemotionCause::SlowDisk), (BAD_LINK, DemotionCause::Unresponsive)] {
        let mut world = World::new(3).with(&[(2, faults)]);
        assert_eq!(world.led_by(2).len(), 2);

        assert_eq!(world.run(1), [2]);
        assert_eq!(world.cluster.image.broker(BrokerId(2)).unwrap().demotion.as_ref().unwrap().cause, cause);
        assert_eq!(world.led_by(2), [0; 0]);
        assert_eq!(balance_leaders(&world.cluster.ctx()).records, []);
    }
}

#[test]
fn no_broker_is_demoted_if_most_are_slow_or_its_load_explains_its_delay() {
    let a_little_slow = Faults { disk_ms: 600, ..SLOW_DISK };
    let cases: [&[(i32, Faults)]; 7] = [
        &[(1, SLOW_DISK), (2, SLOW_DISK), (3, SLOW_DISK)],
        &[(1, SLOW_DISK), (2, SLOW_DISK)],
        &[(1, SLOW_DISK), (2, a_little_slow), (3, a_little_slow)],
        &[(1, BAD_LINK), (2, BAD_LINK)],
        &[(1, HUNG_DISK), (2, HUNG_DISK), (3, HUNG_DISK)],
        &[(1, Faults { disk_ms: 499, link_ms: 149, ..SLOW_DISK })],
        &[(1, Faults { bytes_per_second: 200_000_000, ..SLOW_DISK })],
    ];
    for (index, faults) in cases.into_iter().enumerate() {
        assert_eq!(World::new(3).with(faults).run(30), [0; 0], "{index}");
    }

    assert_eq!(World::new(1).with(&[(1, HUNG_DISK)]).run(30), [0; 0]);
    assert_eq!(World::new(2).with(&[(1, BAD_LINK)]).run(30), [0; 0]);
}

#[test]
fn at_most_one_broker_or_a_minority_in_one_rack_is_demoted() {
    let faults = [(1, SLOW_DISK), (2, SLOW_DISK), (4, SLOW_DISK)];
    assert_eq!(World::new(9).with(&faults).run(5), [1]);

    let mut world = World::new(9).with(&faults);
    for id in 1..=9 {
        world.change_registration(id, |broker| broker.rack = Some((id % 3).to_string().into()));
    }
    assert_eq!(world.run(5), [1, 4]);
}

#[test]
fn a_hung_disk_is_demoted_whatever_the_limit_and_the_config() {
    let mut world = World::new(5).with(&[(1, SLOW_DISK), (2, HUNG_DISK)]);
    assert_eq!(world.run(2), [2]);

    world.switch_off();
    assert_eq!(world.run(1), [2]);
}

#[test]
fn a_broker_returns_after_its_probation_which_doubles_with_each_relapse() {
    let mut world = World::new(3);
    for probation in [20, 40, 80, 160, 320, 320] {
        world = world.with(&[(3, SLOW_DISK)]);
        assert_eq!(world.run(30), [3]);

        world = world.with(&[]);
        assert_eq!(world.run(probation - 1), [3], "{probation}");
        assert_eq!(world.run(1), [0; 0], "{probation}");
    }

    world.run(601);
    world = world.with(&[(3, SLOW_DISK)]);
    assert_eq!(world.run(1), [3]);
    assert_eq!(world.with(&[]).run(20), [0; 0]);
}

#[test]
fn a_demotion_survives_a_snapshot_a_new_controller_and_a_fencing() {
    let mut world = World::new(3).with(&[(3, SLOW_DISK)]);
    world.run(1);

    let mut image = MetadataImage::default();
    for record in image_records(&world.cluster.image) {
        image.apply(&record, &mut MetadataChanges::default()).unwrap();
    }
    assert_eq!(image.broker(BrokerId(3)), world.cluster.image.broker(BrokerId(3)));

    world = World { manager: DemotionManager::default(), ..world.with(&[]) };
    assert_eq!(world.run(19), [3]);

    let records = fence_broker(&world.cluster.ctx(), BrokerId(3)).records;
    world.cluster.apply(&records);
    assert_eq!(world.run(60), [3]);

    // The time without delays includes that of the fencing.
    world.cluster.unfence(3);
    assert_eq!(world.run(1), [0; 0]);
}

#[test]
fn a_broker_that_keeps_up_again_makes_way_for_one_that_is_slow_now() {
    let mut world = World::new(3).with(&[(3, SLOW_DISK)]);
    assert_eq!(world.run(5), [3]);

    world = world.with(&[(1, SLOW_DISK)]);
    assert_eq!(world.run(2), [3]);
    assert_eq!(world.run(1), [1]);
}

#[test]
fn a_broker_is_not_exempt_because_it_shares_a_busy_partition() {
    let busy = Faults { bytes_per_second: 20_000_000, ..Faults::default() };
    let faults = [(1, Faults { disk_ms: 2_000, ..busy }), (2, busy), (3, busy)];
    assert_eq!(World::new(9).with(&faults).run(1), [1]);
}

#[test]
fn a_demoted_broker_gets_no_new_replica_that_another_can_take() {
    let mut world = World::new(3).with(&[(3, SLOW_DISK)]);
    world.run(1);

    world.cluster.create("new", 6, 2);
    assert!(world.cluster.image.topic("new").unwrap().iter().all(|(_, partition)| !partition.has_replica(BrokerId(3))));
}

#[test]
fn a_slow_log_directory_takes_only_its_own_partitions() {
    let mut world = World::new(3).with(&[(1, SLOW_DISK)]);
    world.change_registration(1, |broker| broker.log_dirs.push(SECOND_DIR));

    let led = world.led_by(1);
    for (index, directory) in led.iter().zip([Uuid(801), SECOND_DIR]) {
        let directories = Some(vec![directory, Uuid(0), Uuid(0)]);
        world.change_partition(*index, PartitionChangeRecord { directories, ..Default::default() });
    }

    assert_eq!(world.run(1), [1]);
    assert_eq!(world.led_by(1), [led[1]]);
}

#[test]
fn the_only_in_sync_replica_leads_until_another_one_has_caught_up() {
    let mut world = World::new(3).with(&[(1, SLOW_DISK)]);
    let index = world.led_by(1)[0];
    world.change_partition(index, PartitionChangeRecord { isr: Some(vec![1]), ..Default::default() });

    world.run(1);
    assert_eq!(world.led_by(1), [index]);

    world.change_partition(index, PartitionChangeRecord { isr: Some(vec![1, 2]), ..Default::default() });
    world.run(1);
    assert!(world.led_by(2).contains(&index));
}

#[test]
fn a_restarted_broker_is_not_demoted_for_what_was_observed_before() {
    let mut world = World::new(3).with(&[(3, BAD_LINK)]);
    world.run(1);

    world.change_registration(3, |broker| (broker.epoch, broker.demotion) = (99, None));
    world.manager.report(BrokerId(3), 99, Some(DelayReport::default()));
    assert_eq!(world.manager.review(&world.cluster.ctx(), &world.cluster.sessions, world.now + 500).answer, []);
}

#[test]
fn a_shutdown_waits_until_the_demoted_replicas_that_it_needs_are_back_or_its_time_is_up() {
    for (rejoins, expected_seconds) in [(true, 2), (false, 8)] {
        let mut world = World::new(3).with(&[(3, SLOW_DISK)]);
        let set_isrs = |world: &mut World, isr: &[i32]| {
            for index in 0..6 {
                world.change_partition(index, PartitionChangeRecord { isr: Some(isr.to_vec()), ..Default::default() });
            }
        };
        let waits = |world: &mut World, id| {
            world.manager.delays_shutdown(&world.cluster.ctx(), &world.cluster.sessions, BrokerId(id), world.now)
        };

        world.run(1);
        assert!(!waits(&mut world, 1));
        set_isrs(&mut world, &[1, 2]);
        assert!(!waits(&mut world, 3));

        world = world.with(&[(3, Faults { disk_ms: 17_000, ..SLOW_DISK })]);
        world.run(1);
        assert!(!waits(&mut world, 1), "a stalled disk cannot take over");
        world = world.with(&[(3, SLOW_DISK)]);
        world.run(1);

        let mut seconds = 0;
        while waits(&mut world, 1) {
            assert_eq!(world.run(1), [0; 0]);
            seconds += 1;
            if rejoins && seconds == 2 {
                set_isrs(&mut world, &[1, 2, 3]);
            }
        }
        assert_eq!(seconds, expected_seconds);
        assert_eq!(world.run(1), [3]);
    }
}

#[test]
fn a_stored_demotion_is_read() {
    let header = b"\x01\x11\x03\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x07";
    let tagged_field = b"\x01\x90\x4e\x0c\x01\x01\x01\x00\x00\x07\xd0\x00\x00\x00\x05\x00";
    let (record, _) = MetadataRecord::from_value([&header[..], tagged_field].concat().into()).unwrap();

    let mut world = World::new(1);
    world.change_registration(1, |broker| broker.epoch = 7);
    world.cluster.apply(&[record]);
    let expected = Demotion { cause: DemotionCause::SlowDisk, dirs: Vec::new(), delay_ms: 2_000, peer_delay_ms: 5 };
    assert_eq!(world.cluster.image.broker(BrokerId(1)).unwrap().demotion, Some(expected));
}
