//! Share sessions: the partitions that each member of a share group fetches from this broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use logbus_model::{ErrorCode, PartitionId, Uuid};

/// The share session epoch that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The share session epoch that closes a session.
pub const FINAL_EPOCH: i32 = -1;

/// A topic id and partition index.
pub type SharePartitionKey = (Uuid, PartitionId);

/// Distinguishes a member's session from its earlier and later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionId(u64);

#[derive(Debug)]
struct Session<C> {
    id: SessionId,
    /// The epoch of the next request.
    epoch: i32,
    connection: C,
    /// The partitions, each with the number of its last turn, or 0 if it has had none.
    partitions: BTreeMap<SharePartitionKey, u64>,
    turns: u64,
}

/// The partitions that one ShareFetch reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionFetch {
    /// The session.
    pub id: SessionId,
    /// All its partitions. The one that has waited longest for its turn comes first, so that none is starved.
    pub partitions: Vec<SharePartitionKey>,
    /// The partitions that this request added.
    pub added: BTreeSet<SharePartitionKey>,
}

/// The share sessions of a broker, by group and member. `C` identifies a connection.
#[derive(Debug)]
pub struct ShareSessions<C> {
    groups: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Session<C>>>,
    len: usize,
    opened: u64,
}

impl<C> Default for ShareSessions<C> {
    fn default() -> Self {
        ShareSessions { groups: BTreeMap::new(), len: 0, opened: 0 }
    }
}

impl<C: PartialEq> ShareSessions<C> {
    /// Returns the number of sessions.
    pub const fn count(&self) -> usize {
        self.len
    }

