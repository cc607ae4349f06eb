//! The clients of a cluster, busiest first.

mod filter;
mod inferred;
mod measured;

use serde::Serialize;

pub use self::filter::Filter;
use crate::load::LoadSource;
use logbus_client::ClientError;
use logbus_client::shortfall::Partial;
use logbus_model::{ErrorCode, SortRows as _, format};

/// The clients of a cluster.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Clients {
    /// Whether any broker reported its client table. Otherwise there are only group members and producers.
    pub is_measured: bool,
    /// The clients, busiest first.
    pub clients: Vec<Client>,
    /// Bytes per second in both directions on the connections between brokers.
    pub replication_bytes_per_second: f64,
    /// The traffic of the clients that did not fit in a broker's table.
    pub left_out: Vec<LeftOut>,
    /// What the list cannot show, one sentence each.
    pub notes: Vec<String>,
}

/// The source of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientKind {
    /// A client in the brokers' client tables.
    #[default]
    Client,
    /// Another broker in those tables.
    Replication,
    /// An idempotent or transactional producer in the state of partitions.
    Producer,
    /// A member of a group.
    Member,
}

/// A client, summed over its connections to all brokers. What its source does not reveal is `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Client {
    /// The source of this row.
    pub kind: ClientKind,
    /// `client.id`.
    pub client_id: Option<String>,
    /// The authenticated principal, such as `User:alice`.
    pub principal: Option<String>,
    /// The IP address.
    pub address: Option<String>,
    /// The name of the client library.
    pub software: Option<String>,
    /// Its version.
    pub software_version: Option<String>,
    /// The group of a member.
    pub group: Option<String>,
    /// The ID of a producer.
    pub producer_id: Option<i64>,
    /// The brokers that it uses.
    pub brokers: Vec<i32>,
    /// Its topics, busiest first.
    pub topics: Vec<TopicTraffic>,
    /// Whether it uses further topics, which did not fit or are hidden from the caller.
    pub has_other_topics: bool,
    /// The measured traffic.
    pub traffic: Option<Traffic>,
    /// Kafka's name of its latest error in the last ten seconds. Errors that clients recover from are left out.
    pub error: Option<&'static str>,
    /// A producer's rate, estimated from its sequence numbers.
    pub estimated_records_per_second: Option<f64>,
    /// The timestamp of a producer's last record, in milliseconds since the epoch.
    pub last_record_ms: Option<i64>,
}

/// A client's use of one topic. The rates count record batches, and are `None` unless they are measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TopicTraffic {
    /// The topic.
    pub name: String,
    /// Bytes produced.
    pub bytes_in_per_second: Option<f64>,
    /// Bytes fetched.
    pub bytes_out_per_second: Option<f64>,
}

/// A client's traffic over the last ten seconds. "In" is towards the brokers.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Traffic {
    /// Bytes of requests.
    pub bytes_in_per_second: f64,
    /// Bytes of responses.
    pub bytes_out_per_second: f64,
    /// Requests.
    pub requests_per_second: f64,
    /// Requests that failed, in whole or in part.
    pub errors_per_second: f64,
    /// New connections.
    pub connects_per_second: f64,
    /// The latest throttle time that a quota imposed, or 0 if the client is not throttled.
    pub throttle_ms: i64,
    /// Open connections.
    pub connections: i64,
    /// Time since its last request.
    pub idle_ms: i64,
    /// The counts since the brokers began to list it.
    pub total: Totals,
}

/// A client's counts since the brokers began to list it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// Bytes of requests.
    pub bytes_in: i64,
    /// Bytes of responses.
    pub bytes_out: i64,
    /// Requests.
    pub requests: i64,
    /// Requests that failed.
    pub errors: i64,
    /// Connections opened.
    pub connects: i64,
    /// The sum of the throttle times.
    pub throttle_ms: i64,
}

/// The recent traffic of the clients that a broker's table had no space for.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LeftOut {
    /// The broker.
    pub broker_id: i32,
    /// Bytes in both directions.
    pub bytes_per_second: f64,
    /// Requests.
    pub requests_per_second: f64,
}

