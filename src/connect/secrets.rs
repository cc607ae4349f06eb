//! Masks the secrets in connector configs, and in the traces and messages that quote them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use logbus_model::SortRows as _;
use regex::Regex;

use crate::config::Config;
use crate::error::{ConnectError, Result};

/// The text that replaces a secret.
pub const MASK: &str = "(hidden)";

/// Words that mark a key as secret, without separators.
const SECRET_WORDS: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "secret",
    "apikey",
    "accesskey",
    "accountkey",
    "privatekey",
    "userinfo",
    "authorization",
];
/// Last words of a key that mark it as secret.
const SECRET_ENDINGS: &[&str] = &["pwd", "pass", "sig", "signature", "keyfile"];
/// Last words of a key that describe a token or credential instead of holding it.
const DESCRIPTIVE_ENDINGS: &[&str] =
    &["url", "uri", "endpoint", "class", "provider", "source", "location", "path", "type", "ms", "seconds"];
/// A shorter secret is masked in traces only as a whole word, because it is likely to occur inside other words.
const MIN_SUBSTRING_BYTES: usize = 4;

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the patterns are constants")
}

/// A config provider reference (KIP-297), which names a secret without revealing it.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\s*(\$\{[^}:]+:[^}]*\})+\s*$"));
/// The password in `scheme://user:password@host`.
static URL_PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"://(?:\$\{[^}]*\}|[^\s/:{])*:(\S+)@"));
/// The password in Oracle's `jdbc:oracle:thin:user/password@host`.
static ORACLE_PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"jdbc:oracle:[a-z0-9]+:[^\s/@]+/(\S+)@"));
/// The credentials of an HTTP `Authorization` header.
static HEADER_CREDENTIALS: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"(?i-u:authorization)"?\s*[:=]\s*"?(?:[A-Za-z]+ )?([^\s",;|]+)"#));
/// The name in `name=value`, `"name": value` or `Header-Name: value`.
static OPTION_NAME: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"([A-Za-z0-9_.-]+)[ \t]*=[ \t]*|"([A-Za-z0-9_.-]+)"\s*:\s*|([A-Za-z]+-[A-Za-z-]+): ?"#));
/// The value that follows: in quotes, in braces as in SQL Server's URLs, or the start of a bare value.
static OPTION_VALUE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"^(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|\{((?:\}\}|[^}])*)\}|(\S))"#));

/// Returns whether a key's name suggests that its value is secret.
fn is_secret_name(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let letters: String = key.chars().filter(char::is_ascii_alphanumeric).collect();
    let last = key.rsplit(['.', '_', '-']).next().unwrap_or_default();
    SECRET_WORDS.iter().any(|word| letters.contains(word))
        || SECRET_ENDINGS.contains(&last)
        // A bare `key` is a record's key, as in the `key=` of a trace.
        || last == "key" && key != last
        || (letters.contains("token") || letters.contains("credential")) && !DESCRIPTIVE_ENDINGS.contains(&last)
}

/// Returns the positions of the credentials inside URLs, JDBC strings, JAAS lines and JSON.
fn inline_secrets(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    for pattern in [&URL_PASSWORD, &ORACLE_PASSWORD, &HEADER_CREDENTIALS] {
        found.extend(pattern.captures_iter(text).filter_map(|captures| captures.get(1)).map(|secret| secret.range()));
    }
    // In `//host:1433;user=ann@example.com`, the colon starts a port.
    found.retain(|range| {
        let secret = &text[range.clone()];
        let rest = secret.trim_start_matches(|c: char| c.is_ascii_digit());
        rest.len() == secret.len() || !rest.starts_with(['/', ';', '?']) || !rest.contains('=')
    });
    let mut covered = 0;
    for option in OPTION_NAME.captures_iter(text) {
        let start = option.get_match().end();
        let is_secret = option.iter().skip(1).flatten().any(|name| is_secret_name(name.as_str()));
        if !is_secret || start < covered {
            continue;
        }
        let value = OPTION_VALUE.captures(&text[start..]).and_then(|value| value.iter().skip(1).flatten().next());
        if let Some(value) = value {
            let is_bare = value.start() == 0;
            let length =
                if is_bare { bare_length(&text[..option.get_match().start()], &text[start..]) } else { value.end() };
            covered = start + length;
            found.push(start + value.start()..covered);
        }
    }
    found.retain(|range| !range.is_empty() && !REFERENCE.is_match(&text[range.clone()]));
    found
}

/// Returns the length of the unquoted value at the start of `rest`. It ends at the separator that precedes its name,
/// because a password may contain the other separators.
fn bare_length(before_name: &str, rest: &str) -> usize {
    let end = match before_name.chars().next_back() {
        Some(';') => rest.find([';', '\n']),
        Some('?' | '&') => rest.find(|c: char| c == '&' || c.is_whitespace()),
        _ => rest.find(|c: char| c == ';' || c.is_whitespace()),
    };
    end.unwrap_or(rest.len())
}

/// Replaces the ranges, which may overlap, with the mask.
fn replace(text: &str, mut ranges: Vec<Range<usize>>) -> String {
    ranges.sort_rows_by_key(|range| range.start);
    let (mut masked, mut copied) = (String::new(), 0);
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
pub struct Secrets {
    /// The keys that the plugin declares with the type PASSWORD.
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
        config.iter().map(|(key, value)| (key.clone(), mask(key, value))).collect()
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

    /// Replaces each masked value in `wanted` with the value in `current` that it hides.
    ///
    /// Fails if a mask remains, because writing it would destroy the secret.
    pub fn unmask(&self, mut wanted: Config, current: &Config) -> Result<Config> {
        for (key, value) in &mut wanted {
            let Some(value) = value else { continue };
            if let Some(Some(stored)) = current.get(key)
                && self.mask_value(key, stored) == *value
            {
                value.clone_from(stored);
            }
            // Kafka's own tools, and some proxies in front of Connect, mask in these ways.
            let is_foreign_mask = value == "[hidden]" || value.len() >= 4 && value.bytes().all(|byte| byte == b'*');
            if value.contains(MASK) || is_foreign_mask && self.is_secret(key, value) {
                return Err(ConnectError::Invalid(format!(
                    "the value of {key} contains a mask instead of a secret: give the real value"
                )));
            }
        }
        Ok(wanted)
    }
}

#[cfg(test)]
mod tests;
