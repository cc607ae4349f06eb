//! Configs and modes. A subject inherits them from its context, and a context from the scope of all contexts.

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::compatibility::LEVELS;
use super::{Api, Decision};
use crate::Response;
use crate::contract::{Metadata, RuleSet};
use crate::error::{Code, Error, Result};
use crate::record::{Change, Fields, Key};
use crate::subject::{self, ALL_CONTEXTS_SCOPE, describe};

const MODES: [&str; 5] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT", "FORWARD"];
/// The name of the level in records and in responses to GET. A PUT calls it `compatibility`.
const LEVEL: &str = "compatibilityLevel";

impl<'a> Api<'a> {
    /// Returns the value of a setting that applies to a scope.
    pub(super) fn setting(self, scope: &str, name: &str) -> Option<&'a Value> {
        subject::scopes(scope).iter().find_map(|scope| self.state.configs.get(scope)?.get(name))
    }

    /// Returns the compatibility level that applies to a scope.
    pub(super) fn level(self, scope: &str) -> &'a str {
        self.setting(scope, LEVEL).and_then(Value::as_str).unwrap_or("BACKWARD")
    }

    /// Returns the mode that applies to a scope. `READONLY_OVERRIDE` wins over the modes of narrower scopes.
    pub(super) fn mode(self, scope: &str) -> &'a str {
        let scopes = subject::scopes(scope);
        let modes = || scopes.iter().filter_map(|scope| self.state.modes.get(scope)).map(String::as_str);
        modes().find(|mode| *mode == "READONLY_OVERRIDE").or_else(|| modes().next()).unwrap_or("READWRITE")
    }

    pub(super) fn require_writable(self, scope: &str) -> Result<()> {
        let mode = self.mode(scope);
        if mode.starts_with("READONLY") {
            let message = format!("{} is in read-only mode ({mode}); set the mode READWRITE first", describe(scope));
            return Err(Code::NotPermitted.error(message));
        }
        Ok(())
    }

    pub(super) fn get_config(self, scope: &str) -> Result<Response> {
        let inherits = is_top_level(scope) || self.call.flag("defaultToGlobal");
        if !inherits && !self.state.configs.contains_key(scope) {
            let message = format!("Subject '{scope}' does not have subject-level compatibility configured");
            return Err(Code::NoSubjectConfig.error(message));
        }
        Ok(Response::json(self.config(scope, inherits)))
    }

    fn config(self, scope: &str, inherits: bool) -> Fields {
        let mut config = self.state.configs.get(scope).cloned().unwrap_or_default();
        let scopes = subject::scopes(scope);
        let inherited = scopes.iter().filter_map(|scope| self.state.configs.get(scope)).flatten();
        for (name, value) in inherited.filter(|_| inherits) {
            config.entry(name).or_insert_with(|| value.clone());
        }
        config.insert(LEVEL.into(), self.level(scope).into());
        config
    }

    /// Changes the settings that the request names. A null removes a setting.
    pub(super) fn set_config(self, scope: &str) -> Result<Decision> {
        subject::validate_scope(scope)?;
        let mut config = self.state.configs.get(scope).cloned().unwrap_or_default();
        let mut accepted = Fields::new();
        for (name, value) in self.call.json::<Fields>()? {
            let Some(value) = validate_setting(&name, value)? else { continue };
            let stored_name = if name == "compatibility" { LEVEL } else { &name };
            if value.is_null() {
                config.shift_remove(stored_name);
            } else {
                config.insert(stored_name.into(), value.clone());
            }
            accepted.insert(name, value);
        }
        if accepted.is_empty() {
            let message = r#"The request has no known setting; send one such as {"compatibility":"BACKWARD"}"#;
            return Err(Code::InvalidLevel.error(message));
        }
        accepted.retain(|_, value| !value.is_null());
        self.require_writable(scope)?;
        let change = if config.is_empty() {
            Change::tombstone(Key::Config(scope.to_owned()))
        } else {
            Change::setting(Key::Config, scope, config)
        };
        Ok(Decision::write(vec![change], accepted))
    }

    pub(super) fn delete_config(self, scope: &str) -> Result<Decision> {
        let changes = removal(Key::Config, scope, self.state.configs.contains_key(scope))?;
        self.require_writable(scope)?;
        Ok(Decision::write(changes, self.config(scope, false)))
    }

    pub(super) fn get_mode(self, scope: &str) -> Result<Response> {
        let inherits = is_top_level(scope) || self.call.flag("defaultToGlobal");
        if !inherits && !self.state.modes.contains_key(scope) {
            let message = format!("Subject '{scope}' does not have subject-level mode configured");
            return Err(Code::NoSubjectMode.error(message));
        }
        Ok(Response::json(json!({ "mode": self.mode(scope) })))
    }

    pub(super) fn set_mode(self, scope: &str) -> Result<Decision> {
        subject::validate_scope(scope)?;
        let requested = self.call.json::<Fields>()?.remove("mode").unwrap_or_default();
        let mode = one_of(&MODES, &requested, Code::InvalidMode, "mode")?;
        let mut changes = Vec::new();
        if mode == "IMPORT" && self.mode(scope) != "IMPORT" && !self.call.flag("force") {
            // Soft-deleted versions would conflict with the imported ids, so they are removed.
            for version in self.state.all().filter(|version| subject::is_in_scope(&version.subject, scope)) {
                if !version.deleted {
                    return Err(Code::NotPermitted.error(format!(
                        "Cannot import, because subject '{}' has schemas; delete them, or add force=true",
                        version.subject
                    )));
                }
                self.require_unreferenced(version, |other| !subject::is_in_scope(&other.subject, scope))?;
                changes.push(Change::tombstone(version.key()));
            }
        }
        let fields = Fields::from_iter([("mode".into(), mode.into())]);
        changes.push(Change::setting(Key::Mode, scope, fields.clone()));
        Ok(Decision::write(changes, fields))
    }

    pub(super) fn delete_mode(self, scope: &str) -> Result<Decision> {
        let own = self.state.modes.get(scope);
        let changes = removal(Key::Mode, scope, own.is_some())?;
        Ok(Decision::write(changes, json!({ "mode": own.map_or(self.mode(scope), String::as_str) })))
    }
}

