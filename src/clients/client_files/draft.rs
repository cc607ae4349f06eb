//! The settings of one cluster while they are translated.

use std::path::PathBuf;

use crate::dialect::Dialect;
use crate::{Privileged, Problem, Translated, librdkafka, trust};
use logbus_client::Properties;

/// The settings of one cluster, under the names of the Java client or of librdkafka.
#[derive(Default)]
pub struct Draft {
    pub(crate) values: Properties,
    pub(crate) dialect: Dialect,
    /// The directory of a YAML file, which is searched for a relative path that does not exist in the current one.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) warnings: Vec<String>,
}

impl Draft {
    pub(crate) fn new(values: Properties, dialect: Dialect) -> Draft {
        Draft { values, dialect, ..Draft::default() }
    }

    /// Sets or replaces a setting.
    pub fn set(&mut self, key: &str, value: &str) {
        if key == crate::BOOTSTRAP {
            self.values.remove(librdkafka::BROKER_LIST);
        }
        self.values.set(key, value);
    }

    /// Returns the settings that need the user's consent.
    pub fn privileged(&self) -> Vec<Privileged> {
        trust::privileged(&self.values)
    }

    /// Translates the settings to those of the Java client.
    ///
    /// # Errors
    /// If they contradict each other, or if logbus cannot follow a security setting.
    pub fn translate(mut self) -> Result<Translated, Problem> {
        librdkafka::translate(&mut self)?;
        Ok(Translated { properties: self.values, warnings: self.warnings })
    }

    /// Returns a value, unless it is empty.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).filter(|value| !value.is_empty())
    }

    /// Removes a setting and returns its untrimmed value, unless that is empty.
    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        let value = self.values.iter().find(|(name, _)| *name == key).map(|(_, value)| value.to_owned());
        self.values.remove(key);
        value.filter(|value| !value.is_empty())
    }

    /// Sets a config that is not set yet.
    pub(crate) fn set_default(&mut self, key: &str, value: &str) {
        if self.get(key).is_none() {
            self.values.set(key, value);
        }
    }

    /// Warns that a setting has no effect.
    pub(crate) fn ignore(&mut self, key: &str, reason: &str) {
        self.warnings.push(format!("{key} is ignored: {reason}"));
    }

    /// Fails, or only warns if the file could be Java's. The Java client ignores librdkafka's settings, so such a file may work anyway.
    pub(crate) fn refuse(&mut self, problem: Problem) -> Result<(), Problem> {
        if self.dialect == Dialect::Librdkafka {
            return Err(problem);
        }
        self.warnings.push(problem.message);
        Ok(())
    }
}
