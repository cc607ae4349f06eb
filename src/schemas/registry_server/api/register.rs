//! Registers, imports and looks up schemas.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::read::identify;
use super::{Api, Decision};
use crate::Response;
use crate::content::{Content, Reference};
use crate::contract::{Metadata, RuleSet, VERSION_PROPERTY};
use crate::error::{Code, Error, Result};
use crate::parser::{self, Fingerprints, MAX_REFERENCES};
use crate::record::{Change, Fields, Key};
use crate::state::Version;
use crate::subject::{self, DEFAULT_CONTEXT, context_of, qualify};
use logbus_model::SortRows as _;
use logbus_schema::{MAX_SCHEMA_BYTES, Schema, SchemaType};

/// The body of a request that contains a schema.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Submission {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Box<Metadata>>,
    rule_set: Option<Box<RuleSet>>,
    id: Option<i32>,
    version: Option<i32>,
}

/// A submitted schema. It may be invalid, and still match one that another registry has stored.
#[derive(Clone)]
pub(super) struct Candidate {
    /// The content as it would be stored.
    pub content: Content,
    /// The error is the reason why the text cannot be parsed.
    schema: Result<Arc<Schema>>,
    submitted_text: String,
    fingerprints: Option<Fingerprints>,
    normalize: bool,
}

impl Candidate {
    /// Returns the schema if it follows all rules of its language.
    fn strict(&self) -> Result<Arc<Schema>> {
        let schema = self.schema.clone()?;
        match schema.violation() {
            Some(violation) => Err(Error::invalid_schema(violation.to_string())),
            None => Ok(schema),
        }
    }
}

impl<'a> Api<'a> {
    pub(super) fn lookup(self, subject: &str) -> Result<Response> {
        let submission = self.call.json()?;
        let versions = self.existing_versions(subject, self.call.flag("deleted"))?;
        let candidate = self.candidate(subject, submission)?;
        let found = self.find_same(&candidate, &versions);
        let found = found.or_else(|| self.find_same(&self.with_contract(subject, candidate.clone()), &versions));
        self.describe(found.ok_or_else(|| candidate.strict().err().unwrap_or_else(Error::no_schema))?)
            .map(Response::json)
    }

    pub(super) fn register(self, subject: &str) -> Result<Decision> {
        subject::validate(subject)?;
        let submission: Submission = self.call.json()?;
        let is_import = matches!(self.mode(subject), "IMPORT" | "FORWARD");
        // Some clients send 0 or -1 for "none". Id 0 exists only in old registries, and can be imported from them.
        let id = submission.id.filter(|id| *id > 0 || (*id == 0 && is_import));
        let number = submission.version.filter(|number| *number > 0);
        let has_text = submission.schema.as_ref().is_some_and(|text| !text.trim().is_empty());
        let submitted = self.candidate(subject, submission)?;
        let mut candidate = if is_import { submitted.clone() } else { self.with_contract(subject, submitted.clone()) };

        // Serializers register their schema at every start, so this succeeds in any mode.
        let is_wanted = |v: &&Version| id.is_none_or(|id| id == v.id) && number.is_none_or(|n| n == v.number);
        let live: Vec<&Version> = self.state.live_versions(subject).filter(is_wanted).collect();
        let known = self.find_same(&submitted, &live).filter(|_| has_text);
        if let Some(known) = known.or_else(|| self.find_same(&candidate, &live)) {
            let fields = identify(subject, known.number, known.id, known.guid);
            return Ok(self.registered(fields, &known.content, &candidate, Vec::new()));
        }

        self.require_writable(subject)?;
        let next = self.state.highest_version(subject).checked_add(1);
        let number = number.or(next).ok_or_else(|| exhausted("version numbers", subject))?;
        let id = match (id, is_import) {
            (Some(id), true) => self.prepare_import(subject, number, id, &mut candidate)?,
            (None, false) if Some(number) == next => self.prepare_new(subject, number, &mut candidate)?,
            (None, false) => {
                let next = next.unwrap_or(i32::MAX);
                return Err(Error::invalid_schema(format!("the next version of '{subject}' is {next}, not {number}")));
            }
            (Some(_), false) => {
                let message = format!("Subject '{subject}' is not in import mode; omit the id, or set the mode IMPORT");
                return Err(Code::NotPermitted.error(message));
            }
            (None, true) => {
                let message = format!("Subject '{subject}' is in import mode; send an id, or set the mode READWRITE");
                return Err(Code::NotPermitted.error(message));
            }
        };

        let mut changes = Vec::new();
        let context = context_of(subject);
        if context != DEFAULT_CONTEXT && !self.state.contexts.contains(context) {
            let value = Some(json!({ "tenant": "default", "context": context }));
            changes.push(Change { key: Key::Context(context.to_owned()), value });
        }
        changes.push(Change::schema(subject, number, id, &candidate.content, false, &Fields::new()));
        // As in Confluent's registry, a schema that is registered again replaces its soft-deleted version.
        let replaced = self.state.versions(subject).filter(|old| old.deleted && old.id == id && old.number < number);
        let replaced = replaced.filter(|old| self.state.referrers(old).next().is_none());
        changes.extend(replaced.map(|old| Change::tombstone(old.key())));
        let fields = identify(subject, number, id, candidate.content.guid());
        Ok(self.registered(fields, &candidate.content, &candidate, changes))
    }

