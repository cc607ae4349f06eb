//! Tests batches that arrive during another append. They are queued for the combiner, which appends them together.

use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use super::*;
use crate::runtime::partitions::partition::batched_append::{MAX_COMBINE_ROUNDS, MAX_COMBINED_BATCHES};
use crate::runtime::partitions::partition::combine::CombinerGuard;
use logbus_wire::batch::batches;

/// The combiner guard, held by a test so that produced batches are queued.
type HeldGuard<'a> = CombinerGuard<QueuedBatch, &'a Combiner<QueuedBatch>>;

impl Fixture {
    fn hold(&self) -> HeldGuard<'_> {
        self.partition.combiner.try_acquire().expect("no task is appending")
    }

    fn produce_queued(&self, batch: Bytes, acks: Acks) -> Appending {
        match self.partition.produce(batch, acks, 9, NOW) {
            Ok(Produced::Soon(appending)) => appending,
            other => panic!("expected the batch to be queued: {other:?}"),
        }
    }

    fn produce_all_queued(&self, batches: impl IntoIterator<Item = Bytes>) -> Vec<Appending> {
        batches.into_iter().map(|batch| self.produce_queued(batch, Acks::Leader)).collect()
    }

    fn drain_queue(&self, guard: HeldGuard<'_>) {
        self.partition.append_queued(guard);
    }

    fn end_offset(&self) -> i64 {
        self.partition.lock().log.end_offset().get()
    }

    fn configure(&self, change: impl FnOnce(&mut PartitionConfig)) {
        let mut config = PartitionConfig::clone(&self.partition.config());
        change(&mut config);
        self.partition.configure(Arc::new(config));
    }
}

fn fixture_without_syncs() -> Fixture {
    fixture(u64::MAX, &[1])
}

fn outcome(appending: &mut Appending) -> Result<Appended, ErrorCode> {
    appending.try_recv().expect("the append completed").map_err(|refusal| refusal.code)
}

fn base_offsets(appending: &mut [Appending]) -> Vec<Result<i64, ErrorCode>> {
    appending.iter_mut().map(|one| outcome(one).map(|appended| appended.base_offset.get())).collect()
}

fn idempotent_batch(id: i64, sequence: i32, value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions {
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(sequence),
        ..BuilderOptions::default()
    });
    builder.append(&RecordToWrite { timestamp: NOW, value: Some(value), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

#[test]
fn queued_batches_get_their_offsets() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let mut queued = t.produce_all_queued((0..5).map(|_| batch(None)));
    assert!(matches!(queued[0].try_recv(), Err(TryRecvError::Empty)));
    assert_eq!(t.end_offset(), 0);
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [0, 1, 2, 3, 4].map(Ok));
    assert_eq!((t.end_offset(), t.visible()), (5, 5));
    assert_eq!(t.produce(Acks::Leader).unwrap().base_offset, Offset(5), "the combiner is free again");
}

#[test]
fn reader_holding_the_lock_does_not_block_queueing() {
    let t = fixture_without_syncs();
    thread::scope(|scope| {
        let reading = t.partition.lock();
        let first = scope.spawn(|| t.produce(Acks::Leader).unwrap().base_offset);
        while t.partition.combiner.try_acquire().map(CombinerGuard::release).is_some() {
            thread::yield_now();
        }
        // The first append blocks on the reader. The second is queued without blocking.
        let mut second = t.produce_queued(batch(None), Acks::Leader);
        drop(reading);
        assert_eq!(first.join().unwrap(), Offset(0));
        assert_eq!(outcome(&mut second).unwrap().base_offset, Offset(1));
    });
}

