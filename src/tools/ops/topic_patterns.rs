//! Selects and renames topics with glob patterns. A topic name cannot contain `*` or `?`, so a pattern is never
//! mistaken for a name.

use std::collections::HashMap;

use crate::{OpsError, Result};
use logbus_client::{Cluster, DECLARATIONS_TOPIC, Metadata, PROGRESS_TOPIC, Topic, glob_matches};
use logbus_model::TopicName;

/// The topic in which a Schema Registry stores its schemas.
pub const SCHEMAS_TOPIC: &str = "_schemas";
/// The topic in which a cluster records its remote segments.
pub const REMOTE_LOG_METADATA_TOPIC: &str = "__remote_log_metadata";
/// The topic in which `logbus failover` keeps its fences.
pub const FENCE_TOPIC: &str = "__logbus_failover";
/// Topics that hold the state of one cluster, and that clients can write to.
const SERVICE_TOPICS: [&str; 5] =
    [SCHEMAS_TOPIC, REMOTE_LOG_METADATA_TOPIC, FENCE_TOPIC, DECLARATIONS_TOPIC, PROGRESS_TOPIC];

/// Returns whether `text` is a pattern and not a plain name.
pub fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?'])
}

/// A set of topics, given by names and patterns.
#[derive(Clone, Debug, Default)]
pub struct TopicSelection {
    /// The topics to include. If empty, all topics are included.
    pub include: Vec<String>,
    /// The topics to leave out.
    pub exclude: Vec<String>,
}

impl TopicSelection {
    /// Returns whether no topic is left out.
    pub fn is_everything(&self) -> bool {
        self.exclude.is_empty() && (self.include.is_empty() || self.include.iter().any(|glob| glob == "*"))
    }

    /// Returns the selected names. `place` is where they come from, such as `the cluster`.
    ///
    /// # Errors
    /// Fails if an included name or pattern matches nothing, because it is probably misspelled.
    pub fn select(&self, names: &[&str], place: &str, hint: &str) -> Result<Vec<String>> {
        if let Some(unused) = self.include.iter().find(|glob| !names.iter().any(|name| glob_matches(glob, name))) {
            return Err(OpsError::blocked(format!("no topic in {place} matches {unused}"), hint));
        }
        let matches = |globs: &[String], name: &str| globs.iter().any(|glob| glob_matches(glob, name));
        let is_selected =
            |name: &str| (self.include.is_empty() || matches(&self.include, name)) && !matches(&self.exclude, name);
        Ok(names.iter().filter(|name| is_selected(name)).map(|&name| name.to_owned()).collect())
    }

    /// Fails if the selection names a topic that ACLs hide, which would otherwise look as if it did not exist.
    pub async fn check_not_hidden(&self, cluster: &Cluster, metadata: &Metadata) -> Result<()> {
        let unlisted = self.include.iter().filter(|name| !is_pattern(name) && !metadata.topics.contains_key(*name));
        Ok(cluster.check_not_hidden(&unlisted.cloned().collect::<Vec<_>>()).await?)
    }

    /// Returns the selected topics of a cluster. Internal topics are never selected, and the topics of cluster
    /// services only by their exact name.
    ///
    /// # Errors
    /// See [`TopicSelection::select`].
    pub fn select_in_cluster(&self, metadata: &Metadata) -> Result<Vec<String>> {
        let is_selectable = |topic: &&Topic| match SERVICE_TOPICS.contains(&topic.name.as_str()) {
            true => self.include.contains(&topic.name),
            false => !topic.internal,
        };
        let names = metadata.topics.values().filter(is_selectable).map(|topic| topic.name.as_str());
        let hint = "`logbus topics list` shows the topics; internal topics cannot be selected";
        self.select(&names.collect::<Vec<_>>(), "the cluster", hint)
    }
}

/// A rule that gives topics new names, such as `orders` to `orders-old`, or `prod.*` to `staging.*`.
#[derive(Clone, Debug)]
pub struct Rename {
    from: String,
    to: String,
}

