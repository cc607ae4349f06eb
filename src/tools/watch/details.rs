//! Requests for detail views: a broker's log directories, the configs of a broker or topic, and a bounded number of
//! records.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::rows::{Health, Row};
use logbus_client::{At, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, StartAt};
use logbus_model::SortRows as _;
use logbus_ops::configs::{self, Resource, Source as Place};
use logbus_ops::log_dirs::{self, LogDirDescription};
use logbus_records::{Decoder, Encoding, Part, Source, header_number};

/// Maximum number of records per read.
const MAX_RECORDS: usize = 200;
/// Maximum number of bytes kept of a value.
pub const MAX_VALUE_BYTES: usize = 64 << 10;
/// Maximum number of bytes kept of a key or a header.
const MAX_KEY_BYTES: usize = 4 << 10;
const MAX_HEADERS: usize = 100;
/// Timeout for reading records.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A request for the data of a detail view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DetailsRequest {
    /// A broker's log directories and configs.
    Broker(i32),
    /// A topic's configs.
    Topic(String),
    /// Records of a topic or partition.
    Records(Reading),
}

/// The position to read records from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The topic.
    pub topic: String,
    /// The partition, or `None` for all partitions.
    pub partition: Option<i32>,
    /// The first offset, or `None` for the latest records.
    pub from: Option<i64>,
}

/// A value or an error message.
pub type DetailsResult<T> = Result<T, String>;

/// The response to a [`DetailsRequest`].
#[derive(Clone, Debug)]
pub enum DetailsResponse {
    /// A broker's log directories and configs, each of which can fail separately.
    Broker(DetailsResult<Vec<LogDirDescription>>, DetailsResult<Vec<Setting>>),
    /// A topic's configs.
    Topic(Vec<Setting>),
    /// Records.
    Records(Vec<ReadRecord>),
}

/// A config that differs from its default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The name.
    pub name: String,
    /// The value, or `None` if it is sensitive.
    pub value: Option<String>,
    /// The config source: `topic`, `broker`, `file`, …
    pub place: &'static str,
}

/// A record, possibly truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadRecord {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The timestamp, in milliseconds since the epoch.
    pub time: i64,
    /// The key.
    pub key: Option<String>,
    /// The value, or `None` for a tombstone.
    pub value: Option<String>,
    /// Size of the value before truncation.
    pub value_bytes: usize,
    /// The headers, as names and values.
    pub headers: Vec<(String, String)>,
}

impl Row for Setting {
    fn key(&self) -> String {
        self.name.clone()
    }
    fn health(&self) -> Health {
        Health::Ok
    }
}

impl Row for ReadRecord {
    fn key(&self) -> String {
        format!("{}/{}", self.partition, self.offset)
    }
    fn health(&self) -> Health {
        Health::Ok
    }
    fn text(&self) -> String {
        let headers: String = self.headers.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        format!("{} {}{headers}", self.key.as_deref().unwrap_or_default(), self.value.as_deref().unwrap_or_default())
    }
}

pub(super) async fn fetch(
    cluster: &Cluster,
    decoder: Arc<Decoder>,
    request: DetailsRequest,
) -> DetailsResult<DetailsResponse> {
    match request {
        DetailsRequest::Broker(id) => {
            let ids = [id];
            let (mut dirs, settings) =
                tokio::join!(log_dirs::describe(cluster, &ids), settings(cluster, Resource::broker(Some(id))));
            let dirs = dirs.remove(&id).ok_or_else(|| "no response".to_owned());
            Ok(DetailsResponse::Broker(dirs.and_then(|dirs| dirs.map_err(|e| e.to_string())), settings))
        }
        DetailsRequest::Topic(topic) => settings(cluster, Resource::topic(&topic)).await.map(DetailsResponse::Topic),
        DetailsRequest::Records(reading) => {
            // The consumer must stay on one thread.
            let cluster = cluster.clone();
            let runtime = tokio::runtime::Handle::current();
            let read = logbus_tasks::spawn_blocking(move || runtime.block_on(read(&cluster, &decoder, &reading)));
            let read = read.await.map_err(|e| e.to_string())?;
            read.map(DetailsResponse::Records).map_err(|e| e.to_string())
        }
    }
}

async fn settings(cluster: &Cluster, resource: Resource) -> DetailsResult<Vec<Setting>> {
    let described = configs::describe(cluster, &[resource], false).await.map_err(|e| e.to_string())?;
    let described = described.into_iter().next().ok_or_else(|| "no response".to_owned())?;
    let entries = described.result.map_err(|refusal| refusal.text().to_owned())?;
    let own = entries.into_iter().filter(|entry| !matches!(entry.source, Place::Default | Place::Unknown));
    let mut own: Vec<Setting> =
        own.map(|entry| Setting { name: entry.name, value: entry.value, place: entry.source.word() }).collect();
    own.sort_rows_by(|a, b| a.name.cmp(&b.name));
    Ok(own)
}

