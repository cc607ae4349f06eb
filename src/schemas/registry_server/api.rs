//! The REST API as a pure function from a request and a state to a response and the records to append.

mod compatibility;
mod delete;
mod read;
mod register;
mod settings;

use serde_json::Value;

use crate::Response;
use crate::error::{Code, Error, Result};
use crate::parser::Parser;
use crate::record::Change;
use crate::route::{Call, Route};
use crate::state::{State, Version};
use crate::subject::{context_of, qualify};

/// The outcome of a request. If there are changes, the response is valid only once they are stored.
#[derive(Debug)]
pub(crate) struct Decision {
    pub response: Response,
    pub changes: Vec<Change>,
}

impl Decision {
    fn write(changes: Vec<Change>, body: impl Into<Value>) -> Decision {
        Decision { response: Response::json(body), changes }
    }
}

impl From<Response> for Decision {
    fn from(response: Response) -> Decision {
        Decision { response, changes: Vec::new() }
    }
}

/// One request against one state.
#[derive(Clone, Copy)]
pub(crate) struct Api<'a> {
    pub state: &'a State,
    pub parser: &'a Parser,
    pub call: &'a Call,
    pub cluster_id: &'a str,
}

impl<'a> Api<'a> {
    /// Decides the request.
    pub fn decide(self) -> Decision {
        self.dispatch().unwrap_or_else(|error| Response::from(error).into())
    }

    fn dispatch(self) -> Result<Decision> {
        let response = match &self.call.route {
            Route::Register(subject) => return self.register(&self.unalias(subject)),
            Route::DeleteSubject(subject) => return self.delete_subject(&self.unalias(subject)),
            Route::DeleteVersion(subject, version) => return self.delete_version(&self.unalias(subject), version),
            Route::DeleteContext => return self.delete_context(),
            Route::SetConfig(scope) => return self.set_config(scope),
            Route::DeleteConfig(scope) => return self.delete_config(scope),
            Route::SetMode(scope) => return self.set_mode(scope),
            Route::DeleteMode(scope) => return self.delete_mode(scope),
            Route::ClusterId => Ok(self.cluster_id()),
            Route::Types => Ok(Response::json(["JSON", "PROTOBUF", "AVRO"])),
            Route::Contexts => self.list_contexts(),
            Route::Subjects => self.list_subjects(),
            Route::Schemas => self.list_schemas(),
            Route::Schema(name, view) => self.get_schema(*name, *view),
            Route::Versions(subject) => self.list_versions(&self.unalias(subject)),
            Route::Version(subject, version, view) => self.get_version(&self.unalias(subject), version, *view),
            Route::LatestWithMetadata(subject) => self.latest_with_metadata(&self.unalias(subject)),
            Route::Lookup(subject) => self.lookup(&self.unalias(subject)),
            Route::Check(subject, version) => self.check(&self.unalias(subject), version.as_deref()),
            Route::GetConfig(scope) => self.get_config(scope),
            Route::GetMode(scope) => self.get_mode(scope),
        };
        response.map(Decision::from)
    }

    /// Returns the subject that a subject is an alias for, or the subject itself. Aliases do not chain.
    fn unalias(self, subject: &str) -> String {
        let alias = self.state.configs.get(subject).and_then(|config| config.get("alias")?.as_str());
        qualify(context_of(subject), alias.filter(|alias| !alias.is_empty()).unwrap_or(subject))
    }

    /// Returns the versions of a subject in order, or an error if it has none.
    fn existing_versions(self, subject: &str, with_deleted: bool) -> Result<Vec<&'a Version>> {
        let versions: Vec<_> = self.state.versions(subject).filter(|v| with_deleted || !v.deleted).collect();
        if versions.is_empty() { Err(Error::no_subject(subject)) } else { Ok(versions) }
    }

    /// Returns a version by its number, or the latest for `None`.
    fn find_version(self, subject: &str, number: Option<i32>, with_deleted: bool) -> Result<&'a Version> {
        let is_visible = |version: &&Version| with_deleted || !version.deleted;
        let latest = self.state.versions(subject).rfind(is_visible).ok_or_else(|| Error::no_subject(subject))?;
        let Some(number) = number else { return Ok(latest) };
        self.state.version(subject, number).filter(is_visible).ok_or_else(|| Error::no_version(number))
    }
}

/// Parses the version in a path. `None` is the latest.
fn version_number(text: &str) -> Result<Option<i32>> {
    match text.trim().parse() {
        Ok(number @ 1..) => Ok(Some(number)),
        Ok(-1) => Ok(None),
        _ if text.trim().eq_ignore_ascii_case("latest") => Ok(None),
        _ => Err(Code::InvalidVersion
            .error(format!("The version '{text}' is invalid; use a number from 1 to {}, or 'latest'", i32::MAX))),
    }
}
