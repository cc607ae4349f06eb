//! Measures the group commit rate of a disk, which is the upper bound for a log that syncs before it acknowledges.
//!
//! Each appender writes 1 KiB to the end of a shared file and waits until the write is synced. One appender becomes the
//! leader and syncs everything written so far, while the others wait. There is no protocol and no network I/O. Prints
//! one JSON object.
//!
//!     group_commit DIR APPENDERS SECONDS

#![allow(clippy::expect_used)]

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

const RECORD: [u8; 1024] = [b'x'; 1024];

#[derive(Default)]
struct State {
    appended: u64,
    synced: u64,
    /// Whether an appender is in fdatasync.
    syncing: bool,
}

struct Journal {
    file: File,
    state: Mutex<State>,
    sync_finished: Condvar,
}

impl Journal {
    fn commit(&self) {
        let mut state = self.state.lock().expect("no appender panics");
        let index = state.appended;
        state.appended += 1;
        // Write under the lock, as a log does, so that offset order matches file order.
        self.file.write_at(&RECORD, index * RECORD.len() as u64).expect("the write should succeed");
        while state.synced <= index {
            if state.syncing {
                state = self.sync_finished.wait(state).expect("no appender panics");
                continue;
            }
            state.syncing = true;
            let covered = state.appended;
            drop(state);
            self.file.sync_data().expect("the sync should succeed");
            state = self.state.lock().expect("no appender panics");
            state.syncing = false;
            state.synced = covered;
            self.sync_finished.notify_all();
        }
    }
}

fn main() {
    // Cargo passes an extra flag when it runs a bench target.
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| !arg.starts_with("--")).collect();
    let [directory, appenders, seconds] = &args[..] else {
        eprintln!("usage: group_commit DIR APPENDERS SECONDS");
        std::process::exit(2);
    };
    let appenders: u32 = appenders.parse().expect("APPENDERS is a number");
    let seconds: f64 = seconds.parse().expect("SECONDS is a number");
    let path = std::path::Path::new(directory).join("group-commit.journal");
    let file = File::create(&path).expect("DIR can be written");
    let journal = Journal { file, state: Mutex::default(), sync_finished: Condvar::new() };
    let (commits, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let started = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..appenders {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    journal.commit();
                    commits.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        std::thread::sleep(Duration::from_secs_f64(seconds));
        stop.store(true, Ordering::Relaxed);
    });
    let (commits, seconds) = (commits.into_inner(), started.elapsed().as_secs_f64());
    let _ = std::fs::remove_file(&path);
    println!(
        "{{\"appenders\":{appenders},\"commits\":{commits},\"seconds\":{seconds:.3},\"commits_per_second\":{:.1}}}",
        commits as f64 / seconds
    );
}
