//! The search options of `consume`, and the parallel evaluation of a search.

use std::sync::atomic::{AtomicUsize, Ordering};

use indicatif::{ProgressBar, ProgressStyle};

use crate::configs::parse_pair;
use logbus_cli_common::terminal;
use logbus_client::{ClientError, PartitionRecords};
use logbus_records::{Decoder, FieldCondition, Literal, Query};

/// The size of a poll from which a second thread saves more time than it costs.
const MIN_PARALLEL_BYTES: usize = 256 << 10;

/// The conditions of a search.
#[derive(Debug, clap::Args)]
pub struct Conditions {
    /// Only records with this key. A search starts at the earliest offset and stops at the end, unless
    /// --from latest, --idle or --group makes it wait for new records
    #[arg(long, value_name = "KEY", allow_hyphen_values = true, help_heading = "Search")]
    key: Option<String>,
    /// Only records with this header; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = parse_pair, help_heading = "Search")]
    headers: Vec<(String, String)>,
    /// Only records whose key, value or a header value contains a match; may be repeated
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true, value_parser = Query::pattern, help_heading = "Search")]
    grep: Vec<regex::bytes::Regex>,
    /// Only records whose value has this field, such as customer.id=7 or items[0].sku=A1; may be repeated
    #[arg(long = "field", value_name = "PATH=VALUE", value_parser = Query::field, help_heading = "Search")]
    fields: Vec<FieldCondition>,
}

impl Conditions {
    pub fn query(&self) -> Query {
        Query {
            key: self.key.as_deref().map(Literal::new),
            headers: self.headers.clone(),
            patterns: self.grep.clone(),
            fields: self.fields.clone(),
        }
    }
}

/// The result of searching the fetched records of one partition.
pub struct Matches {
    /// The offsets of the matching records, each with the number of records up to and including it.
    pub found: Vec<(i64, u64)>,
    /// The number of records that were searched.
    pub scanned: u64,
    /// The offset at which the search stopped, or the error of a corrupt batch after the matches.
    pub next: Result<i64, ClientError>,
}

/// Searches the records of a poll, with one partition at a time on each core. `end_of` returns the offset to stop before.
pub fn search(
    query: &Query,
    decoder: &Decoder,
    polled: &[PartitionRecords],
    end_of: &(dyn Fn(&PartitionRecords) -> i64 + Sync),
) -> Vec<Matches> {
    let claimed = AtomicUsize::new(0);
    let work = || {
        let (mut results, mut buffer) = (Vec::new(), Vec::new());
        while let index = claimed.fetch_add(1, Ordering::Relaxed)
            && let Some(records) = polled.get(index)
        {
            let (mut found, mut scanned, end) = (Vec::new(), 0, end_of(records));
            let next = records.for_each(|record| {
                let is_in_range = record.offset.0 < end;
                scanned += u64::from(is_in_range);
                if is_in_range && query.matches(decoder, &records.topic, record, &mut buffer) {
                    found.push((record.offset.0, scanned));
                }
                is_in_range
            });
            results.push((index, Matches { found, scanned, next }));
        }
        results
    };
    let is_large = polled.iter().map(|records| records.bytes).sum::<usize>() >= MIN_PARALLEL_BYTES;
    let threads = if is_large { logbus_offline::dump::cores().min(polled.len()) } else { 1 };
    let mut results = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut results = work();
        for other in others {
            results.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, matches)| matches).collect()
}

/// Returns a progress bar for this many offsets, which is hidden unless stderr is a terminal.
pub fn progress_bar(offsets: u64) -> ProgressBar {
    if offsets == 0 || !terminal::supports_progress_bar() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("searching {wide_bar} {percent}%  {msg}  {eta} left");
    ProgressBar::new(offsets).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
