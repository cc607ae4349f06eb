//! Requests for detail views: a broker's log directories, the configs of a broker or topic, and a bounded number of
//! records.

use std::sync::Arc;

use super::rows::{Health, Row};
use super::search::{first_page, limits, missing_of, to_row};
use logbus_client::Cluster;
use logbus_model::SortRows as _;
use logbus_ops::configs::{self, Resource, Source as Place};
use logbus_ops::log_dirs::{self, LogDirDescription};
use logbus_records::Decoder;
use logbus_transfer::browse::{self, View};

/// Maximum number of records per read.
const MAX_RECORDS: usize = 200;
/// Maximum number of bytes kept of a value.
pub const MAX_VALUE_BYTES: usize = 64 << 10;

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
    /// Committed records, and what the read has left out.
    Records(Vec<ReadRecord>, Option<String>),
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
            let view = View::new(decoder, "", 0)?;
            let page = browse::page(cluster, &reading.topic, first_page(&reading), limits(MAX_RECORDS), &view).await;
            let page = page.map_err(|error| error.to_string())?;

            let missing = missing_of(&page);
            Ok(DetailsResponse::Records(page.records.into_iter().map(to_row).collect(), missing))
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
