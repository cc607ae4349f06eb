//! Runs `logbus copy --follow`, and prints its progress.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::TcpListener;

use super::{metrics, report};
use crate::note;
use logbus_cli_common::interrupt::Interrupt;
use logbus_mirror::{Finished, Plan, Preflight, Status, follow};
use logbus_model::{TimestampMs, Warning, format};
use logbus_transfer::copy::Notice;

const TICK: Duration = Duration::from_millis(250);
/// Time after the start at which the first summary is printed.
const FIRST_SUMMARY: Duration = Duration::from_secs(1);
/// Time between summaries while nothing happens.
const QUIET_INTERVAL: Duration = Duration::from_secs(600);

pub(super) async fn run(
    plan: &Plan,
    preflight: &Preflight,
    interval: Duration,
    listener: Option<TcpListener>,
    interrupt: &Interrupt,
) -> Finished {
    preflight.shortfalls().into_iter().for_each(|each| report::print_notice(Notice::Shortfall(each.fact)));
    report::changes(preflight, plan.template.dry_run).for_each(|line| note!("{line}"));
    let status = Arc::new(Mutex::new(Status::default()));
    if let Some(listener) = listener {
        metrics::serve(listener, Arc::clone(&status));
    }
    let finished = tokio::select! {
        finished = follow(plan.clone(), preflight, interval, Arc::clone(&status), Arc::clone(interrupt.flag())) => finished,
        never = narrate(&status, interval) => match never {},
    };
    print_notices(&status);
    finished
}

fn print_notices(status: &Mutex<Status>) {
    let notices = std::mem::take(&mut status.lock().notices);
    notices.into_iter().for_each(report::print_notice);
}

/// Prints events as they happen, and a summary at each interval unless the standby is idle and caught up.
async fn narrate(status: &Mutex<Status>, interval: Duration) -> Infallible {
    let mut next_summary = Instant::now() + FIRST_SUMMARY;
    let mut last_quiet = None;
    let mut outage_start = None;
    loop {
        tokio::time::sleep(TICK).await;
        print_notices(status);
        let (status, now) = (status.lock(), Instant::now());
        match (status.outage(), outage_start) {
            (Some(cause), None) => {
                note::warning(&Warning::retry(format!("waiting for {cause}")));
                outage_start = Some(now);
            }
            (None, Some(start)) => {
                note!("the outage has ended after {}", format::duration(now - start));
                outage_start = None;
            }
            _ => {}
        }
        if now < next_summary {
            continue;
        }
        next_summary = now + interval;
        let copied: u64 = status.topics.values().map(|topic| topic.counts.copied).sum();
        let state = (copied, status.topics.len(), status.groups.map(|(counts, _)| counts));
        let is_quiet = status.lag_records() == Some(0) && outage_start.is_none();
        if is_quiet && last_quiet.is_some_and(|(before, time)| before == state && now < time + QUIET_INTERVAL) {
            continue;
        }
        last_quiet = is_quiet.then_some((state, now));
        note!("{}", status.summary(TimestampMs::now().0));
    }
}
