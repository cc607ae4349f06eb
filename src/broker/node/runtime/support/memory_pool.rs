//! A limit on the memory of requests. It counts bytes and allocates nothing.
//!
//! # Why partial requests cannot deadlock
//! A request that arrives in pieces gets memory for the next one only if all of its remaining bytes would fit. The
//! request that got memory last can therefore finish, and then returns at least as much as it took. That lets the one
//! before it finish, and so on. The queue never holds back a request that has begun.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The largest request that may use the reserve.
const MAX_SMALL_REQUEST: usize = 256 * 1024;

/// The memory that a request needs before more of it is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    /// All of its memory at once.
    Whole(usize),
    /// `bytes` of its `total`, including those that it holds already.
    Partial { bytes: usize, total: usize },
}

/// A request's share of a pool, which returns to it when this is dropped.
#[derive(Debug)]
pub(crate) struct Memory {
    part: Arc<Part>,
    bytes: usize,
    /// Whether the request's sender decides how long it is held.
    is_partial: bool,
}

impl Memory {
    pub(crate) const fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Returns whether the request needs no more memory for a demand.
    pub(crate) const fn covers(&self, demand: Demand) -> bool {
        match demand {
            Demand::Partial { bytes, .. } if self.is_partial => self.bytes >= bytes,
            _ => true,
        }
    }

    /// Returns the memory that a demand does not need to the pool.
    pub(crate) fn shrink_to(&mut self, demand: Demand) {
        let kept = Claim::new(demand, None, self.bytes);
        if (kept.bytes, kept.is_partial) == (self.bytes, self.is_partial) {
            return;
        }

        let mut state = self.part.state.lock();
        state.subtract(self.bytes, self.is_partial);
        state.add(kept.bytes, kept.is_partial);
        self.bytes = kept.bytes;
        self.is_partial = kept.is_partial;
        self.part.serve_waiters(state);
    }

    /// Adds the memory of the request's next piece.
    pub(crate) fn merge(&mut self, mut more: Memory) {
        debug_assert!(Arc::ptr_eq(&self.part, &more.part) && self.is_partial && more.is_partial);
        self.bytes += std::mem::take(&mut more.bytes);
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        if self.bytes > 0 {
            let mut state = self.part.state.lock();
            state.subtract(self.bytes, self.is_partial);
            self.part.serve_waiters(state);
        }
    }
}

/// What a demand asks of one part of a pool.
#[derive(Clone, Copy, Debug)]
struct Claim {
    /// The bytes that it takes.
    bytes: usize,
    /// The bytes that must be free, because the request needs them to finish.
    rest: usize,
    is_partial: bool,
    /// Whether the request holds memory already.
    has_begun: bool,
}

impl Claim {
    fn new(demand: Demand, held: Option<&Memory>, limit: usize) -> Claim {
        let held_bytes = held.map_or(0, |memory| memory.bytes);
        let missing = |bytes: usize| bytes.min(limit).saturating_sub(held_bytes);
        let has_begun = held.is_some();

        match demand {
            Demand::Whole(bytes) => Claim { bytes: missing(bytes), rest: missing(bytes), is_partial: false, has_begun },
            Demand::Partial { bytes, total } => {
                Claim { bytes: missing(bytes), rest: missing(total), is_partial: true, has_begun }
            }
        }
    }
}

#[derive(Debug, Default)]
struct State {
    limit: usize,
    used: usize,
    /// The part of `used` that partial requests hold.
    partial: usize,
    /// Oldest first, each with the start of its wait.
    waiters: VecDeque<(Claim, oneshot::Sender<Memory>, Instant)>,
}

impl State {
    const fn add(&mut self, bytes: usize, is_partial: bool) {
        self.used += bytes;
        if is_partial {
            self.partial += bytes;
        }
    }

    const fn subtract(&mut self, bytes: usize, is_partial: bool) {
        self.used -= bytes;
        if is_partial {
            self.partial -= bytes;
        }
    }

    /// Takes the memory of a claim if it fits. `is_behind` is whether an earlier waiter keeps its turn.
    const fn admit(&mut self, claim: Claim, is_behind: bool) -> bool {
        let is_admitted = claim.rest <= self.limit - self.used && (claim.has_begun || !is_behind);
        if is_admitted {
            self.add(claim.bytes, claim.is_partial);
        }
        is_admitted
    }

    /// Returns whether new requests must wait behind a claim, so that smaller ones cannot starve it. They pass a claim
    /// that waits for slow senders.
    const fn keeps_turn(&self, claim: Claim) -> bool {
        claim.rest <= self.limit - self.partial
    }
}

/// A part of a pool.
#[derive(Debug)]
struct Part {
    limit: usize,
    state: Mutex<State>,
}

impl Part {
    fn new(limit: usize) -> Arc<Part> {
        Arc::new(Part { limit, state: Mutex::new(State { limit, ..State::default() }) })
    }

