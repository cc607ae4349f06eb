//! Sending Fetch requests and handling their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::{Consumer, Fetched, PartitionRecords};
use crate::offsets::At;
use crate::read_error::{fetch_error, no_records_error};
use crate::records::{AbortedTransactions, batch_error};
use crate::routing::is_leader_error;
use crate::{ClientError, Isolation, Result, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::batch::{BatchError, batches};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

impl Consumer {
    pub(super) async fn send_fetches(&mut self) -> Result<()> {
        if self.pause_until.is_some_and(|at| at > Instant::now()) {
            return Ok(());
        }
        self.pause_until = None;
        if self.stale {
            let topics: BTreeSet<String> = self.positions.keys().map(|(t, _)| t.clone()).to_set();
            match self.cluster.refresh_leaders(&topics.into_iter().collect::<Vec<_>>()).await {
                Err(e) if !e.is_transport() => return Err(e),
                _ => self.stale = false,
            }
        }
        let mut by_leader: BTreeMap<i32, BTreeMap<At, i64>> = BTreeMap::new();
        for (at, position) in self.positions.iter_mut().filter(|(_, p)| !p.busy && p.start.is_none()) {
            match self.cluster.leader(&at.0, at.1) {
                Some(leader) if self.busy.contains(&leader) => {}
                Some(leader) => drop(by_leader.entry(leader).or_default().insert(at.clone(), position.fetch)),
                None => {
                    position.record_stall(fetch_error(at, position.fetch, ErrorCode::LeaderNotAvailable));
                    self.stale = true;
                    self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
                }
            }
        }
        for (leader, wanted) in by_leader {
            for at in wanted.keys() {
                if let Some(position) = self.positions.get_mut(at) {
                    position.busy = true;
                }
            }
            self.busy.insert(leader);
            let request = self.request(&wanted);
            let wait = self.config.max_wait + self.cluster.config().request_timeout;
            let cluster = self.cluster.clone();
            self.fetches.spawn(async move {
                let result = match cluster.connection(Target::Broker(leader)).await {
                    Ok(connection) => connection.send_within(&request, wait).await,
                    Err(e) => Err(e),
                };
                (leader, wanted, result)
            });
        }
        Ok(())
    }

    fn request(&self, wanted: &BTreeMap<At, i64>) -> FetchRequest {
        let mut topics: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
        for ((topic, partition), offset) in wanted {
            topics.entry(topic).or_default().push(FetchPartition {
                partition: *partition,
                fetch_offset: *offset,
                partition_max_bytes: self.config.max_partition_bytes,
                ..Default::default()
            });
        }
        let topic = |(name, partitions): (&str, _)| FetchTopic { topic: name.into(), partitions, ..Default::default() };
        FetchRequest {
            max_wait_ms: self.config.max_wait.as_millis() as i32,
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            isolation_level: self.config.isolation as i8,
            topics: topics.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }

    pub(super) async fn handle_fetch_response(
        &mut self,
        (leader, wanted, result): Fetched,
    ) -> Result<Vec<PartitionRecords>> {
        self.busy.remove(&leader);
        for at in wanted.keys() {
            if let Some(position) = self.positions.get_mut(at) {
                position.busy = false;
            }
        }
        let response = match result {
            Ok(response) if response.error_code == 0 => response,
            Ok(response) => {
                let code = ErrorCode::from_code(response.error_code);
                return Err(ClientError::refused(format!("cannot fetch from broker {leader}"), code, None));
            }
            Err(e) if e.is_outage() => {
                for at in wanted.keys() {
                    if let Some(position) = self.positions.get_mut(at) {
                        position.record_stall(e.clone());
                    }
                }
                self.stale = true;
                self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
                return Ok(Vec::new());
            }
            Err(e) => return Err(e),
        };
        let mut records = Vec::new();
        let committed = self.config.isolation == Isolation::ReadCommitted;
        // A quota, or the records of other partitions, can leave a healthy partition without any.
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let is_empty =
            response.throttle_time_ms == 0 && partitions.all(|p| p.records.as_ref().is_none_or(|raw| raw.is_empty()));
        let mut out_of_range = Vec::new();
        let mut failed = None;
        for topic in response.responses {
            for p in topic.partitions {
                let at = (topic.topic.clone(), p.partition_index);
                let Some(position) = self.positions.get_mut(&at) else { continue };
                match ErrorCode::from_code(p.error_code) {
                    ErrorCode::None => {}
                    ErrorCode::OffsetOutOfRange => {
                        out_of_range.push(at);
                        continue;
                    }
                    code if is_leader_error(code) => {
                        position.record_stall(fetch_error(&at, position.fetch, code));
                        self.stale = true;
                        self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
                        continue;
                    }
                    code => {
                        failed = Some(fetch_error(&at, position.fetch, code));
                        continue;
                    }
                }
                let end = if committed { p.last_stable_offset } else { p.high_watermark };
                let raw = p.records.unwrap_or_default();
                let from = position.fetch;
                let next = match next_offset(&raw, from) {
                    Ok(next) if next > from => next,
                    Ok(_) => {
                        if from >= end {
                            position.stall = None;
                        } else if is_empty && position.stall.is_none() {
                            position.record_stall(no_records_error(&at, from));
                        }
                        continue;
                    }
                    Err(source) => {
                        failed = Some(batch_error(&format!("{}-{}", at.0, at.1), from, source));
                        continue;
                    }
                };
                position.fetch = next;
                position.consumed = next;
                position.stall = None;
                self.dirty = true;
                records.push(PartitionRecords {
                    topic: at.0,
                    partition: at.1,
                    end,
                    bytes: raw.len(),
                    from,
                    raw,
                    aborted: AbortedTransactions::new(p.aborted_transactions.as_deref().unwrap_or_default()),
                });
            }
        }
        if !out_of_range.is_empty()
            && let Err(error) = self.reset(&out_of_range).await
        {
            failed = Some(error);
        }
        match failed {
            Some(error) if records.is_empty() => Err(error),
            later => {
                self.failed = later;
                Ok(records)
            }
        }
    }
}

/// Returns the offset after the complete batches of a response. An invalid batch is an error only if it prevents all
/// progress. Otherwise the caller gets the error when it decodes the records.
fn next_offset(raw: &[u8], from: i64) -> Result<i64, BatchError> {
    let mut next = from;
    for batch in batches(raw) {
        match batch {
            Ok((header, _)) => next = next.max(header.next_offset().0),
            Err(BatchError::Truncated { .. }) => break,
            Err(error) if next == from => return Err(error),
            Err(_) => break,
        }
    }
    Ok(next)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{ConsumerConfig, StartAt, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
    use logbus_wire::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};

    /// Returns a response with a record for the first partition and OFFSET_OUT_OF_RANGE for the second.
    fn fetch_response() -> FetchResponse {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(&RecordToWrite { value: Some(b"x"), ..RecordToWrite::default() });
        let partitions = vec![
            PartitionData { records: Some(batch.build().unwrap().into()), high_watermark: 1, ..Default::default() },
            PartitionData { partition_index: 1, error_code: ErrorCode::OffsetOutOfRange.code(), ..Default::default() },
        ];
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }

    #[tokio::test]
    async fn delivers_records_before_an_error_in_the_same_response() {
        let cluster = scripted::cluster(|requested| match requested.key {
            ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[scripted::NODE; 2])]),
            ApiKey::Fetch => requested.answer(&fetch_response()),
            _ => None,
        });
        let config = ConsumerConfig { reset: None, ..ConsumerConfig::default() };
        let wanted = (0..2).map(|p| (("t".to_owned(), p), StartAt::Offset(0))).collect();
        let mut consumer = Consumer::assign(cluster.await, config, wanted).await.unwrap();
        let records = consumer.poll(Duration::from_secs(5)).await.unwrap();
        assert_eq!(records.len(), 1, "otherwise a commit would skip the record");
        let error = consumer.poll(Duration::from_secs(5)).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange));
    }
}
