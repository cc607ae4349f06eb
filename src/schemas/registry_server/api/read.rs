//! Returns schemas, versions and lists.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Api, version_number};
use crate::Response;
use crate::error::{Code, Error, Result};
use crate::record::Fields;
use crate::route::{SchemaName, View};
use crate::state::Version;
use crate::subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT, context_of, qualify};
use logbus_model::CollectRows as _;

impl<'a> Api<'a> {
    pub(super) fn cluster_id(self) -> Response {
        let clusters = json!({ "kafka-cluster": self.cluster_id, "schema-registry-cluster": "schema-registry" });
        Response::json(json!({ "scope": { "path": [], "clusters": clusters }, "id": "" }))
    }

    pub(super) fn list_contexts(self) -> Result<Response> {
        let declared = self.state.contexts.iter().map(String::as_str);
        let names: BTreeSet<&str> = declared.chain(self.state.contexts_in_use()).chain([DEFAULT_CONTEXT]).to_set();
        self.list(names)
    }

    pub(super) fn list_subjects(self) -> Result<Response> {
        let mut names: Vec<&str> = self.matching_versions().map(|version| &*version.subject).collect();
        names.dedup();
        if self.call.flag("deletedOnly") {
            names.retain(|name| self.state.live_versions(name).next().is_none());
        }
        self.list(names)
    }

    pub(super) fn list_schemas(self) -> Result<Response> {
        let mut versions: Vec<&Version> = self.matching_versions().collect();
        if self.call.flag("latestOnly") {
            versions = versions.chunk_by(|a, b| a.subject == b.subject).filter_map(<[_]>::last).copied().collect();
        }
        // One version at a time, because a tree of 100,000 schemas takes several times the memory of its text.
        let mut body = b"[".to_vec();
        for version in self.call.page(versions)? {
            body.extend(if body.len() > 1 { "," } else { "" }.bytes());
            body.extend(Value::from(self.describe(version)?).to_string().bytes());
        }
        body.push(b']');
        Ok(Response { status: 200, body })
    }

    pub(super) fn list_versions(self, subject: &str) -> Result<Response> {
        let with_deleted = self.call.flag("deleted") || self.call.flag("deletedOnly");
        let versions = self.existing_versions(subject, with_deleted)?;
        self.list(versions.into_iter().filter(self.deletion_filter()).map(|version| version.number))
    }

    pub(super) fn get_version(self, subject: &str, version: &str, view: View) -> Result<Response> {
        let with_deleted = self.call.flag("deleted");
        let number = version_number(version)?;
        let version =
            self.find_version(subject, number, with_deleted || (view == View::Referrers && number.is_some()))?;
        match view {
            View::Text => self.text(version),
            View::Referrers => {
                let referrers = self.state.referrers(version).filter(self.deletion_filter());
                self.list(referrers.map(|referrer| referrer.id).to_set())
            }
            _ => self.describe(version).map(Response::json),
        }
    }

    /// Returns the latest version whose metadata has all the properties in the parameters `key` and `value`.
    pub(super) fn latest_with_metadata(self, subject: &str) -> Result<Response> {
        let wanted: Vec<_> = self.call.parameters("key").zip(self.call.parameters("value")).collect();
        let has_all = |version: &&Version| wanted.iter().all(|(k, v)| version.content.property(k) == Some(v));
        let found = self.existing_versions(subject, self.call.flag("deleted"))?.into_iter().rfind(has_all);
        self.describe(found.ok_or_else(Error::no_schema)?).map(Response::json)
    }

