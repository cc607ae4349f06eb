//! The clients that Kafka's own APIs reveal: the members of groups, and idempotent producers.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tokio::time::Instant;

use super::{Client, ClientKind, Clients, Filter, TopicTraffic};
use crate::groups::{self, DescribedGroup};
use crate::load::reports::Reports;
use crate::load::{LoadSource, shortfall};
use crate::transactions::{Producer, describe_producers};
use crate::{OpsError, Refusal};
use logbus_client::shortfall::{Partial, Shortfall};
use logbus_client::{At, ClientError, ErrorKind, Metadata, Permission, Topics};
use logbus_model::{SortRows as _, TimestampMs, plural};

/// A producer is active for this long after its last record. Brokers remember it for a day.
const ACTIVE_MS: i64 = 300_000;

/// The producers of each partition, or the reason why they are unknown.
type ProducerStates = BTreeMap<At, Result<Vec<Producer>, Refusal>>;

impl LoadSource {
    /// Adds the members of all groups, and the producers of the partitions whose leaders keep no client table.
    /// Returns what could not be listed.
    pub(super) async fn infer(
        &self,
        reports: &Reports,
        filter: &Filter,
        clients: &mut Clients,
    ) -> Result<Vec<Shortfall>, ClientError> {
        let metadata = self.metadata(Topics::All).await?;
        let leaders = reports.unmeasured();
        let topic = filter.topic.as_deref();
        let (producers, members) = tokio::join!(self.producers(&metadata, &leaders, topic), self.members(&metadata));

        let mut shortfalls = Vec::new();
        for (what, part) in [("producers", producers), ("group members", members)] {
            match part {
                Ok(part) => {
                    let part = part.report_to(&mut shortfalls);
                    clients.clients.extend(part.clients);
                    clients.notes.extend(part.notes);
                }
                Err(error) => shortfalls.push(shortfall(format!("cannot list {what}: {error}"))),
            }
        }
        clients.notes.extend(self.step("DescribeAcls", self.cluster.visibility()).await?.ignoring_cluster().gap());
        Ok(shortfalls)
    }

    async fn members(&self, metadata: &Metadata) -> Result<Partial<Clients>, OpsError> {
        let (mut listed, mut shortfalls) =
            self.step("ListGroups", groups::list(&self.cluster, &[], &[])).await?.into_parts();
        listed.retain(|group| group.state != "Empty");
        let mut found = Clients::default();
        let mut described = self.step("DescribeGroups", groups::describe_listed(&self.cluster, &listed)).await?;
        described.sort_rows_by(|a, b| a.0.cmp(&b.0));
        let mut errors = Vec::new();
        for (_, group) in described {
            match group {
                Ok(group) => found.clients.extend(members_of(&group, metadata)),
                // The note about the partial view covers a denial.
                Err(error) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Absent) => {}
                Err(error) => errors.push(error),
            }
        }
        if let Some(first) = errors.first() {
            shortfalls.push(shortfall(format!("cannot describe {}: {first}", plural(errors.len(), "group"))));
        }
        Ok(Partial::new(found, shortfalls))
    }

    async fn producers(
        &self,
        metadata: &Metadata,
        leaders: &[i32],
        topic: Option<&str>,
    ) -> Result<Partial<Clients>, OpsError> {
        let topics = metadata.topics.values();
        let topics = topics.filter(|each| topic.map_or(!each.internal, |wanted| wanted == each.name));
        let mut denied = BTreeSet::new();
        let mut partitions = Vec::new();
        for topic in topics {
            if self.cluster.was_denied(&Permission::ReadTopic(topic.name.clone())) {
                denied.insert(topic.name.clone());
                continue;
            }
            let led = topic.partitions.iter().filter(|partition| leaders.contains(&partition.leader));
            partitions.extend(led.map(|partition| (topic.name.clone(), partition.index)));
        }
        let before = self.producer_states(&partitions).await?;
        let started = Instant::now();
        partitions.retain(|at| before.get(at).is_some_and(Result::is_ok));
        tokio::time::sleep(self.sample).await;
        let after = self.producer_states(&partitions).await?;
        let seconds = started.elapsed().as_secs_f64();
        let clients = active_producers(&before, &after, seconds, TimestampMs::now().get(), metadata);
        let mut found = Clients { clients, ..Clients::default() };
        let mut errors = Vec::new();
        for ((topic, _), state) in before.iter().chain(&after) {
            match state {
                Err(refusal) if refusal.kind() == ErrorKind::Denied => {
                    self.cluster.record_denial(Permission::ReadTopic(topic.clone()));
                    denied.insert(topic.clone());
                }
                Err(refusal) if refusal.kind() != ErrorKind::Absent => errors.push(refusal),
                _ => {}
            }
        }
        if !denied.is_empty() {
            let topics = plural(denied.len(), "topic");
            found.notes.push(format!("the producers of {topics} are not listed, because that needs Read on the topic"));
        }

        let mut shortfalls = Vec::new();
        if let Some(first) = errors.first() {
            let partitions = plural(errors.len(), "partition");
            shortfalls.push(shortfall(format!("cannot list the producers of {partitions}: {}", first.text())));
        }
        Ok(Partial::new(found, shortfalls))
    }

    async fn producer_states(&self, partitions: &[At]) -> Result<ProducerStates, OpsError> {
        if partitions.is_empty() {
            return Ok(ProducerStates::new());
        }
        self.step("DescribeProducers", describe_producers(&self.cluster, partitions, None)).await
    }
}

