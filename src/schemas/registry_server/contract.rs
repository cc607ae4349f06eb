//! Metadata and rule sets. The registry stores and returns them, and the clients run the rules.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use logbus_model::CollectRows as _;

/// The property in which clients keep a schema's version number.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";

/// The `metadata` of a schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<BTreeMap<String, BTreeSet<String>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub properties: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sensitive: Option<BTreeSet<String>>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// The `ruleSet` of a schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RuleSet {
    #[serde(skip_serializing_if = "Option::is_none")]
    migration_rules: Option<Vec<Rule>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    domain_rules: Option<Vec<Rule>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encoding_rules: Option<Vec<Rule>>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Rule {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<BTreeSet<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    params: Option<BTreeMap<String, String>>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

impl Metadata {
    /// Returns the value of a property.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.properties.as_ref()?.get(name).map(String::as_str)
    }

    /// Returns this metadata with the entries of `upper` added or replaced.
    pub(crate) fn merge(mut self, upper: Metadata) -> Metadata {
        extend(&mut self.tags, upper.tags);
        extend(&mut self.properties, upper.properties);
        extend(&mut self.sensitive, upper.sensitive);
        self.unknown.extend(upper.unknown);
        self
    }

    /// Adds the metadata to a GUID. `skipped` is a property to leave out.
    pub(crate) fn hash(&self, digest: &mut Md5, skipped: Option<&str>) {
        for (path, tags) in self.tags.iter().flatten() {
            digest.update(path);
            tags.iter().for_each(|tag| digest.update(tag));
        }
        for (name, value) in self.properties.iter().flatten().filter(|(name, _)| Some(name.as_str()) != skipped) {
            digest.update(name);
            digest.update(value);
        }
        self.sensitive.iter().flatten().for_each(|name| digest.update(name));
    }
}

impl RuleSet {
    /// Returns this rule set with the rules of `upper` appended. They replace rules of the same name.
    pub(crate) fn merge(mut self, upper: RuleSet) -> RuleSet {
        for (rules, added) in [
            (&mut self.migration_rules, upper.migration_rules),
            (&mut self.domain_rules, upper.domain_rules),
            (&mut self.encoding_rules, upper.encoding_rules),
        ] {
            let names: BTreeSet<&str> = added.iter().flatten().map(|rule| rule.name.as_str()).to_set();
            rules.iter_mut().for_each(|rules| rules.retain(|rule| !names.contains(rule.name.as_str())));
            extend(rules, added);
        }
        self.other.extend(upper.other);
        self
    }

    /// Adds the rule set to a GUID.
    pub(crate) fn hash(&self, digest: &mut Md5) {
        let text = |fields: &'_ Map<String, Value>, name: &str, default: &str, digest: &mut Md5| {
            digest.update(fields.get(name).and_then(Value::as_str).unwrap_or(default));
        };
        for rule in [&self.migration_rules, &self.domain_rules, &self.encoding_rules].into_iter().flatten().flatten() {
            digest.update(&rule.name);
            for (name, default) in [("doc", ""), ("kind", "TRANSFORM"), ("mode", "WRITEREAD"), ("type", "")] {
                text(&rule.other, name, default, digest);
            }
            rule.tags.iter().flatten().for_each(|tag| digest.update(tag));
            for (name, value) in rule.params.iter().flatten() {
                digest.update(name);
                digest.update(value);
            }
            for name in ["expr", "onSuccess", "onFailure"] {
                text(&rule.other, name, "", digest);
            }
            if rule.other.get("disabled") == Some(&Value::Bool(true)) {
                digest.update([1]);
            }
        }
        text(&self.other, "enableAt", "", digest);
    }
}

fn extend<C: Default + IntoIterator + Extend<C::Item>>(lower: &mut Option<C>, upper: Option<C>) {
    if let Some(upper) = upper {
        lower.get_or_insert_default().extend(upper);
    }
}
