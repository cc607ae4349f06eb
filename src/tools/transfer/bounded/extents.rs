//! The offsets at which a read starts and ends.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Leaders;
use logbus_client::{At, ClientError, Isolation, OffsetAt};
use logbus_model::{CollectRows, ErrorCode};

/// Time that a command gives open transactions to end. Kafka Streams commits every 100 ms.
pub const TRANSACTION_WAIT: Duration = Duration::from_secs(2);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time after which a leader that stops responding ends the wait.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// The offsets of a partition at the start of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The log start offset.
    pub start: i64,
    /// The offset before which the read ends: the last stable offset, unless it reads uncommitted records.
    pub end: i64,
    /// The high watermark when the read started. Later records are not expected in its result.
    pub high_watermark: i64,
}

impl Extent {
    /// Returns the offsets that can be read.
    pub fn readable(&self) -> Range<i64> {
        self.start.min(self.end)..self.end
    }

    /// Returns the offsets that an open transaction holds back.
    fn held_back(&self) -> Range<i64> {
        self.end..self.high_watermark.max(self.end)
    }

    /// Returns the part of [`Extent::held_back`] that lies within `wanted`, if there is one.
    pub fn held_back_in(&self, wanted: &Range<i64>) -> Option<Range<i64>> {
        Some(self.end.max(wanted.start)..self.high_watermark.min(wanted.end)).filter(|held| !held.is_empty())
    }
}

/// The extent of each partition, or the reason why it is unknown.
#[derive(Clone, Debug, Default)]
pub struct Extents(BTreeMap<At, Result<Extent, ErrorCode>>);

impl Extents {
    /// Looks up the extents, and waits up to `wait` for the transactions that are open now.
    ///
    /// # Errors
    /// Fails if the cluster cannot be queried at all.
    pub async fn take(
        leaders: Leaders<'_>,
        partitions: &[At],
        isolation: Isolation,
        wait: Duration,
    ) -> Result<Extents, ClientError> {
        let high_watermarks = leaders.look_up(partitions, OffsetAt::Latest, Isolation::ReadUncommitted).await?;
        // An unreachable leader costs its timeout only once.
        let known: Vec<At> = partitions.iter().filter(|at| high_watermarks.of(at).is_ok()).cloned().collect();
        // The stable offsets come second, so that a record appended in between does not look held back.
        let stable = async {
            match isolation {
                Isolation::ReadCommitted => leaders.look_up(&known, OffsetAt::Latest, isolation).await.map(Some),
                Isolation::ReadUncommitted => Ok(None),
            }
        };
        let (starts, stable) = tokio::try_join!(leaders.look_up(&known, OffsetAt::Earliest, isolation), stable)?;
        let extent = |at: &At| {
            let high_watermark = high_watermarks.of(at)?;
            Ok(Extent {
                start: starts.of(at)?,
                end: stable.as_ref().unwrap_or(&high_watermarks).of(at)?,
                high_watermark,
            })
        };
        let mut extents = Extents(partitions.iter().map(|at| (at.clone(), extent(at))).to_map());
        extents.wait_for_transactions(leaders, wait).await;
        Ok(extents)
    }

    /// Polls the partitions that are held back until none is, or until `wait` is over. Returns whether an end moved.
    /// A poll that fails leaves its partitions held back, so they are still reported.
    pub(crate) async fn wait_for_transactions(&mut self, leaders: Leaders<'_>, wait: Duration) -> bool {
        let deadline = Instant::now() + wait;
        let mut interval = MIN_POLL_INTERVAL;
        let mut has_moved = false;
        loop {
            let held: Vec<At> = self.held_back().map(|(at, _)| at.clone()).collect();
            let left = deadline.saturating_duration_since(Instant::now());
            if held.is_empty() || left.is_zero() {
                return has_moved;
            }
            sleep(interval.min(left)).await;
            interval = (interval * 2).min(MAX_POLL_INTERVAL);
            let poll = leaders.look_up(&held, OffsetAt::Latest, Isolation::ReadCommitted);
            let Ok(Ok(stable)) = timeout(POLL_TIMEOUT, poll).await else { continue };
            for at in &held {
                if let (Some(Ok(extent)), Ok(end)) = (self.0.get_mut(at), stable.of(at)) {
                    has_moved |= end > extent.end;
                    extent.end = extent.end.max(end);
                }
            }
        }
    }

    /// Returns the extent of a partition.
    ///
    /// # Errors
    /// The reason why it is unknown.
    pub fn of(&self, at: &At) -> Result<Extent, ErrorCode> {
        self.0.get(at).copied().unwrap_or(Err(ErrorCode::UnknownTopicOrPartition))
    }

    /// Returns all partitions, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&At, Result<Extent, ErrorCode>)> {
        self.0.iter().map(|(at, extent)| (at, *extent))
    }

    /// Returns the partitions whose extent is known.
    pub fn known(&self) -> impl Iterator<Item = (&At, Extent)> {
        self.iter().filter_map(|(at, extent)| Some((at, extent.ok()?)))
    }

    /// Returns the offsets that open transactions hold back.
    pub fn held_back(&self) -> impl Iterator<Item = (&At, Range<i64>)> {
        self.known().map(|(at, extent)| (at, extent.held_back())).filter(|(_, offsets)| !offsets.is_empty())
    }

    /// Fails unless all extents are known, for a read that must not skip a partition.
    ///
    /// # Errors
    /// Names the first partition whose extent is unknown.
    pub fn require_all(self) -> Result<Extents, ClientError> {
        let unknown = self.iter().find_map(|((topic, index), extent)| {
            Some(ClientError::refused(format!("cannot get the end offset of {topic}-{index}"), extent.err()?, None))
        });
        unknown.map_or(Ok(self), Err)
    }
}

impl FromIterator<(At, Extent)> for Extents {
    fn from_iter<I: IntoIterator<Item = (At, Extent)>>(known: I) -> Extents {
        Extents(known.into_iter().map(|(at, extent)| (at, Ok(extent))).to_map())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_wanted_offsets_from_before_the_read_count_as_held_back() {
        let extent = Extent { start: 2, end: 10, high_watermark: 30 };
        assert_eq!((extent.readable(), extent.held_back()), (2..10, 10..30));
        assert_eq!(
            [0..10, 0..12, 25..99, 30..99].map(|wanted| extent.held_back_in(&wanted)),
            [None, Some(10..12), Some(25..30), None]
        );
        assert!(Extent { end: 35, ..extent }.held_back().is_empty());
    }
}
