//! The registry's state, as a state machine over the records of `_schemas`.
//! It parses schemas only if one id has two texts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use serde_json::Value;

use crate::content::{Content, Guid};
use crate::parser::{Fingerprints, Parser};
use crate::record::{CHECKPOINT_KEY, Change, Checkpoint, Fields, Key, KeyFields, SchemaValue, salvage_id};
use crate::subject::{self, DEFAULT_CONTEXT, context_of};
use logbus_model::CollectRows as _;

/// A version of a subject.
#[derive(Debug)]
pub(crate) struct Version {
    /// The qualified name.
    pub subject: Arc<str>,
    pub number: i32,
    pub id: i32,
    pub guid: Guid,
    /// Whether it is soft-deleted.
    pub deleted: bool,
    pub content: Content,
    /// The fields of the record that this registry does not use.
    pub unknown: Fields,
    /// Set when the text is first compared with another.
    pub fingerprints: OnceLock<Fingerprints>,
}

impl Version {
    /// Returns the key of the version's record.
    pub fn key(&self) -> Key {
        Key::Schema { subject: self.subject.to_string(), version: self.number }
    }

    /// Returns the subject and the number.
    pub fn address(&self) -> Address {
        (self.subject.clone(), self.number)
    }

    fn targets(&self) -> impl Iterator<Item = Address> {
        let context = context_of(&self.subject);
        self.content.references.iter().map(|to| (subject::qualify(context, &to.subject).into(), to.version))
    }
}

/// A qualified subject and a version number.
pub(crate) type Address = (Arc<str>, i32);

/// A map from a key to any number of versions.
#[derive(Debug)]
struct Index<K>(BTreeSet<(K, Address)>);

impl<K> Default for Index<K> {
    fn default() -> Self {
        Index(BTreeSet::new())
    }
}

impl<K: Ord + Clone> Index<K> {
    fn set(&mut self, key: K, version: &Version, present: bool) {
        let entry = (key, version.address());
        if present {
            self.0.insert(entry)
        } else {
            self.0.remove(&entry)
        };
    }

    fn get(&self, key: K) -> impl Iterator<Item = &Address> {
        let start = (key.clone(), (Arc::default(), i32::MIN));
        self.0.range(start..).take_while(move |(found, _)| *found == key).map(|(_, address)| address)
    }
}

/// Everything that the records of `_schemas` describe.
#[derive(Debug, Default)]
pub(crate) struct State {
    versions: BTreeMap<Address, Box<Version>>,
    /// The ids of each context that has or had schemas.
    by_id: BTreeMap<String, Index<i32>>,
    by_guid: Index<Guid>,
    by_target: Index<Address>,
    highest_ids: BTreeMap<String, i32>,
    /// Versions whose records were skipped. A new version must not overwrite them.
    skipped: BTreeSet<Address>,
    /// Keys that another registry encoded differently. Each encoding needs its own tombstone.
    other_encodings: HashMap<Key, BTreeSet<Vec<u8>>>,
    /// The contexts that have a `CONTEXT` record.
    pub contexts: BTreeSet<String>,
    /// The config of each scope that has one.
    pub configs: HashMap<String, Fields>,
    /// The mode of each scope that has one.
    pub modes: HashMap<String, String>,
}

impl State {
    /// Returns all versions, including soft-deleted ones, sorted by subject and number.
    pub fn all(&self) -> impl Iterator<Item = &Version> {
        self.versions.values().map(Box::as_ref)
    }

    /// Returns the versions that follow an address in the order of [`State::all`].
    pub fn after(&self, address: Address) -> impl Iterator<Item = &Version> {
        self.versions.range((Bound::Excluded(address), Bound::Unbounded)).map(|(_, version)| &**version)
    }

