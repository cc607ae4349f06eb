//! Requests that wait on a partition, like Kafka's purgatory: fetches wait for bytes, followers for a new high
//! watermark, and produce requests for their commit.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use tokio::sync::{Notify, mpsc, oneshot};

use super::session_changes::SessionChanges;
use logbus_model::{ErrorCode, Offset};
use logbus_state::replication::ReplicaKey;

/// A fetch that waits for bytes, registered with each of its partitions and woken once.
#[derive(Debug)]
pub struct FetchWaiter {
    missing: AtomicI64,
    done: AtomicBool,
    woken: Notify,
    has_new_high_watermark: AtomicBool,
    high_watermark_changed: Notify,
}

impl FetchWaiter {
    /// Creates a waiter that needs `missing` more bytes.
    pub(crate) fn new(missing: i64) -> Arc<FetchWaiter> {
        Arc::new(FetchWaiter {
            missing: AtomicI64::new(missing.max(1)),
            done: AtomicBool::new(false),
            woken: Notify::new(),
            has_new_high_watermark: AtomicBool::new(false),
            high_watermark_changed: Notify::new(),
        })
    }

    /// Counts new readable bytes, and wakes the fetch when there are enough.
    fn arrived(&self, bytes: i64) {
        if self.missing.fetch_sub(bytes, Ordering::AcqRel) <= bytes {
            self.wake();
        }
    }

    /// Wakes the fetch regardless of its bytes, because its partition changed, failed or has a new leader.
    pub(crate) fn wake(&self) {
        if !self.done.swap(true, Ordering::AcqRel) {
            self.woken.notify_one();
        }
    }

    /// Resolves when woken.
    pub(crate) async fn wait(&self) {
        self.woken.notified().await;
    }

    /// Notifies a follower's fetch of a new high watermark.
    pub(crate) fn notify_high_watermark(&self) {
        if !self.has_new_high_watermark.swap(true, Ordering::AcqRel) {
            self.high_watermark_changed.notify_one();
        }
    }

    /// Resolves when there is a new high watermark.
    pub(crate) async fn wait_for_news(&self) {
        self.high_watermark_changed.notified().await;
    }

    pub(in crate::runtime) fn is_done(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }
}

/// The fetch's handle to its waiter. When it is dropped, for example on a client disconnect, partitions discard the
/// waiter.
#[derive(Debug)]
pub(crate) struct WaitingFetch(Arc<FetchWaiter>);

impl WaitingFetch {
    /// Creates a waiter that needs `missing` more bytes.
    pub fn new(missing: i64) -> WaitingFetch {
        WaitingFetch(FetchWaiter::new(missing))
    }
}

impl Deref for WaitingFetch {
    type Target = Arc<FetchWaiter>;

    fn deref(&self) -> &Arc<FetchWaiter> {
        &self.0
    }
}

impl Drop for WaitingFetch {
    fn drop(&mut self) {
        self.0.done.store(true, Ordering::Release);
    }
}

/// The waiters of one partition. The lists are allocated for the first waiter.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Option<Box<Lists>>);

#[derive(Debug, Default)]
struct Lists {
    fetches: Vec<Arc<FetchWaiter>>,
    /// Follower fetches without a session. Any append wakes them.
    followers: Vec<Arc<FetchWaiter>>,
    /// Follower sessions, with the partition's slot in each. They stay registered and are notified of every change.
    watchers: Vec<(Weak<SessionChanges>, usize)>,
    /// Consumer sessions. They are notified once and register again when they read, so that a session whose consumer
    /// is gone costs nothing more.
    consumers: Vec<(Weak<SessionChanges>, usize)>,
    commits: Vec<OffsetWaiter>,
    syncs: Vec<OffsetWaiter>,
    /// Fetchers that wait for the next sync, with the key by which they know the partition.
    sync_listeners: Vec<(SyncListener, ReplicaKey)>,
}

/// Notifies a fetcher of a partition whose sync has ended or failed.
pub(crate) type SyncListener = mpsc::UnboundedSender<ReplicaKey>;

/// A waiter for the log to be committed or durable up to an offset.
type OffsetWaiter = (Offset, oneshot::Sender<Result<(), ErrorCode>>);

