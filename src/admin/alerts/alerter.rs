//! Runs one cluster's state machine: loads and saves its file, and sends its messages with one task per receiver.
//!
//! A message is saved before it is sent, and the result afterwards. Only a kill between the two can repeat it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::format::{self, Origin};
use crate::outbox::{Failure, Message};
use crate::state::{Policy, State};
use crate::{Format, Mute, Phase, Receiver, ReceiverRow, Report, report};
use logbus_findings::Finding;
use logbus_log::files::{FileClass, replace_file};
use logbus_model::visible_line;
use logbus_tasks::{JoinSet, spawn_blocking};
use logbus_watch::ClusterSnapshot;
use logbus_watch::poller::now_ms;

/// The pause of a sender that has nothing to send.
const IDLE_PAUSE: Duration = Duration::from_millis(500);
/// The interval at which open alerts are repeated to Alertmanager.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The alert configuration of one cluster.
#[derive(Clone)]
pub struct Config {
    /// The cluster's name.
    pub cluster: String,
    /// The options that select the cluster in a command, such as ` -C prod`.
    pub command_options: String,
    /// The options that select each Connect cluster in a command. The only one has an empty name.
    pub connect_options: BTreeMap<String, String>,
    /// The console's URL, without a final slash.
    pub console_url: String,
    /// How long a finding must last before it is sent.
    pub delay: Duration,
    /// The receivers whose routes cover the cluster.
    pub receivers: Vec<Arc<Receiver>>,
    /// The file that keeps the state across restarts.
    pub state_file: Option<PathBuf>,
}

/// The alerts of one cluster.
pub struct Alerter {
    config: Config,
    policy: Policy,
    state: Mutex<State>,
    /// The revision in the file. The lock keeps an older state from overwriting a newer one.
    saved: tokio::sync::Mutex<u64>,
    save_error: Mutex<Option<String>>,
    stopped: watch::Sender<bool>,
    senders: Mutex<JoinSet<()>>,
}

impl Alerter {
    /// Creates the alerter with the saved state. It sends nothing before [`Alerter::start`].
    pub fn new(config: Config) -> Arc<Alerter> {
        let routes = config.receivers.iter().map(|receiver| (receiver.name.clone(), receiver.route.clone())).collect();
        let policy = Policy { delay_ms: i64::try_from(config.delay.as_millis()).unwrap_or(i64::MAX), routes };
        let mut state = config.state_file.as_deref().map(|path| load(path, &policy)).unwrap_or_default();
        // The first save shows whether the file can be written, long before an alert depends on it.
        state.revision += 1;
        let (saved, save_error, stopped, senders) = Default::default();
        Arc::new(Alerter { config, policy, state: Mutex::new(state), saved, save_error, stopped, senders })
    }

    /// Starts sending.
    pub fn start(self: &Arc<Self>) {
        let mut senders = self.senders.lock();
        for receiver in &self.config.receivers {
            senders.spawn(Arc::clone(self).send_until_stopped(Arc::clone(receiver)));
        }
    }

    /// Waits for the requests in flight, so that their results are saved.
    pub async fn stop(&self) {
        self.stopped.send_replace(true);
        let mut senders = std::mem::take(&mut *self.senders.lock());
        while senders.join_next().await.is_some() {}
        // The texts of open alerts change without a new revision.
        self.state.lock().revision += 1;
        self.save().await;
    }

    /// Returns the findings of the firing alerts, which a restarted daemon opens again.
    pub fn open_findings(&self) -> Vec<Finding> {
        self.state.lock().open_findings()
    }

    /// Evaluates the daemon's snapshot, and starts and ends alerts.
    pub fn observe(&self, cluster: &ClusterSnapshot) {
        let forgotten = self.state.lock().observe_cluster(cluster, &self.policy, now_ms());
        for id in forgotten {
            let id = id.to_string();
            let cluster = &self.config.cluster;
            tracing::warn!("dropped the alert {} of {cluster}: its status was unknown for 7 days", visible_line(&id));
        }
    }

    /// Returns the alerts, deliveries, mutes and receivers.
    pub fn report(&self) -> Report {
        let receivers = self.receivers();
        let state_error = self.state_error();
        let now = now_ms();
        let state = self.state.lock();
        Report {
            now,
            delay_ms: self.policy.delay_ms,
            alerts: report::alerts(&state, now),
            left_out: state.tracker.left_out,
            deliveries: report::deliveries(&state),
            mutes: state.mutes.iter().filter(|mute| now < mute.ends_at).cloned().collect(),
            receivers,
            state_error,
        }
    }

    /// Returns the receivers with their totals.
    pub fn receivers(&self) -> Vec<ReceiverRow> {
        let state = self.state.lock();
        self.config.receivers.iter().map(|receiver| report::receiver(&state, receiver)).collect()
    }

    /// Counts the alerts in a phase.
    pub fn count(&self, phase: Phase) -> usize {
        report::phases(&self.state.lock()).filter(|(_, each)| *each == phase).count()
    }

    /// Returns the reason why a restart would lose the state, if there is one.
    pub fn state_error(&self) -> Option<String> {
        match self.config.state_file {
            Some(_) => {
                self.save_error.lock().as_ref().map(|error| format!("the state file cannot be written: {error}"))
            }
            None => Some("the daemon has no data directory; set --data-dir".to_owned()),
        }
    }

    /// Adds a mute, and returns it with its ID.
    ///
    /// # Errors
    /// Returns a message if the cluster has too many.
    pub async fn mute(&self, mute: Mute) -> Result<Mute, String> {
        let added = self.state.lock().add_mute(mute)?;
        self.save().await;
        Ok(added)
    }

