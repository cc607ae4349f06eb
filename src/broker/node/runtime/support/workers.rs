//! A small thread pool for blocking disk work, which must not run on an async worker.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use tracing::error;

/// Threads that run jobs in FIFO order. They start on demand and end when the pool is dropped.
pub(crate) struct Workers<J> {
    threads: usize,
    shared: Arc<Shared<J>>,
}

struct Shared<J> {
    queue: Mutex<Queue<J>>,
    job_available: Condvar,
    work: Box<dyn Fn(J) + Send + Sync>,
}

struct Queue<J> {
    jobs: VecDeque<J>,
    threads: usize,
    idle: usize,
    closed: bool,
}

impl<J> std::fmt::Debug for Workers<J> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Workers").field("threads", &self.threads).finish_non_exhaustive()
    }
}

impl<J: Send + 'static> Workers<J> {
    /// Creates a pool of at most `threads` threads, which call `work` for each job.
    pub fn new(threads: usize, work: impl Fn(J) + Send + Sync + 'static) -> Workers<J> {
        let queue = Queue { jobs: VecDeque::new(), threads: 0, idle: 0, closed: false };
        let shared = Shared { queue: Mutex::new(queue), job_available: Condvar::new(), work: Box::new(work) };
        Workers { threads, shared: Arc::new(shared) }
    }

    /// Queues a job. If a new thread is started for it, the thread is named `name`.
    pub fn submit(&self, name: &str, job: J) {
        let mut queue = self.shared.queue.lock();
        queue.jobs.push_back(job);
        if queue.idle >= queue.jobs.len() || queue.threads >= self.threads {
            drop(queue);
            self.shared.job_available.notify_one();
            return;
        }
        queue.threads += 1;
        drop(queue);
        let shared = Arc::clone(&self.shared);
        let Err(e) = std::thread::Builder::new().name(name.to_owned()).spawn(move || shared.serve()) else { return };
        error!(thread = name, error = %e, "cannot start a thread");
        let mut queue = self.shared.queue.lock();
        queue.threads -= 1;
        // Existing threads will run the job. If there are none, blocking here is better than never running it.
        if queue.threads == 0 {
            while let Some(job) = queue.jobs.pop_front() {
                drop(queue);
                (self.shared.work)(job);
                queue = self.shared.queue.lock();
            }
        }
    }

    /// Returns the number of jobs that are waiting for a thread.
    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.shared.queue.lock().jobs.len()
    }
}

impl<J> Drop for Workers<J> {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.job_available.notify_all();
    }
}

impl<J> Shared<J> {
    fn serve(&self) {
        let mut queue = self.queue.lock();
        loop {
            if let Some(job) = queue.jobs.pop_front() {
                drop(queue);
                (self.work)(job);
                queue = self.queue.lock();
            } else if queue.closed {
                return;
            } else {
                queue.idle += 1;
                self.job_available.wait(&mut queue);
                queue.idle -= 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::mpsc;
    use std::thread::ThreadId;

    use super::*;

    #[test]
    fn runs_all_jobs_within_the_thread_limit() {
        let (done, results) = mpsc::channel();
        let workers = Workers::new(3, move |n: usize| {
            std::thread::yield_now();
            let _ = done.send((n, std::thread::current().id()));
        });
        (0..200).for_each(|n| workers.submit("test", n));
        let (jobs, threads): (HashSet<usize>, HashSet<ThreadId>) = results.iter().take(200).unzip();
        assert_eq!(jobs.len(), 200);
        assert!((1..=3).contains(&threads.len()));
    }

    #[test]
    fn blocked_job_does_not_block_the_others() {
        let (done, results) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let released = Mutex::new(Some(released));
        let workers = Workers::new(2, move |n: usize| {
            if n == 0 {
                let released = released.lock().take().expect("only one job blocks");
                let _ = released.recv();
            }
            let _ = done.send(n);
        });
        (0..10).for_each(|n| workers.submit("test", n));
        assert_eq!(results.iter().take(9).collect::<Vec<_>>(), (1..10).collect::<Vec<_>>(), "in order");
        release.send(()).unwrap();
        assert_eq!(results.recv(), Ok(0));
    }

    #[test]
    fn runs_queued_jobs_after_the_pool_is_dropped() {
        let (done, results) = mpsc::channel();
        let workers = Workers::new(1, move |n: usize| {
            let _ = done.send(n);
        });
        (0..50).for_each(|n| workers.submit("test", n));
        drop(workers);
        assert_eq!(results.iter().count(), 50, "the thread ends, which closes the channel");
    }
}