/// Returns whether a scope always has a config and a mode, if only the defaults.
fn is_top_level(scope: &str) -> bool {
    scope.is_empty() || scope == ALL_CONTEXTS_SCOPE
}

fn removal(key: fn(String) -> Key, scope: &str, exists: bool) -> Result<Vec<Change>> {
    match exists {
        true => Ok(vec![Change::tombstone(key(scope.to_owned()))]),
        false if is_top_level(scope) => Ok(Vec::new()),
        false => Err(Error::no_subject(scope)),
    }
}

/// Returns the value to store, or `None` for an unknown setting, which a newer client may send.
fn validate_setting(name: &str, value: Value) -> Result<Option<Value>> {
    let (is_valid, expected) = match name {
        "compatibility" if value.is_null() => return Ok(Some(value)),
        "compatibility" => return Ok(Some(one_of(&LEVELS, &value, Code::InvalidLevel, "compatibility level")?.into())),
        "alias" | "aliasForDeks" | "compatibilityGroup" | "compatibilityPolicy" => (value.is_string(), "a string"),
        "normalize" | "validateFields" | "validateNewSchemas" | "validateRules" => (value.is_boolean(), "a boolean"),
        "defaultMetadata" | "overrideMetadata" => (Metadata::deserialize(&value).is_ok(), "valid metadata"),
        "defaultRuleSet" | "overrideRuleSet" => (RuleSet::deserialize(&value).is_ok(), "a valid rule set"),
        _ => return Ok(None),
    };
    if !is_valid && !value.is_null() {
        return Err(Code::Unprocessable.error(format!("The setting '{name}' must be {expected}")));
    }
    Ok(Some(value))
}

fn one_of(names: &[&'static str], value: &Value, code: Code, what: &str) -> Result<&'static str> {
    let found = names.iter().find(|name| value.as_str().is_some_and(|text| text.eq_ignore_ascii_case(name)));
    found.copied().ok_or_else(|| code.error(format!("Invalid {what} {value}; use one of {}", names.join(", "))))
}
