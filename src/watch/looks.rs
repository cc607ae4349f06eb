//! Polls the parts of the cluster state concurrently.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::details::{Answer, Question};
use super::parts::{Look, Looked, Part};
use logbus_model::SortRows as _;

/// How long to wait for other parts once a node is known to be unreachable. They may be waiting for the same node.
const GRACE: Duration = Duration::from_millis(700);

/// Number of partitions or offsets that can be polled at every interval. Larger responses cost noticeable CPU time here
/// and on the brokers, so they are polled less often.
const LIGHT: usize = 10_000;
/// Maximum number of intervals between polls, so that even the largest part does not go stale.
const SLOWEST: u32 = 4;

/// A source of cluster state.
pub trait Source: Send + Sync + 'static {
    /// Fetches one part, or returns a one-line error. Called concurrently for different parts.
    fn look(&self, part: Part) -> impl Future<Output = Result<Look, String>> + Send;

    /// Fetches the data of a detail view. A source that only polls need not implement this.
    fn inquire(&self, _question: Question) -> impl Future<Output = Result<Answer, String>> + Send {
        async { Err("this source does not provide details".to_owned()) }
    }
}

/// Returns the current time in milliseconds since the epoch.
pub fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}

/// Polls a part once, with the part's timeout.
pub async fn look(source: &impl Source, part: Part) -> Looked {
    let begun = now_ms();
    let late = || Err(format!("no response within {}s", part.limit().as_secs()));
    let answer = tokio::time::timeout(part.limit(), source.look(part)).await.unwrap_or_else(|_| late());
    Looked { part, begun, at: now_ms(), answer }
}

/// Returns the number of intervals to wait after a response of this size.
fn intervals_between(look: &Look) -> u32 {
    let size = match look {
        Look::Partitions(topics) => topics.iter().map(|topic| topic.partitions.len()).sum(),
        Look::Ends(ends) => ends.values().map(HashMap::len).sum(),
        Look::Groups(told) => told.groups.iter().map(|group| group.offsets.len()).sum(),
        _ => 0,
    };
    u32::try_from(size / LIGHT).unwrap_or(SLOWEST).clamp(1, SLOWEST)
}

/// Polls a part repeatedly at its own interval, until `on_result` returns false.
pub async fn look_forever(
    source: Arc<impl Source>,
    part: Part,
    mut pace: watch::Receiver<Duration>,
    mut tell: impl FnMut(Looked) -> bool,
) {
    loop {
        let begun = tokio::time::Instant::now();
        let looked = look(&*source, part).await;
        let intervals = looked.answer.as_ref().map_or(1, intervals_between);
        if !tell(looked) {
            return;
        }
        // A changed interval counts from the same start. A slow cluster is never polled back to back.
        loop {
            let interval = part.every(*pace.borrow_and_update()) * intervals;
            let next = (begun + interval).max(tokio::time::Instant::now() + interval / 4);
            tokio::select! {
                () = tokio::time::sleep_until(next) => break,
                changed = pace.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Polls a part like [`poll_forever`], but only while it is the `wanted` part.
pub async fn look_while_wanted(
    source: Arc<impl Source>,
    part: Part,
    pace: watch::Receiver<Duration>,
    mut wanted: watch::Receiver<Option<Part>>,
    mut tell: impl FnMut(Looked) -> bool,
) {
    while wanted.wait_for(|wanted| *wanted == Some(part)).await.is_ok() {
        let until_left = async { wanted.wait_for(|wanted| *wanted != Some(part)).await.is_err() };
        tokio::select! {
            () = look_forever(Arc::clone(&source), part, pace.clone(), &mut tell) => return,
            is_over = until_left => if is_over { return },
        }
    }
}

/// Polls the given parts once, concurrently.
pub async fn look_at(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<Looked> {
    let (silence, silent) = watch::channel(false);
    let mut asked = JoinSet::new();
    for part in parts {
        let (source, mut silent, begun) = (Arc::clone(source), silent.clone(), now_ms());
        asked.spawn(async move {
            let given_up = async {
                if silent.wait_for(|silent| *silent).await.is_err() {
                    return std::future::pending().await;
                }
                tokio::time::sleep(GRACE).await;
            };
            tokio::select! {
                looked = look(&*source, part) => looked,
                () = given_up => Looked { part, begun, at: now_ms(), answer: Err("no response yet".to_owned()) },
            }
        });
    }
    let mut all = Vec::new();
    while let Some(looked) = asked.join_next().await {
        // A panic in a poll is a bug in this process, so propagate it.
        let looked = looked.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        if looked.tells_of_silence() {
            silence.send_replace(true);
        }
        all.push(looked);
    }
    // Sort so that each part is applied after the parts that it extends.
    all.sort_rows_by_key(|looked| looked.part);
    all
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;
    use crate::parts::Brokers;

    /// A source that reports a missing controller immediately and hangs on every other part.
    struct Hangs;

    impl Source for Hangs {
        async fn look(&self, part: Part) -> Result<Look, String> {
            match part {
                Part::Brokers => Ok(Look::Brokers(Brokers { leaderless: Some("gone".into()), ..Brokers::default() })),
                _ => pending().await,
            }
        }
    }

    #[test]
    fn large_responses_are_polled_less_often_up_to_a_limit() {
        let ends = |count: i32| Look::Ends([("t".to_owned(), (0..count).map(|index| (index, 0)).collect())].into());
        assert_eq!([0, 19_999, 20_000, 400_000].map(|count| intervals_between(&ends(count))), [1, 1, 2, SLOWEST]);
        assert_eq!(intervals_between(&Look::Brokers(Brokers::default())), 1);
    }

    #[tokio::test]
    async fn abandons_hanging_polls_once_a_node_is_unreachable() {
        let looked = look_at(&Arc::new(Hangs), Part::ALL.to_vec()).await;
        let given_up = looked.iter().filter(|looked| looked.answer.as_ref().is_err_and(|why| why == "no response yet"));
        assert_eq!(given_up.count(), Part::ALL.len() - 1);
    }
}