#[test]
fn rejecting_one_batch_does_not_affect_the_others() {
    let t = fixture(u64::MAX, &[1, 2]);
    t.configure(|config| config.min_insync = 2);
    let assignment = t.partition.lock().state.assignment().clone();
    let alone = std::iter::once(ME).collect();
    t.partition.assign(Assignment { isr: alone, partition_epoch: 2, ..assignment }).unwrap();
    t.send(idempotent_batch(7, 0, b"v"), Acks::Leader).unwrap();
    let guard = t.hold();
    let mut queued = [
        t.produce_queued(batch(None), Acks::All), // not enough in-sync replicas
        t.produce_queued(batch(None), Acks::Leader),
        t.produce_queued(idempotent_batch(7, 9, b"v"), Acks::Leader), // out of order
        t.produce_queued(idempotent_batch(7, 1, b"v"), Acks::Leader),
        t.produce_queued(batch(None), Acks::All),
    ];
    t.drain_queue(guard);
    let few = Err(ErrorCode::NotEnoughReplicas);
    assert_eq!(base_offsets(&mut queued), [few, Ok(1), Err(ErrorCode::OutOfOrderSequenceNumber), Ok(2), few]);
    let guard = t.hold();
    let mut queued = [t.produce_queued(batch(None), Acks::All), t.produce_queued(batch(None), Acks::All)];
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [few, few]);
    assert_eq!(t.end_offset(), 3);
}

#[test]
fn corrupt_batch_is_rejected_before_it_is_queued() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let mut broken = batch(None).to_vec();
    *broken.last_mut().unwrap() ^= 1;
    let refusal = t.partition.produce(broken.into(), Acks::Leader, 9, NOW).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::CorruptMessage);
    assert!(guard.release().is_none(), "nothing was queued");
}

#[test]
fn sequences_are_validated_against_earlier_queued_batches() {
    let t = fixture_without_syncs();
    t.send(idempotent_batch(1, 0, b"v"), Acks::Leader).unwrap();
    let guard = t.hold();
    let mut queued = t.produce_all_queued([
        idempotent_batch(1, 0, b"v"), // duplicate of a batch in the log
        idempotent_batch(2, 0, b"v"),
        idempotent_batch(2, 0, b"v"), // duplicate of a queued batch
        idempotent_batch(2, 1, b"v"),
        idempotent_batch(2, 3, b"v"), // sequence gap
        idempotent_batch(1, 1, b"v"),
        idempotent_batch(2, 2, b"v"),
    ]);
    t.drain_queue(guard);
    let gap = Err(ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(base_offsets(&mut queued), [Ok(0), Ok(1), Ok(1), Ok(2), gap, Ok(3), Ok(4)]);
    assert_eq!(t.end_offset(), 5);
}

#[test]
fn disk_failure_fails_all_queued_batches() {
    let t = fixture_without_syncs();
    t.produce(Acks::Leader).unwrap();
    // The next write must roll a segment, and its directory no longer exists.
    t.configure(|config| config.log = Arc::new(LogConfig { segment_bytes: 100, ..LogConfig::default() }));
    std::fs::remove_dir_all(t.partition.lock().log.dir()).unwrap();
    let guard = t.hold();
    let mut queued = t.produce_all_queued((0..70).map(|_| batch(None)));
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [Err(ErrorCode::KafkaStorageError); 70]);
    assert!(t.partition.is_offline() && !t.partition.is_gone());
    assert_eq!(t.visible(), 1);
    assert_eq!(t.produce(Acks::Leader).unwrap_err(), ErrorCode::KafkaStorageError);
}

#[test]
fn disk_failure_before_the_first_append_fails_all_batches() {
    let t = fixture_without_syncs();
    let log_dir = t.partition.log_dir();
    std::fs::remove_dir_all(&log_dir).unwrap();
    std::fs::write(&log_dir, b"no directory").unwrap();
    let guard = t.hold();
    let mut queued = t.produce_all_queued([batch(None), batch(None)]);
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [Err(ErrorCode::KafkaStorageError); 2]);
}

#[test]
fn rejects_queued_batches_after_losing_leadership() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let mut queued = t.produce_all_queued([batch(None), batch(None)]);
    let assignment = t.partition.lock().state.assignment().clone();
    let next = Assignment { leader: BrokerId(2), leader_epoch: LeaderEpoch(4), partition_epoch: 2, ..assignment };
    t.partition.assign(next).unwrap();
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [Err(ErrorCode::NotLeaderOrFollower); 2]);
    assert_eq!(t.end_offset(), 0);
}

