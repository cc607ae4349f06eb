//! Streaming produce: a chunked request gets one receipt per record, in order, while it stays open.
//!
//! A reader queues records while a writer produces all that were queued before. Both queues are bounded, so a slow
//! cluster or a client that does not read its receipts slows down the reader, and through TCP the client.

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::http::StatusCode;
use futures_util::{StreamExt as _, stream};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::time::timeout;

use super::request::{DecodedRecord, parse_record};
use super::splitter::{Piece, Splitter};
use super::{MAX_RECORDS, ProduceQuery, receipt_line, send};
use crate::access::Revocation;
use crate::clusters::ClusterContext;
use crate::error::{ApiResult, Problem};
use crate::http::BODY_LIMIT;
use crate::rest::topics::TopicPath;

/// Maximum time without any data from the client.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum size of the records that have no receipt yet.
const MAX_PENDING_BYTES: usize = 2 * BODY_LIMIT;
/// The least that a record counts toward [`MAX_PENDING_BYTES`].
const MIN_RECORD_BYTES: usize = 512;
/// How long input is discarded after the last receipt. Closing a socket with unread data would reset the connection,
/// and the client could lose receipts.
const LINGER: Duration = Duration::from_secs(1);

/// A record or its error, and its share of [`MAX_PENDING_BYTES`].
type Queued<'a> = (ApiResult<DecodedRecord>, SemaphorePermit<'a>);

/// Starts producing the records of a request body, and returns the response body.
pub(super) fn start(
    state: ClusterContext,
    revocation: Revocation,
    path: TopicPath,
    query: ProduceQuery,
    body: Body,
) -> Body {
    let mut chunks = body.into_data_stream();
    // A client may send as many records as in an ordinary request before it reads a receipt.
    let (receipts, lines) = mpsc::channel(MAX_RECORDS);
    logbus_tasks::spawn(async move {
        run(&state, revocation.wait(), &path, query, &mut chunks, receipts, IDLE_TIMEOUT).await;
        let _ = timeout(LINGER, async { while let Some(Ok(_)) = chunks.next().await {} }).await;
    });
    Body::from_stream(stream::unfold(lines, |mut lines| async move {
        let mut ready = Vec::new();
        (lines.recv_many(&mut ready, 1_000).await > 0).then(|| (Ok::<_, Infallible>(ready.concat()), lines))
    }))
}

async fn run(
    state: &ClusterContext,
    revoked: impl Future<Output = Problem>,
    path: &TopicPath,
    query: ProduceQuery,
    chunks: &mut BodyDataStream,
    receipts: mpsc::Sender<Vec<u8>>,
    idle_timeout: Duration,
) {
    let capacity = Semaphore::new(MAX_PENDING_BYTES);
    let (queue, queued) = mpsc::unbounded_channel();
    let reader = async {
        read_records(chunks, queue, &capacity, idle_timeout).await;
        pending().await
    };
    tokio::select! {
        () = reader => {}
        () = write_records(state, revoked, path, query, queued, &receipts) => {}
    }
}

/// Queues the records of the body. If it does not end cleanly, an error comes last.
async fn read_records<'a>(
    chunks: &mut BodyDataStream,
    queue: mpsc::UnboundedSender<Queued<'a>>,
    capacity: &'a Semaphore,
    idle_timeout: Duration,
) {
    let mut splitter = Splitter::new(BODY_LIMIT);
    let problem = 'body: loop {
        let chunk = match timeout(idle_timeout, chunks.next()).await {
            Ok(Some(Ok(chunk))) => chunk,
            Ok(None) if !splitter.is_in_value() => return,
            Ok(None) => break Problem::bad_request("the request body ends within a record"),
            Ok(Some(Err(error))) => break Problem::bad_request(format!("cannot read the request body: {error}")),
            Err(_) => {
                let text = format!("no data arrived for {} s (a newline keeps a stream open)", idle_timeout.as_secs());
                break Problem::new(StatusCode::REQUEST_TIMEOUT, 408, text);
            }
        };
        let mut input = &chunk[..];
        while let Some(piece) = splitter.next(&mut input) {
            match piece {
                Piece::Value(text) => enqueue(&queue, capacity, parse_record(&text), text.len()).await,
                Piece::TooLarge(problem) => enqueue(&queue, capacity, Err(problem), 0).await,
                Piece::Unreadable(problem) => break 'body problem,
            }
        }
    };
    enqueue(&queue, capacity, Err(closing(problem)), 0).await;
}