impl TopicTraffic {
    fn bytes_per_second(&self) -> f64 {
        self.bytes_in_per_second.unwrap_or(0.0) + self.bytes_out_per_second.unwrap_or(0.0)
    }
}

impl Client {
    /// Returns the client ID, or what stands in for it.
    pub fn name(&self) -> String {
        match (&self.client_id, self.producer_id) {
            (Some(client_id), _) => client_id.clone(),
            (None, Some(producer_id)) => format!("producer {producer_id}"),
            (None, None) => "(no client ID)".to_owned(),
        }
    }

    /// Returns the principal without the usual prefix `User:`.
    pub fn user(&self) -> Option<&str> {
        self.principal.as_deref().map(|principal| principal.strip_prefix("User:").unwrap_or(principal))
    }

    /// Returns the software and its version, such as `librdkafka 2.6.0`.
    pub fn software_text(&self) -> Option<String> {
        Some(format!("{} {}", self.software.as_ref()?, self.software_version.as_ref()?))
    }

    /// Returns the topics, separated by commas, and `…` if there are others.
    pub fn topics_text(&self) -> String {
        let names = self.topics.iter().map(|topic| topic.name.as_str());
        names.chain(self.has_other_topics.then_some("…")).collect::<Vec<_>>().join(",")
    }

    /// Returns the measured bytes per second in both directions.
    fn bytes_per_second(&self) -> Option<f64> {
        self.traffic.as_ref().map(|traffic| traffic.bytes_in_per_second + traffic.bytes_out_per_second)
    }

    /// Returns whether the client gets errors or is throttled.
    pub fn has_problem(&self) -> bool {
        self.traffic.as_ref().is_some_and(|traffic| traffic.errors_per_second > 0.0 || traffic.throttle_ms > 0)
    }

    /// Returns the figures by which clients are ranked, in order of importance.
    fn ranking(&self, topic: Option<&str>) -> [f64; 4] {
        let of_topic =
            self.topics.iter().filter(|used| topic.is_some_and(|glob| logbus_client::glob_matches(glob, &used.name)));
        [
            of_topic.map(TopicTraffic::bytes_per_second).sum(),
            self.bytes_per_second().unwrap_or(0.0),
            self.estimated_records_per_second.unwrap_or(0.0),
            self.traffic.as_ref().map_or(0.0, |traffic| (traffic.total.bytes_in + traffic.total.bytes_out) as f64),
        ]
    }
}

impl Clients {
    /// Removes the names of the topics that the caller may not see.
    pub fn retain_topics(&mut self, is_visible: impl Fn(&str) -> bool) {
        for client in &mut self.clients {
            let count = client.topics.len();
            client.topics.retain(|topic| is_visible(&topic.name));
            client.has_other_topics |= client.topics.len() < count;
        }
    }

    /// Keeps the clients that match, and sorts them. With a topic, the traffic of that topic decides the order.
    fn select(&mut self, filter: &Filter) {
        let topic = filter.topic.as_deref();
        let may_hide_topic = |client: &Client| {
            client.has_other_topics && !filter.matches_topic(client) && filter.matches_identity(client)
        };
        if self.clients.iter().any(may_hide_topic) {
            self.notes.push("some clients use more topics than are listed for them, and may use this one".to_owned());
        }
        self.clients.retain(|client| filter.matches_topic(client) && filter.matches_identity(client));
        let by_traffic = |a: &Client, b: &Client| b.ranking(topic).partial_cmp(&a.ranking(topic));
        self.clients.sort_rows_by(|a, b| by_traffic(a, b).unwrap_or(std::cmp::Ordering::Equal));
    }

    /// Adds a note about the clients that did not fit.
    fn note_left_out(&mut self) {
        if self.left_out.is_empty() {
            return;
        }
        let ids: Vec<String> = self.left_out.iter().map(|left_out| left_out.broker_id.to_string()).collect();
        let bytes = format::byte_rate(self.left_out.iter().map(|left_out| left_out.bytes_per_second).sum());
        let requests = format::abbreviated(self.left_out.iter().map(|left_out| left_out.requests_per_second).sum());
        self.notes.push(format!(
            "the client table of broker {} has been full: the least busy clients are not listed, and account for \
             {bytes} and {requests} requests/s",
            ids.join(",")
        ));
    }
}

