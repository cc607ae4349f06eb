//! Searches the records of a topic for `top`, and reports matches as it finds them.

use std::fmt;
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::details::{MAX_VALUE_BYTES, ReadRecord, Reading, shown};
use crate::poller::now_ms;
use logbus_client::{Cluster, StartAt};
use logbus_model::format::grouped;
use logbus_records::Decoder;
use logbus_transfer::browse::{self, Field, Limits, PageRecord, Position, Start, View};

/// The number of matches after which a search stops.
const MAX_MATCHES: usize = 500;

/// A search in a topic or partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchRequest {
    /// The records to search: from an offset on, or else from the newest backward.
    pub reading: Reading,
    /// The search as it was typed.
    pub text: String,
}

/// The state of a search.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The matches so far.
    pub records: Vec<ReadRecord>,
    /// The reason why the search failed or is incomplete.
    pub problem: Option<String>,
    scanned: u64,
    remaining: u64,
    is_over: bool,
}

impl Progress {
    /// Returns the state of a search that could not start.
    pub fn failed(problem: String) -> Progress {
        Progress { problem: Some(problem), is_over: true, ..Progress::default() }
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = format!("{} found in {} records", grouped(self.records.len() as u64), grouped(self.scanned));
        match &self.problem {
            Some(problem) if self.scanned == 0 => f.write_str(problem),
            Some(problem) => write!(f, "{found}, but {problem}"),
            None if !self.is_over => {
                let percent = self.scanned * 100 / (self.scanned + self.remaining).max(1);
                write!(f, "searching, {percent}%: {found}; Esc cancels")
            }
            None if self.records.len() >= MAX_MATCHES => write!(f, "{found}; stopped at the limit"),
            None => f.write_str(&found),
        }
    }
}

/// Runs a search until it ends or the receiver is dropped.
pub(super) async fn run(
    cluster: &Cluster,
    decoder: Arc<Decoder>,
    request: SearchRequest,
    updates: mpsc::Sender<Progress>,
) {
    let view = match View::new(decoder, &request.text, now_ms()) {
        Ok(view) => view,
        Err(problem) => return drop(updates.send(Progress::failed(problem)).await),
    };
    let Reading { topic, partition, from } = request.reading;
    let start = from.map_or(Start::Newest, |offset| Start::At(StartAt::Offset(offset)));
    let mut position = Some(Position::First { partition, start });
    let mut progress = Progress::default();
    while let Some(current) = position.take() {
        let records = MAX_MATCHES - progress.records.len();
        let limits = Limits { records, bytes: 8 << 20, field_bytes: MAX_VALUE_BYTES, weigh: <[u8]>::len };
        match browse::page(cluster, &topic, current, limits, &view).await {
            Ok(page) => {
                progress.records.extend(page.records.into_iter().map(to_row));
                (progress.scanned, progress.remaining) = (progress.scanned + page.scanned, page.remaining);
                let missing = Some(page.missing.join("; ")).filter(|missing| !missing.is_empty());
                progress.problem = missing.or(page.warnings.into_iter().next()).or(progress.problem.take());
                let goes_on = page.has_more && progress.records.len() < MAX_MATCHES;
                position = page.cursor.filter(|_| goes_on).map(Position::After);
            }
            Err(error) => progress.problem = Some(error.to_string()),
        }
        progress.is_over = position.is_none();
        if updates.send(progress.clone()).await.is_err() {
            return;
        }
    }
}

fn to_row(record: PageRecord) -> ReadRecord {
    let text = |field: &Field| shown(&field.bytes, &field.encoding, MAX_VALUE_BYTES);
    let header = |(name, value): &(String, Option<Field>)| (name.clone(), value.as_ref().map(text).unwrap_or_default());
    ReadRecord {
        partition: record.partition,
        offset: record.offset,
        time: record.timestamp_ms,
        key: record.key.as_ref().map(text),
        value: record.value.as_ref().map(text),
        value_bytes: record.value.as_ref().map_or(0, |value| value.size),
        headers: record.headers.iter().map(header).collect(),
    }
}
