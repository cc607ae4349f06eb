//! Searches the records of a topic for `top`, and reports matches as it finds them.

use std::fmt;
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::details::{MAX_VALUE_BYTES, ReadRecord, Reading};
use crate::poller::now_ms;
use logbus_client::{Cluster, StartAt};
use logbus_model::format::grouped;
use logbus_records::{Decoder, Encoding, header_number};
use logbus_transfer::browse::{self, Field, Limits, Page, PageRecord, Position, Start, View};

/// The number of matches after which a search stops, and the number that a followed topic keeps.
pub(super) const MAX_RECORDS: usize = 500;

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
    pub(super) scanned: u64,
    pub(super) stage: Stage,
}

/// How far a search has come. Both counts are offsets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Stage {
    #[default]
    Starting,
    Searching {
        remaining: u64,
    },
    Following {
        skipped: u64,
        /// Whether records that were read have left the list.
        has_dropped: bool,
    },
    Over,
}

impl Progress {
    /// Returns the state of a search that could not start.
    pub(crate) fn failed(problem: String) -> Progress {
        Progress { problem: Some(problem), stage: Stage::Over, ..Progress::default() }
    }

    /// Returns whether the search has ended without a problem.
    pub const fn is_complete(&self) -> bool {
        matches!(self.stage, Stage::Over) && self.problem.is_none()
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = grouped(self.records.len() as u64);
        let scanned = grouped(self.scanned);
        let found = format!("{count} found in {scanned} records");
        match (self.stage, &self.problem) {
            (_, Some(problem)) if self.scanned == 0 => f.write_str(problem),
            (Stage::Following { skipped, has_dropped }, problem) => {
                write!(f, "read {}", logbus_model::plural(scanned, "new record"))?;
                if skipped > 0 {
                    write!(f, ", and skipped {} to keep up", grouped(skipped))?;
                }
                if has_dropped && problem.is_none() {
                    write!(f, "; last {count} listed")?;
                }
                problem.iter().try_for_each(|problem| write!(f, "; {problem}"))
            }
            (_, Some(problem)) => write!(f, "{found}, but {problem}"),
            (Stage::Starting, None) => f.write_str("starting; Esc cancels"),
            (Stage::Searching { remaining }, None) => {
                let percent = self.scanned * 100 / (self.scanned + remaining).max(1);
                write!(f, "searching, {percent}%: {found}; Esc cancels")
            }
            (Stage::Over, None) if self.records.len() >= MAX_RECORDS => write!(f, "{found}; stopped at the limit"),
            (Stage::Over, None) => f.write_str(&found),
        }
    }
}

/// Returns the records that a search selects, or reports its mistake.
pub(super) async fn view_of(decoder: Arc<Decoder>, text: &str, updates: &mpsc::Sender<Progress>) -> Option<View> {
    match View::new(decoder, text, now_ms()) {
        Ok(view) => Some(view),
        Err(problem) => {
            let _ = updates.send(Progress::failed(problem)).await;
            None
        }
    }
}

/// Runs a search until it ends or the receiver is dropped.
pub(super) async fn run(cluster: &Cluster, reading: Reading, view: &View, updates: mpsc::Sender<Progress>) {
    let mut position = Some(first_page(&reading));
    let mut progress = Progress::default();
    while let Some(current) = position.take() {
        progress.stage = Stage::Over;
        match browse::page(cluster, &reading.topic, current, limits(MAX_RECORDS - progress.records.len()), view).await {
            Ok(page) => {
                progress.problem = problem_of(&page).or(progress.problem.take());
                progress.records.extend(page.records.into_iter().map(to_row));
                progress.scanned += page.scanned;
                if let Some(cursor) = page.cursor.filter(|_| page.has_more && progress.records.len() < MAX_RECORDS) {
                    position = Some(Position::After(cursor));
                    progress.stage = Stage::Searching { remaining: page.remaining };
                }
            }
            Err(error) => progress.problem = Some(error.to_string()),
        }
        if updates.send(progress.clone()).await.is_err() {
            return;
        }
    }
}

pub(super) fn first_page(reading: &Reading) -> Position {
    let start = reading.from.map_or(Start::Newest, |offset| Start::At(StartAt::Offset(offset)));
    Position::First { partition: reading.partition, start }
}

pub(super) const fn limits(records: usize) -> Limits {
    Limits { records, bytes: 8 << 20, field_bytes: MAX_VALUE_BYTES, weigh: <[u8]>::len }
}

/// Returns what a page lacks, or else its first warning.
pub(super) fn problem_of(page: &Page) -> Option<String> {
    missing_of(page).or_else(|| page.warnings.first().map(ToString::to_string))
}

pub(super) fn missing_of(page: &Page) -> Option<String> {
    (!page.missing.is_empty()).then(|| page.missing.join("; "))
}

pub(super) fn to_row(record: PageRecord) -> ReadRecord {
    let text = |field: &Field| shown(&field.bytes, &field.encoding);
    let header = |(name, value): &(String, Option<Field>)| {
        let number = value.as_ref().and_then(|field| header_number(name.as_bytes(), &field.bytes));
        let shown = number.map(|number| number.to_string()).or_else(|| value.as_ref().map(text));
        (name.clone(), shown.unwrap_or_default())
    };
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

/// Returns a key or value as text, followed by its schema or preceded by the reason why it was not decoded.
fn shown(bytes: &[u8], encoding: &Encoding) -> String {
    let text = String::from_utf8_lossy(bytes);
    match encoding {
        Encoding::Plain => text.into_owned(),
        Encoding::Decoded(schema) => format!("{text}  ({schema})"),
        Encoding::Undecodable(schema, reason) => format!("({schema}: {reason})  {text}"),
    }
}
