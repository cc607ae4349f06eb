//! Takes schemas to the destination's registry before the records that use them.
//!
//! The `subjects` that are named after the topics go first. Any other schema follows when a record with its ID appears.
//! A record is copied only if its ID means the same in the destination.

mod register;
mod subjects;

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tokio::sync::Mutex;

pub(crate) use self::subjects::is_subject_of;
use super::TransferError;
use crate::fetch::{Batch, batch_error};
use logbus_client::At;
use logbus_ops::OpsError;
use logbus_records::framing::{Frame, header_name, prefix};
use logbus_records::{Ownership, Part};
use logbus_registry::backup::{context_prefix, is_same};
use logbus_registry::{Definition, RegistryClient, SchemaId};
use logbus_schema::{JsonStyle, Schema, SchemaType};
use logbus_wire::batch::{BatchBuilder, BatchError, BatchHeader, BuilderOptions, Headers, Record, RecordToWrite};
use logbus_wire::compression::Compression;

/// Maximum number of IDs to remember for a topic. Numeric keys can look like any ID.
const MAX_CACHED_IDS: usize = 100_000;
/// Size of the magic byte and the ID.
const PREFIX_LEN: usize = 5;
const GUID_PREFIX_LEN: usize = 17;
const PARTS: [Part; 2] = [Part::Key, Part::Value];

/// What to do if the destination's registry uses an ID or a version for another schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdConflict {
    /// Fail. Schemas are imported under their IDs, and records stay unchanged.
    Refuse,
    /// Register the schemas under whatever IDs the destination assigns, and write those into the records.
    Rewrite,
}

/// Moves schemas between two registries.
pub struct SchemaTransfer {
    source: RegistryClient,
    destination: RegistryClient,
    on_conflict: IdConflict,
    /// Whether to leave the destination unchanged, and only note what it lacks.
    is_dry_run: bool,
    only_adds: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The schemas by topic, and by the part and the ID in a record. `None` is an ID that the source does not know.
    schemas: HashMap<String, HashMap<(usize, SchemaId), Option<Known>>>,
    /// The ID in the destination for each transferred ID of the source.
    new_ids: HashMap<ContextId, i32>,
    /// The subjects that records have needed.
    needed: BTreeSet<String>,
    /// The JSON of each subject, as it was last transferred.
    transferred: HashMap<String, String>,
    /// The compatibility level that the source last had for each subject and context, and globally.
    levels: HashMap<Option<String>, Option<String>>,
    /// The versions that the destination lacked, as subject and version.
    missing: BTreeSet<(String, i32)>,
}

/// A context and an ID. Each context has its own IDs.
type ContextId = (String, i32);

fn context_id(subject: &str, id: i32) -> ContextId {
    (context_prefix(subject).unwrap_or_default().to_owned(), id)
}

fn without_context(subject: &str) -> &str {
    &subject[context_prefix(subject).map_or(0, str::len)..]
}

struct Known {
    /// The ID in the source, also if records have the GUID.
    id: ContextId,
    definition: Definition,
    /// `None` if it cannot be parsed.
    schema: Option<Arc<Schema>>,
    subjects: Vec<String>,
    /// Whether a subject ties it to the topic.
    is_own: bool,
    is_transferred: bool,
}

impl Known {
    /// Returns whether data that starts like a frame of this schema is one. A long has the same first byte.
    fn is_schema_of(&self, data: &[u8], frame: &Frame<'_>, is_in_header: bool) -> bool {
        let decodes = |schema: &Arc<Schema>| {
            let payload = frame.payload(schema.kind() == SchemaType::Protobuf);
            payload
                .is_ok_and(|(bytes, path)| schema.decode(bytes, &path, JsonStyle::default(), &mut Vec::new()).is_ok())
        };
        self.is_own || is_in_header || (data.len() != size_of::<i64>() && self.schema.as_ref().is_none_or(decodes))
    }
}

/// Returns the data of a key or value, its frame, and whether the ID is in a header.
fn frame<'a>(record: &Record<'a>, part: Part) -> Option<(&'a [u8], Frame<'a>, bool)> {
    let data = if part == Part::Key { record.key? } else { record.value? };
    let header = record.headers.filter(|header| header.key == header_name(part)).last().and_then(|header| header.value);
    let is_in_header = header.is_some() && Frame::find(&[], header).is_some();
    Some((data, Frame::find(data, header)?, is_in_header))
}

/// Returns what may be the schema IDs of a record's key and value.
pub(crate) fn schema_ids(record: &Record<'_>) -> [Option<SchemaId>; 2] {
    PARTS.map(|part| frame(record, part).map(|(_, frame, _)| frame.id))
}

