//! Live monitoring of any Kafka cluster through its client API.

pub use logbus_watch::*;

renamed!(type Picture = ClusterSnapshot);
renamed!(mod looks = poller);
renamed!(mod picture = snapshot);

pub mod details {
    pub use logbus_watch::details::*;

    renamed!(use Answer = DetailsResponse);
    renamed!(use Question = DetailsRequest);
    renamed!(use Told = DetailsResult);
}

pub mod findings {
    pub use logbus_watch::findings::*;

    renamed!(type Lack = MissingData);
    renamed!(fn lacking(snapshot: &logbus_watch::ClusterSnapshot) -> Vec<String> = poll_warnings);

    renamed!(
        fn lacking_of(snapshot: &logbus_watch::ClusterSnapshot, part: logbus_watch::parts::Part)
            -> Vec<String> = part_warnings
    );

    renamed!(fn lacks(snapshot: &logbus_watch::ClusterSnapshot) -> Vec<MissingData> = missing_data);
    renamed!(fn out_of_sight(snapshot: &logbus_watch::ClusterSnapshot) -> usize = unavailable_offsets_partitions);
}

pub mod parts {
    pub use logbus_watch::parts::*;

    renamed!(use Look = PartData);
    renamed!(type Looked = PollResult);
    renamed!(use Seen = PollStatus);
}

/// Polls the parts of the cluster state concurrently.
pub mod poller {
    use std::sync::Arc;
    use std::time::Duration;

    use logbus_watch::parts::{Part, Poll, PollResult};
    pub use logbus_watch::poller::*;
    use logbus_watch::polling;
    use tokio::sync::watch::Receiver;

    /// Polls a part once, with the part's timeout.
    pub async fn poll(source: &impl Source, part: Part) -> PollResult {
        polling::poll(source, part).await.into_released()
    }

    /// Polls the given parts once, concurrently.
    pub async fn poll_all(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<PollResult> {
        polling::poll_all(source, parts).await.into_iter().map(Poll::into_released).collect()
    }

    /// Polls a part repeatedly at its own interval, until `on_result` returns false.
    pub async fn poll_forever(
        source: Arc<impl Source>,
        part: Part,
        pace: Receiver<Duration>,
        mut on_result: impl FnMut(PollResult) -> bool,
    ) {
        polling::poll_forever(source, part, pace, move |poll| on_result(poll.into_released())).await
    }

    /// Polls a part like [`poll_forever`], but only while it is the `wanted` part.
    pub async fn poll_while_wanted(
        source: Arc<impl Source>,
        part: Part,
        pace: Receiver<Duration>,
        wanted: Receiver<Option<Part>>,
        mut on_result: impl FnMut(PollResult) -> bool,
    ) {
        polling::poll_while_wanted(source, part, pace, wanted, move |poll| on_result(poll.into_released())).await
    }

    renamed!(async fn look(source: &impl Source, part: Part) -> PollResult = poll);
    renamed!(async fn look_at(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<PollResult> = poll_all);

    renamed!(async fn look_forever(
        source: Arc<impl Source>,
        part: Part,
        pace: Receiver<Duration>,
        on_result: impl FnMut(PollResult) -> bool,
    ) = poll_forever);

    renamed!(async fn look_while_wanted(
        source: Arc<impl Source>,
        part: Part,
        pace: Receiver<Duration>,
        wanted: Receiver<Option<Part>>,
        on_result: impl FnMut(PollResult) -> bool,
    ) = poll_while_wanted);
}

pub mod snapshot {
    pub use logbus_watch::snapshot::*;

    renamed!(type Picture = super::ClusterSnapshot);
}

pub mod verdict {
    pub use logbus_watch::verdict::*;

    renamed!(use Doing = GroupStatus);
}
