//! Broker heartbeat tracking. This state is in memory only, on the active controller.

use std::collections::BTreeMap;

use logbus_model::{BrokerId, Offset, TimestampMs};

/// A controller that misses a deadline by this much has been stalled.
const MIN_STALL_MS: i64 = 1_000;

#[derive(Clone, Copy, Debug)]
struct Session {
    last_contact: TimestampMs,
    /// Whether the broker has contacted this controller, or is only known from the log.
    contacted: bool,
    metadata_offset: Offset,
    fenced: bool,
    /// Whether the broker has been reported as late since its last heartbeat.
    reported_late: bool,
    /// Log end offset at the start of a controlled shutdown. The broker may stop once all others have reached it.
    shutdown_offset: Option<Offset>,
}

/// Broker sessions (`BrokerHeartbeatManager`).
#[derive(Clone, Debug)]
pub struct BrokerSessions {
    sessions: BTreeMap<BrokerId, Session>,
    timeout_ms: i64,
}

impl BrokerSessions {
    /// Creates an empty tracker. A session expires after `timeout_ms` (`broker.session.timeout.ms`) without a
    /// heartbeat.
    pub fn new(timeout_ms: i64) -> BrokerSessions {
        BrokerSessions { sessions: BTreeMap::new(), timeout_ms }
    }

    /// Records a heartbeat or a registration.
    pub fn touch(&mut self, id: BrokerId, fenced: bool, metadata_offset: Offset, now: TimestampMs) {
        let shutdown_offset = self.sessions.get(&id).and_then(|session| session.shutdown_offset);
        self.sessions.insert(
            id,
            Session {
                last_contact: now,
                contacted: true,
                metadata_offset,
                fenced,
                reported_late: false,
                shutdown_offset,
            },
        );
    }

    /// Starts the session timeout for a broker that a new controller finds registered. The session is not live until
    /// the broker makes contact, so a broker that was killed together with the controller can register again
    /// immediately (`BrokerHeartbeatTracker.hasValidSession`).
    pub fn expect(&mut self, id: BrokerId, fenced: bool, now: TimestampMs) {
        let session = Session {
            last_contact: now,
            contacted: false,
            metadata_offset: Offset::NONE,
            fenced,
            reported_late: false,
            shutdown_offset: None,
        };
        self.sessions.insert(id, session);
    }

    /// Removes the session of a broker that was unregistered, fenced or restarted.
    pub fn remove(&mut self, id: BrokerId) {
        self.sessions.remove(&id);
    }

    /// Returns whether a broker has made contact within the session timeout.
    pub(crate) fn is_live(&self, id: BrokerId, now: TimestampMs) -> bool {
        self.sessions.get(&id).is_some_and(|s| s.contacted && now - s.last_contact < self.timeout_ms)
    }

    /// Returns whether a broker has made contact, and is not late with its next heartbeat.
    pub(super) fn is_prompt(&self, id: BrokerId, now: TimestampMs) -> bool {
        self.sessions.get(&id).is_some_and(|s| s.contacted && now - s.last_contact < self.timeout_ms / 3)
    }

    /// Returns whether this controller knows a broker only from the log. It may have crashed with the last controller.
    pub(super) fn is_unheard(&self, id: BrokerId) -> bool {
        self.sessions.get(&id).is_some_and(|session| !session.contacted)
    }