impl Rename {
    /// Creates a rule. A `*` in `to` is replaced by the text that the `*` in `from` matches.
    ///
    /// # Errors
    /// Returns a message if the wildcards of the two sides do not correspond.
    pub fn new(from: &str, to: &str) -> Result<Rename, String> {
        let has_one_star = |text: &str| text.matches('*').count() == 1 && !text.contains('?');
        let is_valid = from == to || (has_one_star(from) && has_one_star(to)) || !(is_pattern(from) || is_pattern(to));
        if !is_valid {
            return Err(format!(
                "cannot derive topic names from {from} and {to}: use the same pattern twice, or one * in each, as in \
                 'prod.*' and 'staging.*'"
            ));
        }
        Ok(Rename { from: from.to_owned(), to: to.to_owned() })
    }

    /// Returns the new name of a topic, or `None` if the rule does not apply to it.
    pub fn apply(&self, name: &str) -> Option<String> {
        if self.from == self.to {
            return glob_matches(&self.from, name).then(|| name.to_owned());
        }
        match self.from.split_once('*') {
            Some((prefix, suffix)) => Some(self.to.replace('*', name.strip_prefix(prefix)?.strip_suffix(suffix)?)),
            None => (name == self.from).then(|| self.to.clone()),
        }
    }
}

/// Pairs each topic with its new name. The first rule that applies wins, and a topic without one keeps its name.
///
/// # Errors
/// Fails if a rule applies to no topic, or if a new name is invalid or used twice.
pub fn rename_all(names: Vec<String>, rules: &[Rename]) -> Result<Vec<(String, String)>> {
    if let Some(unused) = rules.iter().find(|rule| names.iter().all(|name| rule.apply(name).is_none())) {
        return Err(OpsError::Invalid(format!("cannot rename {}: it matches no selected topic", unused.from)));
    }
    let mut sources = HashMap::new();
    let mut pairs = Vec::with_capacity(names.len());
    for name in names {
        let new = rules.iter().find_map(|rule| rule.apply(&name)).unwrap_or_else(|| name.clone());
        TopicName::new(&new).map_err(|e| OpsError::Invalid(format!("cannot rename {name} to `{new}`: {e}")))?;
        if let Some(other) = sources.insert(new.clone(), name.clone()) {
            return Err(OpsError::Invalid(format!("topics {other} and {name} would both be named {new}")));
        }
        pairs.push((name, new));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(words: &[&str]) -> Vec<String> {
        words.iter().map(|&word| word.to_owned()).collect()
    }

    #[test]
    fn exclusions_win_and_an_unused_pattern_is_an_error() {
        let names = ["clicks", "orders", "orders.DLT"];
        let selection = TopicSelection { include: strings(&["orders*"]), exclude: strings(&["*.DLT"]) };
        assert_eq!(selection.select(&names, "it", "").unwrap(), ["orders"]);
        let misspelled = TopicSelection { include: strings(&["clicks", "odrers*"]), exclude: Vec::new() };
        assert_eq!(misspelled.select(&names, "it", "").unwrap_err().to_string(), "no topic in it matches odrers*");
    }

    #[test]
    fn a_star_carries_the_matched_text_to_the_new_name() {
        let renamed = |from, to, name| Rename::new(from, to).unwrap().apply(name);
        assert_eq!(renamed("prod.*", "staging.*", "prod.orders").as_deref(), Some("staging.orders"));
        assert_eq!(renamed("*", "*-old", "orders").as_deref(), Some("orders-old"));
        assert_eq!(renamed("o?d*s*", "o?d*s*", "orders").as_deref(), Some("orders"));
        assert_eq!(renamed("a*a", "b*", "a"), None);
        assert!(Rename::new("orders*", "all").is_err() && Rename::new("orders", "*").is_err());
    }

    #[test]
    fn two_topics_cannot_get_the_same_name() {
        let error = rename_all(strings(&["a", "b"]), &[Rename::new("a", "b").unwrap()]).unwrap_err();
        assert_eq!(error.to_string(), "topics a and b would both be named b");
    }
}