    pub(super) fn get_schema(self, name: SchemaName, view: View) -> Result<Response> {
        let version = match name {
            SchemaName::Id(id) => self.find_id(id),
            SchemaName::Guid(guid) => self.state.with_guid(guid).next(),
        };
        let version = version.ok_or_else(|| match (name, view) {
            (SchemaName::Id(id), View::Whole | View::Text) => {
                Code::SchemaNotFound.error(format!("Schema {id} not found"))
            }
            _ => Error::no_schema(),
        })?;
        let context = context_of(&version.subject);
        let uses = || self.state.with_id(context, version.id).filter(self.deletion_filter());
        match view {
            View::Text => self.text(version),
            View::Subjects => self.list(uses().map(|version| &*version.subject).to_set()),
            View::Versions => self.list(uses().map(|v| json!({ "subject": *v.subject, "version": v.number }))),
            View::Ids => {
                let ids: BTreeSet<_> =
                    self.state.with_guid(version.guid).map(|v| (context_of(&v.subject), v.id)).to_set();
                self.list(ids.into_iter().map(|(context, id)| json!({ "context": context, "id": id })))
            }
            View::Whole | View::Referrers => {
                // Many subjects can share the schema, so the response names none.
                let mut fields = self.describe(version)?;
                fields.retain(|name, _| !matches!(name.as_str(), "subject" | "version" | "id" | "deleted"));
                if self.call.flag("fetchMaxId") {
                    fields.insert("maxId".into(), self.state.highest_id(context).into());
                }
                Ok(Response::json(fields))
            }
        }
    }

    /// Finds an id in the context of the parameter `subject`. Deserializers send an unqualified subject, so a subject
    /// of that name in another context counts too, unless the default context has both the subject and the id.
    fn find_id(self, id: i32) -> Option<&'a Version> {
        let subject = self.unalias(&qualify(self.call.context(), self.call.parameter("subject").unwrap_or_default()));
        let (context, name) = subject::split(&subject);
        let in_subject = |subject: &str| self.state.versions(subject).find(|version| version.id == id);
        let in_other_context = || {
            let may_search = context == DEFAULT_CONTEXT && !name.is_empty();
            self.state.contexts_in_use().filter(|_| may_search).find_map(|other| in_subject(&qualify(other, name)))
        };
        in_subject(&subject).or_else(in_other_context).or_else(|| self.state.with_id(context, id).next())
    }

    /// Returns the fields of a version for a response, with the text in the requested format.
    pub(super) fn describe(self, version: &Version) -> Result<Fields> {
        let mut fields = identify(&version.subject, version.number, version.id, version.guid);
        version.content.write(&mut fields);
        if let Some(text) = self.formatted(version)? {
            fields.insert("schema".into(), text.into());
        }
        if version.deleted {
            fields.insert("deleted".into(), true.into());
        }
        Ok(fields)
    }

    fn text(self, version: &Version) -> Result<Response> {
        let text = self.formatted(version)?.unwrap_or_else(|| version.content.text.clone());
        Ok(Response { status: 200, body: text.into_bytes() })
    }

    /// Returns the text in the format that the request names, if the schema's language has that format.
    fn formatted(self, version: &Version) -> Result<Option<String>> {
        let Some(format) = self.call.parameter("format").filter(|format| !format.is_empty()) else { return Ok(None) };
        let schema = self.parser.parse_version(self.state, version).map_err(|reason| {
            Error::invalid_schema(format!("schema {} cannot be converted to format '{format}': {reason}", version.id))
        })?;
        Ok(schema.formatted(&format.to_ascii_lowercase()))
    }

    /// Returns the versions that match the parameters `subjectPrefix`, `deleted` and `deletedOnly`.
    fn matching_versions(self) -> impl Iterator<Item = &'a Version> {
        let prefix = match (&self.call.context, self.call.parameter("subjectPrefix")) {
            (None, prefix) => prefix.unwrap_or(ANY_CONTEXT).to_owned(),
            (Some(context), prefix) => qualify(context, prefix.unwrap_or_default().trim_start_matches(ANY_CONTEXT)),
        };
        self.state.all().filter(self.deletion_filter()).filter(move |v| subject::has_prefix(&v.subject, &prefix))
    }

    fn deletion_filter(self) -> impl Fn(&&Version) -> bool {
        let with_deleted = self.call.flag("deleted");
        let deleted_only = self.call.flag("deletedOnly");
        move |version| if version.deleted { with_deleted || deleted_only } else { !deleted_only }
    }

    fn list<T: Into<Value>>(self, items: impl IntoIterator<Item = T>) -> Result<Response> {
        Ok(Response::json(self.call.page(items)?.collect::<Value>()))
    }
}

/// Returns the fields that identify a version in a response.
pub(super) fn identify(subject: &str, number: i32, id: i32, guid: crate::content::Guid) -> Fields {
    let values = [subject.into(), number.into(), id.into(), guid.to_string().into()];
    ["subject", "version", "id", "guid"].into_iter().map(String::from).zip(values).collect()
}
