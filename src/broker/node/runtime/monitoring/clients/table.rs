//! One row per client, with its recent traffic. This module is pure: time advances only in [`ClientTable::end_tick`].
//!
//! The number of rows, the topics per row and the length of names are all limited, so clients cannot make it grow.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use smallvec::SmallVec;

use super::window::{WINDOW_TICKS, Window};
use crate::runtime::security::origin::Origin;
use logbus_model::TopicName;
use logbus_wire::messages::describe_load::{self as wire, ClientLoad, Load, TopicLoad};

/// The interval between samples.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// How long a client stays listed after its last connection has closed, and a topic after its last use.
const RETENTION_TICKS: u64 = 300;
/// Maximum number of rows.
const MAX_CLIENTS: usize = 2_000;
/// Number of rows that survive an eviction because they have the most bytes in the window.
const KEPT_BUSIEST: usize = MAX_CLIENTS / 2;
/// Number of further rows that survive it because they have the most bytes for their age. Without them, a new client
/// would have to outweigh a whole window in its first tick.
const KEPT_RISING: usize = MAX_CLIENTS / 4;
/// Maximum number of topics per row.
pub(super) const MAX_TOPICS: usize = 16;
/// Maximum length of a principal or a client ID.
pub(crate) const MAX_NAME_BYTES: usize = 256;
/// Maximum length of a software name or version.
const MAX_SOFTWARE_BYTES: usize = 64;

/// The software name and version of a client (KIP-511). Both are empty if it has not sent them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Software {
    name: Box<str>,
    version: Box<str>,
}

impl Software {
    pub(crate) fn new(name: &str, version: &str) -> Software {
        Software { name: truncated(name, MAX_SOFTWARE_BYTES), version: truncated(version, MAX_SOFTWARE_BYTES) }
    }
}

/// The identity of a client. It has no port, so that the connections of one client add up.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientKey {
    principal: Box<str>,
    address: IpAddr,
    client_id: Box<str>,
    software: Software,
}

impl ClientKey {
    pub(crate) fn new(origin: &Origin, software: &Software) -> ClientKey {
        ClientKey {
            principal: truncated(&origin.principal.to_string(), MAX_NAME_BYTES),
            address: origin.peer.ip().to_canonical(),
            client_id: truncated(origin.client_id.as_deref().unwrap_or_default(), MAX_NAME_BYTES),
            software: software.clone(),
        }
    }
}

pub(crate) fn truncated(text: &str, max_bytes: usize) -> Box<str> {
    if text.len() <= max_bytes {
        return text.into();
    }
    format!("{}…", &text[..text.floor_char_boundary(max_bytes - '…'.len_utf8())]).into()
}

/// Traffic counts. Bytes are those of whole requests and responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub requests: u64,
    pub errors: u64,
    pub connects: u64,
    pub throttle_ms: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.requests += other.requests;
        self.errors += other.errors;
        self.connects += other.connects;
        self.throttle_ms += other.throttle_ms;
    }
}

impl Counts {
    const fn to_wire(self) -> wire::Counts {
        wire::Counts {
            bytes_in: self.bytes_in as i64,
            bytes_out: self.bytes_out as i64,
            requests: self.requests as i64,
            errors: self.errors as i64,
            connects: self.connects as i64,
            throttle_ms: self.throttle_ms as i64,
        }
    }
}

/// The record bytes that a client sent to a topic, and received from it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicBytes {
    pub bytes_in: u64,
    pub bytes_out: u64,
}

impl TopicBytes {
    pub(super) const fn both(self) -> u64 {
        self.bytes_in + self.bytes_out
    }
}