/// Resolves when an append is committed or durable.
pub(crate) type Settled = oneshot::Receiver<Result<(), ErrorCode>>;

/// Appends that have become durable. Completing them wakes tasks, so it is done outside the partition lock.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Durable(Vec<OffsetWaiter>);

impl Durable {
    /// Completes the appends.
    pub fn complete(self) {
        for (_, done) in self.0 {
            // The receiver is dropped if the client has disconnected.
            let _ = done.send(Ok(()));
        }
    }
}

impl Waiters {
    fn lists(&mut self) -> &mut Lists {
        self.0.get_or_insert_default()
    }

    /// Adds a fetch. Completed fetches are removed here, so that they do not accumulate on an idle partition.
    pub fn add_fetch(&mut self, waiter: Arc<FetchWaiter>) {
        let fetches = &mut self.lists().fetches;
        fetches.retain(|w| !w.is_done());
        fetches.push(waiter);
    }

    /// Adds a follower's fetch.
    pub fn add_follower(&mut self, waiter: Arc<FetchWaiter>) {
        let followers = &mut self.lists().followers;
        followers.retain(|w| !w.is_done());
        followers.push(waiter);
    }

    /// Adds a follower's session, in which this partition has `slot`. Sessions that have ended are removed here.
    pub fn watch(&mut self, session_changes: &Arc<SessionChanges>, slot: usize) {
        add_session(&mut self.lists().watchers, session_changes, slot);
    }

    /// Like [`Waiters::watch`], for a consumer's session. It is notified only of the next change.
    pub(crate) fn watch_once(&mut self, session_changes: &Arc<SessionChanges>, slot: usize) {
        add_session(&mut self.lists().consumers, session_changes, slot);
    }

    /// Adds an acks=all append that is committed once the high watermark reaches `end`.
    pub fn add_commit(&mut self, end: Offset) -> Settled {
        let (done, receiver) = oneshot::channel();
        self.lists().commits.push((end, done));
        receiver
    }

    /// Adds an append that completes once the log is durable up to `end`.
    pub fn add_sync(&mut self, end: Offset) -> Settled {
        let (done, receiver) = oneshot::channel();
        self.lists().syncs.push((end, done));
        receiver
    }

    /// Adds a fetcher, which is notified once.
    pub fn add_sync_listener(&mut self, listener: &SyncListener, key: ReplicaKey) {
        let listeners = &mut self.lists().sync_listeners;
        if !listeners.iter().any(|(known, _)| known.same_channel(listener)) {
            listeners.push((listener.clone(), key));
        }
    }

    /// Returns the number of appends that wait for their commit or their sync.
    pub fn unacknowledged(&self) -> usize {
        self.0.as_ref().map_or(0, |lists| lists.commits.len() + lists.syncs.len())
    }

    /// Notifies the fetchers of a sync up to `end`, and removes and returns the appends that it covered.
    pub fn durable(&mut self, end: Offset) -> Durable {
        let Some(lists) = &mut self.0 else { return Durable::default() };
        lists.notify_sync_listeners();
        Durable(lists.syncs.extract_if(.., |(wanted, _)| *wanted <= end).collect())
    }

    /// Notifies fetches of new readable bytes.
    pub fn readable(&mut self, bytes: i64) {
        if let Some(lists) = &mut self.0 {
            lists.notify_consumers();
            lists.fetches.retain(|waiter| {
                waiter.arrived(bytes);
                !waiter.is_done()
            });
        }
    }

    /// Wakes followers after an append.
    pub fn log_grew(&mut self) {
        if let Some(lists) = &mut self.0 {
            lists.followers.drain(..).for_each(|waiter| waiter.wake());
            lists.notify_sessions();
        }
    }

    /// Notifies sessions of another change that affects their response, such as the log start offset.
    pub fn notify_watchers(&self) {
        if let Some(lists) = &self.0 {
            lists.notify_sessions();
            notify(&lists.consumers, SessionChanges::put);
        }
    }

