//! Masks the secrets in connector configs, and in the traces and messages that quote them.

mod find;

use std::collections::BTreeSet;
use std::ops::Range;

use logbus_model::CollectRows;
use logbus_model::SortRows as _;

use self::find::{REFERENCE, inline_secrets, is_secret_name};
use crate::config::{Config, NAME_KEY};
use crate::error::{ConnectError, Result};
use crate::plugins::InvalidKey;

/// The text that replaces a secret.
pub const MASK: &str = "(hidden)";
/// The text that replaces a new secret in a command. Unlike [`MASK`], it never stands for the stored secret.
const PLACEHOLDER: &str = "(enter the secret)";
/// A shorter secret is masked in traces only as a whole word, because it is likely to occur inside other words.
const MIN_SUBSTRING_BYTES: usize = 4;

/// Rewrites a masked value for a suggested command, which then fails until the user fills in the secret.
pub fn as_placeholder(masked: &str) -> String {
    masked.replace(MASK, PLACEHOLDER)
}

/// Replaces the ranges, which may overlap, with the mask.
fn replace(text: &str, mut ranges: Vec<Range<usize>>) -> String {
    ranges.sort_rows_by_key(|range| range.start);
    let mut masked = String::new();
    let mut copied = 0;
    for range in ranges {
        if range.start >= copied {
            masked.push_str(&text[copied..range.start]);
            masked.push_str(MASK);
        }
        copied = copied.max(range.end);
    }
    masked + &text[copied..]
}

/// Masks the credentials inside URLs, JDBC strings, JAAS lines and JSON.
pub fn mask_inline(text: &str) -> String {
    replace(text, inline_secrets(text))
}

/// Masks a config without the help of a worker, so only by the names of its keys and the form of its values.
pub fn mask_config(config: &Config) -> Config {
    Secrets::default().mask_config(config)
}

/// The secrets of one connector.
#[derive(Default)]
pub(crate) struct Secrets {
    /// The keys that a plugin declares with the type PASSWORD, and those of a plugin whose keys are unknown.
    password_keys: BTreeSet<String>,
    values: BTreeSet<String>,
}

impl Secrets {
    /// Finds the secrets in the given versions of a config.
    pub fn new(configs: &[&Config], password_keys: BTreeSet<String>) -> Secrets {
        let mut secrets = Secrets { password_keys, values: BTreeSet::new() };
        configs.iter().for_each(|config| secrets.add_values(config));
        secrets
    }

    /// Adds more keys of type PASSWORD, and their values in `config`.
    pub fn with_password_keys(mut self, keys: impl Iterator<Item = String>, config: &Config) -> Secrets {
        self.password_keys.extend(keys);
        self.add_values(config);
        self
    }

    fn add_values(&mut self, config: &Config) {
        for (key, value) in config {
            let value = value.as_deref().unwrap_or_default();
            if self.is_secret(key, value) {
                self.values.insert(value.trim().to_owned());
            }
            self.values.extend(inline_secrets(value).into_iter().map(|range| value[range].to_owned()));
        }
    }

    fn is_secret(&self, key: &str, value: &str) -> bool {
        let is_secret_key =
            self.password_keys.contains(key) || is_secret_name(key) && !matches!(value, "true" | "false");
        is_secret_key && !value.trim().is_empty() && !REFERENCE.is_match(value)
    }

    /// Masks one config value.
    pub fn mask_value(&self, key: &str, value: &str) -> String {
        if self.is_secret(key, value) { MASK.to_owned() } else { mask_inline(value) }
    }

    /// Masks a config.
    pub fn mask_config(&self, config: &Config) -> Config {
        let mask = |key, value: &Option<String>| value.as_deref().map(|value| self.mask_value(key, value));
        config.iter().map(|(key, value)| (key.clone(), mask(key, value))).to_map()
    }

    /// Masks a trace or an error message.
    pub fn mask_text(&self, text: &str) -> String {
        let mut ranges = inline_secrets(text);
        for secret in &self.values {
            let is_word = |range: &Range<usize>| {
                !text[..range.start].ends_with(char::is_alphanumeric)
                    && !text[range.end..].starts_with(char::is_alphanumeric)
            };
            let matches = text.match_indices(secret.as_str()).map(|(at, _)| at..at + secret.len());
            ranges.extend(matches.filter(|range| secret.len() >= MIN_SUBSTRING_BYTES || is_word(range)));
        }
        replace(text, ranges)
    }

    /// Returns whether a key's value is masked as a whole.
    pub fn hides(&self, key: &str, config: &Config) -> bool {
        matches!(config.get(key), Some(Some(value)) if self.is_secret(key, value))
    }

    /// Replaces each masked value in `wanted` with the value that it hides under the same key in `current`.
    ///
    /// Fails if a mask remains, because writing it would destroy the secret.
    pub fn unmask(&self, mut wanted: Config, current: &Config) -> Result<Config> {
        let mut invalid = Vec::new();
        for (key, value) in &mut wanted {
            let Some(value) = value else { continue };
            if let Some(Some(stored)) = current.get(key)
                && self.mask_value(key, stored) == *value
            {
                value.clone_from(stored);
            }
            // Kafka's own tools, and some proxies in front of Connect, mask in these ways.
            let is_foreign_mask = value == "[hidden]" || value.len() >= 4 && value.bytes().all(|byte| byte == b'*');
            if value.contains(MASK) || value.contains(PLACEHOLDER) || is_foreign_mask && self.is_secret(key, value) {
                invalid.push(InvalidKey::masked(key));
            }
        }
        let name = wanted.get(NAME_KEY).cloned().flatten().unwrap_or_default();
        if invalid.is_empty() { Ok(wanted) } else { Err(ConnectError::InvalidConfig { name, keys: invalid }) }
    }
}

#[cfg(test)]
mod tests;