    /// Checks a new version's compatibility, and returns its id. A known schema keeps its id and its stored text.
    fn prepare_new(self, subject: &str, number: i32, candidate: &mut Candidate) -> Result<i32> {
        let messages = self.incompatibilities(subject, candidate, self.state.live_versions(subject).collect())?;
        if !messages.is_empty() {
            return Err(Code::Incompatible.error(format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\" at \
                 compatibility level {}: {}",
                self.level(subject),
                messages.join("; ")
            )));
        }
        if let Some(properties) = candidate.content.metadata.as_mut().and_then(|metadata| metadata.properties.as_mut())
        {
            properties.entry(VERSION_PROPERTY.into()).and_modify(|value| *value = number.to_string());
        }
        if let Some(known) = self.find_reusable(subject, candidate) {
            candidate.content = known.content.clone();
            return Ok(known.id);
        }
        self.state.highest_id(context_of(subject)).checked_add(1).ok_or_else(|| exhausted("schema ids", subject))
    }

    /// Applies the rules for new schemas, unless the registry already has the schema.
    pub(super) fn validate(self, subject: &str, candidate: &Candidate) -> Result<Arc<Schema>> {
        let validated = candidate.strict().and_then(|schema| {
            if candidate.normalize || self.setting(subject, "validateNewSchemas") != Some(&Value::Bool(false)) {
                let hint =
                    if candidate.normalize { "" } else { "; fix it, or set the config validateNewSchemas to false" };
                schema.validate_defaults().map_err(|error| Error::invalid_schema(format!("{error}{hint}")))?;
            }
            Ok(schema)
        });
        validated.or_else(|error| {
            let live: Vec<&Version> = self.state.live_versions(subject).collect();
            let is_known = self.has_text(subject, &candidate.submitted_text, &candidate.content)
                || self.find_same(candidate, &live).or_else(|| self.find_reusable(subject, candidate)).is_some();
            if is_known { candidate.schema.clone() } else { Err(error) }
        })
    }

    /// Returns whether a version of the subject has this text, with the type and the references of `content`.
    fn has_text(self, subject: &str, text: &str, content: &Content) -> bool {
        let mut stored = self.state.live_versions(subject).map(|version| &version.content);
        stored.any(|stored| stored.text == text && stored.kind == content.kind && stored.has_same_references(content))
    }

    /// Returns a version whose id a new version can share: one of another subject, or a soft-deleted one.
    fn find_reusable(self, subject: &str, candidate: &Candidate) -> Option<&'a Version> {
        let context = context_of(subject);
        let as_submitted = Content { text: candidate.submitted_text.clone(), ..candidate.content.clone() };
        let same_text = [candidate.content.guid(), as_submitted.guid()].into_iter().filter_map(|guid| {
            let mut known = self.state.with_guid(guid);
            known.find(|known| context_of(&known.subject) == context && known.content.kind == as_submitted.kind)
        });
        let related = same_text.chain(self.state.versions(subject).filter(|v| v.deleted));
        // Only the candidate's own references are known to exist.
        let related: Vec<&Version> = related.filter(|v| v.content.has_same_references(&candidate.content)).collect();
        self.find_same(candidate, &related)
    }

    /// Checks that an import takes no id from another schema, and breaks no reference.
    fn prepare_import(self, subject: &str, number: i32, id: i32, candidate: &mut Candidate) -> Result<i32> {
        if let Some(known) = self.state.with_id(context_of(subject), id).next() {
            let is_respelling = || {
                candidate.content.matches_contract(&known.content)
                    && self.parser.is_respelling(self.state, known, &candidate.content)
            };
            if self.find_same(candidate, &[known]).is_none() && !is_respelling() {
                return Err(Code::NotPermitted.error(format!(
                    "Id {id} belongs to another schema, version {} of subject '{}'; import into another context",
                    known.number, known.subject
                )));
            }
            candidate.content = known.content.clone();
        } else if !candidate.normalize && !is_descriptor(&candidate.submitted_text, candidate.content.kind) {
            // Printing the schema again could change its GUID, which records may carry.
            candidate.content.text.clone_from(&candidate.submitted_text);
        }
        if let Some(replaced) = self.state.version(subject, number).filter(|replaced| replaced.id != id) {
            self.require_unreferenced(replaced, |_| true)?;
        }
        Ok(id)
    }

    /// Adds the content to the response if it has a contract, which the registry may have changed.
    fn registered(
        self,
        mut fields: Fields,
        content: &Content,
        candidate: &Candidate,
        changes: Vec<Change>,
    ) -> Decision {
        if content.metadata.is_some() || content.rule_set.is_some() {
            content.write(&mut fields);
            if let Some(text) =
                self.call.parameter("format").and_then(|format| candidate.schema.as_ref().ok()?.formatted(format))
            {
                fields.insert("schema".into(), text.into());
            }
        }
        Decision::write(changes, fields)
    }

    /// Parses a submitted schema. A submission with only a contract takes the schema of the latest version.
    pub(super) fn candidate(self, subject: &str, submission: Submission) -> Result<Candidate> {
        let Submission { schema, schema_type, references, metadata, rule_set, .. } = submission;
        let kind = schema_type.filter(|name| !name.is_empty()).map_or(Ok(SchemaType::Avro), |name| {
            let unknown = || Error::invalid_schema(format!("the type '{name}' is not AVRO, PROTOBUF or JSON"));
            SchemaType::from_name(&name).ok_or_else(unknown)
        })?;
        let text = schema.unwrap_or_default();
        let mut content = Content { kind, text, references: references.unwrap_or_default(), metadata, rule_set };
        if content.text.len() > MAX_SCHEMA_BYTES {
            return Err(Code::TooLarge.error(format!("The schema is larger than {} MiB", MAX_SCHEMA_BYTES >> 20)));
        }
        if content.text.trim().is_empty() {
            let has_contract = content.metadata.is_some() || content.rule_set.is_some();
            let latest = self.state.live_versions(subject).next_back().filter(|_| has_contract);
            let latest = latest.ok_or_else(|| Error::invalid_schema("the field 'schema' is missing or empty"))?;
            content = Content { metadata: content.metadata, rule_set: content.rule_set, ..latest.content.clone() };
        }
        // The references of a version that was taken over may no longer exist.
        if let Err(error) = self.pin_references(subject, &mut content)
            && !self.has_text(subject, &content.text, &content)
        {
            return Err(error);
        }
        let schema = self.parser.parse(self.state, subject, &content).map_err(Error::invalid_schema);
        let normalize = self.call.flag("normalize") || self.setting(subject, "normalize") == Some(&Value::Bool(true));
        if normalize {
            content
                .references
                .sort_rows_by(|a, b| (&a.subject, a.version, &a.name).cmp(&(&b.subject, b.version, &b.name)));
        }
        // Printing an invalid schema could lose parts of it.
        let is_printable =
            |schema: &&Arc<Schema>| schema.violation().is_none() || is_descriptor(&content.text, content.kind);
        let printed = match schema.as_ref().ok().filter(is_printable) {
            Some(schema) if normalize => schema.normalized(),
            Some(schema) => schema.canonical(),
            None => content.text.clone(),
        };
        let submitted_text = std::mem::replace(&mut content.text, printed);
        Ok(Candidate {
            content,
            fingerprints: schema.as_deref().ok().map(Fingerprints::of),
            schema,
            submitted_text,
            normalize,
        })
    }

    /// Validates the direct references, and replaces version -1 with the latest.
    fn pin_references(self, subject: &str, content: &mut Content) -> Result<()> {
        if content.references.len() > MAX_REFERENCES {
            return Err(Error::invalid_schema(format!("it refers to more than {MAX_REFERENCES} schemas")));
        }
        // A lookup may be for an old schema, and an import may be of one.
        let with_deleted = self.call.flag("deleted") || self.mode(subject) == "IMPORT";
        for Reference { name, subject: target, version } in &mut content.references {
            let target = qualify(context_of(subject), target);
            let number = Some(*version).filter(|number| *number != -1);
            let found = self.find_version(&target, number, with_deleted && number.is_some());
            let found = found.map_err(|_| Error::invalid_schema(parser::missing(name, &target, *version)))?;
            if found.content.kind != content.kind {
                let actual = found.content.kind;
                let expected = content.kind;
                return Err(Error::invalid_schema(format!("reference '{name}' has type {actual}, not {expected}")));
            }
            *version = found.number;
        }
        Ok(())
    }

    /// Completes the metadata and the rule set from the latest version and from the config.
    pub(super) fn with_contract(self, subject: &str, mut candidate: Candidate) -> Candidate {
        let content = &mut candidate.content;
        let latest = self.state.live_versions(subject).next_back().map(|version| &version.content);
        let own = content.metadata.take().or_else(|| latest?.metadata.clone()).map(|metadata| *metadata);
        let layers = [self.typed(subject, "defaultMetadata"), own, self.typed(subject, "overrideMetadata")];
        content.metadata = layers.into_iter().flatten().reduce(Metadata::merge).map(Box::new);
        let own = content.rule_set.take().or_else(|| latest?.rule_set.clone()).map(|rule_set| *rule_set);
        let layers = [self.typed(subject, "defaultRuleSet"), own, self.typed(subject, "overrideRuleSet")];
        content.rule_set = layers.into_iter().flatten().reduce(RuleSet::merge).map(Box::new);
        candidate
    }

    fn typed<T: serde::de::DeserializeOwned>(self, subject: &str, setting: &str) -> Option<T> {
        T::deserialize(self.setting(subject, setting)?).ok()
    }

    /// Returns the last of `versions` that is the same schema. Equal texts are preferred, and need no parsing.
    fn find_same(self, candidate: &Candidate, versions: &[&'a Version]) -> Option<&'a Version> {
        let similar =
            || versions.iter().rev().copied().filter(|v| candidate.content.matches_apart_from_text(&v.content));
        let has_text = |v: &&Version| [&candidate.content.text, &candidate.submitted_text].contains(&&v.content.text);
        let matches = |stored: Option<Fingerprints>| {
            stored.zip(candidate.fingerprints).is_some_and(|(stored, own)| stored.matches(&own, candidate.normalize))
        };
        let found = similar().find(has_text);
        let found = found.or_else(|| similar().find(|version| matches(self.parser.fingerprints(self.state, version))));
        if found.is_some() || !candidate.content.references.is_empty() {
            return found;
        }
        // Generated Avro classes carry their schema with all types defined in place.
        let mut others = versions.iter().rev().copied().filter(|v| candidate.content.matches_contract(&v.content));
        others.find(|version| matches(self.parser.inlined_fingerprints(self.state, version)))
    }
}

/// Returns whether a valid schema is a Protobuf descriptor in base64, which has no punctuation of `.proto` text.
fn is_descriptor(text: &str, kind: SchemaType) -> bool {
    kind == SchemaType::Protobuf && !text.contains([';', '{'])
}

fn exhausted(what: &str, subject: &str) -> Error {
    Code::Store.error(format!("There are no {what} left for subject '{subject}'; use another context"))
}