    /// Notifies followers that the high watermark advanced.
    pub fn high_watermark_moved(&mut self) {
        if let Some(lists) = &mut self.0 {
            lists.followers.retain(|waiter| !waiter.is_done());
            lists.followers.iter().for_each(|waiter| waiter.notify_high_watermark());
            notify(&lists.watchers, SessionChanges::put_high_watermark);
        }
    }

    /// Wakes the followers' sessions, even those that defer high watermarks.
    pub(crate) fn wake_follower_sessions(&self) {
        if let Some(lists) = &self.0 {
            lists.notify_sessions();
        }
    }

    /// Wakes all fetches, after a truncation or a leader epoch change.
    pub fn wake_fetches(&mut self) {
        if let Some(lists) = &mut self.0 {
            lists.fetches.drain(..).chain(lists.followers.drain(..)).for_each(|waiter| waiter.wake());
            lists.notify_sessions();
            lists.notify_consumers();
        }
    }

    /// Completes the appends that the high watermark has reached.
    pub fn committed(&mut self, high_watermark: Offset, outcome: Result<(), ErrorCode>) {
        let Some(Lists { commits, .. }) = self.0.as_deref_mut() else { return };
        let mut i = 0;
        while i < commits.len() {
            if commits[i].0 <= high_watermark {
                // The receiver is dropped if the client has disconnected.
                let _ = commits.swap_remove(i).1.send(outcome);
            } else {
                i += 1;
            }
        }
    }

    /// Fails all waiters, after a leader change, a deletion or a disk failure.
    pub fn fail(&mut self, error: ErrorCode) {
        let Some(mut lists) = self.0.take() else { return };
        // The sessions get an error response, and subscribe again if they still fetch the partition.
        lists.notify_sessions();
        lists.notify_consumers();
        lists.notify_sync_listeners();
        for (_, done) in lists.commits.into_iter().chain(lists.syncs) {
            let _ = done.send(Err(error));
        }
        for waiter in lists.fetches.into_iter().chain(lists.followers) {
            waiter.wake();
        }
    }
}

impl Lists {
    fn notify_sessions(&self) {
        notify(&self.watchers, SessionChanges::put);
    }

    fn notify_sync_listeners(&mut self) {
        for (listener, key) in self.sync_listeners.drain(..) {
            // The fetcher is gone if the broker is shutting down.
            let _ = listener.send(key);
        }
    }

    fn notify_consumers(&mut self) {
        notify(&self.consumers, SessionChanges::put);
        self.consumers.clear();
    }
}

fn notify(sessions: &[(Weak<SessionChanges>, usize)], put: impl Fn(&SessionChanges, usize)) {
    for (session_changes, slot) in sessions {
        if let Some(session_changes) = session_changes.upgrade() {
            put(&session_changes, *slot);
        }
    }
}

