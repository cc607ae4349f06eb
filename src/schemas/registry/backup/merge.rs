//! Keeps the schemas of an earlier export in a later one, because a backup keeps the records that use them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Backup, Subject, Version};
use crate::types::Definition;
use logbus_model::{CollectRows as _, SortRows as _};

/// Returns whether two texts are one schema, although a new release of the registry may print it with other spacing.
fn is_same_text(one: &Definition, other: &Definition) -> bool {
    let json = |definition: &Definition| serde_json::from_str::<serde_json::Value>(&definition.schema).ok();
    let words = |definition: &Definition| definition.schema.split_whitespace().collect::<String>();
    words(one) == words(other) || json(one).is_some_and(|one| Some(one) == json(other))
}

fn context(subject: &str) -> &str {
    super::context_prefix(subject).unwrap_or_default()
}

impl Backup {
    /// Adds the versions of `earlier` that the registry no longer has. A subject that is gone stays as it was, and a
    /// single version becomes a soft-deleted one. If the subject was created again and reuses version numbers, the
    /// earlier one gets the suffix `-replaced-ID`.
    ///
    /// # Errors
    /// Returns an ID that now belongs to another schema.
    pub fn keep_earlier(&mut self, earlier: &Backup) -> Result<(), i32> {
        let mut current: BTreeMap<(&str, i32), &Definition> = BTreeMap::new();
        for (name, subject) in &self.subjects {
            current.extend(subject.versions.iter().map(|each| ((context(name), each.id), &each.definition)));
        }
        let mut renames = BTreeMap::new();
        for (name, subject) in &earlier.subjects {
            let now = self.subjects.get(name).map(|now| now.versions.as_slice()).unwrap_or_default();
            for old in &subject.versions {
                if current.get(&(context(name), old.id)).is_some_and(|now| !is_same_text(now, &old.definition)) {
                    return Err(old.id);
                }
                if now.iter().any(|new| new.version == old.version && new.id != old.id) {
                    renames.entry(name.clone()).or_insert_with(|| format!("{name}-replaced-{}", old.id));
                }
            }
        }
        for (name, subject) in &earlier.subjects {
            let kept = self.subjects.entry(renames.get(name).unwrap_or(name).clone());
            let kept = kept.or_insert_with(|| Subject { versions: Vec::new(), ..subject.clone() });
            let numbers: BTreeSet<i32> = kept.versions.iter().map(|each| each.version).to_set();
            for old in subject.versions.iter().filter(|old| !numbers.contains(&old.version)) {
                let mut old = Version { deleted: old.deleted || !numbers.is_empty(), ..old.clone() };
                for reference in &mut old.definition.references {
                    reference.subject = renames.get(&reference.subject).unwrap_or(&reference.subject).clone();
                }
                kept.versions.push(old);
            }
            kept.versions.sort_rows_by_key(|each| each.version);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an export from subjects with their versions and IDs. Each ID has a schema of its own.
    fn export(subjects: &[(&str, &[(i32, i32)])]) -> Backup {
        let version = |&(version, id): &(i32, i32)| {
            let definition = Definition { schema: format!("schema {id}"), ..Definition::default() };
            Version { version, id, deleted: false, definition }
        };
        let subject = |(name, versions): &(&str, &[(i32, i32)])| {
            (
                (*name).to_owned(),
                Subject { compatibility: None, mode: None, versions: versions.iter().map(version).collect() },
            )
        };
        Backup { format: 1, compatibility: None, subjects: subjects.iter().map(subject).collect() }
    }

    fn listing(backup: &Backup) -> Vec<String> {
        let versions =
            backup.subjects.iter().flat_map(|(name, subject)| subject.versions.iter().map(move |v| (name, v)));
        versions
            .map(|(name, v)| format!("{name} {} {}{}", v.version, v.id, if v.deleted { " deleted" } else { "" }))
            .collect()
    }

    #[test]
    fn every_earlier_id_survives_any_number_of_runs() {
        let now = export(&[("pruned", &[(2, 3)]), ("recreated", &[(1, 9)])]);
        let mut saved = export(&[("gone", &[(1, 1)]), ("pruned", &[(1, 2), (2, 3)]), ("recreated", &[(1, 4)])]);
        for _ in 0..2 {
            let mut next = now.clone();
            next.keep_earlier(&saved).unwrap();
            assert_eq!(
                listing(&next),
                ["gone 1 1", "pruned 1 2 deleted", "pruned 2 3", "recreated 1 9", "recreated-replaced-4 1 4"]
            );
            saved = next;
        }
    }

    #[test]
    fn an_id_that_means_another_schema_now_is_refused() {
        let mut now = export(&[("a", &[(1, 1)])]);
        now.subjects.get_mut("a").unwrap().versions[0].definition.schema = "other".into();
        assert_eq!(now.keep_earlier(&export(&[("b", &[(1, 1)])])), Err(1));
    }
}
