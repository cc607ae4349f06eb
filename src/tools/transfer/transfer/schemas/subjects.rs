//! Transfers whole subjects, and keeps them up to date.

use std::collections::{BTreeMap, BTreeSet};

use super::{SchemaTransfer, State, context_id, register, without_context};
use crate::transfer::TransferError;
use logbus_client::shortfall::{Partial, Shortfall};
use logbus_model::plural;
use logbus_ops::OpsError;
use logbus_registry::backup::{Backup, Import, context_prefix, export};
use logbus_registry::{RegistryError, Setting};

/// Maximum number of conflicts that an error lists.
const MAX_LISTED: usize = 20;

type Result<T, E = TransferError> = std::result::Result<T, E>;
/// The subjects that could not be transferred, each with its error.
type Failures = BTreeMap<String, TransferError>;

/// Returns whether a subject follows `TopicNameStrategy` or `TopicRecordNameStrategy` for a topic.
pub(crate) fn is_subject_of(subject: &str, topic: &str) -> bool {
    let rest = without_context(subject).strip_prefix(topic).and_then(|rest| rest.strip_prefix('-'));
    rest.is_some_and(|rest| matches!(rest, "key" | "value") || (rest.contains('.') && !rest.contains('-')))
}

/// Returns the error if it is about one subject, and fails with it if it is about a registry.
fn subject_failure(result: Result<()>) -> Result<Option<TransferError>> {
    match result {
        Ok(()) => Ok(None),
        Err(
            error @ (TransferError::Ops(OpsError::Blocked { .. })
            | TransferError::Registry(
                RegistryError::Invalid(_) | RegistryError::Refused { status: 404 | 409 | 422, .. },
            )),
        ) => Ok(Some(error)),
        Err(error) => Err(error),
    }
}

impl SchemaTransfer {
    /// Transfers the subjects that are named after these topics, or all subjects. A conflict prevents all of them.
    ///
    /// # Errors
    /// Fails on a conflict, or if a registry does.
    pub async fn transfer_subjects(&self, topics: Option<&[String]>) -> Result<()> {
        let subjects = self.subjects_of(topics).await?.best_effort();
        self.transfer(&mut *self.state.lock().await, subjects, None).await
    }

    /// Transfers what has changed in the subjects of these topics, or in all. Returns the subjects that have failed, and
    /// under an empty name the reason why others may be missing.
    ///
    /// # Errors
    /// Fails if a registry does.
    pub async fn sync_subjects(&self, topics: Option<&[String]>) -> Result<Failures> {
        let (subjects, shortfalls) = self.subjects_of(topics).await?.into_parts();
        let mut failures = self.sync_listed(subjects, topics.is_none()).await?;
        let unlisted = |each: Shortfall| (String::new(), TransferError::from(OpsError::blocked(each.fact, each.hint)));
        failures.extend(shortfalls.into_iter().map(unlisted));
        Ok(failures)
    }

    async fn sync_listed(&self, subjects: Vec<String>, is_whole_registry: bool) -> Result<Failures> {
        // The records of other topics need the state meanwhile.
        let exported = match export(&self.source, subjects.clone()).await {
            Ok(exported) => exported,
            Err(error) => {
                subject_failure(Err(error.into()))?;
                return self.transfer_each(&mut *self.state.lock().await, subjects, None).await;
            }
        };
        let levels = self.levels(&exported, is_whole_registry).await?;
        let state = &mut *self.state.lock().await;
        let changed = exported
            .subjects
            .iter()
            .filter(|(name, subject)| state.transferred.get(*name) != serde_json::to_string(subject).ok().as_ref());
        let changed = Vec::from_iter(changed.map(|(name, _)| name.clone()));
        let is_all_new = !changed.is_empty() && changed.len() == exported.subjects.len();
        let failures = match is_all_new && subject_failure(self.import(state, &exported, None).await)?.is_none() {
            true => Failures::new(),
            false => self.transfer_each(state, changed, None).await?,
        };
        self.follow_levels(state, levels).await?;
        Ok(failures)
    }

    /// Returns the subjects whose latest version in the destination is not a live one in the source, with that version.
    ///
    /// # Errors
    /// Fails if a registry does.
    pub async fn extra_latest_versions(&self, topics: Option<&[String]>) -> Result<Vec<(String, i32)>> {
        let mut found = Vec::new();
        // Rewritten schemas have other version numbers.
        if self.rewrites_ids() {
            return Ok(found);
        }
        for subject in self.subjects_of(topics).await?.best_effort() {
            let live = self.source.version_numbers(&subject, false).await?;
            let latest = self.destination.version_numbers(&subject, false).await?.into_iter().max();
            found.extend(latest.filter(|latest| !live.contains(latest)).map(|latest| (subject, latest)));
        }
        Ok(found)
    }

