//! Assigns formats to topics by pattern.

use std::str::FromStr;

use logbus_client::{Properties, glob_matches};

use super::Format;
use crate::Part;

/// The configs with the formats of keys and of values.
pub const FORMAT_CONFIGS: [&str; 2] = ["logbus.key.formats", "logbus.value.formats"];

/// Formats by topic, written as `counts-*=long,visits=time-windowed:text`. The first match wins, and a format without a
/// pattern matches every topic.
#[derive(Clone, Debug, Default)]
pub struct FormatRules(Vec<(String, Format)>);

impl FormatRules {
    /// Reads the config for keys or for values.
    pub fn from_properties(properties: &Properties, part: Part) -> Result<FormatRules, String> {
        let config = FORMAT_CONFIGS[part as usize];
        properties.get(config).unwrap_or_default().parse().map_err(|cause| format!("invalid {config}: {cause}"))
    }

    /// Reads the configs for keys and for values.
    pub fn both_from_properties(properties: &Properties) -> Result<[FormatRules; 2], String> {
        Ok([
            FormatRules::from_properties(properties, Part::Key)?,
            FormatRules::from_properties(properties, Part::Value)?,
        ])
    }

    /// Returns these rules, followed by `others`.
    #[must_use]
    pub fn before(&self, others: &FormatRules) -> FormatRules {
        FormatRules([&self.0[..], &others.0].concat())
    }

    /// Returns whether there are no rules.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the format of a topic, which is `auto` if no rule matches.
    pub fn of(&self, topic: &str) -> Format {
        self.0.iter().find(|(pattern, _)| glob_matches(pattern, topic)).map(|rule| rule.1).unwrap_or_default()
    }
}

impl FromStr for FormatRules {
    type Err = String;

    fn from_str(list: &str) -> Result<FormatRules, String> {
        let parse = |rule: &str| {
            let (pattern, format) = rule.split_once('=').unwrap_or(("*", rule));
            let pattern = pattern.trim();
            if pattern.is_empty() || !pattern.chars().all(|c| c.is_ascii_alphanumeric() || "._-*?".contains(c)) {
                return Err(format!("`{pattern}` is not a topic name or a pattern such as orders-*"));
            }
            Ok((pattern.to_owned(), format.trim().parse()?))
        };
        list.split(',').filter(|rule| !rule.trim().is_empty()).map(parse).collect::<Result<_, _>>().map(FormatRules)
    }
}
