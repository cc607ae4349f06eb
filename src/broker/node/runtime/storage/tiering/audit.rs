//! Compares the bucket with the catalog, so that a missing object is found while a disk may still have its records.
//!
//! Each broker lists the directories of its replicas in turn. A listing returns a thousand objects per request.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::{error, warn};

use super::notices::{self, MIN_FAILURES, Problem, WHOLE_BROKER};
use super::{StepError, Tiering, duration, remote_name};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, RemoteRange};
use crate::runtime::storage::pending_maintenance::PartitionKey;
use crate::runtime::support::log_limit::limited;
use logbus_model::{Offset, SortRows as _, Uuid, plural};
use logbus_segment_objects::{ObjectError, PartitionObjects};
use logbus_tiering::{METADATA_TOPIC, RemotePartition, RemoteSegment};
use logbus_wire::messages::describe_load::StorageNotice;

/// The average number of requests for listings in each interval.
const REQUESTS_PER_INTERVAL: isize = 10;
const SEGMENTS_PER_REQUEST: usize = 333;
const MIN_INTERVAL: Duration = Duration::from_millis(500);

/// How far the audit has come.
#[derive(Debug, Default)]
struct Position {
    /// The partition that had the last turn.
    last: Option<PartitionKey>,
    /// The requests that are left in this interval. A large partition borrows from the next ones.
    requests: isize,
}

impl Tiering {
    pub(super) async fn run_audits(self: Arc<Self>) {
        let mut position = Position::default();
        let mut failures = 0;
        while let Some(broker) = self.broker() {
            position.requests = position.requests.min(0) + REQUESTS_PER_INTERVAL;
            match self.audit(&broker, &mut position).await {
                Ok(()) => {
                    failures = 0;
                    self.notices.clear(Problem::Unreachable, WHOLE_BROKER);
                }
                Err(error) => {
                    limited!(warn, %error, "cannot check that the bucket still has the remote segments");
                    failures = MIN_FAILURES.min(failures + 1);
                    position.requests = 0;
                    if failures == MIN_FAILURES {
                        let notice = StorageNotice {
                            location: self.store.url(),
                            reason: error.to_string(),
                            ..StorageNotice::default()
                        };
                        self.notices.raise(Problem::Unreachable, WHOLE_BROKER, notice);
                    }
                }
            }
            let interval = duration(&broker.config, "remote.log.manager.task.interval.ms");
            drop(broker);
            tokio::time::sleep(MIN_INTERVAL).await;
            let _ = tokio::time::timeout(interval.saturating_sub(MIN_INTERVAL), self.next_audit.notified()).await;
        }
    }

    /// Lists the next partitions until the requests are used up, and checks the known problems of all others again.
    async fn audit(&self, broker: &Broker, position: &mut Position) -> Result<(), ObjectError> {
        let mut keys: Vec<_> =
            self.progress.lock().iter().filter(|(_, one)| one.is_tiered).map(|(key, _)| *key).collect();
        keys.sort_rows_by_key(|key| (Some(*key) <= position.last, *key));
        let is_loaded = self.metadata.read().is_loaded();
        let is_verified = is_loaded
            && match self.verify_bucket(broker).await {
                Err(StepError::Object(error)) if error.is_outage() => return Err(error),
                verified => verified.is_ok(),
            };
        for key in keys {
            let Ok(partition) = broker.replicas.by_id(key.0, key.1) else { continue };
            if self.metadata.read().log(key).is_none() {
                continue;
            }
            let (name, range) = (remote_name(&partition), partition.lock().remote_range());
            let replaced = || match is_verified {
                true => self.metadata.read().catalog.log(key).replaced(range.history(), range.start, broker.id),
                false => Vec::new(),
            };
            let has_turn = position.requests > 0;
            if has_turn {
                position.last = Some(key);
            }
            // The listing shows that the replacements exist.
            if has_turn || !replaced().is_empty() {
                let segments = self.compare_directory(broker, &partition, &name).await?;
                position.requests = position.requests.saturating_sub_unsigned(1 + segments / SEGMENTS_PER_REQUEST);
                if let Err(error) = self.start_deletions(broker, &name, &replaced()).await {
                    limited!(warn, partition = %name, %error, "cannot record the deletion of missing remote segments that were uploaded again; retrying");
                }
            }
            self.report_unreadable(&name, &range).await?;
        }
        Ok(())
    }