#[test]
fn deleting_the_partition_fails_queued_batches() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let mut queued = t.produce_all_queued([batch(None), batch(None)]);
    t.partition.go_offline_with(ErrorCode::UnknownTopicOrPartition);
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), [Err(ErrorCode::UnknownTopicOrPartition); 2]);
    assert!(t.partition.is_gone());
}

#[test]
fn appends_the_queued_batch_of_a_disconnected_client() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    drop(t.produce_queued(batch(None), Acks::All));
    let mut stays = t.produce_queued(batch(None), Acks::All);
    t.drain_queue(guard);
    assert_eq!(outcome(&mut stays).unwrap().base_offset, Offset(1));
}

#[test]
fn small_queued_batch_releases_its_receive_buffer() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let frame = batch(None);
    let mut queued = t.produce_queued(frame.clone(), Acks::Leader);
    assert!(frame.is_unique());
    t.drain_queue(guard);
    assert!(outcome(&mut queued).is_ok());
}

#[test]
fn one_sync_covers_all_combined_batches() {
    let t = fixture(1, &[1]);
    let guard = t.hold();
    let mut queued = [
        t.produce_queued(batch(None), Acks::Leader),
        t.produce_queued(idempotent_batch(7, 0, b"v"), Acks::All),
        t.produce_queued(batch(None), Acks::None),
        t.produce_queued(idempotent_batch(7, 0, b"v"), Acks::Leader), // duplicate: waits with the original
    ];
    t.drain_queue(guard);
    let [mut one, mut all, none, mut again] = queued.each_mut().map(|one| outcome(one).unwrap());
    assert_eq!([one.base_offset, all.base_offset, again.base_offset].map(Offset::get), [0, 1, 1]);
    assert!(none.durable.is_none() && none.commit.is_none());
    assert_eq!(state(&mut one.durable), Err(TryRecvError::Empty));
    assert_eq!(state(&mut all.commit), Err(TryRecvError::Empty));
    assert_eq!(state(&mut again.durable), Err(TryRecvError::Empty));
    assert_eq!((t.visible(), t.partition.home.load().flusher.waiting()), (0, 1), "submitted to the flusher once");
    t.sync();
    assert_eq!([state(&mut one.durable), state(&mut all.commit), state(&mut again.durable)], [const { Ok(Ok(())) }; 3]);
    assert_eq!(t.visible(), 3);
}

#[test]
fn with_flush_messages_of_three_the_third_combined_batch_waits() {
    let t = fixture(3, &[1]);
    let size = batch(None).len() as i64;
    let two = FetchWaiter::new(2 * size);
    let more = FetchWaiter::new(2 * size + 1);
    let wait =
        FetchWait { isolation: Isolation::ReadUncommitted, seen: Offset(0), leader_only: true, told: Offset::NONE };
    for waiter in [&two, &more] {
        t.partition.wait_for_bytes(waiter, &wait);
    }
    let guard = t.hold();
    let mut queued = t.produce_all_queued((0..4).map(|_| batch(None)));
    t.drain_queue(guard);
    let mut durable: Vec<_> = queued.iter_mut().map(|one| outcome(one).unwrap().durable).collect();
    let waits: Vec<_> = durable.iter().map(Option::is_some).collect();
    assert_eq!(waits, [false, false, true, false]);
    assert_eq!(t.visible(), 2);
    assert!(is_woken(&two), "two are visible");
    assert!(!is_woken(&more), "held-back records do not count until they are durable");
    t.sync();
    assert_eq!(state(&mut durable[2]), Ok(Ok(())));
    assert_eq!(t.visible(), 4);
    assert!(is_woken(&more));
}

fn is_woken(waiter: &FetchWaiter) -> bool {
    use std::future::Future;
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    std::pin::pin!(waiter.wait()).poll(&mut context).is_ready()
}

