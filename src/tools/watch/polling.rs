//! Polls the parts of the cluster state concurrently.

mod observer;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

pub use self::observer::{Observation, Observer};
use super::parts::{Part, PartData, Poll};
use super::poller::{Source, now_ms};
use logbus_client::shortfall::Partial;
use logbus_model::SortRows as _;
use logbus_tasks::JoinSet;

/// How long to wait for other parts once a node is known to be unreachable. They may be waiting for the same node.
const GRACE: Duration = Duration::from_millis(700);

/// Number of partitions or offsets that can be polled at every interval. Larger responses cost noticeable CPU time here
/// and on the brokers, so they are polled less often.
const ITEMS_PER_INTERVAL: usize = 10_000;
/// Maximum number of intervals between polls, so that even the largest part does not go stale.
const MAX_INTERVALS: u32 = 4;

/// Polls a part once, with the part's timeout.
pub async fn poll(source: &impl Source, part: Part) -> Poll {
    let started = now_ms();
    let response = tokio::time::timeout(part.limit(), source.poll(part)).await;
    let response = response.unwrap_or_else(|_| Err(format!("no response within {}s", part.limit().as_secs())));

    let lag_policy = (part == Part::Groups).then(|| source.lag_policy());
    let has_details = matches!(part, Part::Groups | Part::Waiting) && response.is_ok();
    let group_details = has_details.then(|| source.group_details());
    Poll { lag_policy, group_details, ..completed(part, started, response) }
}

/// Returns a poll that ends now.
fn completed(part: Part, started: i64, response: Result<Partial<PartData>, String>) -> Poll {
    let mut shortfalls = Vec::new();
    let answer = response.map(|data| data.report_to(&mut shortfalls));
    Poll { shortfalls, ..Poll::new(part, started, now_ms(), answer) }
}

/// Returns the number of intervals to wait after a response of this size.
fn intervals_between(data: &PartData) -> u32 {
    let size = match data {
        PartData::Partitions(topics) => topics.iter().map(|topic| topic.partitions.len()).sum(),
        PartData::Ends(ends) => ends.values().map(HashMap::len).sum(),
        PartData::Groups(response) => response.groups.iter().map(|group| group.offsets.len()).sum(),
        _ => 0,
    };
    u32::try_from(size / ITEMS_PER_INTERVAL).unwrap_or(MAX_INTERVALS).clamp(1, MAX_INTERVALS)
}

/// Polls a part repeatedly at its own interval, until `on_result` returns false.
async fn poll_forever(
    source: Arc<impl Source>,
    part: Part,
    mut pace: watch::Receiver<Duration>,
    mut on_result: impl FnMut(Poll) -> bool,
) {
    loop {
        let started = tokio::time::Instant::now();
        let polled = poll(&*source, part).await;
        let intervals = polled.answer.as_ref().map_or(1, intervals_between);
        if !on_result(polled) {
            return;
        }

        // A changed interval counts from the same start. A slow cluster is never polled back to back.
        loop {
            let interval = part.every(*pace.borrow_and_update()) * intervals;
            let next = (started + interval).max(tokio::time::Instant::now() + interval / 4);
            tokio::select! {
                () = tokio::time::sleep_until(next) => break,
                changed = pace.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Polls a part like [`poll_forever`], but only while it is the `wanted` part.
async fn poll_while_wanted(
    source: Arc<impl Source>,
    part: Part,
    pace: watch::Receiver<Duration>,
    mut wanted: watch::Receiver<Option<Part>>,
    mut on_result: impl FnMut(Poll) -> bool,
) {
    while wanted.wait_for(|wanted| *wanted == Some(part)).await.is_ok() {
        let until_left = async { wanted.wait_for(|wanted| *wanted != Some(part)).await.is_err() };
        tokio::select! {
            () = poll_forever(Arc::clone(&source), part, pace.clone(), &mut on_result) => return,
            is_over = until_left => if is_over { return },
        }
    }
}

/// Polls the given parts once, concurrently.
pub async fn poll_all(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<Poll> {
    let (silence, silent) = watch::channel(false);
    let mut tasks = JoinSet::new();
    for part in parts {
        let source = Arc::clone(source);
        let mut silent = silent.clone();
        let started = now_ms();
        tasks.spawn(async move {
            let given_up = async {
                if silent.wait_for(|silent| *silent).await.is_err() {
                    return std::future::pending().await;
                }
                tokio::time::sleep(GRACE).await;
            };
            tokio::select! {
                polled = poll(&*source, part) => polled,
                () = given_up => completed(part, started, Err("no response yet".to_owned())),
            }
        });
    }

    let mut all = Vec::new();
    while let Some(polled) = tasks.join_next().await {
        // A panic in a poll is a bug in this process, so propagate it.
        let polled = polled.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        if polled.reports_unreachable() {
            silence.send_replace(true);
        }
        all.push(polled);
    }

    // Sort so that each part is applied after the parts that it extends.
    all.sort_rows_by_key(|polled| polled.part);
    all
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;
    use crate::parts::Brokers;

    /// A source that reports a missing controller immediately and hangs on every other part.
    struct HangingSource;

    impl Source for HangingSource {
        async fn poll(&self, part: Part) -> Result<Partial<PartData>, String> {
            match part {
                Part::Brokers => {
                    let brokers = Brokers { leaderless: Some("gone".into()), ..Brokers::default() };
                    Ok(Partial::new(PartData::Brokers(brokers), Vec::new()))
                }
                _ => pending().await,
            }
        }
    }

    #[test]
    fn large_responses_are_polled_less_often_up_to_a_limit() {
        let ends = |count: i32| PartData::Ends([("t".to_owned(), (0..count).map(|index| (index, 0)).collect())].into());
        assert_eq!([0, 19_999, 20_000, 400_000].map(|count| intervals_between(&ends(count))), [1, 1, 2, MAX_INTERVALS]);
        assert_eq!(intervals_between(&PartData::Brokers(Brokers::default())), 1);
    }

    #[tokio::test]
    async fn abandons_hanging_polls_once_a_node_is_unreachable() {
        let polled = poll_all(&Arc::new(HangingSource), Part::ALL.to_vec()).await;
        let given_up = polled.iter().filter(|polled| polled.answer.as_ref().is_err_and(|why| why == "no response yet"));
        assert_eq!(given_up.count(), Part::ALL.len() - 1);
    }
}
