//! Encodes the keys and values of a request that refer to a schema, or whose topic has one.

use std::collections::HashMap;

use axum::http::StatusCode;

use super::request::{DecodedRecord, EncodedPayload, PayloadType};
use crate::clusters::ClusterContext;
use crate::error::{ApiResult, Problem};
use logbus_records::{Encoder, Part};
use logbus_registry::{Definition, RegisterOptions, RegistryClient, SchemaId};
use logbus_registry_server::TOPIC;
use logbus_schema::{JsonStyle, SchemaType};

/// The fields of a payload that select its schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SchemaChoice {
    pub(super) subject: Option<String>,
    pub(super) strategy: Option<String>,
    pub(super) id: Option<i32>,
    pub(super) version: Option<i32>,
    /// A schema to register.
    pub(super) text: Option<(SchemaType, String)>,
}

/// The schema that a payload was encoded with.
#[derive(Clone, Debug)]
pub(super) struct UsedSchema {
    pub(super) subject: String,
    pub(super) id: i32,
    pub(super) version: i32,
}

type Resolved = ApiResult<(Encoder, PayloadType, UsedSchema)>;

/// Keeps plain data out of a topic that has a subject, because its consumers would fail on it. Data without a type gets
/// the latest schema, as in Confluent's proxy, and text or JSON by name is refused.
pub(super) async fn choose_topic_schemas(
    state: &ClusterContext,
    topic: &str,
    records: &mut [ApiResult<DecodedRecord>],
) {
    for part in [Part::Key, Part::Value] {
        if !records.iter_mut().any(|record| plain_payload(record, part).is_some()) {
            continue;
        }

        let subject = part.subject(topic);
        let has_subject = state.has_subject(&subject).await;
        for record in &mut *records {
            let Some(payload) = plain_payload(record, part) else { continue };
            match &has_subject {
                Ok(false) => {}
                Ok(true) if payload.has_type => {
                    let message = format!("the {} would lack the schema of subject {subject}", part.name());
                    let hint = "omit `type` to encode it, or add `?raw=true` to write it unchanged";
                    *record = Err(Problem::bad_request(message).with_hint(hint));
                }
                Ok(true) => payload.use_latest_schema(),
                Err(problem) => {
                    *record = Err(problem.clone().with_hint("`?raw=true` writes the record without a schema"));
                }
            }
        }
    }
}

/// Returns a key or value that would be written as text or JSON.
fn plain_payload(record: &mut ApiResult<DecodedRecord>, part: Part) -> Option<&mut EncodedPayload> {
    let record = record.as_mut().ok()?;
    let payload = if part == Part::Key { &mut record.key } else { &mut record.value };
    payload.as_mut().filter(|payload| payload.choice.is_none() && !matches!(payload.kind, PayloadType::Binary))
}

impl EncodedPayload {
    fn use_latest_schema(&mut self) {
        if matches!(self.kind, PayloadType::String) {
            self.bytes = serde_json::Value::from(String::from_utf8_lossy(&self.bytes)).to_string().into_bytes();
        }
        self.choice = Some(SchemaChoice::default());
    }
}

/// Replaces JSON with its encoding. Each schema is resolved once.
pub(super) async fn encode(state: &ClusterContext, topic: &str, records: &mut [ApiResult<DecodedRecord>]) {
    let mut resolved: HashMap<(usize, SchemaChoice), Resolved> = HashMap::new();
    for result in records {
        for part in [Part::Key, Part::Value] {
            let Ok(record) = result else { continue };
            let payload = if part == Part::Key { &mut record.key } else { &mut record.value };
            let Some((payload, choice)) =
                payload.as_mut().and_then(|payload| payload.choice.take().map(|choice| (payload, choice)))
            else {
                continue;
            };
            let key = (part as usize, choice);
            if !resolved.contains_key(&key) {
                let found = resolve(state, topic, part, &key.1).await;
                resolved.insert(key.clone(), found);
            }
            if let Err(problem) = apply(&resolved[&key], part, payload) {
                *result = Err(problem);
            }
        }
    }
}

