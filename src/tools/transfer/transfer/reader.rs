//! Reads a source, and fails instead of continuing in a log that is no longer the one that was read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use super::position::Position;
use crate::bounded::Reader;
use crate::fetch::Chunk;
use logbus_client::{At, Cluster, Topics};
use logbus_model::CollectRows as _;
use logbus_ops::{OpsError, Result};

/// Time for which a topic ID is trusted. Fetch requests name their topics, so they do not notice a new one.
const ID_LIFETIME: Duration = Duration::from_secs(1);

/// A [`Reader`] that continues an earlier read, and checks topic IDs.
pub struct SourceReader {
    cluster: Cluster,
    reader: Reader,
    /// The ID of each topic that has one, and the time at which it was last confirmed.
    ids: BTreeMap<String, (String, Option<Instant>)>,
    hint: &'static str,
}

impl SourceReader {
    /// Creates a reader that continues after `positions`. `hint` says what to do if a log has changed.
    pub fn new(
        cluster: &Cluster,
        ranges: Vec<(At, Range<i64>)>,
        ids: impl IntoIterator<Item = (String, String)>,
        positions: BTreeMap<At, Position>,
        hint: &'static str,
    ) -> SourceReader {
        let ids = ids.into_iter().map(|(topic, id)| (topic, (id, None))).to_map();
        let reader = Reader::new(cluster, ranges).after(&positions, hint);
        SourceReader { cluster: cluster.clone(), reader, ids, hint }
    }

    /// See [`Reader::with_whole_batches`].
    #[must_use]
    pub(crate) fn with_whole_batches(self) -> SourceReader {
        SourceReader { reader: self.reader.with_whole_batches(), ..self }
    }

    /// Returns the chunks of the next response, or `None` after the last one.
    ///
    /// # Errors
    /// Fails as [`Reader::next`] does, and if a topic was recreated or a log was truncated below its position.
    pub async fn next(&mut self) -> Result<Option<Vec<Chunk>>> {
        let Some(chunks) = self.reader.next().await? else { return Ok(None) };
        self.confirm_ids(&chunks).await?;
        Ok(Some(chunks))
    }

    async fn confirm_ids(&mut self, chunks: &[Chunk]) -> Result<()> {
        let is_stale = |topic: &&String| {
            self.ids.get(*topic).is_some_and(|(_, at)| at.is_none_or(|at| at.elapsed() > ID_LIFETIME))
        };
        let stale: BTreeSet<&String> = chunks.iter().map(|chunk| &chunk.at.0).filter(is_stale).to_set();
        if stale.is_empty() {
            return Ok(());
        }
        let names = stale.into_iter().cloned().collect::<Vec<_>>();
        let now = Instant::now();
        for (name, topic) in self.cluster.metadata(Topics::Named(&names)).await?.topics {
            let Some((id, confirmed)) = self.ids.get_mut(&name).filter(|_| !topic.id.is_zero()) else { continue };
            if *id != topic.id.to_string() {
                let message = format!("topic {name} was deleted and recreated while it was read");
                return Err(OpsError::blocked(message, self.hint));
            }
            *confirmed = Some(now);
        }
        Ok(())
    }
}