fn add_session(sessions: &mut Vec<(Weak<SessionChanges>, usize)>, session_changes: &Arc<SessionChanges>, slot: usize) {
    match sessions.iter_mut().find(|(known, _)| known.as_ptr() == Arc::as_ptr(session_changes)) {
        Some((_, known_slot)) => *known_slot = slot,
        None => {
            sessions.retain(|(known, _)| known.strong_count() > 0);
            sessions.push((Arc::downgrade(session_changes), slot));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn fetch_wakes_when_enough_bytes_arrive() {
        let waiter = FetchWaiter::new(10);
        let mut waiters = Waiters::default();
        waiters.add_fetch(Arc::clone(&waiter));
        waiters.readable(6);
        assert!(!waiter.is_done());
        waiters.readable(4);
        waiter.wait().await;
        assert!(waiters.lists().fetches.is_empty());
    }

    #[test]
    fn drops_the_fetch_of_a_disconnected_client() {
        let mut waiters = Waiters::default();
        let [consumer, follower] = [WaitingFetch::new(1), WaitingFetch::new(1)];
        waiters.add_fetch(Arc::clone(&consumer.0));
        waiters.add_follower(Arc::clone(&follower.0));
        drop((consumer, follower));
        waiters.add_fetch(FetchWaiter::new(1));
        waiters.add_follower(FetchWaiter::new(1));
        assert_eq!((waiters.lists().fetches.len(), waiters.lists().followers.len()), (1, 1));
    }

    #[tokio::test]
    async fn follower_is_woken_by_records_and_notified_of_the_high_watermark() {
        let waiter = FetchWaiter::new(1);
        let mut waiters = Waiters::default();
        waiters.add_follower(Arc::clone(&waiter));
        waiters.readable(100);
        assert!(!waiter.is_done(), "bytes readable by consumers do not wake a follower");
        waiters.high_watermark_moved();
        waiter.wait_for_news().await;
        assert!(!waiter.is_done());
        waiters.log_grew();
        waiter.wait().await;
        assert!(waiters.lists().followers.is_empty());
    }

    #[test]
    fn session_is_notified_of_every_change_until_it_ends() {
        let session_changes = Arc::new(SessionChanges::default());
        let mut waiters = Waiters::default();
        waiters.watch(&session_changes, 1);
        waiters.watch(&session_changes, 3);
        let moves: [fn(&mut Waiters); 5] = [
            Waiters::log_grew,
            Waiters::high_watermark_moved,
            Waiters::wake_fetches,
            |waiters| waiters.notify_watchers(),
            |waiters| waiters.fail(ErrorCode::NotLeaderOrFollower),
        ];
        for change in moves {
            change(&mut waiters);
            assert_eq!(session_changes.take(), [3], "the session stays registered with its new slot");
        }
        waiters.log_grew();
        assert!(session_changes.take().is_empty(), "after an error, the session must subscribe again");
        waiters.watch(&session_changes, 3);
        drop(session_changes);
        waiters.log_grew();
        waiters.watch(&Arc::new(SessionChanges::default()), 0);
        assert_eq!(waiters.lists().watchers.len(), 1, "the ended session was removed");
    }

    #[test]
    fn consumer_session_is_notified_once_of_what_it_can_read() {
        let mut waiters = Waiters::default();
        let session_changes = Arc::new(SessionChanges::default());
        let changes: [fn(&mut Waiters); 3] = [
            |waiters| waiters.readable(1),
            Waiters::wake_fetches,
            |waiters| waiters.fail(ErrorCode::KafkaStorageError),
        ];
        for change in changes {
            waiters.watch_once(&session_changes, 3);
            waiters.log_grew();
            assert!(session_changes.take().is_empty(), "the records are not committed yet");
            change(&mut waiters);
            assert_eq!(session_changes.take(), [3]);
            change(&mut waiters);
            assert!(session_changes.take().is_empty());
        }
    }

    #[test]
    fn deferred_high_watermark_is_recorded_without_waking_the_follower() {
        let mut waiters = Waiters::default();
        let session_changes = Arc::new(SessionChanges::default());
        let is_woken = || futures_util::FutureExt::now_or_never(session_changes.wait()).is_some();
        session_changes.defer_high_watermarks();
        waiters.watch(&session_changes, 3);
        waiters.high_watermark_moved();
        assert!(!is_woken());
        waiters.log_grew();
        assert!(is_woken(), "records wake it, although the slot is listed already");
        assert_eq!(session_changes.take(), [3]);
        waiters.high_watermark_moved();
        assert_eq!(session_changes.take(), [3]);
    }

    #[tokio::test]
    async fn high_watermark_completes_only_the_appends_it_reached() {
        let mut waiters = Waiters::default();
        let first = waiters.add_commit(Offset(5));
        let second = waiters.add_commit(Offset(9));
        waiters.committed(Offset(5), Ok(()));
        assert_eq!(first.await, Ok(Ok(())));
        waiters.fail(ErrorCode::NotLeaderOrFollower);
        assert_eq!(second.await, Ok(Err(ErrorCode::NotLeaderOrFollower)));
    }

    #[tokio::test]
    async fn sync_completes_only_the_appends_it_covered() {
        let mut waiters = Waiters::default();
        let first = waiters.add_sync(Offset(5));
        let second = waiters.add_sync(Offset(9));
        waiters.durable(Offset(8)).complete();
        assert_eq!(first.await, Ok(Ok(())));
        waiters.fail(ErrorCode::KafkaStorageError);
        assert_eq!(second.await, Ok(Err(ErrorCode::KafkaStorageError)));
    }
}
