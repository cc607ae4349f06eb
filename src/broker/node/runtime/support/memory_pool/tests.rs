use std::pin::Pin;

use futures_util::FutureExt as _;
use proptest::prelude::*;

use super::Demand::{Partial, Whole};
use super::*;

const MIB: usize = 1 << 20;

#[test]
fn small_requests_pass_the_large_ones_that_wait() {
    let pool = MemoryPool::new("test", MIB, MAX_SMALL_REQUEST);
    let large = pool.try_acquire(Whole(MIB), None).unwrap();
    let mut next_large = Box::pin(pool.wait_for(Whole(MIB), None));
    assert!((&mut next_large).now_or_never().is_none());

    let small = pool.try_acquire(Whole(MAX_SMALL_REQUEST), None).unwrap();
    let mut next_small = Box::pin(pool.wait_for(Whole(MAX_SMALL_REQUEST), None));
    assert!((&mut next_small).now_or_never().is_none());
    assert_eq!((pool.used(), pool.waits()), (pool.limit(), 2));

    drop(small);
    assert!(next_small.now_or_never().is_some());
    drop(large);
    assert!(next_large.now_or_never().is_some());
    assert_eq!(pool.used(), 0);
}

#[test]
fn a_request_keeps_only_the_memory_of_its_bytes() {
    let pool = MemoryPool::new("test", MIB, 0);
    let mut memory = pool.try_acquire(Whole(MIB), None).unwrap();
    assert!(!pool.is_half_free());

    memory.shrink_to(Whole(20_000));
    assert_eq!(pool.used(), 20_000);
    assert!(pool.is_half_free());
}

#[test]
fn smaller_requests_do_not_starve_one_that_waits_for_whole_requests() {
    let pool = MemoryPool::new("test", 10 * MIB, 0);
    let _whole = pool.try_acquire(Whole(5 * MIB), None).unwrap();
    let large = pool.wait_for(Partial { bytes: MIB, total: 8 * MIB }, None);
    assert!(pool.try_acquire(Whole(MIB), None).is_none());

    let smaller = pool.wait_for(Whole(MIB), None);
    drop(large);
    assert!(smaller.now_or_never().is_some(), "a request that leaves gives up its turn");
}

#[test]
fn requests_pass_one_that_waits_for_a_slow_sender() {
    let pool = MemoryPool::new("test", 10 * MIB, 0);
    let demand = Partial { bytes: 5 * MIB, total: 8 * MIB };
    let slow = pool.try_acquire(demand, None).unwrap();
    let mut large = Box::pin(pool.wait_for(demand, None));

    assert!(pool.try_acquire(Whole(MIB), None).is_some());
    assert!((&mut large).now_or_never().is_none(), "neither of the two could finish");
    drop(slow);
    assert!(large.now_or_never().is_some());
}

/// A request whose size is counted in pieces.
struct Request {
    pieces: usize,
    received: usize,
    starts_whole: bool,
    held: Option<Memory>,
    waiting: Option<Pin<Box<dyn Future<Output = Memory>>>>,
}

impl Request {
    /// Receives one more piece if there is memory for it, and returns whether there was.
    fn receive(&mut self, pool: &MemoryPool) -> bool {
        let total = self.pieces * MIB;
        let next = Partial { bytes: (self.received + 1) * MIB, total };
        let demand = if self.starts_whole && self.held.is_none() { Whole(total) } else { next };

        match &mut self.held {
            Some(held) if held.covers(demand) => held.shrink_to(next),
            held => {
                let waiting = self.waiting.get_or_insert_with(|| Box::pin(pool.wait_for(demand, held.as_ref())));
                let Some(more) = waiting.now_or_never() else { return false };
                self.waiting = None;
                match held {
                    Some(held) => held.merge(more),
                    None => *held = Some(more),
                }
            }
        }
        self.received += 1;
        true
    }
}

proptest! {
    #[test]
    fn partial_requests_stay_within_the_limit_and_all_finish(
        sizes in prop::collection::vec((1..=10usize, any::<bool>()), 1..20),
        turns in prop::collection::vec(any::<prop::sample::Index>(), 200),
    ) {
        let pool = MemoryPool::new("test", 10 * MIB, 0);
        let request = |(pieces, starts_whole)| Request { pieces, received: 0, starts_whole, held: None, waiting: None };
        let mut requests = Vec::from_iter(sizes.into_iter().map(request));

        for turn in turns {
            if requests.is_empty() {
                break;
            }
            let first = turn.index(requests.len());
            requests.rotate_left(first);
            prop_assert!(requests.iter_mut().any(|request| request.receive(&pool)), "deadlock");
            prop_assert!(pool.used() <= 10 * MIB);
            requests.retain(|request| request.received < request.pieces);
        }
        prop_assert_eq!((requests.len(), pool.used()), (0, 0));
    }
}
