//! Follows the end of a topic for `top`, in bounded memory. It skips records if it cannot keep up.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::details::{ReadRecord, Reading};
use crate::search::{MAX_RECORDS, Progress, Stage, limits, problem_of, to_row};
use logbus_client::{Cluster, StartAt};
use logbus_transfer::browse::{self, Cursor, Page, Position, Start, View};

/// The pause between two reads of the new records.
const INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of pages in one read. Before the last one, it skips to the newest records.
const MAX_PAGES: usize = 4;
/// Maximum size of the text of the records that are kept.
const MAX_KEPT_BYTES: usize = 8 << 20;

/// The latest records.
#[derive(Default)]
struct Window {
    records: VecDeque<ReadRecord>,
    bytes: usize,
    has_dropped: bool,
}

impl Window {
    fn push(&mut self, record: ReadRecord) {
        self.bytes += size_of_text(&record);
        self.records.push_back(record);
        while (self.records.len() > MAX_RECORDS || self.bytes > MAX_KEPT_BYTES)
            && let Some(oldest) = self.records.pop_front()
        {
            self.bytes -= size_of_text(&oldest);
            self.has_dropped = true;
        }
    }
}

fn size_of_text(record: &ReadRecord) -> usize {
    let headers = record.headers.iter().flat_map(|(name, value)| [name, value]);
    record.key.iter().chain(&record.value).chain(headers).map(|text| size_of::<String>() + text.len()).sum()
}

/// The position in a followed topic, and what was read so far.
struct Follower<'a> {
    cluster: &'a Cluster,
    reading: Reading,
    view: &'a View,
    /// `None` before the first page.
    cursor: Option<Cursor>,
    window: Window,
    scanned: u64,
    skipped: u64,
}

impl Follower<'_> {
    /// Reads the page after a cursor, or the empty page at the end of the topic.
    async fn page(&self, cursor: Option<Cursor>, view: &View) -> Result<Page, String> {
        let end = Position::First { partition: self.reading.partition, start: Start::At(StartAt::Latest) };
        let position = cursor.map_or(end, Position::After);
        let page = browse::page(self.cluster, &self.reading.topic, position, limits(MAX_RECORDS), view).await;
        page.map_err(|error| error.to_string())
    }

    /// Reads or skips the new records. Returns what the last page lacks.
    async fn catch_up(&mut self) -> Result<Option<String>, String> {
        let mut problem = None;
        for number in 1..=MAX_PAGES {
            if number == MAX_PAGES {
                let end = self.page(None, &View::default()).await?.cursor;
                let skip = |(cursor, end): (&mut Cursor, Cursor)| cursor.skip_towards(&end, MAX_RECORDS);
                self.skipped += self.cursor.as_mut().zip(end).map_or(0, skip);
            }
            let page = self.page(self.cursor.clone(), self.view).await?;
            problem = problem_of(&page);
            self.scanned += page.scanned;
            page.records.into_iter().for_each(|record| self.window.push(to_row(record)));
            self.cursor = page.cursor;
            if !page.has_more {
                break;
            }
        }
        Ok(problem)
    }
}

/// Sends the latest records of the view until the receiver is dropped. A read that fails is repeated.
pub(super) async fn run(cluster: &Cluster, reading: Reading, view: &View, updates: mpsc::Sender<Progress>) {
    let mut follower =
        Follower { cluster, reading, view, cursor: None, window: Window::default(), scanned: 0, skipped: 0 };
    loop {
        let problem = follower.catch_up().await.unwrap_or_else(Some);
        let records = follower.window.records.iter().cloned().collect();
        let stage = Stage::Following { skipped: follower.skipped, has_dropped: follower.window.has_dropped };
        if updates.send(Progress { records, problem, scanned: follower.scanned, stage }).await.is_err() {
            return;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_latest_records_within_both_limits() {
        for (value_bytes, kept) in [(10, MAX_RECORDS), (1 << 20, 7)] {
            let mut window = Window::default();
            for offset in 0..600 {
                window.push(ReadRecord { offset, value: Some("x".repeat(value_bytes)), ..ReadRecord::default() });
            }
            assert_eq!((window.records.len(), window.records.back().unwrap().offset), (kept, 599));
        }
    }
}
