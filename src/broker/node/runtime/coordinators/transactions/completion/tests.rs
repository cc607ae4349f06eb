//! Tests of marker writing against scripted partition leaders.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use super::*;
use crate::runtime::coordinators::coordinator::{Engine, EngineSettings, MemoryLog};
use logbus_model::{LeaderEpoch, ProducerId};
use logbus_state::transactions::{AddPartitions, End, Init, Level, Status, TransactionConfig};
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};

const ID: &str = "payments";

/// Broker `n` leads partition `n`. The script gets the partition and the attempt; `None` never responds.
#[derive(Clone)]
struct Scripted {
    script: fn(PartitionId, usize) -> Option<ErrorCode>,
    attempts: Arc<Mutex<[usize; 2]>>,
    /// The high watermark of the coordinator's log.
    high_watermark: Arc<AtomicI64>,
    /// The end offset of that log, which grows whenever it is read.
    log_end: Arc<AtomicI64>,
}

impl Leaders for Scripted {
    fn leader_of(&self, (_, partition): &Partition) -> Option<BrokerId> {
        Some(BrokerId(*partition))
    }

    async fn send(
        &self,
        leader: BrokerId,
        _: &[Partition],
        _: WriteTxnMarkersRequest,
    ) -> Option<WriteTxnMarkersResponse> {
        let partition_index = leader.get();
        let attempt = {
            let count = &mut self.attempts.lock()[partition_index as usize];
            *count += 1;
            *count
        };
        let Some(error) = (self.script)(partition_index, attempt) else { return std::future::pending().await };
        let partitions = vec![WritableTxnMarkerPartitionResult { partition_index, error_code: error.code() }];
        let topics = vec![WritableTxnMarkerTopicResult { name: "t".into(), partitions }];
        Some(WriteTxnMarkersResponse { markers: vec![WritableTxnMarkerResult { producer_id: 7, topics }] })
    }

    fn uncommitted_offsets(&self, _: &str) -> Option<Range<Offset>> {
        let end = self.log_end.fetch_add(1, Ordering::Relaxed);
        Some(Offset(self.high_watermark.load(Ordering::Relaxed))..Offset(end))
    }
}

/// A coordinator with a transaction on two partitions in state PrepareCommit.
struct Committing {
    log: MemoryLog,
    shard: Arc<LiveShard<Shard>>,
    leaders: Scripted,
}

impl Committing {
    async fn new(script: fn(PartitionId, usize) -> Option<ErrorCode>) -> Committing {
        let log = MemoryLog::new();
        let settings =
            EngineSettings { write_timeout: Duration::from_secs(60), max_batch_bytes: 1 << 20, partitions: 1 };
        let engine = Engine::<Shard>::new(Arc::new(log.clone()), TransactionConfig::default(), settings);
        engine.on_leadership(0, LeaderEpoch(0));
        until(|| engine.shard(ID).is_ok()).await;
        let shard = engine.shard(ID).unwrap();
        let init = Init { id: ID.into(), timeout_ms: 600_000, expected: None, unused: Some(ProducerId(7)) };
        let Ok(TxnResponse::Producer(Ok(producer))) = shard.submit(Command::Init(init)).await else {
            panic!("no producer")
        };
        let partitions = vec![("t".into(), 0), ("t".into(), 1)];
        let level = Level(1);
        let add = AddPartitions { id: ID.into(), producer, partitions, level };
        shard.submit(Command::AddPartitions(add)).await.unwrap();
        let end = End { id: ID.into(), producer, ending: Ending::Commit, level, unused: None };
        shard.submit(Command::End(end)).await.unwrap();
        let leaders =
            Scripted { script, attempts: Arc::default(), high_watermark: Arc::default(), log_end: Arc::default() };
        // The runtime has one thread, so this starts when the test next waits.
        logbus_tasks::spawn(run(leaders.clone(), Arc::clone(&shard)));
        Committing { log, shard, leaders }
    }

    fn status(&self) -> Status {
        self.shard.read(|machine| machine.transaction(ID).unwrap().status).unwrap()
    }

    fn attempts(&self) -> [usize; 2] {
        *self.leaders.attempts.lock()
    }
}

async fn until(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting).await.expect("timed out waiting for the condition");
}

/// Partition 0 accepts its marker at the third attempt.
fn third_attempt(attempt: usize) -> Option<ErrorCode> {
    Some(if attempt < 3 { ErrorCode::NotLeaderOrFollower } else { ErrorCode::None })
}

#[tokio::test]
async fn a_new_coordinator_writes_no_marker_until_the_records_that_it_loaded_are_committed() {
    let t = Committing::new(|_, _| Some(ErrorCode::None)).await;
    t.leaders.high_watermark.store(2, Ordering::Relaxed);
    t.leaders.log_end.store(3, Ordering::Relaxed);

    until(|| t.leaders.log_end.load(Ordering::Relaxed) >= 6).await;
    assert_eq!(t.attempts(), [0, 0]);

    t.leaders.high_watermark.store(3, Ordering::Relaxed);
    until(|| t.status() == Status::CompleteCommit).await;
    assert_eq!(t.attempts(), [1, 1]);
}

#[tokio::test]
async fn a_partition_with_a_higher_producer_epoch_is_skipped_and_the_transaction_completes() {
    let t = Committing::new(|p, n| if p == 1 { Some(ErrorCode::InvalidProducerEpoch) } else { third_attempt(n) }).await;
    until(|| t.status() == Status::CompleteCommit).await;
    assert_eq!(t.attempts(), [3, 1]);
}

#[tokio::test]
async fn a_fenced_coordinator_sends_each_marker_once_and_does_not_complete() {
    let fenced = |p, n| if p == 1 { Some(ErrorCode::TransactionCoordinatorFenced) } else { third_attempt(n) };
    let t = Committing::new(fenced).await;
    until(|| t.attempts()[0] >= 3).await;
    sleep(INITIAL_BACKOFF * 10).await;
    assert_eq!((t.attempts(), t.status()), ([3, 1], Status::PrepareCommit));
}

#[tokio::test]
async fn markers_are_not_repeated_while_the_coordinators_disk_is_full() {
    let t = Committing::new(|_, _| Some(ErrorCode::None)).await;
    t.log.fail(Some(ErrorCode::KafkaStorageError));
    let decided = t.shard.decided();
    let before = *decided.borrow();
    until(|| *decided.borrow() >= before + 3).await;
    assert_eq!((t.attempts(), t.status()), ([1, 1], Status::PrepareCommit));
    t.log.fail(None);
    until(|| t.status() == Status::CompleteCommit).await;
    assert_eq!(t.attempts(), [1, 1]);
}

#[tokio::test]
async fn a_leader_that_does_not_respond_does_not_delay_retries_to_another() {
    let t = Committing::new(|p, n| if p == 1 { None } else { third_attempt(n) }).await;
    until(|| t.attempts() == [3, 1]).await;
    assert_eq!(t.status(), Status::PrepareCommit);
}
