//! The latest metadata image, and a stream of updates for the components that must act on changes.

use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use logbus_model::{BrokerId, Offset};
use logbus_state::metadata::{MetadataChanges, MetadataImage, MetadataUpdate};

/// Every metadata update, in order.
pub type Updates = mpsc::UnboundedReceiver<Arc<MetadataUpdate>>;

/// The published metadata image. Reading it takes no lock.
#[derive(Debug)]
pub struct MetadataCache {
    cluster_id: String,
    image: Arc<ArcSwap<MetadataImage>>,
    subscribers: Mutex<Vec<mpsc::UnboundedSender<Arc<MetadataUpdate>>>>,
    published: watch::Sender<Offset>,
    served: watch::Sender<Offset>,
}

impl MetadataCache {
    /// Creates a cache with an initial image, which is empty until the first records arrive.
    pub(crate) fn new(cluster_id: impl Into<String>, image: MetadataImage) -> Arc<MetadataCache> {
        let offset = image.offset();
        Arc::new(MetadataCache {
            cluster_id: cluster_id.into(),
            image: Arc::new(ArcSwap::from_pointee(image)),
            subscribers: Mutex::new(Vec::new()),
            published: watch::Sender::new(offset),
            served: watch::Sender::new(Offset::NONE),
        })
    }

    /// Returns the cluster id.
    pub(crate) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns the latest image.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Borrows the latest image briefly. Cheaper than [`MetadataCache::image`].
    pub fn peek(&self) -> arc_swap::Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// Returns the latest image and a receiver for every later update.
    pub fn subscribe(&self) -> (Arc<MetadataImage>, Updates) {
        let (send, receive) = mpsc::unbounded_channel();
        let mut subscribers = self.subscribers.lock();
        subscribers.push(send);
        // `publish` holds the same lock, so no update is missed or delivered twice.
        (self.image.load_full(), receive)
    }

    /// Publishes the next update in log order. An update that does not advance the image is ignored, because a
    /// snapshot's image may arrive after the first records that follow it.
    pub(crate) fn publish(&self, mut update: MetadataUpdate) {
        let offset = update.new.offset();
        {
            let mut subscribers = self.subscribers.lock();
            let current = self.image.load_full();
            if offset <= current.offset() {
                return;
            }
            // A controller that switches between voter and observer replays the log from its last snapshot.
            if update.old.offset() < current.offset() {
                (update.changes, update.old) = (MetadataChanges::skipped(&current, &update.new), current);
            }
            let update = Arc::new(update);
            self.image.store(Arc::clone(&update.new));
            subscribers.retain(|subscriber| subscriber.send(Arc::clone(&update)).is_ok());
        }
        self.published.send_replace(offset);
    }

    /// Sets the image that the node started from, before anything subscribes. Does nothing if a newer update has
    /// already arrived.
    pub(crate) fn seed(&self, image: MetadataImage) {
        let offset = image.offset();
        let _subscribers = self.subscribers.lock();
        if self.image.load().offset() < offset {
            self.image.store(Arc::new(image));
            self.published.send_replace(offset);
        }
    }

    /// Waits until the image has reached `offset`.
    pub(crate) async fn wait_published(&self, offset: Offset) {
        let _ = self.published.subscribe().wait_for(|at| *at >= offset).await;
    }

    /// Records that this node has applied the image at `offset`, so that the logs of its partitions are open. Called by
    /// the task that applies updates.
    pub(crate) fn served_up_to(&self, offset: Offset) {
        self.served.send_if_modified(|at| {
            let advanced = *at < offset;
            *at = offset.max(*at);
            advanced
        });
    }

    /// Returns whether this node has applied the image at `offset`.
    pub(crate) fn has_served(&self, offset: Offset) -> bool {
        *self.served.borrow() >= offset
    }

    /// Waits until this node has applied the image at `offset`.
    pub(crate) async fn wait_served(&self, offset: Offset) {
        let _ = self.served.subscribe().wait_for(|at| *at >= offset).await;
    }

    /// Waits until broker `id` is fenced or unregistered.
    pub(crate) async fn wait_fenced(&self, id: BrokerId) {
        let is_fenced = |_: &Offset| self.peek().broker(id).is_none_or(|broker| broker.fenced);
        let _ = self.published.subscribe().wait_for(is_fenced).await;
    }

    /// Waits until this node has applied the update that unfenced broker `id`, and with it the leaderships it was given.
    /// The heartbeat response that reports the unfencing can arrive earlier.
    pub(crate) async fn wait_unfenced(&self, id: BrokerId) {
        let is_unfenced = |_: &Offset| self.peek().broker(id).is_some_and(|broker| !broker.fenced);
        let _ = self.published.subscribe().wait_for(is_unfenced).await;
        let offset = self.peek().offset();
        self.wait_served(offset).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Uuid};
    use logbus_state::metadata::MetadataLoader;
    use logbus_wire::records::metadata::{MetadataRecord, TopicRecord};

    #[tokio::test]
    async fn subscriber_receives_every_update_after_its_image() {
        let cache = MetadataCache::new("cluster", MetadataImage::default());
        let mut loader = MetadataLoader::default();
        let mut step = |n: u128| {
            let record = TopicRecord { name: format!("t{n}"), topic_id: Uuid(1000 + n) };
            loader.load(Offset(n as i64), LeaderEpoch(1), &MetadataRecord::TopicRecord(record)).unwrap();
            cache.publish(loader.publish().unwrap());
        };
        step(0);
        let (image, mut updates) = cache.subscribe();
        assert_eq!(image.topic_count(), 1);
        step(1);
        step(2);
        cache.wait_published(Offset(2)).await;
        for count in [2, 3] {
            let update = updates.recv().await.unwrap();
            assert_eq!((update.old.topic_count(), update.new.topic_count()), (count - 1, count));
        }
        assert_eq!(cache.peek().topic_count(), 3);
    }

    #[tokio::test]
    async fn served_offset_never_decreases() {
        let cache = MetadataCache::new("cluster", MetadataImage::default());
        cache.served_up_to(Offset(7));
        cache.served_up_to(Offset(3));
        cache.wait_served(Offset(7)).await;
    }
}
