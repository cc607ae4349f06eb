//! Routes the stored records of modern groups to their groups during loading.

use std::sync::Arc;

use bytes::Bytes;

use super::super::consumer::ConsumerGroup;
use super::super::shard::Shard;
use super::{GroupType, ModernGroup};
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::records::consumer_group::{GroupKey, MemberKey};
use logbus_wire::schema::Message;

/// A record of a modern group, with its value still encoded.
#[derive(Debug)]
pub(in crate::groups) struct StoredRecord {
    pub(in crate::groups) key_type: i16,
    /// The member ID or regular expression in the key. Empty if the key has only the group ID.
    pub(in crate::groups) name: Arc<str>,
    value: Option<Bytes>,
}

impl StoredRecord {
    /// Decodes the value. Returns `None` for a tombstone.
    pub(in crate::groups) fn value<V: Message>(&self) -> Result<Option<V>, DecodeError> {
        let Some(value) = self.value.clone() else { return Ok(None) };
        let mut input = Reader::new(value);
        let version = input.i16()?;
        V::read(&mut input, version).map(Some)
    }
}

/// The fields of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyKind {
    /// The group ID, in the record that holds the group epoch. Its tombstone deletes the group.
    Epoch,
    /// The group ID.
    Group,
    /// The group ID and a member ID or regular expression.
    Member,
}

const fn classify(key_type: i16) -> Option<(GroupType, KeyKind)> {
    Some(match key_type {
        3 => (GroupType::Consumer, KeyKind::Epoch),
        4 | 6 => (GroupType::Consumer, KeyKind::Group),
        5 | 7 | 8 | 16 => (GroupType::Consumer, KeyKind::Member),
        11 => (GroupType::Share, KeyKind::Epoch),
        12 | 15 => (GroupType::Share, KeyKind::Group),
        10 | 13 | 14 => (GroupType::Share, KeyKind::Member),
        17 => (GroupType::Streams, KeyKind::Epoch),
        20 | 23 => (GroupType::Streams, KeyKind::Group),
        19 | 21 | 22 => (GroupType::Streams, KeyKind::Member),
        _ => return None,
    })
}

fn new_group(group_type: GroupType, id: Arc<str>) -> Option<Box<dyn ModernGroup>> {
    match group_type {
        GroupType::Consumer => Some(Box::new(ConsumerGroup::new(id))),

        GroupType::Share => Some(Box::new(crate::groups::share::ShareGroup::new(id))),

        GroupType::Streams => Some(Box::new(super::super::streams::StreamsGroup::new(id))),
    }
}

impl Shard {
    /// Applies a record of a modern group. Returns `false` if its type is unknown.
    pub(in crate::groups) fn replay_modern(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<bool, DecodeError> {
        let mut key = Reader::new(Bytes::copy_from_slice(key));
        let key_type = key.i16()?;
        let Some((group_type, kind)) = classify(key_type) else { return Ok(false) };
        let (id, name) = if kind == KeyKind::Member {
            MemberKey::read(&mut key, 0).map(|key| (key.group_id, key.member_id))?
        } else {
            (GroupKey::read(&mut key, 0)?.group_id, String::new())
        };
        let exists = self.modern.get(&*id).is_some_and(|group| group.group_type() == group_type);
        match (exists, value) {
            (false, None) => return Ok(true),
            (true, None) if kind == KeyKind::Epoch => {
                self.remember_share_epoch(&id);
                self.modern.remove(&*id);
                return Ok(true);
            }
            // The tombstones of the group's previous type may have been compacted away.
            (false, Some(_)) => {
                let id: Arc<str> = id.as_str().into();
                let Some(group) = new_group(group_type, Arc::clone(&id)) else { return Ok(false) };
                self.groups.remove(&id);
                self.modern.insert(id, group);
            }
            (true, _) => {}
        }
        let record = StoredRecord { key_type, name: name.into(), value: value.map(Bytes::copy_from_slice) };
        self.modern.get_mut(&*id).map_or(Ok(()), |group| group.replay(record))?;
        Ok(true)
    }
}