impl LoadSource {
    /// Fetches the clients that match a filter.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable, if the filter cannot be evaluated, or if a logbus broker denies Describe on
    /// the cluster.
    pub async fn clients(&self, filter: &Filter) -> Result<Partial<Clients>, ClientError> {
        let reports = self.reports(filter.broker, true).await?;
        let mut clients = measured::merge(&reports.received);
        clients.note_left_out();
        let mut shortfalls = reports.shortfalls.clone();
        clients.notes.extend(reports.fenced.clone());
        if !reports.unmeasured().is_empty() {
            let subject = reports.name_unmeasured();
            if !clients.is_measured && (filter.user.is_some() || filter.replication) {
                let what = if filter.replication { "cannot list replication" } else { "cannot filter by user" };
                let why = "only logbus brokers keep a client table".to_owned();
                return Err(ClientError::refused(what, ErrorCode::UnsupportedVersion, Some(why)));
            }
            clients.notes.push(format!(
                "no client table on {subject}, so the list has group members and idempotent producers. Missing: users, \
                 software, bytes, requests, errors, throttling, the producers' addresses and client IDs, and all other \
                 clients. ~ marks an estimate"
            ));
            shortfalls.extend(self.infer(&reports, filter, &mut clients).await?);
        }
        clients.select(filter);
        Ok(Partial::new(clients, shortfalls))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(client_id: &str, bytes: f64, to_orders: f64) -> Client {
        let orders = TopicTraffic { name: "orders".into(), bytes_in_per_second: Some(to_orders), ..Default::default() };
        Client {
            client_id: Some(client_id.to_owned()),
            principal: Some(format!("User:{client_id}-user")),
            address: Some("10.0.0.7".to_owned()),
            topics: (to_orders > 0.0).then_some(orders).into_iter().collect(),
            traffic: Some(Traffic { bytes_in_per_second: bytes, ..Traffic::default() }),
            ..Client::default()
        }
    }

    fn all() -> Clients {
        let follower = Client { kind: ClientKind::Replication, ..client("follower", 900.0, 0.0) };
        let clients = vec![client("a", 10.0, 9.0), client("b", 500.0, 1.0), client("c", 70.0, 0.0), follower];
        Clients { clients, ..Clients::default() }
    }

    fn selected(filter: &Filter) -> Vec<String> {
        let mut clients = all();
        clients.select(filter);
        clients.clients.iter().map(Client::name).collect()
    }

    #[test]
    fn the_busiest_client_is_first_and_replication_is_separate() {
        assert_eq!(selected(&Filter::default()), ["b", "c", "a"]);
        assert_eq!(selected(&Filter { replication: true, ..Filter::default() }), ["follower"]);
    }

    #[test]
    fn with_a_topic_its_traffic_decides_the_order() {
        assert_eq!(selected(&Filter { topic: Some("orders".into()), ..Filter::default() }), ["a", "b"]);
    }

    #[test]
    fn filters_are_globs_and_a_user_needs_no_prefix() {
        for user in ["a-*", "User:a-user"] {
            assert_eq!(selected(&Filter { user: Some(user.into()), ..Filter::default() }), ["a"]);
        }
        let both = Filter { address: Some("10.0.*".into()), client_id: Some("c".into()), ..Filter::default() };
        assert_eq!(selected(&both), ["c"]);
    }

    #[test]
    fn a_hidden_topic_leaves_a_mark_and_a_note_for_a_search() {
        let mut clients = all();
        clients.retain_topics(|_| false);
        assert_eq!(clients.clients[0].topics_text(), "…");
        clients.select(&Filter { topic: Some("orders".into()), ..Filter::default() });
        assert_eq!((clients.clients.len(), clients.notes.len()), (0, 1));
    }
}