/// Returns whether a record probably has a schema ID.
pub(crate) fn looks_framed(record: &Record<'_>) -> bool {
    // Read as a frame, a long that holds a time has a large ID.
    let is_long = |data: &[u8], id| data.len() == size_of::<i64>() && matches!(id, SchemaId::Id(1_000..));
    frame(record, Part::Value).is_some_and(|(data, frame, is_in_header)| is_in_header || !is_long(data, frame.id))
        || frame(record, Part::Key)
            .is_some_and(|(data, _, is_in_header)| is_in_header || data.len() != size_of::<i64>())
}

/// Returns a record without the parts that a rewrite may change.
pub fn without_schema_ids<'a>(record: &Record<'a>) -> Record<'a> {
    let payload = |data: &'a [u8]| if Frame::find(data, None).is_some() { &data[PREFIX_LEN..] } else { data };
    let has_id_header = PARTS.iter().any(|part| frame(record, *part).is_some_and(|(.., is_in_header)| is_in_header));
    let headers = if has_id_header { Headers::default() } else { record.headers };
    Record { key: record.key.map(payload), value: record.value.map(payload), headers, ..*record }
}

impl SchemaTransfer {
    /// Creates a transfer. A dry run changes nothing, and leaves the IDs of missing schemas as they are.
    pub fn new(
        source: RegistryClient,
        destination: RegistryClient,
        on_conflict: IdConflict,
        is_dry_run: bool,
    ) -> SchemaTransfer {
        SchemaTransfer {
            source,
            destination,
            on_conflict,
            is_dry_run,
            only_adds: AtomicBool::new(false),
            state: Mutex::default(),
        }
    }

    /// Makes it add versions only, and change no setting. The destination is in use, so its settings are the newer ones.
    pub fn only_add(&self) {
        self.only_adds.store(true, Ordering::Relaxed);
    }

    fn only_adds(&self) -> bool {
        self.only_adds.load(Ordering::Relaxed)
    }

    /// Returns whether records may get other IDs.
    pub(crate) fn rewrites_ids(&self) -> bool {
        self.on_conflict == IdConflict::Rewrite
    }

    /// Returns the versions that the destination lacked, as subject and version.
    pub async fn missing_versions(&self) -> BTreeSet<(String, i32)> {
        self.state.lock().await.missing.clone()
    }

    /// Transfers the schemas of a batch's records. Returns the batch with its new IDs, if any has changed.
    ///
    /// # Errors
    /// Fails on a conflict, if a registry does, or if the batch is corrupt.
    pub async fn admit(&self, at: &At, batch: &Batch) -> Result<Option<Batch>, TransferError> {
        let invalid = |source| batch_error(at, batch.header.base_offset.0, source);
        let mut scratch = Vec::new();
        let mut changes = Vec::new();
        let has_frame = |record: &Record<'_>| PARTS.iter().any(|part| frame(record, *part).is_some());
        // A topic without schemas must not wait while another one waits for a registry.
        let mut records = batch.records(&mut scratch).map_err(invalid)?.enumerate().peekable();
        while records.next_if(|(_, record)| record.as_ref().is_ok_and(|record| !has_frame(record))).is_some() {}
        if records.peek().is_none() {
            return Ok(None);
        }
        let mut state = self.state.lock().await;
        let mut schemas = state.schemas.remove(&at.0).filter(|all| all.len() < MAX_CACHED_IDS).unwrap_or_default();
        for (index, record) in records {
            let record = record.map_err(invalid)?;
            for (side, part) in PARTS.into_iter().enumerate() {
                let Some((data, frame, is_in_header)) = frame(&record, part) else { continue };
                let known = match schemas.entry((side, frame.id)) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(self.look_up(&at.0, part, frame.id).await?),
                };
                let Some(known) = known else { continue };
                // A GUID depends on the version numbers of the references, which a new registration may change.
                let new_id = |state: &State, id: &ContextId| {
                    state.new_ids.get(id).copied().filter(|new| self.rewrites_ids() && SchemaId::Id(*new) != frame.id)
                };
                let has_work = !known.is_transferred || new_id(&state, &known.id).is_some();
                if !has_work || !known.is_schema_of(data, &frame, is_in_header) {
                    continue;
                }
                if !known.is_transferred {
                    self.transfer_schema(&mut state, &at.0, known).await?;
                    known.is_transferred = true;
                }
                let old_len = if matches!(frame.id, SchemaId::Guid(_)) { GUID_PREFIX_LEN } else { PREFIX_LEN };
                changes.extend(new_id(&state, &known.id).map(|id| Change { index, part, is_in_header, old_len, id }));
            }
        }
        state.schemas.insert(at.0.clone(), schemas);
        Ok((!changes.is_empty()).then(|| rewritten(batch, &changes, &mut scratch)).transpose().map_err(invalid)?)
    }

    async fn look_up(&self, topic: &str, part: Part, id: SchemaId) -> Result<Option<Known>, TransferError> {
        let subject = part.subject(topic);
        let Some(definition) = self.source.by_id(id, Some(&subject)).await? else { return Ok(None) };
        let id = match id {
            SchemaId::Id(id) => id,
            SchemaId::Guid(guid) => self.source.id_of(guid).await?.ok_or_else(|| without_subject(topic, id))?,
        };
        let subjects = self.source.subjects_of(id, &subject).await?;
        let schema = match self.source.parse(&definition).await {
            Err(error) if error.is_unavailable() => return Err(error.into()),
            parsed => parsed.ok().map(Arc::new),
        };
        let is_owner =
            |schema: &Arc<Schema>| matches!(Ownership::of(Some(&subjects), schema, topic, part), Ownership::Own);
        let is_own =
            subjects.iter().any(|each| without_context(each) == subject) || schema.as_ref().is_some_and(is_owner);
        let id = context_id(subjects.first().unwrap_or(&subject), id);
        Ok(Some(Known { id, definition, schema, subjects, is_own, is_transferred: false }))
    }

    /// Returns whether the references of a schema lead to the same schemas in both registries.
    async fn has_same_references(&self, context: &str, definition: &Definition) -> Result<bool, TransferError> {
        // The references of references would be looked up outside the context.
        if !context.is_empty() {
            return Ok(definition.references.is_empty());
        }
        Ok(self.source.dependencies(&definition.references).await?
            == self.destination.dependencies(&definition.references).await?)
    }

    async fn transfer_schema(&self, state: &mut State, topic: &str, known: &Known) -> Result<(), TransferError> {
        let (context, id) = &known.id;
        state.needed.extend(known.subjects.iter().cloned());
        if state.new_ids.contains_key(&known.id) {
            return Ok(());
        }
        let conflict = self.transfer_each(state, known.subjects.clone(), Some(*id)).await?.into_values().next();
        // Other versions of its subjects may be in conflict, while this one is there.
        if conflict.is_some()
            && !self.rewrites_ids()
            && let Some(found) = self.destination.by_id(SchemaId::Id(*id), context_prefix(context)).await?
            && is_same(&self.destination, &found, &known.definition).await?
            && self.has_same_references(context, &found).await?
        {
            state.new_ids.insert(known.id.clone(), *id);
        }
        if state.new_ids.contains_key(&known.id) {
            return Ok(());
        }
        Err(conflict.unwrap_or_else(|| without_subject(topic, SchemaId::Id(*id))))
    }
}