    /// Updates which copies of a partition are missing, and returns the number of its segments.
    async fn compare_directory(
        &self,
        broker: &Broker,
        partition: &Partition,
        name: &RemotePartition,
    ) -> Result<usize, ObjectError> {
        let (known, mut finished): (HashSet<Uuid>, Vec<(RemoteSegment, bool)>) = {
            let state = self.metadata.read();
            let remote = state.catalog.log(name.key());
            let finished = remote.finished_after(Offset::ZERO).map(|one| (one.clone(), remote.is_missing(one.id)));
            (remote.segments().map(|segment| segment.id).collect(), finished.collect())
        };
        let objects = self.store.list(name).await?;
        finished.retain(|(segment, is_missing)| objects.lacks(segment) != *is_missing);
        for (segment, _) in &finished {
            if let Err(error) = self.check_copy(name, segment).await
                && !error.is_missing()
            {
                if error.is_outage() {
                    return Err(error);
                }
                self.note_unreadable(name, segment, segment.start, &error);
            }
        }
        if partition.leader().0 == broker.id {
            self.report_unrecorded(broker, name, &objects, &known).await;
        }
        Ok(known.len())
    }

    /// Reports the objects whose segments were not `known` before the listing, and are not recorded now either.
    async fn report_unrecorded(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        objects: &PartitionObjects<'_>,
        known: &HashSet<Uuid>,
    ) {
        let mut unrecorded: Vec<_> = objects.segments().filter(|(segment, _)| !known.contains(&segment.id)).collect();
        if !unrecorded.is_empty() && self.catch_up(broker, name.key()).await.is_err() {
            return;
        }
        unrecorded.retain(|(segment, _)| self.metadata.read().catalog.log(name.key()).get(segment.id).is_none());
        let (Some((first, object)), Some((last, _))) = (unrecorded.first(), unrecorded.last()) else {
            return self.notices.clear(Problem::Unrecorded, name.key());
        };
        let reason = format!(
            "{METADATA_TOPIC} does not list {} of this tiered partition, such as {}",
            plural(unrecorded.len(), "object"),
            object.key
        );
        let notice = StorageNotice {
            first_offset: first.start.get(),
            // A key has only the base offset.
            end_offset: last.start.get().saturating_add(1),
            bytes: unrecorded.iter().fold(0, |sum: i64, (_, object)| sum.saturating_add_unsigned(object.size)),
            ..notices::about(name, [], self.store.directory_url(name), reason)
        };
        if self.notices.raise(Problem::Unrecorded, name.key(), notice) {
            for (_, object) in &unrecorded {
                warn!(partition = %name, key = object.key, "leaving an object in the bucket that {METADATA_TOPIC} does not list");
            }
        }
    }

    /// Reports the first offsets of a log whose copies are all missing, or else the segment on which a read has failed.
    async fn report_unreadable(&self, name: &RemotePartition, range: &RemoteRange) -> Result<(), ObjectError> {
        let reported = self.notices.first_offset(Problem::Unreadable, name.key());
        let mut suspect = reported.map(|offset| Offset(offset).max(range.start));
        loop {
            let (missing, found) = {
                let state = self.metadata.read();
                let remote = state.catalog.log(name.key());
                let missing = remote.missing_offsets(range.history(), range.start).into_iter().next();
                let offset = missing.as_ref().map(|offsets| offsets.start).or_else(|| suspect.take());
                let piece = offset.and_then(|offset| remote.piece_at(range.history(), offset));
                (missing, offset.zip(piece.map(|piece| piece.segment.clone())))
            };
            let Some((offset, segment)) = found else {
                self.notices.clear(Problem::Unreadable, name.key());
                return Ok(());
            };
            let mut checked = self.check_copy(name, &segment).await;
            if checked.is_ok() && missing.is_none() {
                checked = self.read_again(name, range, offset).await;
            }
            match (checked, missing) {
                (Ok(()), _) => {}
                (Err(error), _) if error.is_outage() => return Err(error),
                // Another copy may have the records.
                (Err(error), None) if error.is_missing() => {}
                (Err(error), missing) => {
                    let offsets = missing.unwrap_or(offset..segment.end);
                    let notice = StorageNotice {
                        first_offset: offsets.start.get(),
                        end_offset: offsets.end.get(),
                        ..notices::about(name, [&segment], self.store.url_of(name, &segment), error.to_string())
                    };
                    if self.notices.raise(Problem::Unreadable, name.key(), notice) {
                        error!(partition = %name, first_offset = %offsets.start, end_offset = %offsets.end, %error, "remote records cannot be read; unless a replica uploads them again, restore their objects");
                    }
                    return Ok(());
                }
            }
        }
    }

    /// Reports a segment in which a request has failed at `offset`, unless the store is down or the segment was deleted
    /// meanwhile. The next audit checks it again.
    pub(super) fn note_unreadable(
        &self,
        name: &RemotePartition,
        segment: &RemoteSegment,
        offset: Offset,
        error: &ObjectError,
    ) {
        let is_live = self.metadata.read().catalog.log(name.key()).get(segment.id) == Some(segment);
        if is_live && !error.is_outage() && !self.notices.has(Problem::Unreadable, name.key()) {
            let notice = notices::about(name, [segment], self.store.url_of(name, segment), error.to_string());
            self.notices.raise(Problem::Unreadable, name.key(), StorageNotice { first_offset: offset.get(), ..notice });
            self.next_audit.notify_one();
        }
    }
}
