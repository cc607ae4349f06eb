//! Sending Fetch requests and handling their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::{CompletedFetch, Consumer, PartitionRecords, ReadWarning};
use crate::offsets::At;
use crate::read_error::{fetch_error, no_records_error};
use crate::records::{AbortedTransactions, batch_error};
use crate::routing::is_leader_error;
use crate::{ClientError, FetchOptions, FetchOutcome, FetchPosition, Isolation, PartitionFetch, Result};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::batch::{BatchError, batches};
use logbus_wire::messages::fetch::PartitionData;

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

        let mut by_leader: BTreeMap<i32, Vec<PartitionFetch>> = BTreeMap::new();
        for (at, position) in self.positions.iter_mut().filter(|(_, p)| !p.busy && !p.is_paused && p.start.is_none()) {
            match self.cluster.leader(&at.0, at.1) {
                Some(leader) if self.busy.contains(&leader) => {}
                Some(leader) => {
                    position.busy = true;
                    by_leader.entry(leader).or_default().push(PartitionFetch {
                        at: at.clone(),
                        offset: position.fetch.offset,
                        max_bytes: self.config.max_partition_bytes,
                        position: position.fetch,
                    });
                }
                None => {
                    position.record_stall(fetch_error(at, position.fetch.offset, ErrorCode::LeaderNotAvailable));
                    self.stale = true;
                    self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
                }
            }
        }

        let options = FetchOptions {
            max_wait: self.config.max_wait,
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            isolation: self.config.isolation,
            timeout: None,
        };
        for (leader, wanted) in by_leader {
            self.busy.insert(leader);
            let cluster = self.cluster.clone();
            self.fetches.spawn(async move {
                let partitions = wanted.iter().map(|fetch| fetch.at.clone()).collect();
                let result = cluster.fetch(leader, wanted, options).await;
                CompletedFetch { leader, partitions, result }
            });
        }
        Ok(())
    }

    pub(super) async fn handle_fetch_response(&mut self, completed: CompletedFetch) -> Result<Vec<PartitionRecords>> {
        self.busy.remove(&completed.leader);
        for at in &completed.partitions {
            if let Some(position) = self.positions.get_mut(at) {
                position.busy = false;
            }
        }

        let fetched = match completed.result {
            Ok(fetched) => fetched,
            Err(error) if error.is_outage() => {
                completed.partitions.iter().for_each(|at| self.retry_after_refresh(at, error.clone()));
                return Ok(Vec::new());
            }
            Err(error) => return Err(error),
        };

        // A quota, or the records of other partitions, can leave a healthy partition without any.
        let has_records = |(_, outcome): &(At, FetchOutcome)| match outcome {
            FetchOutcome::Records { data, .. } => data.records.as_ref().is_some_and(|raw| !raw.is_empty()),
            _ => false,
        };
        let is_empty = !fetched.is_throttled && !fetched.partitions.iter().any(has_records);

        let mut records = Vec::new();
        let mut out_of_range = Vec::new();
        let mut failed = None;
        for (at, outcome) in fetched.partitions {
            let Some(position) = self.positions.get(&at).filter(|position| !position.is_paused) else { continue };
            let offset = position.fetch.offset;
            match outcome {
                FetchOutcome::Records { data, position } => match self.advance(at, data, position, is_empty) {
                    Ok(new) => records.extend(new),
                    Err(error) => failed = Some(error),
                },
                FetchOutcome::Truncated(divergence) => failed = self.rewind(at, divergence).err().or(failed),
                FetchOutcome::Failed(ErrorCode::OffsetOutOfRange) => out_of_range.push(at),
                FetchOutcome::Failed(code) if is_leader_error(code) => {
                    self.retry_after_refresh(&at, fetch_error(&at, offset, code));
                }
                FetchOutcome::Failed(code) => failed = Some(fetch_error(&at, offset, code)),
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

    /// Records the failure of a partition, and pauses until the metadata is refreshed.
    fn retry_after_refresh(&mut self, at: &At, error: ClientError) {
        if let Some(position) = self.positions.get_mut(at) {
            position.record_stall(error);
        }
        self.stale = true;
        self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
    }

    /// Moves a position past the fetched records, and returns them. `is_empty` describes the whole response.
    fn advance(
        &mut self,
        at: At,
        data: PartitionData,
        from: FetchPosition,
        is_empty: bool,
    ) -> Result<Option<PartitionRecords>> {
        let Some(position) = self.positions.get_mut(&at) else { return Ok(None) };
        let end = match self.config.isolation {
            Isolation::ReadCommitted => data.last_stable_offset,
            Isolation::ReadUncommitted => data.high_watermark,
        };
        let raw = data.records.unwrap_or_default();
        position.fetch = position_after(&raw, from)
            .map_err(|source| batch_error(&format!("{}-{}", at.0, at.1), from.offset, source))?;
        position.is_at_end = position.fetch.offset >= end;

        if position.fetch.offset == from.offset {
            if from.offset >= end {
                position.stall = None;
            } else if is_empty && position.stall.is_none() {
                position.record_stall(no_records_error(&at, from.offset));
            }
            return Ok(None);
        }

        position.consumed = position.fetch.offset;
        position.stall = None;
        self.dirty = true;
        Ok(Some(PartitionRecords {
            topic: at.0,
            partition: at.1,
            end,
            bytes: raw.len(),
            from: from.offset,
            raw,
            aborted: AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default()),
        }))
    }

    /// Moves a position back to where a truncated log diverges. Like the Java consumer, it fails without a reset policy.
    fn rewind(&mut self, at: At, divergence: FetchPosition) -> Result<()> {
        let Some(position) = self.positions.get_mut(&at) else { return Ok(()) };
        let from = position.fetch.offset;
        let to = divergence.offset;
        if self.config.reset.is_none() {
            let text = format!("the log was truncated from offset {from} to {to}, and no offset reset policy is set");
            return Err(ClientError::refused(format!("{}-{}", at.0, at.1), ErrorCode::OffsetOutOfRange, Some(text)));
        }

        position.fetch = divergence;
        position.is_at_end = false;
        position.consumed = position.consumed.min(to);
        position.stall = None;
        self.dirty = true;
        self.warnings.push(ReadWarning::Truncated { at, from, to });
        Ok(())
    }
}

/// Returns the position after the complete batches of a response. An invalid batch is an error only if it prevents all
/// progress. Otherwise the caller gets the error when it decodes the records.
fn position_after(raw: &[u8], from: FetchPosition) -> Result<FetchPosition, BatchError> {
    let mut next = from;
    for batch in batches(raw) {
        match batch {
            Ok((header, _)) if header.next_offset().0 > next.offset => {
                next.offset = header.next_offset().0;
                next.batch_epoch = header.leader_epoch.0;
            }
            Ok(_) => {}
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
    use logbus_wire::messages::fetch::{FetchResponse, FetchableTopicResponse};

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