    /// Returns the versions of a subject in order, including soft-deleted ones.
    pub fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions.range(range_of(subject)).map(|(_, version)| &**version)
    }

    /// Returns the versions of a subject in order, without soft-deleted ones.
    pub fn live_versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions(subject).filter(|version| !version.deleted)
    }

    /// Returns a version, even if it is soft-deleted.
    pub fn version(&self, subject: &str, number: i32) -> Option<&Version> {
        self.at(&(subject.into(), number))
    }

    /// Returns the versions that have an id in a context.
    pub fn with_id(&self, context: &str, id: i32) -> impl Iterator<Item = &Version> + use<'_> {
        self.by_id.get(context).into_iter().flat_map(move |ids| ids.get(id)).filter_map(|address| self.at(address))
    }

    /// Returns the versions that have a GUID, in all contexts.
    pub fn with_guid(&self, guid: Guid) -> impl Iterator<Item = &Version> {
        self.by_guid.get(guid).filter_map(|address| self.at(address))
    }

    /// Returns the versions that refer to a version directly.
    pub fn referrers(&self, target: &Version) -> impl Iterator<Item = &Version> + use<'_> {
        self.by_target.get(target.address()).filter_map(|address| self.at(address))
    }

    /// Returns the contexts that have schemas.
    pub fn contexts_in_use(&self) -> impl Iterator<Item = &str> {
        self.by_id.iter().filter(|(_, ids)| !ids.0.is_empty()).map(|(context, _)| context.as_str())
    }

    /// Returns the highest id that a context ever had, or 0.
    pub fn highest_id(&self, context: &str) -> i32 {
        self.highest_ids.get(context).copied().unwrap_or(0)
    }

    /// Returns the highest version number that a subject has a record for, or 0.
    pub fn highest_version(&self, subject: &str) -> i32 {
        let skipped = self.skipped.range(range_of(subject)).next_back().map_or(0, |(_, number)| *number);
        self.versions(subject).next_back().map_or(0, |version| version.number).max(skipped)
    }

    /// Takes over the highest ids of an earlier state of the same topic, which may have lost records since.
    pub fn keep_highest_ids(&mut self, earlier: &State) {
        earlier.highest_ids.iter().for_each(|(context, id)| self.reserve_id(context, *id));
    }

    /// Encodes changes as keys and values, followed by the checkpoint.
    pub fn encode(&self, changes: &[Change]) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        let mut records = Vec::new();
        let mut changed_contexts = BTreeSet::new();
        for Change { key, value } in changes {
            if value.is_none() {
                records.extend(self.other_encodings.get(key).into_iter().flatten().map(|key| (key.clone(), None)));
            }
            records.push((key.encode(), value.as_ref().map(|value| value.to_string().into_bytes())));
            if let Key::Schema { subject, .. } = key {
                changed_contexts.insert(context_of(subject));
            }
        }
        let at_risk = self.highest_ids.iter().filter(|(context, id)| {
            changed_contexts.contains(context.as_str()) || self.with_id(context, **id).next().is_none()
        });
        let checkpoint = Checkpoint { highest_ids: at_risk.map(|(context, id)| (context.clone(), *id)).to_map() };
        records.push((CHECKPOINT_KEY.to_vec(), Some(serde_json::json!(checkpoint).to_string().into_bytes())));
        records
    }

    /// Applies a record. An error is the reason why it was skipped; its id and version number stay reserved.
    pub fn apply(&mut self, offset: i64, key_bytes: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        if key_bytes == CHECKPOINT_KEY {
            let checkpoint: Checkpoint = value.map(decode).transpose()?.unwrap_or_default();
            checkpoint.highest_ids.iter().for_each(|(context, id)| self.reserve_id(context, *id));
            return Ok(());
        }
        let fields = serde_json::from_slice::<KeyFields>(key_bytes).map_err(|e| format!("the key is invalid: {e}"));
        let expected_offset = fields.as_ref().ok().and_then(|fields| fields.seq);
        let key = match fields.and_then(KeyFields::into_key) {
            Ok(Some(key)) => key,
            Ok(None) => return Ok(()),
            Err(reason) => {
                let fields: Value = value.and_then(|value| decode(value).ok()).unwrap_or_default();
                self.reserve_salvaged_id(fields["subject"].as_str().map_or(DEFAULT_CONTEXT, context_of), value);
                return Err(reason);
            }
        };
        self.track_encoding(&key, key_bytes, value.is_some());
        let Some(value) = value else {
            self.remove(&key);
            return Ok(());
        };
        let lost_race = expected_offset.filter(|expected| *expected != offset);
        let applied = match lost_race {
            Some(expected) => Err(format!("Redpanda wrote it for offset {expected}, so it lost a race")),
            None => self.put(&key, value),
        };
        if let (Err(_), Key::Schema { subject, version }) = (&applied, &key) {
            self.reserve_salvaged_id(context_of(subject), Some(value));
            if lost_race.is_none() {
                self.skipped.insert((subject.as_str().into(), *version));
            }
        }
        applied
    }

    fn put(&mut self, key: &Key, value: &[u8]) -> Result<(), String> {
        match key {
            Key::Schema { subject, version } => {
                let value = SchemaValue::decode(value).map_err(|e| format!("the value is invalid: {e}"))?;
                self.put_version((subject.as_str().into(), *version), value)?;
            }
            Key::Config(scope) => {
                let mut config: Fields = decode(value)?;
                config.retain(|name, value| name != "subject" && !value.is_null());
                self.configs.insert(scope.clone(), config);
            }
            Key::Mode(scope) => {
                let value: Value = decode(value)?;
                self.modes.insert(scope.clone(), value["mode"].as_str().ok_or("the value has no mode")?.to_owned());
            }
            Key::DeleteSubject(subject) => {
                // Redpanda leaves out the version.
                let last = decode::<Value>(value)?["version"].as_i64().unwrap_or(i64::MAX);
                for (_, version) in self.versions.range_mut(range_of(subject)) {
                    version.deleted |= i64::from(version.number) <= last;
                }
            }
            Key::ClearSubject(scope) => {
                let cleared = self.all().filter(|v| v.deleted && subject::is_in_scope(&v.subject, scope));
                cleared.map(Version::address).collect::<Vec<_>>().iter().for_each(|at| self.remove_version(at));
            }
            Key::Context(name) => drop(self.contexts.insert(name.clone())),
        }
        Ok(())
    }

    fn put_version(&mut self, address: Address, value: SchemaValue) -> Result<(), String> {
        let SchemaValue { id, deleted, guid, content, unknown } = value;
        let context = context_of(&address.0);
        self.reserve_id(context, id);
        // A registry may print the schema again when it soft-deletes a version.
        if let Some(same) = self.versions.get_mut(&address)
            && deleted
            && same.id == id
            && same.content.text != content.text
        {
            same.deleted = true;
            return Ok(());
        }
        // Karapace sorts the keys of a schema that it has inherited, and keeps its id.
        if let Some(known) = self.with_id(context, id).next()
            && known.content.text != content.text
            && !Parser::default().is_respelling(self, known, &content)
        {
            return Err(format!("id {id} already belongs to another schema"));
        }
        self.remove_version(&address);
        let (subject, number) = address.clone();
        let version = Version { subject, number, id, guid, deleted, content, unknown, fingerprints: OnceLock::new() };
        self.index(&version, true);
        self.versions.insert(address, Box::new(version));
        Ok(())
    }

    fn remove(&mut self, key: &Key) {
        match key {
            Key::Schema { subject, version } => self.remove_version(&(subject.as_str().into(), *version)),
            Key::Config(scope) => drop(self.configs.remove(scope)),
            Key::Mode(scope) => drop(self.modes.remove(scope)),
            Key::Context(name) => drop(self.contexts.remove(name)),
            Key::DeleteSubject(_) | Key::ClearSubject(_) => {}
        }
    }

    fn remove_version(&mut self, address: &Address) {
        self.skipped.remove(address);
        if let Some(version) = self.versions.remove(address) {
            self.index(&version, false);
        }
    }

    fn index(&mut self, version: &Version, present: bool) {
        self.by_id.entry(context_of(&version.subject).to_owned()).or_default().set(version.id, version, present);
        self.by_guid.set(version.guid, version, present);
        version.targets().for_each(|target| self.by_target.set(target, version, present));
    }

    fn track_encoding(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        if has_value && key.encode() != bytes {
            self.other_encodings.entry(key.clone()).or_default().insert(bytes.to_vec());
        } else if !has_value && let Some(encodings) = self.other_encodings.get_mut(key) {
            encodings.remove(bytes);
            if encodings.is_empty() {
                self.other_encodings.remove(key);
            }
        }
    }

    fn reserve_id(&mut self, context: &str, id: i32) {
        if id > self.highest_id(context) {
            self.highest_ids.insert(context.to_owned(), id);
        }
    }

    fn reserve_salvaged_id(&mut self, context: &str, value: Option<&[u8]>) {
        if let Some(id) = value.and_then(salvage_id) {
            self.reserve_id(context, id);
        }
    }

    fn at(&self, address: &Address) -> Option<&Version> {
        self.versions.get(address).map(Box::as_ref)
    }
}

fn range_of(subject: &str) -> std::ops::RangeInclusive<Address> {
    let subject: Arc<str> = subject.into();
    (subject.clone(), i32::MIN)..=(subject, i32::MAX)
}

fn decode<T: serde::de::DeserializeOwned>(value: &[u8]) -> Result<T, String> {
    serde_json::from_slice(value).map_err(|e| format!("the value is invalid: {e}"))
}