impl AddAssign for TopicBytes {
    #[inline]
    fn add_assign(&mut self, other: TopicBytes) {
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

pub(super) type TopicSamples = SmallVec<(TopicName, TopicBytes), 2>;

/// The traffic of one connection since its last sample.
#[derive(Debug, Default)]
pub(super) struct Sample {
    pub counts: Counts,
    pub max_throttle_ms: u32,
    pub topics: TopicSamples,
    pub has_other_topics: bool,
    pub is_replication: bool,
    pub is_open: bool,
}

/// A gauge that is counted again in every tick.
#[derive(Debug, Default)]
struct Connections {
    open: i32,
    counting: i32,
}

impl Connections {
    fn end_tick(&mut self) {
        self.open = std::mem::take(&mut self.counting);
    }
}

#[derive(Debug, Default)]
struct Row {
    created_at: u64,
    /// The last tick in which the client was connected.
    seen_at: u64,
    connections: Connections,
    recent: Window<Counts>,
    total: Counts,
    throttle_ms: u32,
    /// The tick in which the last throttle time leaves the window.
    throttle_shown_until: u64,
    topics: Vec<(TopicName, Window<TopicBytes>)>,
    topic_left_out_at: Option<u64>,
    is_replication: bool,
}

impl Row {
    fn record(&mut self, now: u64, sample: Sample) {
        self.seen_at = now;
        self.connections.counting += i32::from(sample.is_open);
        self.is_replication |= sample.is_replication;
        if sample.counts != Counts::default() {
            self.recent.add(now, sample.counts);
            self.total += sample.counts;
        }
        if sample.max_throttle_ms > 0 {
            // A throttled client sends nothing, and would otherwise look idle.
            let ticks = u64::from(sample.max_throttle_ms) / TICK.as_millis() as u64;
            self.throttle_ms = sample.max_throttle_ms;
            self.throttle_shown_until = now + ticks + WINDOW_TICKS as u64 + 1;
        }
        if sample.has_other_topics {
            self.topic_left_out_at = Some(now);
        }
        for (topic, bytes) in sample.topics {
            self.record_topic(now, topic, bytes);
        }
    }

    fn record_topic(&mut self, now: u64, topic: TopicName, bytes: TopicBytes) {
        if let Some((_, recent)) = self.topics.iter_mut().find(|(name, _)| *name == topic) {
            return recent.add(now, bytes);
        }
        let mut recent = Window::default();
        recent.add(now, bytes);
        if self.topics.len() < MAX_TOPICS {
            self.topics.reserve_exact(1);
            return self.topics.push((topic, recent));
        }
        self.topic_left_out_at = Some(now);
        let per_tick = |recent: &Window<TopicBytes>| recent.so_far(now).both() / WINDOW_TICKS as u64;
        let quietest = self.topics.iter_mut().min_by_key(|(_, recent)| per_tick(recent));
        if let Some(quietest) = quietest.filter(|(_, recent)| per_tick(recent) < bytes.both()) {
            *quietest = (topic, recent);
        }
    }

    fn describe(&self, now: u64, key: &ClientKey) -> ClientLoad {
        let topic = |(name, recent): &(TopicName, Window<TopicBytes>)| {
            let TopicBytes { bytes_in, bytes_out } = recent.complete(now);
            TopicLoad { name: name.to_string(), recent_bytes_in: bytes_in as i64, recent_bytes_out: bytes_out as i64 }
        };
        let idle_ticks = (now - self.recent.latest().max(self.created_at)).saturating_sub(1);
        ClientLoad {
            principal: key.principal.to_string(),
            address: key.address.to_string(),
            client_id: key.client_id.to_string(),
            software_name: key.software.name.to_string(),
            software_version: key.software.version.to_string(),
            is_replication: self.is_replication,
            connections: self.connections.open,
            idle_ms: idle_ticks as i64 * TICK.as_millis() as i64,
            throttle_ms: if now < self.throttle_shown_until { self.throttle_ms as i32 } else { 0 },
            recent: self.recent.complete(now).to_wire(),
            total: self.total.to_wire(),
            topics: self.topics.iter().map(topic).collect(),
            has_other_topics: self.topic_left_out_at.is_some_and(|at| now - at <= RETENTION_TICKS),
        }
    }
}

/// The clients of a broker, and the totals, which include the clients that do not fit.
#[derive(Debug, Default)]
pub(super) struct ClientTable {
    /// The current tick.
    now: u64,
    /// The actual length of each tick, in milliseconds.
    elapsed_ms: Window<u64>,
    rows: HashMap<Arc<ClientKey>, Box<Row>>,
    connections: Connections,
    clients: Window<Counts>,
    replication: Window<Counts>,
    left_out: Option<Window<Counts>>,
}

impl ClientTable {
    /// Adds a connection's sample to the current tick. An open connection must be sampled once per tick.
    pub(super) fn record(&mut self, key: &Arc<ClientKey>, sample: Sample) {
        let now = self.now;
        self.connections.counting += i32::from(sample.is_open);
        let totals = if sample.is_replication { &mut self.replication } else { &mut self.clients };
        totals.add(now, sample.counts);
        if let Some(row) = self.rows.get_mut(key) {
            return row.record(now, sample);
        }
        if self.rows.len() >= MAX_CLIENTS {
            if sample.counts == Counts::default() {
                return self.left_out.get_or_insert_default().add(now, sample.counts);
            }
            self.evict();
        }
        let mut row = Box::new(Row { created_at: now, ..Row::default() });
        row.record(now, sample);
        self.rows.insert(Arc::clone(key), row);
    }

    /// Removes the least busy quarter of the rows. Removing many at once spreads the cost over many new clients.
    fn evict(&mut self) {
        let now = self.now;
        let rank = |key: &Arc<ClientKey>, row: &Row| {
            let recent = row.recent.so_far(now);
            let bytes = recent.bytes_in + recent.bytes_out;
            let age = (now - row.created_at).min(WINDOW_TICKS as u64);
            (Arc::clone(key), bytes, bytes / (age + 1), row.seen_at)
        };
        let mut ranked: Vec<_> = self.rows.iter().map(|(key, row)| rank(key, row)).collect();
        let (.., others) =
            ranked.select_nth_unstable_by_key(KEPT_BUSIEST - 1, |(_, bytes, _, seen)| Reverse((*bytes, *seen)));
        let (.., evicted) =
            others.select_nth_unstable_by_key(KEPT_RISING - 1, |(_, _, rate, seen)| Reverse((*rate, *seen)));
        let left_out = self.left_out.get_or_insert_default();
        for row in evicted.iter().filter_map(|(key, ..)| self.rows.remove(key)) {
            left_out.merge(now, &row.recent);
        }
    }

    /// Completes the current tick, which took `elapsed`, and forgets the clients and topics that have aged out.
    pub(super) fn end_tick(&mut self, elapsed: Duration) {
        self.elapsed_ms.add(self.now, elapsed.as_millis() as u64);
        self.connections.end_tick();
        self.now += 1;
        let is_retained = |tick: u64| self.now - tick <= RETENTION_TICKS;
        self.left_out.take_if(|left_out| !is_retained(left_out.latest()));
        self.rows.retain(|_, row| {
            row.connections.end_tick();
            row.topics.retain(|(_, recent)| is_retained(recent.latest()));
            is_retained(row.seen_at)
        });
    }

    /// Returns the totals, and optionally the rows, in no particular order.
    pub(super) fn describe(&self, include_clients: bool) -> Load {
        let now = self.now;
        let rows = self.rows.iter().filter(|_| include_clients);
        Load {
            window_ms: self.elapsed_ms.complete(now) as i64,
            connections: self.connections.open,
            recent_of_clients: self.clients.complete(now).to_wire(),
            recent_of_replication: self.replication.complete(now).to_wire(),
            clients: rows.map(|(key, row)| row.describe(now, key)).collect(),
            recent_of_left_out: self.left_out.as_ref().map(|left_out| left_out.complete(now).to_wire()),
            ..Load::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(client_id: &str) -> Arc<ClientKey> {
        let origin = Origin { client_id: Some(client_id.to_owned()), ..Origin::anonymous() };
        Arc::new(ClientKey::new(&origin, &Software::default()))
    }

    fn sent(bytes_in: u64) -> Sample {
        Sample { counts: Counts { bytes_in, requests: 1, ..Counts::default() }, ..Sample::default() }
    }

    fn find(table: &ClientTable, client_id: &str) -> Option<ClientLoad> {
        table.describe(true).clients.into_iter().find(|client| client.client_id == client_id)
    }

    fn pass(table: &mut ClientTable, ticks: u64) {
        (0..ticks).for_each(|_| table.end_tick(TICK));
    }

    #[test]
    fn a_flood_of_unique_clients_keeps_the_busiest_and_accounts_for_every_byte() {
        let mut table = ClientTable::default();
        for tick in 0..15 {
            table.record(&key("steady"), sent(20_000));
            // Each of these sends more in its one tick than the steady client does.
            (0..3_000)
                .for_each(|n| table.record(&key(&format!("{tick}-{n}")), sent(if tick > 1 { 32_000 } else { 50 })));
            assert!(table.rows.len() <= MAX_CLIENTS);
            table.end_tick(TICK);
        }
        assert_eq!(find(&table, "steady").unwrap().total.bytes_in, 15 * 20_000);
        let load = table.describe(true);
        let listed: i64 = load.clients.iter().map(|client| client.recent.bytes_in).sum();
        assert_eq!(listed + load.recent_of_left_out.unwrap().bytes_in, load.recent_of_clients.bytes_in);
        assert_eq!(load.recent_of_clients.bytes_in, 10 * (20_000 + 3_000 * 32_000));
        pass(&mut table, RETENTION_TICKS);
        assert_eq!((table.rows.len(), table.describe(true).recent_of_left_out), (0, None));
    }

    #[test]
    fn a_new_busy_client_enters_a_full_table_of_established_ones() {
        let mut table = ClientTable::default();
        for tick in 0..16 {
            if tick >= 12 {
                table.record(&key("new"), sent(3_000));
            }
            (0..3 * MAX_CLIENTS).for_each(|n| table.record(&key(&n.to_string()), sent(1_000)));
            table.end_tick(TICK);
        }
        assert_eq!(find(&table, "new").unwrap().total.bytes_in, 4 * 3_000);
    }

    #[test]
    fn a_closed_client_ages_out_and_an_idle_connection_stays() {
        let mut table = ClientTable::default();
        table.record(&key("closed"), sent(10));
        for tick in 0..=RETENTION_TICKS {
            assert!(find(&table, "closed").is_some(), "{tick}");
            table.record(&key("idle"), Sample { is_open: true, ..Sample::default() });
            table.end_tick(TICK);
        }
        assert_eq!(find(&table, "closed"), None);
        let idle = find(&table, "idle").unwrap();
        assert_eq!((idle.connections, idle.idle_ms), (1, 300_000));
    }

    #[test]
    fn long_names_are_truncated_between_characters() {
        let key = key(&"é".repeat(16_000));
        assert!(key.client_id.len() <= MAX_NAME_BYTES && key.client_id.ends_with("é…"), "{}", key.client_id);
        assert_eq!(Software::new(&"x".repeat(30_000), "1").name.len(), MAX_SOFTWARE_BYTES);
    }

    #[test]
    fn a_row_keeps_its_busiest_topics_and_reports_that_it_has_others() {
        let mut table = ClientTable::default();
        for n in 0..100 {
            let bytes = TopicBytes { bytes_in: if n == 50 { 9_000 } else { 100 }, bytes_out: 0 };
            let topics = [(TopicName::new(&format!("t{n}")).unwrap(), bytes)].into_iter().collect();
            table.record(&key("a"), Sample { topics, ..sent(1) });
        }
        pass(&mut table, 1);
        let client = find(&table, "a").unwrap();
        assert_eq!((client.topics.len(), client.has_other_topics), (MAX_TOPICS, true));
        assert!(client.topics.iter().any(|topic| topic.name == "t50" && topic.recent_bytes_in == 9_000));
    }

    #[test]
    fn a_throttle_is_shown_for_as_long_as_it_silences_the_client() {
        let mut table = ClientTable::default();
        table.record(&key("a"), Sample { max_throttle_ms: 30_000, ..sent(1) });
        pass(&mut table, 35);
        assert_eq!(find(&table, "a").unwrap().throttle_ms, 30_000);
        pass(&mut table, 10);
        assert_eq!(find(&table, "a").unwrap().throttle_ms, 0);
    }

    #[test]
    fn replication_is_marked_and_totalled_separately() {
        let mut table = ClientTable::default();
        table.record(&key("follower"), Sample { is_replication: true, ..sent(7) });
        table.record(&key("app"), sent(5));
        table.end_tick(Duration::from_millis(1_500));
        let load = table.describe(false);
        assert_eq!((load.recent_of_replication.bytes_in, load.recent_of_clients.bytes_in), (7, 5));
        assert_eq!((load.window_ms, load.clients.len()), (1_500, 0));
        assert!(find(&table, "follower").unwrap().is_replication);
    }
}
