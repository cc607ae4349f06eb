//! Processes many files in parallel and delivers the results in sequential order.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use parking_lot::Mutex;

/// Maximum number of buffered results per job. A job blocks when its buffer is full.
const MAX_BUFFERED: usize = 64;

/// The callback through which a job emits its results. It returns `false` once the consumer has stopped.
pub type Put<'a, T> = &'a mut dyn FnMut(T) -> bool;

/// Returns the number of available cores.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Runs `work` on every job, on up to `threads` threads, and passes the results to `consume` in job order. Stops early
/// when `consume` returns `false`.
pub fn in_order<J: Sync, T: Send>(
    jobs: &[J],
    threads: usize,
    work: impl Fn(&J, Put<'_, T>) + Sync,
    mut consume: impl FnMut(&J, T) -> bool,
) {
    let buffers: Vec<Mutex<VecDeque<T>>> = jobs.iter().map(|_| Mutex::default()).collect();
    let work = |at: usize, announce: Announce<'_>| {
        work(&jobs[at], &mut |piece| {
            buffers[at].lock().push_back(piece);
            announce()
        });
    };
    schedule(jobs.len(), threads, &work, &mut |at| {
        let mut buffer = buffers[at].lock();
        let piece = buffer.pop_front().expect("a result is buffered before it is announced");
        if buffer.is_empty() {
            // A finished job must not keep its buffer's memory.
            *buffer = VecDeque::new();
        }
        drop(buffer);
        consume(&jobs[at], piece)
    });
}

/// Reports that a job has buffered a result. It returns `false` once the consumer has stopped.
type Announce<'a> = &'a mut dyn FnMut() -> bool;

/// The part of [`in_order`] that is compiled once. It identifies a job by its index, and calls `consume` for each
/// result that `work` announces.
fn schedule(
    jobs: usize,
    threads: usize,
    work: &(dyn Fn(usize, Announce<'_>) + Sync),
    consume: &mut dyn FnMut(usize) -> bool,
) {
    if threads < 2 || jobs < 2 {
        let mut keep_going = true;
        for at in 0..jobs {
            if keep_going {
                work(at, &mut || {
                    keep_going = keep_going && consume(at);
                    keep_going
                });
            }
        }
        return;
    }
    let (senders, receivers): (Vec<SyncSender<()>>, Vec<Receiver<()>>) =
        (0..jobs).map(|_| sync_channel(MAX_BUFFERED)).unzip();
    // Jobs are claimed in order, so the job being consumed is always running. Its sender is dropped when it ends.
    let senders: Vec<_> = senders.into_iter().map(|sender| Mutex::new(Some(sender))).collect();
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..threads.min(jobs) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(sender) = senders.get(at) else { break };
                    let Some(sender) = sender.lock().take() else { continue };
                    work(at, &mut || sender.send(()).is_ok());
                }
            });
        }
        let mut keep_going = true;
        for (at, receiver) in receivers.into_iter().enumerate() {
            while keep_going && receiver.recv().is_ok() {
                keep_going = consume(at);
            }
            if !keep_going {
                // Dropping the receivers unblocks the running jobs. This prevents the remaining ones from starting.
                next.store(jobs, Ordering::Relaxed);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_arrive_in_job_order() {
        for threads in [1, 3, 20] {
            let jobs: Vec<usize> = (0..12).collect();
            let mut seen = Vec::new();
            in_order(
                &jobs,
                threads,
                |&job, put| {
                    // The first jobs emit far more results than fit in the buffer.
                    for piece in 0..(12 - job) * 40 {
                        assert!(put(piece));
                    }
                },
                |&job, piece| {
                    seen.push((job, piece));
                    true
                },
            );
            let expected: Vec<(usize, usize)> =
                jobs.iter().flat_map(|&job| (0..(12 - job) * 40).map(move |piece| (job, piece))).collect();
            assert_eq!(seen, expected, "{threads} threads");
        }
    }

    #[test]
    fn stops_when_the_consumer_returns_false() {
        for threads in [1, 4] {
            let jobs: Vec<usize> = (0..50).collect();
            let mut taken = 0;
            in_order(
                &jobs,
                threads,
                |_, put| while put(()) {},
                |_, ()| {
                    taken += 1;
                    taken < 3
                },
            );
            assert_eq!(taken, 3, "{threads} threads");
        }
    }
}