#[test]
fn acks_all_waits_for_the_followers_of_each() {
    let t = fixture(u64::MAX, &[1, 2]);
    let guard = t.hold();
    let mut queued = [
        t.produce_queued(batch(None), Acks::All),
        t.produce_queued(batch(None), Acks::Leader),
        t.produce_queued(batch(None), Acks::All),
    ];
    t.drain_queue(guard);
    let [mut first, one, mut second] = queued.each_mut().map(|one| outcome(one).unwrap());
    assert!(one.commit.is_none());
    {
        let mut inner = t.partition.lock();
        let fetch = FollowerFetch {
            follower: BrokerId(2),
            broker_epoch: -1,
            offset: Offset(1),
            synced_offset: None,
            log_start: Offset(0),
            knows_epoch: true,
        };
        let log = LogEnds { end: Offset(3), counted: Offset(3) };
        let rules = inner.config.isr_rules();
        inner.state.follower_fetched(&fetch, Default::default(), log, rules, NOW).unwrap();
        let high_watermark = inner.state.high_watermark();
        inner.waiters.committed(high_watermark, Ok(()));
    }
    assert_eq!((state(&mut first.commit), state(&mut second.commit)), (Ok(Ok(())), Err(TryRecvError::Empty)));
}

#[test]
fn many_and_large_batches_take_several_writes_and_keep_their_order() {
    let t = fixture_without_syncs();
    let guard = t.hold();
    let sizes = (0..200).map(|n| if n % 7 == 0 { 400_000 } else { n });
    let mut queued = t.produce_all_queued(sizes.map(|bytes| idempotent_batch(1, 0, &vec![b'x'; bytes])).zip(0..).map(
        |(batch, n)| {
            // Each batch has its own producer, so that only the size and count limits split the writes.
            let mut batch = batch.to_vec();
            batch[43..51].copy_from_slice(&i64::from(n).to_be_bytes());
            let crc = logbus_wire::batch::compute_crc(&batch);
            batch[17..21].copy_from_slice(&crc.to_be_bytes());
            batch.into()
        },
    ));
    t.drain_queue(guard);
    assert_eq!(base_offsets(&mut queued), (0..200).map(Ok).collect::<Vec<_>>());
}

#[test]
fn combiner_hands_off_to_a_task_after_its_rounds() {
    let t = fixture_without_syncs();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let guard = t.hold();
        let share = MAX_COMBINED_BATCHES * MAX_COMBINE_ROUNDS;
        let mut queued = t.produce_all_queued((0..share + 10).map(|_| batch(None)));
        t.drain_queue(guard);
        assert!(queued[share - 1].try_recv().is_ok());
        assert!(
            matches!(queued[share].try_recv(), Err(TryRecvError::Empty)),
            "the combiner's own response is sent first"
        );
        let mut late = t.produce_queued(batch(None), Acks::Leader);
        for (n, one) in (share..).zip(&mut queued[share..]) {
            assert_eq!(one.await.unwrap().unwrap().base_offset, Offset(n as i64));
        }
        tokio::task::yield_now().await;
        assert_eq!(outcome(&mut late).unwrap().base_offset, Offset(share as i64 + 10));
        assert_eq!(
            t.produce(Acks::Leader).unwrap().base_offset,
            Offset(share as i64 + 11),
            "the combiner is free again"
        );
    });
}

#[test]
fn runtime_shutdown_closes_the_channels_of_queued_batches() {
    let t = fixture_without_syncs();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut queued = {
        let _inside = runtime.enter();
        let guard = t.hold();
        let queued = t.produce_all_queued((0..=MAX_COMBINED_BATCHES * MAX_COMBINE_ROUNDS).map(|_| batch(None)));
        t.drain_queue(guard);
        queued
    };
    drop(runtime);
    assert!(matches!(queued.last_mut().unwrap().try_recv(), Err(TryRecvError::Closed)));
    assert!(t.produce(Acks::Leader).is_ok(), "the combiner is free again");
}

/// The batches of one stress test producer, as `(offset, sequence)` in request order.
type Written = Vec<(i64, i32)>;

