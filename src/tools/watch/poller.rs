//! Polls the parts of the cluster state concurrently.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;

use super::details::{DetailsRequest, DetailsResponse};
use super::inventory::Inventory;
use super::inventory::survey::SurveyPoller;
use super::parts::{Part, PartData, PollResult};
use super::search::{Progress, SearchRequest};
use logbus_connect::ConnectClient;
use logbus_findings::notices::Notices;
use logbus_load::LoadSource;
use logbus_model::SortRows as _;
use logbus_reassignment::PlanStatus;
use logbus_tasks::JoinSet;

pub use crate::compat::poller::*;

/// How long to wait for other parts once a node is known to be unreachable. They may be waiting for the same node.
const GRACE: Duration = Duration::from_millis(700);

/// Number of partitions or offsets that can be polled at every interval. Larger responses cost noticeable CPU time here
/// and on the brokers, so they are polled less often.
const ITEMS_PER_INTERVAL: usize = 10_000;
/// Maximum number of intervals between polls, so that even the largest part does not go stale.
const MAX_INTERVALS: u32 = 4;

/// A source of cluster state.
pub trait Source: Send + Sync + 'static {
    /// Fetches one part, or returns a one-line error. Called concurrently for different parts.
    fn look(&self, part: Part) -> impl Future<Output = Result<PartData, String>> + Send;

    /// Fetches the data of a detail view. A source that only polls need not implement this.
    fn inquire(&self, _question: DetailsRequest) -> impl Future<Output = Result<DetailsResponse, String>> + Send {
        async { Err("this source does not provide details".to_owned()) }
    }

    /// Searches records, and sends the progress until the search ends or the receiver is dropped.
    fn search(
        &self,
        _request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        async move { drop(updates.send(Progress::failed("this source cannot search records".to_owned())).await) }
    }

    /// Sends the latest of the new records that match a search, until the receiver is dropped.
    #[doc(hidden)]
    fn follow(
        &self,
        _request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        async move { drop(updates.send(Progress::failed("this source cannot follow a topic".to_owned())).await) }
    }

    /// Returns the groups to ignore, and the limits of the others.
    #[doc(hidden)]
    fn lag_policy(&self) -> logbus_lag::Policy {
        logbus_lag::Policy::default()
    }

    /// Polls configs and ACLs. Returns `None` if the source never has them.
    #[doc(hidden)]
    fn inventory(&self) -> impl Future<Output = Option<Inventory>> + Send {
        async { None }
    }

    /// Polls only the storage notices, which an inventory includes. Returns `None` if the brokers are unknown.
    #[doc(hidden)]
    fn notices(&self) -> impl Future<Output = Option<Arc<Notices>>> + Send {
        async { None }
    }

    /// Returns a poller of the costly facts, if the source has them.
    #[doc(hidden)]
    fn survey_poller(&self) -> Option<SurveyPoller> {
        None
    }

    /// Returns the reassignment plans as of the last poll of [`Part::Moves`].
    #[doc(hidden)]
    fn plans(&self) -> PlanStatus {
        PlanStatus::default()
    }

    /// Returns the source of the clients and of the brokers' load, if there is one.
    #[doc(hidden)]
    fn load_source(&self) -> Option<LoadSource> {
        None
    }

    /// Returns the client for the cluster's Kafka Connect workers, if it has any.
    fn connect_client(&self) -> Option<ConnectClient> {
        None
    }

    /// Returns a client for each of the cluster's Connect clusters.
    #[doc(hidden)]
    fn connect_clients(&self) -> Vec<ConnectClient> {
        Vec::from_iter(self.connect_client())
    }
}

/// Returns the current time in milliseconds since the epoch.
pub fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}

/// Polls a part once, with the part's timeout.
pub async fn poll(source: &impl Source, part: Part) -> PollResult {
    let started = now_ms();
    let late = || Err(format!("no response within {}s", part.limit().as_secs()));
    let response = tokio::time::timeout(part.limit(), source.look(part)).await.unwrap_or_else(|_| late());
    PollResult { part, begun: started, at: now_ms(), answer: response }
}

/// Returns the number of intervals to wait after a response of this size.
fn intervals_between(look: &PartData) -> u32 {
    let size = match look {
        PartData::Partitions(topics) => topics.iter().map(|topic| topic.partitions.len()).sum(),
        PartData::Ends(ends) => ends.values().map(HashMap::len).sum(),
        PartData::Groups(response) => response.groups.iter().map(|group| group.offsets.len()).sum(),
        _ => 0,
    };
    u32::try_from(size / ITEMS_PER_INTERVAL).unwrap_or(MAX_INTERVALS).clamp(1, MAX_INTERVALS)
}

/// Polls a part repeatedly at its own interval, until `on_result` returns false.
pub async fn poll_forever(
    source: Arc<impl Source>,
    part: Part,
    mut pace: watch::Receiver<Duration>,
    mut on_result: impl FnMut(PollResult) -> bool,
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
pub async fn poll_while_wanted(
    source: Arc<impl Source>,
    part: Part,
    pace: watch::Receiver<Duration>,
    mut wanted: watch::Receiver<Option<Part>>,
    mut on_result: impl FnMut(PollResult) -> bool,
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
pub async fn poll_all(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<PollResult> {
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
                looked = poll(&*source, part) => looked,
                () = given_up => PollResult { part, begun: started, at: now_ms(), answer: Err("no response yet".to_owned()) },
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
        async fn look(&self, part: Part) -> Result<PartData, String> {
            match part {
                Part::Brokers => {
                    Ok(PartData::Brokers(Brokers { leaderless: Some("gone".into()), ..Brokers::default() }))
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
