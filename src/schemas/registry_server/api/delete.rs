//! Deletes versions, subjects and contexts. A soft delete hides a version; a hard delete also removes its id.

use serde_json::json;

use super::{Api, Decision, version_number};
use crate::Response;
use crate::error::{Code, Result};
use crate::record::{Change, Key};
use crate::state::Version;

impl Api<'_> {
    pub(super) fn delete_version(self, subject: &str, version: &str) -> Result<Decision> {
        let permanent = self.call.flag("permanent");
        let number = version_number(version)?;
        let version = self.find_version(subject, number, permanent || number.is_some())?;
        let name = format!("Version {} of subject '{subject}'", version.number);
        match (permanent, version.deleted) {
            (true, false) => return Err(Code::VersionNotSoftDeleted.error(not_soft_deleted(&name))),
            (false, true) => return Err(Code::VersionSoftDeleted.error(soft_deleted(&name))),
            _ => self.require_writable(subject)?,
        }
        self.require_unreferenced(version, |referrer| permanent || !referrer.deleted)?;
        let changes = if permanent {
            let is_last = self.state.versions(subject).nth(1).is_none();
            [Change::tombstone(version.key())]
                .into_iter()
                .chain(self.forget_settings(subject).filter(|_| is_last))
                .collect()
        } else {
            vec![Change::schema(subject, version.number, version.id, &version.content, true, &version.unknown)]
        };
        Ok(Decision::write(changes, version.number))
    }

    pub(super) fn delete_subject(self, subject: &str) -> Result<Decision> {
        let permanent = self.call.flag("permanent");
        let all = self.existing_versions(subject, true)?;
        let live: Vec<&Version> = self.state.live_versions(subject).collect();
        let name = format!("Subject '{subject}'");
        match (permanent, live.is_empty()) {
            (true, false) => return Err(Code::SubjectNotSoftDeleted.error(not_soft_deleted(&name))),
            (false, true) => return Err(Code::SubjectSoftDeleted.error(soft_deleted(&name))),
            _ => self.require_writable(subject)?,
        }
        let versions = if permanent { &all } else { &live };
        for version in versions {
            self.require_unreferenced(version, |other| *other.subject != *subject && (permanent || !other.deleted))?;
        }
        let changes = if permanent {
            all.iter().rev().map(|v| Change::tombstone(v.key())).chain(self.forget_settings(subject)).collect()
        } else {
            // Compaction keeps only the last of these records, so it must cover the versions that earlier ones deleted.
            let value = json!({ "subject": subject, "version": all.last().map(|version| version.number) });
            vec![Change { key: Key::DeleteSubject(subject.to_owned()), value: Some(value) }]
        };
        Ok(Decision::write(changes, versions.iter().map(|version| version.number).collect::<Vec<_>>()))
    }

    pub(super) fn delete_context(self) -> Result<Decision> {
        let context = self.call.context();
        if self.state.contexts_in_use().any(|used| used == context) {
            let message = format!("Context '{context}' is not empty; delete its subjects permanently first");
            return Err(Code::ContextNotEmpty.error(message));
        }
        let changes = self.state.contexts.get(context).map(|name| Change::tombstone(Key::Context(name.clone())));
        Ok(Decision { response: Response { status: 204, body: Vec::new() }, changes: changes.into_iter().collect() })
    }

    /// Returns an error if a version that `counts` refers to `version`.
    pub(super) fn require_unreferenced(self, version: &Version, counts: impl Fn(&&Version) -> bool) -> Result<()> {
        let Some(referrer) = self.state.referrers(version).find(counts) else { return Ok(()) };
        let how = if referrer.deleted { " permanently" } else { "" };
        Err(Code::ReferenceExists.error(format!(
            "Version {} of subject '{}' is referenced by version {} of subject '{}'; delete that version{how} first",
            version.number, version.subject, referrer.number, referrer.subject
        )))
    }

    fn forget_settings(self, subject: &str) -> impl Iterator<Item = Change> {
        let mode = self.state.modes.contains_key(subject).then(|| Key::Mode(subject.to_owned()));
        let config = self.state.configs.contains_key(subject).then(|| Key::Config(subject.to_owned()));
        mode.into_iter().chain(config).map(Change::tombstone)
    }
}

fn soft_deleted(name: &str) -> String {
    format!("{name} is already soft-deleted; add permanent=true to delete it permanently")
}

fn not_soft_deleted(name: &str) -> String {
    format!("{name} must be soft-deleted before it can be deleted permanently; delete it without permanent=true first")
}