    fn memory_of(self: &Arc<Self>, claim: Claim) -> Memory {
        Memory { part: Arc::clone(self), bytes: claim.bytes, is_partial: claim.is_partial }
    }

    fn try_acquire(self: &Arc<Self>, claim: Claim) -> Option<Memory> {
        let mut state = self.state.lock();
        let is_behind = state.waiters.iter().any(|(earlier, ..)| state.keeps_turn(*earlier));
        state.admit(claim, is_behind).then(|| self.memory_of(claim))
    }

    fn enqueue(self: &Arc<Self>, claim: Claim) -> Waiter {
        let (sender, granted) = oneshot::channel();
        let mut state = self.state.lock();
        state.waiters.push_back((claim, sender, Instant::now()));
        self.serve_waiters(state);
        Waiter { part: Arc::clone(self), granted }
    }

    /// Gives memory to the waiters that can have it, and forgets those that have left.
    fn serve_waiters(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        let mut admitted = Vec::new();
        let mut is_behind = false;
        for _ in 0..state.waiters.len() {
            let Some((claim, sender, since)) = state.waiters.pop_front().filter(|(_, sender, _)| !sender.is_closed())
            else {
                continue;
            };
            if state.admit(claim, is_behind) {
                admitted.push((claim, sender));
            } else {
                is_behind |= state.keeps_turn(claim);
                state.waiters.push_back((claim, sender, since));
            }
        }
        drop(state);

        // If a waiter has just left, its memory is dropped here, which takes the lock.
        for (claim, sender) in admitted {
            drop(sender.send(self.memory_of(claim)));
        }
    }

    fn used(&self) -> usize {
        self.state.lock().used
    }
}

/// A place in the queue of a part.
struct Waiter {
    part: Arc<Part>,
    granted: oneshot::Receiver<Memory>,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // Others may be waiting only because it was their turn after this one.
        self.granted.close();
        self.part.serve_waiters(self.part.state.lock());
    }
}

/// A pool of request memory. A reserve keeps small requests from waiting behind large ones.
#[derive(Debug)]
pub(crate) struct MemoryPool {
    name: &'static str,
    /// The main part, and the reserve.
    parts: [Arc<Part>; 2],
    waits: AtomicU64,
}

impl MemoryPool {
    /// Creates a pool of `main` bytes for any request, and `reserve` bytes for small ones.
    pub(crate) fn new(name: &'static str, main: usize, reserve: usize) -> MemoryPool {
        let parts = [Part::new(main), Part::new(reserve.max(MAX_SMALL_REQUEST))];
        MemoryPool { name, parts, waits: AtomicU64::new(0) }
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the parts that can meet a demand. A request stays in the part where it began.
    fn parts_for<'a>(&'a self, demand: Demand, held: Option<&'a Memory>) -> &'a [Arc<Part>] {
        match (held, demand) {
            (Some(memory), _) => std::slice::from_ref(&memory.part),
            (None, Demand::Whole(bytes)) if bytes <= MAX_SMALL_REQUEST => &self.parts,
            (None, _) => &self.parts[..1],
        }
    }

    /// Takes the memory that a demand needs beyond `held`, unless the request would have to wait for it.
    pub(crate) fn try_acquire(&self, demand: Demand, held: Option<&Memory>) -> Option<Memory> {
        self.parts_for(demand, held).iter().find_map(|part| part.try_acquire(Claim::new(demand, held, part.limit)))
    }

    /// Waits for that memory, and counts the wait.
    pub(crate) fn wait_for(
        &self,
        demand: Demand,
        held: Option<&Memory>,
    ) -> impl Future<Output = Memory> + Send + use<> {
        self.waits.fetch_add(1, Ordering::Relaxed);

        let parts = self.parts_for(demand, held).iter();
        let mut waiters = Vec::from_iter(parts.map(|part| part.enqueue(Claim::new(demand, held, part.limit))));
        async move {
            match futures_util::future::select_all(waiters.iter_mut().map(|waiter| &mut waiter.granted)).await {
                (Ok(memory), ..) => memory,
                // A part drops no sender while its receiver is open.
                (Err(_), ..) => std::future::pending().await,
            }
        }
    }

    /// Returns whether at least half of the memory for large requests is free.
    pub(crate) fn is_half_free(&self) -> bool {
        let [main, _] = &self.parts;
        main.used() <= main.limit / 2
    }

    /// Returns the size of the pool in bytes.
    pub(crate) fn limit(&self) -> usize {
        self.parts.iter().map(|part| part.limit).sum()
    }

    /// Returns the bytes that requests hold.
    pub(crate) fn used(&self) -> usize {
        self.parts.iter().map(|part| part.used()).sum()
    }

    /// Returns how long the oldest waiting request has waited, if there is one.
    pub(crate) fn longest_wait(&self) -> Option<Duration> {
        self.parts.iter().filter_map(|part| part.state.lock().waiters.front().map(|(.., since)| since.elapsed())).max()
    }

    /// Returns how often a request had to wait.
    pub(crate) fn waits(&self) -> u64 {
        self.waits.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests;
