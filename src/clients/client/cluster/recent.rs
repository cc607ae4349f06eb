//! Reuses metadata that is only a few round trips old.
//!
//! The steps of one command often need the same brokers and leaders. On a slow link, asking again costs more time than
//! the answer has aged. On a fast one, the answer expires within milliseconds. Anything that waits for a change or
//! proves that a node responds must use [`Cluster::metadata`] instead.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use super::{Cluster, MetadataCache};
use crate::{BoxFuture, Metadata, Result, Topics};

/// Upper limit for the age of metadata that is reused, however slow the link is.
const MAX_AGE: Duration = Duration::from_secs(2);
/// The most topics in a response whose times are kept. More would cost a poller an allocation for each topic.
const MAX_NAMED_TOPICS: usize = 64;

/// When the cached metadata was requested.
#[derive(Default)]
pub(super) struct MetadataTimes {
    cluster_id: Option<String>,
    brokers: Option<Instant>,
    all_topics: Option<Instant>,
    by_topic: HashMap<String, Instant>,
}

impl MetadataTimes {
    /// Records a response that has just been cached.
    pub(super) fn record(&mut self, requested: Topics<'_>, metadata: &Metadata, sent_at: Instant) {
        self.cluster_id.clone_from(&metadata.cluster_id);
        self.brokers = (!metadata.brokers.is_empty()).then_some(sent_at);

        self.by_topic.retain(|_, at| at.elapsed() < MAX_AGE);
        if matches!(requested, Topics::All) {
            self.all_topics = Some(sent_at);
        } else if metadata.topics.len() <= MAX_NAMED_TOPICS {
            self.by_topic.extend(metadata.topics.keys().map(|name| (name.clone(), sent_at)));
        }
    }
}

impl MetadataCache {
    /// Returns the metadata of these topics, if all of them exist and none is older than `max_age`.
    fn recent(&self, names: &[String], max_age: Duration) -> Option<Metadata> {
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < max_age);
        if !is_recent(self.times.brokers) || self.controller < 0 {
            return None;
        }

        let has_all_topics = is_recent(self.times.all_topics);
        let mut topics = BTreeMap::new();
        for name in names {
            let topic = self.topics.get(name).filter(|topic| topic.error.is_ok())?;
            if !has_all_topics && !is_recent(self.times.by_topic.get(name).copied()) {
                return None;
            }
            topics.insert(name.clone(), topic.clone());
        }

        let cluster_id = self.times.cluster_id.clone();
        Some(Metadata { cluster_id, controller: self.controller, brokers: self.brokers.clone(), topics })
    }
}

impl Cluster {
    /// Returns the brokers and the named topics. It sends no request if this handle has received them within the last
    /// few round trips, and has changed no metadata since.
    pub fn recent_metadata<'a>(&'a self, topics: &'a [String]) -> BoxFuture<'a, Result<Metadata>> {
        Box::pin(async move {
            let max_age = self.extend_for_latency(Duration::ZERO).min(MAX_AGE);
            let recent = self.inner.cache.lock().recent(topics, max_age);
            match recent {
                Some(metadata) => Ok(metadata),
                None => self.metadata(Topics::Named(topics)).await,
            }
        })
    }

    /// Makes the next call of [`Cluster::recent_metadata`] send a request.
    pub(super) fn expire_metadata(&self) {
        self.inner.cache.lock().times = MetadataTimes::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted;
    use logbus_wire::api::ApiKey;

    #[tokio::test]
    async fn only_existing_topics_of_a_recent_response_are_reused() {
        let cluster = scripted::cluster(|requested| match requested.key {
            ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[scripted::NODE])]),
            _ => None,
        })
        .await;
        let is_reused = |name: &str, max_age| cluster.inner.cache.lock().recent(&[name.to_owned()], max_age).is_some();
        assert!(!is_reused("t", Duration::MAX));

        cluster.metadata(Topics::All).await.unwrap();
        assert!(is_reused("t", Duration::MAX));
        assert!(!is_reused("t", Duration::ZERO));
        assert!(!is_reused("absent", Duration::MAX));

        cluster.expire_metadata();
        assert!(!is_reused("t", Duration::MAX));
    }
}