    /// Ends a mute, and returns it if it existed.
    pub async fn unmute(&self, id: u64) -> Option<Mute> {
        let removed = self.state.lock().remove_mute(id);
        self.save().await;
        removed
    }

    /// Sends a test message once. Returns `None` if the cluster has no such receiver.
    pub async fn test(&self, name: &str) -> Option<Result<(), String>> {
        let receiver = self.config.receivers.iter().find(|receiver| receiver.name == name)?;
        let result = receiver.send(|format| format.body(&Message::Test, &self.origin(), now_ms())).await;
        self.state.lock().outbox.record_test(name, &result, now_ms());
        Some(result.map_err(|failure| failure.text))
    }

    fn origin(&self) -> Origin<'_> {
        let Config { cluster, console_url, command_options, connect_options, .. } = &self.config;
        Origin { cluster, console_url, command_options, connect_options }
    }

    async fn send_until_stopped(self: Arc<Self>, receiver: Arc<Receiver>) {
        let mut stopped = self.stopped.subscribe();
        let mut repeat_at = Instant::now();
        let mut last_error = None;
        while !*stopped.borrow() {
            let due: Vec<Message> = {
                let outbox = &self.state.lock().outbox;
                outbox
                    .due(&receiver.name, now_ms())
                    .into_iter()
                    .flat_map(|_| outbox.waiting(&receiver.name))
                    .cloned()
                    .collect()
            };
            // This follows the lookup, so that it covers the messages.
            self.save().await;
            let result = if !due.is_empty() {
                Some(self.deliver(&receiver, &due).await)
            } else if receiver.format == Format::Alertmanager && Instant::now() >= repeat_at {
                repeat_at = Instant::now() + REPEAT_INTERVAL;
                self.repeat(&receiver).await
            } else {
                None
            };
            let Some(result) = result else {
                let _ = timeout(IDLE_PAUSE, stopped.changed()).await;
                continue;
            };
            let error = result.err().map(|failure| failure.text);
            let cluster = &self.config.cluster;
            let name = &receiver.name;
            match &error {
                _ if error == last_error => {}
                Some(error) => tracing::warn!("cannot send alerts of {cluster} to receiver {name}: {error}"),
                None => tracing::info!("receiver {name} accepts alerts of {cluster} again"),
            }
            last_error = error;
        }
    }

    /// Sends the first of the waiting messages, or one summary of a burst.
    async fn deliver(&self, receiver: &Arc<Receiver>, waiting: &[Message]) -> Result<(), Failure> {
        let mut count = 1;
        let body = |format: Format| match format.summary(waiting, &self.origin()) {
            Some(summary) => {
                count = waiting.len();
                summary
            }
            None => format.body(&waiting[0], &self.origin(), now_ms()),
        };
        let result = receiver.send(body).await;
        let is_given_up = self.state.lock().complete(&receiver.name, count, &result, now_ms());
        for message in &waiting[..count] {
            let id = message.notice().map(|notice| notice.problem.id.to_string()).unwrap_or_default();
            let what = format!("{} {} of {}", message.status(), visible_line(&id), self.config.cluster);
            match &result {
                Ok(()) => tracing::info!("sent the alert {what} to receiver {}", receiver.name),
                Err(failure) if is_given_up => {
                    tracing::error!("gave up sending the alert {what} to receiver {}: {}", receiver.name, failure.text);
                }
                Err(_) => {}
            }
        }
        result
    }

    async fn repeat(&self, receiver: &Arc<Receiver>) -> Option<Result<(), Failure>> {
        let now = now_ms();
        let notices = self.state.lock().repetitions(&receiver.name, now);
        if notices.is_empty() {
            return None;
        }
        let alert = |notice| format::alertmanager(&Message::Alert(notice), &self.origin(), now);
        let body: Value = notices.into_iter().map(alert).collect();
        let result = receiver.send(|_| body).await;
        self.state.lock().outbox.record_request(&receiver.name, &result, now_ms());
        Some(result)
    }

    /// Writes the state if it has changed. After a failure, alerts are still sent, and the next call tries again.
    async fn save(&self) {
        let Some(path) = &self.config.state_file else { return };
        let mut saved = self.saved.lock().await;
        let (revision, content) = {
            let state = self.state.lock();
            if state.revision == *saved {
                return;
            }
            (state.revision, state.encode())
        };
        let target = path.clone();
        // Only the owner may read it, because it names groups and connectors.
        let written = spawn_blocking(move || replace_file(&target, &content?, FileClass::Private)).await;
        let error = written.unwrap_or_else(|error| Err(io::Error::other(error))).err().map(|error| error.to_string());
        let before = std::mem::replace(&mut *self.save_error.lock(), error.clone());
        match (before, error) {
            (_, None) => *saved = revision,
            (None, Some(error)) => {
                tracing::warn!("cannot save the alerts to {}: {error}; a restart would repeat them", path.display());
            }
            (Some(_), Some(_)) => {}
        }
    }
}

fn load(path: &Path, policy: &Policy) -> State {
    let decoded = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return State::default(),
        content => content.map_err(|error| error.to_string()).and_then(|content| State::decode(&content, policy)),
    };
    decoded.unwrap_or_else(|error| {
        // Keep the file: a later version may have written it.
        let kept = path.with_added_extension("unreadable");
        let outcome = match fs::rename(path, &kept) {
            Ok(()) => format!("it was renamed to {}", kept.display()),
            Err(error) => format!("it cannot be renamed either: {error}"),
        };
        tracing::warn!(
            "cannot read the alerts in {}: {error}; {outcome}; open alerts are sent again, and mutes are lost",
            path.display()
        );
        State::default()
    })
}