fn leader((topic, index): &At, metadata: &Metadata) -> Option<i32> {
    let partitions = &metadata.topics.get(topic)?.partitions;
    let at = partitions.binary_search_by_key(index, |partition| partition.index).ok()?;
    Some(partitions[at].leader).filter(|leader| *leader >= 0)
}

fn unmeasured(name: &str) -> TopicTraffic {
    TopicTraffic { name: name.to_owned(), ..TopicTraffic::default() }
}

/// Returns a row for each member. Topics that the metadata does not list are hidden from the caller.
fn members_of(group: &DescribedGroup, metadata: &Metadata) -> Vec<Client> {
    let row = |member: &groups::Member| {
        let topics: BTreeSet<&String> = member.assignment.iter().map(|at| &at.0).chain(&member.subscribed).collect();
        let (visible, hidden): (Vec<&String>, Vec<&String>) =
            topics.into_iter().partition(|name| metadata.topics.contains_key(*name));
        let leaders = member.assignment.iter().filter_map(|at| leader(at, metadata));
        Client {
            kind: ClientKind::Member,
            client_id: Some(member.client_id.clone()).filter(|id| !id.is_empty()),
            // The host has Java's form, `name/address`, where the name is usually empty.
            address: member.host.rsplit('/').next().map(str::to_owned),
            group: Some(group.group.clone()),
            brokers: leaders.chain([group.coordinator]).collect::<BTreeSet<i32>>().into_iter().collect(),
            topics: visible.into_iter().map(|name| unmeasured(name)).collect(),
            has_other_topics: !hidden.is_empty(),
            ..Client::default()
        }
    };
    group.members.iter().map(row).collect()
}

/// Returns the number of records that a producer has written to a partition since an earlier sample.
fn records_since(earlier: Option<&Producer>, now: &Producer) -> i64 {
    match earlier.filter(|earlier| earlier.producer_epoch == now.producer_epoch) {
        // Sequence numbers wrap around after `i32::MAX`.
        Some(earlier) => (i64::from(now.last_sequence) - i64::from(earlier.last_sequence)).rem_euclid(1 << 31),
        // They start at zero in each epoch.
        None => i64::from(now.last_sequence) + 1,
    }
}

/// Returns a row for each producer that has written recently, or has an open transaction.
fn active_producers(
    before: &ProducerStates,
    after: &ProducerStates,
    seconds: f64,
    now_ms: i64,
    metadata: &Metadata,
) -> Vec<Client> {
    let mut rows: BTreeMap<i64, Client> = BTreeMap::new();
    for (at, producers) in after {
        let (Some(Ok(earlier)), Ok(producers)) = (before.get(at), producers) else { continue };
        let earlier: HashMap<i64, &Producer> = earlier.iter().map(|each| (each.producer_id, each)).collect();
        for producer in producers {
            let records = records_since(earlier.get(&producer.producer_id).copied(), producer);
            let is_recent = now_ms.saturating_sub(producer.last_timestamp_ms) < ACTIVE_MS;
            if records == 0 && !is_recent && producer.transaction_start.is_none() {
                continue;
            }
            let producer_id = Some(producer.producer_id);
            let new = || Client { kind: ClientKind::Producer, producer_id, ..Client::default() };
            let row = rows.entry(producer.producer_id).or_insert_with(new);
            *row.estimated_records_per_second.get_or_insert(0.0) += records as f64 / seconds;
            row.last_record_ms = row.last_record_ms.max(Some(producer.last_timestamp_ms).filter(|ms| *ms >= 0));
            // The partitions of a topic are adjacent.
            if row.topics.last().is_none_or(|topic| topic.name != at.0) {
                row.topics.push(unmeasured(&at.0));
            }
            row.brokers.extend(leader(at, metadata));
            row.brokers.sort_rows();
            row.brokers.dedup();
        }
    }
    rows.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000_000;

    fn producer(producer_id: i64, last_sequence: i32, last_timestamp_ms: i64) -> Producer {
        let producer_epoch = 0;
        let coordinator_epoch = -1;
        let transaction_start = None;
        Producer { producer_id, producer_epoch, coordinator_epoch, last_sequence, last_timestamp_ms, transaction_start }
    }

    #[test]
    fn sequence_numbers_count_records_across_a_wraparound_and_a_new_epoch() {
        assert_eq!(records_since(Some(&producer(1, i32::MAX - 1, 0)), &producer(1, 3, 0)), 5);
        let bumped = Producer { producer_epoch: 1, ..producer(1, 9, 0) };
        assert_eq!(records_since(Some(&producer(1, 500, 0)), &bumped), 10);
    }

    #[test]
    fn a_producer_is_active_if_it_writes_or_wrote_recently_whatever_its_timestamps() {
        let states = |producers: Vec<Producer>| -> ProducerStates {
            (0..2).map(|index| (("t".to_owned(), index), Ok(producers.clone()))).collect()
        };
        let before = states(vec![producer(1, 9, 5), producer(2, 9, 5), producer(3, 9, NOW - 1_000)]);
        let after = states(vec![producer(1, 109, 5), producer(2, 9, 5), producer(3, 9, NOW - 1_000)]);
        let rows = active_producers(&before, &after, 2.0, NOW, &Metadata::default());
        let shown: Vec<_> = rows.iter().map(|row| (row.name(), row.estimated_records_per_second)).collect();
        assert_eq!(shown, [("producer 1".to_owned(), Some(100.0)), ("producer 3".to_owned(), Some(0.0))]);
        assert_eq!(rows[0].topics_text(), "t");
    }
}