fn apply(resolved: &Resolved, part: Part, payload: &mut EncodedPayload) -> ApiResult<()> {
    let (encoder, kind, schema) = resolved.as_ref().map_err(Problem::clone)?;
    let mismatch =
        |error| Problem::bad_request(format!("the {} does not fit schema {}: {error}", part.name(), schema.id));
    payload.bytes = encoder.encode(&payload.bytes).map_err(mismatch)?;
    (payload.kind, payload.schema) = (*kind, Some(schema.clone()));
    Ok(())
}

async fn resolve(state: &ClusterContext, topic: &str, part: Part, choice: &SchemaChoice) -> Resolved {
    let missing = || {
        Problem::bad_request(format!("the {} refers to a schema, but no Schema Registry is configured", part.name()))
    };
    let registry = state.registry()?.ok_or_else(missing)?;
    let given = match (&choice.text, choice.id) {
        (Some((kind, text)), _) => {
            Some(Definition { schema_type: *kind, schema: text.clone(), ..Definition::default() })
        }
        (None, Some(id)) => {
            let found = registry.by_id(SchemaId::Id(id), choice.subject.as_deref()).await?;
            Some(found.ok_or_else(|| Problem::bad_request(format!("the registry has no schema {id}")))?)
        }
        (None, None) => None,
    };
    let subject = subject(&registry, topic, part, choice, given.as_ref()).await?;
    let found = match &given {
        None => registry.version(&subject, choice.version).await?,
        Some(definition) => {
            if choice.text.is_some() {
                register(state, &registry, topic, &subject, definition).await?;
            }
            let found = registry.lookup(&subject, definition, false).await?;
            found.ok_or_else(|| Problem::bad_request(format!("subject {subject} does not have this schema")))?
        }
    };
    let encoder = Encoder::registered(&registry, &found.definition, Some(found.id), None).await?;
    let used = UsedSchema { subject, id: found.id, version: found.version };
    Ok((encoder.with_style(JsonStyle::Standard), found.definition.schema_type.into(), used))
}

/// Registers a record's schema, if the caller may produce the record and change the subject.
async fn register(
    state: &ClusterContext,
    registry: &RegistryClient,
    topic: &str,
    subject: &str,
    definition: &Definition,
) -> ApiResult<()> {
    state.authorize_write(topic).await?;
    // An external registry sees only the daemon's credentials, so it cannot keep a caller out of other topics' subjects.
    let is_own_subject = [Part::Key, Part::Value].iter().any(|part| part.subject(topic) == subject);
    if !is_own_subject && state.identity.kafka_user.is_some() {
        match state.authorize_write(TOPIC).await {
            Err(problem) if problem.status() == StatusCode::FORBIDDEN => {
                let message = format!(
                    "subject {subject} does not belong to topic {topic}, so registering a schema in it needs an ACL \
                     that allows Write on the topic {TOPIC}"
                );
                let known = registry.lookup(subject, definition, false).await?;
                return known.map(drop).ok_or_else(|| problem.with_message(message));
            }
            checked => checked?,
        }
    }
    registry.register(subject, definition, RegisterOptions::default()).await?;
    Ok(())
}

async fn subject(
    registry: &RegistryClient,
    topic: &str,
    part: Part,
    choice: &SchemaChoice,
    given: Option<&Definition>,
) -> ApiResult<String> {
    let prefix = match (&choice.subject, choice.strategy.as_deref()) {
        (Some(subject), _) => return Ok(subject.clone()),
        (None, None | Some("TOPIC_NAME")) => return Ok(part.subject(topic)),
        (None, Some("RECORD_NAME")) => String::new(),
        (None, Some("TOPIC_RECORD_NAME")) => format!("{topic}-"),
        (None, Some(other)) => return Err(Problem::bad_request(format!("unknown subject_name_strategy {other}"))),
    };
    let unnamed = || Problem::bad_request("this subject_name_strategy needs `schema` or `schema_id` of a named type");
    Ok(prefix + &registry.parse(given.ok_or_else(unnamed)?).await?.name(&[0]).ok_or_else(unnamed)?)
}