    /// Records the log end offset at the start of a controlled shutdown. Later calls are ignored.
    pub(crate) fn begin_shutdown(&mut self, id: BrokerId, log_end: Offset) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.shutdown_offset.get_or_insert(log_end);
        }
    }

    /// Returns whether every active broker has replayed the records that moved leadership away from `id`.
    pub(crate) fn may_shut_down(&self, id: BrokerId) -> bool {
        let Some(until) = self.sessions.get(&id).and_then(|s| s.shutdown_offset) else { return true };
        let others = self.sessions.iter().filter(|(other, s)| **other != id && !s.fenced);
        others.map(|(_, s)| s.metadata_offset).min().is_none_or(|lowest| lowest >= until)
    }

    /// Does not count the time against the brokers in which the controller itself did not run, and so read no heartbeats.
    pub fn discount_stall(&mut self, now: TimestampMs) {
        let stall_ms = self.next_deadline().map_or(0, |deadline| now - deadline);
        if stall_ms >= MIN_STALL_MS {
            self.sessions.values_mut().for_each(|s| s.last_contact = (s.last_contact + stall_ms).min(now));
        }
    }

    /// Returns the unfenced brokers whose sessions have expired.
    pub fn expired(&self, now: TimestampMs) -> Vec<BrokerId> {
        let late = self.sessions.iter().filter(|(_, s)| !s.fenced && now - s.last_contact >= self.timeout_ms);
        late.map(|(id, _)| *id).collect()
    }

    /// Returns the unfenced brokers that are probably dead: their sessions have expired, or they are late for their first
    /// contact with this controller.
    pub fn silent(&self, now: TimestampMs) -> Vec<BrokerId> {
        let timeout_ms = |session: &Session| if session.contacted { self.timeout_ms } else { self.timeout_ms / 3 };
        let silent = self.sessions.iter().filter(|(_, s)| !s.fenced && now - s.last_contact >= timeout_ms(s));
        silent.map(|(id, _)| *id).collect()
    }

    /// Returns the unfenced brokers that have been silent for a third of the session timeout, which is 1.5 heartbeat
    /// intervals with Kafka's defaults. Each broker is returned once until its next heartbeat.
    pub fn take_late(&mut self, now: TimestampMs) -> Vec<BrokerId> {
        let late_after = self.timeout_ms / 3;
        let late = self
            .sessions
            .iter_mut()
            .filter(|(_, s)| !s.fenced && !s.reported_late && now - s.last_contact >= late_after);
        late.map(|(id, session)| {
            session.reported_late = true;
            *id
        })
        .collect()
    }

    /// Returns the time of an unfenced broker's last contact, or when tracking started.
    pub fn last_heard(&self, id: BrokerId) -> Option<TimestampMs> {
        self.sessions.get(&id).filter(|session| !session.fenced).map(|session| session.last_contact)
    }

    /// Returns the earliest time at which a session expires or a broker becomes late.
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        let unfenced = self.sessions.values().filter(|s| !s.fenced);
        unfenced.map(|s| s.last_contact + if s.reported_late { self.timeout_ms } else { self.timeout_ms / 3 }).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unfenced_sessions_expire() {
        let mut sessions = BrokerSessions::new(9_000);
        sessions.touch(BrokerId(1), false, Offset(5), TimestampMs(0));
        sessions.touch(BrokerId(2), true, Offset(5), TimestampMs(0));
        assert_eq!(sessions.next_deadline(), Some(TimestampMs(3_000)));
        assert!(sessions.take_late(TimestampMs(2_999)).is_empty());
        assert_eq!(sessions.take_late(TimestampMs(3_000)), [BrokerId(1)]);
        assert!(sessions.take_late(TimestampMs(3_001)).is_empty(), "a late broker is reported once");
        assert_eq!(sessions.next_deadline(), Some(TimestampMs(9_000)));
        assert!(sessions.expired(TimestampMs(8_999)).is_empty());
        assert_eq!(sessions.expired(TimestampMs(9_000)), [BrokerId(1)]);
        assert!(!sessions.is_live(BrokerId(1), TimestampMs(9_000)));
    }

    #[test]
    fn session_from_the_log_is_not_live_but_expires() {
        let mut sessions = BrokerSessions::new(9_000);
        sessions.expect(BrokerId(1), false, TimestampMs(0));
        assert!(!sessions.is_live(BrokerId(1), TimestampMs(1)));
        assert_eq!(sessions.expired(TimestampMs(9_000)), [BrokerId(1)]);
        sessions.touch(BrokerId(1), false, Offset(5), TimestampMs(1));
        assert!(sessions.is_live(BrokerId(1), TimestampMs(2)));
    }

    #[test]
    fn shutdown_waits_for_other_brokers_to_replay_leader_changes() {
        let mut sessions = BrokerSessions::new(9_000);
        sessions.touch(BrokerId(1), false, Offset(10), TimestampMs(0));
        sessions.touch(BrokerId(2), false, Offset(10), TimestampMs(0));
        sessions.begin_shutdown(BrokerId(1), Offset(20));
        assert!(!sessions.may_shut_down(BrokerId(1)));
        sessions.touch(BrokerId(2), false, Offset(20), TimestampMs(1));
        assert!(sessions.may_shut_down(BrokerId(1)));
    }

    #[test]
    fn a_stall_of_the_controller_expires_no_session_and_a_silent_broker_still_expires() {
        let mut sessions = BrokerSessions::new(9_000);
        sessions.touch(BrokerId(1), false, Offset(0), TimestampMs(0));

        sessions.discount_stall(TimestampMs(12_000));
        assert_eq!(sessions.expired(TimestampMs(12_000)), []);
        assert_eq!(sessions.take_late(TimestampMs(12_000)), [BrokerId(1)]);

        sessions.discount_stall(TimestampMs(30_000));
        assert_eq!(sessions.expired(TimestampMs(30_000)), [BrokerId(1)]);
    }
}
