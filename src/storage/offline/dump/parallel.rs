//! Processes many files in parallel and delivers the results in sequential order.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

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
    if threads < 2 || jobs.len() < 2 {
        let mut keep_going = true;
        for job in jobs {
            if keep_going {
                work(job, &mut |piece| {
                    keep_going = keep_going && consume(job, piece);
                    keep_going
                });
            }
        }
        return;
    }
    let (senders, receivers): (Vec<SyncSender<T>>, Vec<Receiver<T>>) =
        jobs.iter().map(|_| sync_channel(MAX_BUFFERED)).unzip();
    // Jobs are claimed in order, so the job being consumed is always running. Its sender is dropped when it ends.
    let senders: Vec<_> = senders.into_iter().map(|sender| parking_lot::Mutex::new(Some(sender))).collect();
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..threads.min(jobs.len()) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some((job, sender)) = jobs.get(at).zip(senders.get(at)) else { break };
                    let Some(sender) = sender.lock().take() else { continue };
                    work(job, &mut |piece| sender.send(piece).is_ok());
                }
            });
        }
        let mut keep_going = true;
        for (job, receiver) in jobs.iter().zip(receivers) {
            while keep_going {
                let Ok(piece) = receiver.recv() else { break };
                keep_going = consume(job, piece);
            }
            if !keep_going {
                // Dropping the receivers unblocks the running jobs. This prevents the remaining ones from starting.
                next.store(jobs.len(), Ordering::Relaxed);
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
