//! Remembers the partitioners of topics, for a server that produces a few records in each request.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{KeySample, Mismatch, refusal};
use logbus_client::{BoxFuture, Cluster, Partitioner};
use logbus_model::Uuid;
use logbus_ops::Result;

const LIFETIME_IF_EVIDENT: Duration = Duration::from_secs(60);
/// A topic with few keys may get its first ones at any moment.
const LIFETIME_OTHERWISE: Duration = Duration::from_secs(1);

/// The recent results of [`super::partitioner_of`].
#[derive(Debug, Default)]
pub struct PartitionerCache(Mutex<Entries>);

type Entries = HashMap<(String, Uuid), Entry>;

#[derive(Clone, Copy, Debug)]
struct Entry {
    choice: Result<Partitioner, Mismatch>,
    expires_at: Instant,
}

impl PartitionerCache {
    /// Like [`super::partitioner_of`].
    ///
    /// # Errors
    /// Fails if no known partitioner explains the topic's keys.
    pub fn partitioner_of<'f>(&'f self, cluster: &'f Cluster, topic: &'f str) -> BoxFuture<'f, Result<Partitioner>> {
        Box::pin(async move {
            let identity = (topic.to_owned(), cluster.topic(topic, false).await?.id);
            let known = self.entries().get(&identity).copied().filter(|entry| entry.expires_at > Instant::now());

            let choice = match known {
                Some(entry) => entry.choice,
                None => self.remember(identity, &KeySample::take(cluster, topic).await),
            };
            choice.map_err(|mismatch| refusal(mismatch, topic))
        })
    }

    fn remember(&self, identity: (String, Uuid), sample: &KeySample) -> Result<Partitioner, Mismatch> {
        let now = Instant::now();
        let choice = sample.choose(None);
        let lifetime = if sample.evident().is_some() { LIFETIME_IF_EVIDENT } else { LIFETIME_OTHERWISE };

        let mut entries = self.entries();
        entries.retain(|_, entry| entry.expires_at > now);
        entries.insert(identity, Entry { choice, expires_at: now + lifetime });
        choice
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