    /// Returns whether any member of the group has a session.
    pub fn has_group(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Returns the id of a member's session.
    pub fn id(&self, group: &str, member: &str) -> Option<SessionId> {
        Some(self.groups.get(group)?.get(member)?.id)
    }

    /// Opens a session without partitions, in place of any that the member has. It expects [`INITIAL_EPOCH`].
    ///
    /// # Errors
    /// SHARE_SESSION_LIMIT_REACHED. Sessions are never evicted, because their members may have locks.
    pub fn open(&mut self, group: &str, member: &str, connection: C, max_sessions: usize) -> Result<(), ErrorCode> {
        if self.id(group, member).is_none() {
            if self.len >= max_sessions {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
            self.len += 1;
        }
        self.opened += 1;
        let id = SessionId(self.opened);
        let session = Session { id, epoch: INITIAL_EPOCH, connection, partitions: BTreeMap::new(), turns: 0 };
        self.groups.entry(group.into()).or_default().insert(member.into(), session);
        Ok(())
    }

    /// Validates a request's epoch, and advances the session to the next one. [`FINAL_EPOCH`] is always valid.
    fn advance(&mut self, group: &str, member: &str, epoch: i32) -> Result<&mut Session<C>, ErrorCode> {
        let session = self.groups.get_mut(group).and_then(|members| members.get_mut(member));
        let session = session.ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == session.epoch {
            session.epoch = epoch.checked_add(1).unwrap_or(1);
        } else if epoch != FINAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        Ok(session)
    }

    /// Applies a ShareFetch to its session.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH.
    pub fn fetch(
        &mut self,
        group: &str,
        member: &str,
        epoch: i32,
        requested: impl IntoIterator<Item = SharePartitionKey>,
        forgotten: impl IntoIterator<Item = SharePartitionKey>,
    ) -> Result<SessionFetch, ErrorCode> {
        let session = self.advance(group, member, epoch)?;
        let added: BTreeSet<_> = requested.into_iter().filter(|key| !session.partitions.contains_key(key)).collect();
        session.partitions.extend(added.iter().map(|key| (*key, 0)));
        for key in forgotten {
            session.partitions.remove(&key);
        }
        let mut by_turn: Vec<_> = session.partitions.iter().map(|(key, turn)| (*turn, *key)).collect();
        by_turn.sort_unstable();
        let partitions = by_turn.into_iter().map(|(_, key)| key).collect();
        Ok(SessionFetch { id: session.id, partitions, added })
    }

    /// Moves the first partition that a fetch took records from to the end of the session. The later ones keep their
    /// places, because they got only what it left of the fetch's limits.
    pub fn end_turn(&mut self, group: &str, member: &str, key: SharePartitionKey) {
        if let Some(session) = self.groups.get_mut(group).and_then(|members| members.get_mut(member)) {
            session.turns += 1;
            session.partitions.entry(key).and_modify(|turn| *turn = session.turns);
        }
    }

    /// Applies a ShareAcknowledge to its session.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH. Only a ShareFetch can open a session.
    pub fn acknowledge(&mut self, group: &str, member: &str, epoch: i32) -> Result<SessionId, ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        self.advance(group, member, epoch).map(|session| session.id)
    }

    /// Closes a session unless another has replaced it. Returns whether it did; the member's records must then be released.
    pub fn close(&mut self, group: &str, member: &str, id: SessionId) -> bool {
        let is_current = self.id(group, member) == Some(id);
        if let Some(members) = self.groups.get_mut(group).filter(|_| is_current) {
            members.remove(member);
            self.len -= 1;
            if members.is_empty() {
                self.groups.remove(group);
            }
        }
        is_current
    }

    /// Returns the group, member and id of the sessions that were opened on a connection.
    pub fn opened_on(&self, connection: &C) -> Vec<(Arc<str>, Arc<str>, SessionId)> {
        let all = self.groups.iter().flat_map(|(group, members)| members.iter().map(move |member| (group, member)));
        all.filter(|(_, (_, session))| session.connection == *connection)
            .map(|(group, (member, session))| (Arc::clone(group), Arc::clone(member), session.id))
            .collect()
    }

    /// Closes all sessions.
    pub fn clear(&mut self) {
        (self.groups, self.len) = (BTreeMap::new(), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: SharePartitionKey = (Uuid(1), 0);
    const B: SharePartitionKey = (Uuid(1), 1);

    fn opened() -> (ShareSessions<u8>, SessionId) {
        let mut sessions = ShareSessions::default();
        sessions.open("g", "m", 1, 1).unwrap();
        let id = sessions.fetch("g", "m", INITIAL_EPOCH, [A], []).unwrap().id;
        (sessions, id)
    }

    #[test]
    fn both_requests_advance_the_epoch() {
        let (mut sessions, id) = opened();
        sessions.end_turn("g", "m", A);
        let fetch = sessions.fetch("g", "m", 1, [A, B], []).unwrap();
        assert_eq!((fetch.partitions, fetch.added), (vec![B, A], BTreeSet::from([B])));
        assert_eq!(sessions.acknowledge("g", "m", 2), Ok(id));
        for epoch in [INITIAL_EPOCH, 2, 4, -2] {
            assert_eq!(sessions.acknowledge("g", "m", epoch), Err(ErrorCode::InvalidShareSessionEpoch));
        }
        assert_eq!(sessions.fetch("g", "m", 3, [], [A]).unwrap().partitions, [B]);
        assert_eq!(sessions.acknowledge("g", "m", FINAL_EPOCH), Ok(id));
        assert_eq!(sessions.acknowledge("g", "other", FINAL_EPOCH), Err(ErrorCode::ShareSessionNotFound));
    }

    #[test]
    fn partitions_take_turns_whatever_requests_come_between_two_fetches() {
        for (count, between) in (2..=6).flat_map(|count| (0..=6).map(move |between| (count, between))) {
            let ((mut sessions, _), mut epochs) = (opened(), 1..);
            for turn in 0..3 * count {
                let all = (0..count).map(|index| (Uuid(1), index));
                let first = sessions.fetch("g", "m", epochs.next().unwrap(), all, []).unwrap().partitions[0];
                assert_eq!(first.1, turn % count, "{count} partitions, {between} requests in between");
                sessions.end_turn("g", "m", first);
                for (index, epoch) in (0..between).zip(&mut epochs) {
                    if index % 2 == 0 {
                        sessions.acknowledge("g", "m", epoch).unwrap();
                    } else {
                        sessions.fetch("g", "m", epoch, [], []).unwrap();
                    }
                }
            }
        }
    }

    #[test]
    fn the_epoch_wraps_to_one() {
        let (mut sessions, id) = opened();
        sessions.advance("g", "m", 1).unwrap().epoch = i32::MAX;
        assert_eq!([i32::MAX, 1].map(|epoch| sessions.acknowledge("g", "m", epoch)), [Ok(id); 2]);
    }

    #[test]
    fn a_member_can_replace_its_session_at_the_limit_and_the_old_connection_no_longer_matters() {
        let (mut sessions, old) = opened();
        assert_eq!(sessions.open("g", "other", 2, 1), Err(ErrorCode::ShareSessionLimitReached));
        sessions.open("g", "m", 2, 1).unwrap();
        assert!(sessions.opened_on(&1).is_empty() && !sessions.close("g", "m", old));
        let [(group, member, id)] = &sessions.opened_on(&2)[..] else { panic!("expected one session") };
        assert!(sessions.close(group, member, *id));
        assert_eq!((sessions.count(), sessions.has_group("g")), (0, false));
    }
}
