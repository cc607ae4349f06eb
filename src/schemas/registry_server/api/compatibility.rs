//! Applies compatibility levels.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::register::Candidate;
use super::{Api, version_number};
use crate::Response;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::state::Version;
use logbus_model::CollectRows as _;
use logbus_schema::{DataType, Schema};

/// The compatibility levels.
pub(super) const LEVELS: [&str; 7] =
    ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];
/// Maximum number of reasons in a response.
const MAX_MESSAGES: usize = 50;
/// The metadata property that lists the names that top-level fields must not have.
const RESERVED_PROPERTY: &str = "confluent:reserved";

impl Api<'_> {
    /// Checks a schema against one version, or against those that registering it would be checked against.
    pub(super) fn check(self, subject: &str, version: Option<&str>) -> Result<Response> {
        let submission = self.call.json()?;
        let earlier = match version.map(version_number).transpose()? {
            None => self.state.live_versions(subject).collect(),
            Some(None) => self.state.live_versions(subject).next_back().into_iter().collect(),
            Some(Some(number)) => {
                let version = self.state.version(subject, number).filter(|version| !version.deleted);
                vec![version.ok_or_else(|| Error::no_version(number))?]
            }
        };
        let candidate = self.with_contract(subject, self.candidate(subject, submission)?);
        let messages = self.incompatibilities(subject, &candidate, earlier)?;
        let mut body = json!({ "is_compatible": messages.is_empty() });
        if self.call.flag("verbose") {
            body["messages"] = messages.into();
        }
        Ok(Response::json(body))
    }

    /// Returns the reasons why a schema may not follow `earlier`, at the subject's level. They are all about the newest
    /// version that it conflicts with. An invalid schema is an error.
    pub(super) fn incompatibilities(
        self,
        subject: &str,
        new: &Candidate,
        mut earlier: Vec<&Version>,
    ) -> Result<Vec<String>> {
        let schema = self.validate(subject, new)?;
        let mut messages = Vec::new();
        if self.setting(subject, "validateFields") == Some(&Value::Bool(true)) {
            messages = reserved_field_conflicts(&schema, &new.content, earlier.last().copied());
        }
        let level = self.level(subject);
        if level == "NONE" {
            earlier.clear();
        }
        if let Some(group) = self.setting(subject, "compatibilityGroup").and_then(|name| name.as_str())
            && let Some(value) = new.content.property(group)
        {
            earlier.retain(|version| version.content.property(group) == Some(value));
        }
        let count = if level.ends_with("_TRANSITIVE") { earlier.len() } else { 1 };
        let mut conflicts = earlier.into_iter().rev().take(count).map(|old| self.compare(level, &schema, old));
        messages.extend(conflicts.find(|messages| !messages.is_empty()).unwrap_or_default());
        if messages.len() > MAX_MESSAGES {
            let omitted = messages.split_off(MAX_MESSAGES).len();
            messages.push(format!("and {omitted} more"));
        }
        Ok(messages)
    }

    fn compare(self, level: &str, new: &Schema, version: &Version) -> Vec<String> {
        let old_name = format!("version {}", version.number);
        let old = match self.parser.parse_version(self.state, version) {
            Ok(schema) => schema,
            Err(reason) => {
                return vec![format!("{old_name} cannot be parsed ({reason}); delete it, or set the level NONE")];
            }
        };
        let new = (new, "the new schema");
        let old = (&*old, old_name.as_str());
        let backward = (!level.starts_with("FORWARD")).then_some((new, old));
        let forward = (!level.starts_with("BACKWARD")).then_some((old, new));
        let mut messages = Vec::new();
        for ((reader, reader_name), (writer, writer_name)) in backward.into_iter().chain(forward) {
            messages.extend(reader.incompatibilities(writer).into_iter().map(|found| {
                format!("{}: {} (the reader is {reader_name}, the writer is {writer_name})", found.kind, found.message)
            }));
        }
        messages
    }
}

/// Returns a message for each reserved name that a new schema uses, or no longer reserves.
fn reserved_field_conflicts(schema: &Schema, content: &Content, previous: Option<&Version>) -> Vec<String> {
    fn reserved(content: &Content) -> BTreeSet<&str> {
        let names = content.property(RESERVED_PROPERTY).unwrap_or_default().split(',');
        names.map(str::trim).filter(|name| !name.is_empty()).to_set()
    }
    let names = reserved(content);
    let mut messages = Vec::new();
    if let Some(Version { number, content, .. }) = previous {
        messages.extend(reserved(content).difference(&names).map(|name| {
            format!("RESERVED_FIELD_REMOVED: version {number} reserves {name}; keep it in {RESERVED_PROPERTY}")
        }));
    }
    if let DataType::Record(fields) = schema.data_type(&[0]) {
        messages.extend(fields.iter().map(|field| field.name.as_str()).filter(|name| names.contains(name)).map(
            |name| {
                format!("FIELD_CONFLICTS_WITH_RESERVED_FIELD: field {name} is listed in {RESERVED_PROPERTY}; rename it")
            },
        ));
    }
    messages
}