/// Asserts that the log holds exactly the acknowledged batches, in the order in which each producer sent them.
fn check(t: &Fixture, written: &[Written]) {
    let mut expected = vec![None; written.iter().map(Vec::len).sum()];
    for (producer, batches) in written.iter().enumerate() {
        assert!(batches.is_sorted(), "producer {producer}: its order is kept");
        for &(offset, sequence) in batches {
            let place = &mut expected[usize::try_from(offset).unwrap()];
            assert_eq!(place.replace((producer as i64, sequence)), None, "offset {offset} was assigned once");
        }
    }
    let mut offset = Offset(0);
    let mut found = Vec::new();
    while offset < Offset(expected.len() as i64) {
        let (bytes, next) = t.partition.read_copied(offset, 1 << 20).unwrap();
        for (header, bytes) in batches(&bytes).map(Result::unwrap) {
            logbus_wire::batch::validate_crc(bytes).unwrap();
            assert_eq!(header.base_offset.get(), found.len() as i64, "offsets are dense");
            found.push(Some((header.producer_id.0, header.base_sequence.0)));
        }
        offset = next;
    }
    assert_eq!(found, expected);
    assert_eq!(t.end_offset(), expected.len() as i64);
}

/// Runs `work` with a timeout, so that a lost response fails the test instead of hanging it.
fn with_timeout<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> R {
    let (done, wait) = std::sync::mpsc::channel();
    thread::spawn(move || done.send(work()));
    wait.recv_timeout(Duration::from_secs(120)).expect("every append completes")
}

#[test]
fn pipelined_appends_from_many_threads_complete_in_order() {
    const THREADS: i64 = 8;
    const EACH: i32 = 1500;
    const IN_FLIGHT: usize = 5;
    with_timeout(|| {
        let t = fixture_without_syncs();
        let written: Vec<Written> = thread::scope(|scope| {
            let produce = |producer: i64| {
                let mut waiting = std::collections::VecDeque::new();
                let mut written = Written::new();
                let response = |(sequence, produced): (i32, Produced)| match produced {
                    Produced::Now(appended) => (appended.base_offset.get(), sequence),
                    Produced::Soon(appending) => {
                        (appending.blocking_recv().unwrap().unwrap().base_offset.get(), sequence)
                    }
                };
                for sequence in 0..EACH {
                    let batch = idempotent_batch(producer, sequence, &[b'v'; 100]);
                    waiting.push_back((sequence, t.partition.produce(batch, Acks::Leader, 9, NOW).unwrap()));
                    if waiting.len() == IN_FLIGHT {
                        written.extend(waiting.pop_front().map(response));
                    }
                }
                written.extend(waiting.into_iter().map(response));
                written
            };
            let threads: Vec<_> = (0..THREADS).map(|n| scope.spawn(move || produce(n))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        check(&t, &written);
    });
}

#[test]
fn concurrent_appends_reads_and_syncs_lose_nothing() {
    const TASKS: i64 = 50;
    const EACH: i32 = 100;
    with_timeout(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).build().unwrap();
        let t = Arc::new(fixture(10, &[1]));
        let written = runtime.block_on(async {
            let done = Arc::new(AtomicBool::new(false));
            let reading = Arc::clone(&t);
            let until = Arc::clone(&done);
            // Takes the lock as fetches and the flusher do.
            let reader = thread::spawn(move || {
                while !until.load(Ordering::Acquire) {
                    let end = reading.end_offset();
                    assert!(reading.visible() <= end.max(reading.end_offset()));
                    reading.sync();
                }
            });
            let tasks: Vec<_> = (0..TASKS)
                .map(|producer| {
                    let t = Arc::clone(&t);
                    logbus_tasks::spawn(async move {
                        let mut written = Written::new();
                        for sequence in 0..EACH {
                            let batch = idempotent_batch(producer, sequence, &[b'v'; 100]);
                            let appended = match t.partition.produce(batch, Acks::All, 9, NOW).unwrap() {
                                Produced::Now(appended) => appended,
                                Produced::Soon(appending) => appending.await.unwrap().unwrap(),
                            };
                            written.push((appended.base_offset.get(), sequence));
                            for wait in [appended.durable, appended.commit].into_iter().flatten() {
                                assert_eq!(wait.await, Ok(Ok(())));
                            }
                        }
                        written
                    })
                })
                .collect();
            let mut written = Vec::new();
            for task in tasks {
                written.push(task.await.unwrap());
            }
            done.store(true, Ordering::Release);
            reader.join().unwrap();
            written
        });
        t.sync();
        assert_eq!(t.visible(), TASKS * i64::from(EACH));
        check(&t, &written);
    });
}