async fn enqueue<'a>(
    queue: &mpsc::UnboundedSender<Queued<'a>>,
    capacity: &'a Semaphore,
    record: ApiResult<DecodedRecord>,
    bytes: usize,
) {
    // The semaphore is never closed, and the reader does not outlive the writer.
    if let Ok(permit) = capacity.acquire_many(bytes.clamp(MIN_RECORD_BYTES, BODY_LIMIT) as u32).await {
        let _ = queue.send((record, permit));
    }
}

/// Produces the queued records and sends their receipts. A record that has been sent always gets its receipt first.
async fn write_records(
    state: &ClusterContext,
    revoked: impl Future<Output = Problem>,
    path: &TopicPath,
    query: ProduceQuery,
    mut queued: mpsc::UnboundedReceiver<Queued<'_>>,
    receipts: &mpsc::Sender<Vec<u8>>,
) {
    let mut interrupted = pin!(interruption(state, revoked));
    let problem = loop {
        let mut batch = Vec::new();
        tokio::select! {
            biased;
            problem = &mut interrupted => break problem,
            count = queued.recv_many(&mut batch, MAX_RECORDS) => if count == 0 { return },
        }
        let (records, _permits): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        // The producer would retry a deleted topic until its timeout.
        let outcomes = match state.cluster.topic(&path.topic_name, true).await {
            Ok(_) => send(state, path, query, records).await,
            Err(error) => records.into_iter().map(|record| record.and(Err(error.clone().into()))).collect(),
        };
        for outcome in outcomes {
            if receipts.send(receipt_line(outcome)).await.is_err() {
                return;
            }
        }
    };
    let _ = receipts.send(receipt_line(Err(closing(problem)))).await;
}

/// Resolves when the caller loses access or the daemon shuts down.
async fn interruption(state: &ClusterContext, revoked: impl Future<Output = Problem>) -> Problem {
    tokio::select! {
        problem = revoked => problem,
        () = state.managed.own.monitor.stopped() => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, 503, "the admin daemon is shutting down")
        }
    }
}

/// Marks an error as the last line of a stream.
fn closing(problem: Problem) -> Problem {
    let status = problem.status();
    let text = format!("{}; the stream is closed, and later records were not written", problem.into_message());
    Problem::new(status, status.as_u16().into(), text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterConfig;
    use crate::access::Identity;
    use crate::clusters::ManagedCluster;
    use logbus_client::scripted;

    /// Returns all receipts of a stream that stays open after this text.
    async fn receipts_of(
        text: &'static str,
        revoked: impl Future<Output = Problem>,
        idle_timeout: Duration,
    ) -> Vec<String> {
        let cluster =
            scripted::cluster(|requested| requested.metadata(&[scripted::topic("t", &[scripted::NODE])])).await;
        let managed = ManagedCluster::new(ClusterConfig::new("c", cluster));
        let state = ClusterContext::new(&managed, Identity::unrestricted()).unwrap();
        let body = Body::from_stream(stream::iter([Ok::<_, Infallible>(text)]).chain(stream::pending()));
        let path = TopicPath { cluster_id: "c".into(), topic_name: "t".into() };
        let (receipts, mut lines) = mpsc::channel(10);
        run(&state, revoked, &path, ProduceQuery::default(), &mut body.into_data_stream(), receipts, idle_timeout)
            .await;
        std::iter::from_fn(|| String::from_utf8(lines.try_recv().ok()?).ok()).collect()
    }

    #[tokio::test]
    async fn an_idle_stream_ends_with_408() {
        let lines = receipts_of("\n", pending(), Duration::from_millis(20)).await;
        assert!(matches!(&lines[..], [only] if only.starts_with(r#"{"error_code":408,"#)), "{lines:?}");
    }

    #[tokio::test]
    async fn a_waiting_record_is_not_written_once_the_caller_has_lost_access() {
        let lines = receipts_of("{}", async { crate::access::unauthorized("removed") }, IDLE_TIMEOUT).await;
        assert!(matches!(&lines[..], [only] if only.starts_with(r#"{"error_code":401,"#)), "{lines:?}");
    }
}