/// Reads the latest records of each partition, or the records from an offset.
async fn read(cluster: &Cluster, decoder: &Decoder, reading: &Reading) -> Result<Vec<ReadRecord>, ClientError> {
    let partitions = cluster.topic(&reading.topic, true).await?.partitions;
    let chosen = partitions.iter().filter(|p| p.leader >= 0 && reading.partition.is_none_or(|only| only == p.index));
    let chosen: Vec<At> = chosen.map(|p| (reading.topic.clone(), p.index)).collect();
    let share = (MAX_RECORDS / chosen.len().max(1)).max(1);
    let latest: Vec<(At, OffsetAt)> = chosen.iter().map(|at| (at.clone(), OffsetAt::Latest)).collect();
    let ends = cluster.list_offsets(latest, Isolation::ReadUncommitted).await?;
    let end_of = |at: &At| ends.get(at).and_then(|end| end.as_ref().ok()).map_or(0, |end| end.offset);
    let from = reading.from.map_or(StartAt::BeforeEnd(share as i64), StartAt::Offset);
    let config = ConsumerConfig {
        reset: Some(StartAt::Earliest),
        max_bytes: 8 << 20,
        max_wait: Duration::from_millis(250),
        auto_commit: None,
        ..ConsumerConfig::default()
    };
    let wanted = chosen.iter().map(|at| (at.clone(), from)).collect();
    let mut consumer = Consumer::assign(cluster.clone(), config, wanted).await?;
    let positions: Vec<(At, i64)> = consumer.positions().map(|(at, next)| (at.clone(), next)).collect();
    let mut open: BTreeSet<At> = chosen.into_iter().collect();
    for (at, _) in positions.into_iter().filter(|(at, next)| *next >= end_of(at)) {
        consumer.drop_partition(&at.0, at.1);
        open.remove(&at);
    }
    let mut found = Vec::new();
    let until = Instant::now() + READ_TIMEOUT;
    while !open.is_empty() && Instant::now() < until && found.len() < MAX_RECORDS.max(share) {
        for batch in consumer.poll(Duration::from_millis(500)).await? {
            let at = (batch.topic.clone(), batch.partition);
            let had = found.iter().filter(|record: &&ReadRecord| record.partition == at.1).count();
            let mut remaining = if open.contains(&at) { share.saturating_sub(had) } else { 0 };
            let next = batch.for_each(|record| {
                if remaining > 0 {
                    found.push(truncate_record(decoder, &at, record));
                    remaining -= 1;
                }
                remaining > 0
            })?;
            consumer.used_until(&at.0, at.1, next);
            if remaining == 0 || next >= end_of(&at) {
                consumer.drop_partition(&at.0, at.1);
                open.remove(&at);
            }
        }
    }
    consumer.close().await?;
    Ok(found)
}

/// Returns a key or value as text, followed by its schema or preceded by the reason why it was not decoded.
pub(super) fn shown(bytes: &[u8], encoding: &Encoding, max_bytes: usize) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(max_bytes)]);
    match encoding {
        Encoding::Plain => text.into_owned(),
        Encoding::Decoded(schema) => format!("{text}  ({schema})"),
        Encoding::Undecodable(schema, reason) => format!("({schema}: {reason})  {text}"),
    }
}

fn truncate_record(decoder: &Decoder, (topic, partition): &At, record: &logbus_wire::batch::Record<'_>) -> ReadRecord {
    let name = |bytes: &[u8]| shown(bytes, &Encoding::Plain, MAX_KEY_BYTES);
    let header_value = |key: &[u8], value: &[u8]| {
        let value = decoder.mask().apply_to_header(key, value);
        header_number(key, &value).map_or_else(|| name(&value), |number| number.to_string())
    };
    let decode = |part, data: &[u8], max_bytes| {
        let mut buffer = Vec::new();
        let content =
            decoder.show(&Source::new(topic, part, data, record.key).with_headers(record.headers), &mut buffer);
        shown(content.bytes, &content.encoding, max_bytes)
    };
    ReadRecord {
        partition: *partition,
        offset: record.offset.0,
        time: record.timestamp.0,
        key: record.key.map(|key| decode(Part::Key, key, MAX_KEY_BYTES)),
        value: record.value.map(|value| decode(Part::Value, value, MAX_VALUE_BYTES)),
        value_bytes: record.value.map_or(0, <[u8]>::len),
        headers: record
            .headers
            .take(MAX_HEADERS)
            .map(|h| (name(h.key), header_value(h.key, h.value.unwrap_or_default())))
            .collect(),
    }
}