    async fn subjects_of(&self, topics: Option<&[String]>) -> Result<Partial<Vec<String>>> {
        let (mut subjects, shortfalls) = self.source.list_subjects(true).await?.into_parts();
        if let Some(topics) = topics {
            if !shortfalls.is_empty() {
                self.source.add_subjects_of(topics, &mut subjects).await?;
            }
            let needed = &self.state.lock().await.needed;
            subjects.retain(|name| needed.contains(name) || topics.iter().any(|topic| is_subject_of(name, topic)));
        }
        Ok(Partial::new(subjects, shortfalls))
    }

    /// Transfers subjects one by one. `needed` is an ID that records use, even if its version is deleted.
    pub(super) async fn transfer_each(
        &self,
        state: &mut State,
        subjects: Vec<String>,
        needed: Option<i32>,
    ) -> Result<Failures> {
        let mut failures = Failures::new();
        for subject in subjects {
            let failure = subject_failure(self.transfer(state, vec![subject.clone()], needed).await)?;
            failures.extend(failure.map(|error| (subject, error)));
        }
        Ok(failures)
    }

    async fn transfer(&self, state: &mut State, subjects: Vec<String>, needed: Option<i32>) -> Result<()> {
        if subjects.is_empty() {
            return Ok(());
        }
        self.import(state, &export(&self.source, subjects).await?, needed).await
    }

    async fn import(&self, state: &mut State, exported: &Backup, needed: Option<i32>) -> Result<()> {
        if self.rewrites_ids() {
            register::register(self, state, exported, needed).await?;
        } else {
            let import = match self.only_adds() {
                true => Import::plan_additions(&self.destination, exported, &|_| true).await?,
                false => Import::plan(&self.destination, exported).await?,
            };
            if !import.conflicts.is_empty() {
                return Err(conflict(import, self.only_adds()));
            }
            if !self.is_dry_run {
                import.run(&self.destination).await?;
            }
            state.missing.extend(import.missing_versions().map(|(subject, version)| (subject.to_owned(), version)));
            for (name, subject) in &exported.subjects {
                state.new_ids.extend(subject.versions.iter().map(|each| (context_id(name, each.id()), each.id())));
            }
        }
        for (name, subject) in &exported.subjects {
            state.transferred.insert(name.clone(), serde_json::to_string(subject).unwrap_or_default());
        }
        Ok(())
    }

    /// Returns the source's compatibility levels for these subjects and their contexts.
    async fn levels(&self, exported: &Backup, with_global: bool) -> Result<Vec<(Option<String>, Option<String>)>> {
        let mut levels = Vec::from_iter(with_global.then(|| (None, exported.compatibility.clone())));
        for context in BTreeSet::from_iter(exported.subjects.keys().filter_map(|name| context_prefix(name))) {
            levels.push((Some(context.to_owned()), self.source.setting(Setting::Compatibility, Some(context)).await?));
        }
        let of_subjects = exported.subjects.iter();
        levels.extend(of_subjects.map(|(name, each)| (Some(name.clone()), each.compatibility().map(str::to_owned))));
        Ok(levels)
    }

    /// Applies the levels that have changed in the source. An import sets the first ones, except those of contexts.
    async fn follow_levels(&self, state: &mut State, levels: Vec<(Option<String>, Option<String>)>) -> Result<()> {
        for (name, level) in levels {
            let is_context = name.as_deref().is_some_and(|name| without_context(name).is_empty());
            let has_changed = state.levels.get(&name).map_or(is_context && level.is_some(), |before| *before != level);
            match (name.as_deref(), &level) {
                _ if !has_changed || self.is_dry_run || self.only_adds() => {}
                (name, Some(level)) => self.destination.set(Setting::Compatibility, name, level, false).await?,
                (Some(name), None) => self.destination.unset(Setting::Compatibility, name).await?,
                (None, None) => {}
            }
            state.levels.insert(name, level);
        }
        Ok(())
    }
}

fn conflict(import: Import<'_>, is_destination_in_use: bool) -> TransferError {
    let subjects = Vec::from_iter(import.conflicting_subjects.into_iter().take(MAX_LISTED));
    let subjects = if subjects.is_empty() { "those schemas".to_owned() } else { subjects.join(", ") };
    let conflicts = plural(import.conflicts.len(), "conflict");
    let hint = if is_destination_in_use {
        format!("the destination is in use after a failover, so keep {subjects} there, and add --rewrite-schema-ids")
    } else {
        format!(
            "if no record in the destination needs {subjects}, delete that there permanently; otherwise add \
             --rewrite-schema-ids"
        )
    };
    TransferError::Ops(OpsError::Blocked {
        message: format!("the destination's Schema Registry has {conflicts} with the source's"),
        details: import.conflicts.into_iter().take(MAX_LISTED).collect(),
        hint,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_owns_its_key_value_and_record_subjects_but_not_those_of_longer_names() {
        let subjects =
            ["a-key", ":.eu:a-value", "a-com.shop.Order", "a-b-value", "a.b-value", "a-b.c-value", "com.shop.Order"];
        assert_eq!(subjects.map(|subject| is_subject_of(subject, "a")), [true, true, true, false, false, false, false]);
    }
}