fn without_subject(topic: &str, id: SchemaId) -> TransferError {
    TransferError::Ops(OpsError::blocked(
        format!("cannot find the subject of schema {id}, which records of {topic} use"),
        "move the schemas with `logbus schemas export` and `import`, and add --no-schemas",
    ))
}

/// A new ID for a part of the record at an index of its batch.
struct Change {
    index: usize,
    part: Part,
    is_in_header: bool,
    /// Size of the magic byte and the old ID.
    old_len: usize,
    id: i32,
}

fn rewritten(batch: &Batch, changes: &[Change], scratch: &mut Vec<u8>) -> Result<Batch, BatchError> {
    let compression = Compression::of(batch.header.codec()?);
    let base_offset = batch.header.base_offset;
    let mut builder = BatchBuilder::new(BuilderOptions { compression, base_offset, ..BuilderOptions::default() });
    let mut changes = changes.iter().peekable();
    for (index, record) in batch.records(scratch)?.enumerate() {
        let record = record?;
        let mut key = record.key.map(<[u8]>::to_vec);
        let mut value = record.value.map(<[u8]>::to_vec);
        let mut headers: Vec<_> = record.headers.map(|header| (header.key, header.value.map(<[u8]>::to_vec))).collect();
        while let Some(Change { part, is_in_header, old_len, id, .. }) = changes.next_if(|change| change.index == index)
        {
            let framed = match (is_in_header, part) {
                (true, _) => {
                    headers.iter_mut().rfind(|(name, _)| *name == header_name(*part)).and_then(|h| h.1.as_mut())
                }
                (false, Part::Key) => key.as_mut(),
                (false, Part::Value) => value.as_mut(),
            };
            if let Some(bytes) = framed.filter(|bytes| bytes.len() >= *old_len) {
                bytes.splice(..*old_len, prefix(*id, None));
            }
        }
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_deref())).collect();
        let timestamp = record.timestamp;
        let key = key.as_deref();
        let value = value.as_deref();
        builder.append_at(record.offset_delta, &RecordToWrite { timestamp, key, value, headers: &headers });
    }
    let bytes = Bytes::from(builder.build()?);
    Ok(Batch { header: BatchHeader::parse(&bytes)?, bytes })
}
