//! A loss counts the records that the consumer has really missed.

use super::*;

/// A consumer that commits ten records between two polls.
#[derive(Default)]
struct SlowConsumer {
    state: GroupState,
    at: i64,
    committed: i64,
    start: i64,
    end: i64,
}

impl SlowConsumer {
    fn poll(&mut self) -> Assessment {
        self.at += 5_000;
        let lag = self.end - self.committed.max(self.start);
        let offsets = Result::Ok(Offsets { committed: Some(self.committed), start: self.start, end: self.end, lag });
        let seen = PartitionPoll { offsets, ..partition(Group::Member, &GroupHistory::default(), 0) };
        self.state.observe(&poll(self.at, vec![seen]))[0]
    }

    /// Reads 200 records of a new backlog of 8,200, of which the next 700 are then deleted.
    fn be_overtaken(&mut self) -> Assessment {
        self.end += 8_200;
        for _ in 0..20 {
            self.committed += 10;
            self.poll();
        }
        self.start = self.committed + 700;
        self.poll()
    }

    fn commit(&mut self, offset: i64) -> (Option<i64>, i64) {
        self.committed = offset;
        let verdict = self.poll();
        (verdict.lost, verdict.recoverable)
    }
}

#[test]
fn a_consumer_that_resumes_at_the_log_start_loses_only_the_deleted_records() {
    let mut consumer = SlowConsumer::default();
    assert_eq!(consumer.be_overtaken().lost, Some(700));
    assert_eq!(consumer.commit(consumer.start + 10), (Some(700), 0));
}

#[test]
fn jumps_to_the_log_end_add_up_and_a_reset_recovers_what_is_left() {
    let mut consumer = SlowConsumer::default();
    consumer.be_overtaken();
    assert_eq!(consumer.commit(consumer.end), (Some(8_000), 7_300));

    consumer.be_overtaken();
    assert_eq!(consumer.commit(consumer.end), (Some(16_000), 7_300));

    assert_eq!(consumer.commit(consumer.start), (Some(8_700), 0));
}
