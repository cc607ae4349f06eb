//! JAAS login configurations: the `sasl.jaas.config` setting, and the file that `KAFKA_OPTS` names.

use std::collections::BTreeMap;

use crate::read_text;
use crate::text_file::reason;
use logbus_config::system_property;
pub use logbus_credentials::jaas::{LoginModule, parse_setting};
use logbus_credentials::jaas::{expand, file_of, parse_file};

/// The file of `java.security.auth.login.config`.
pub struct JaasFile {
    path: String,
    sections: BTreeMap<String, Vec<LoginModule>>,
}

impl JaasFile {
    /// Reads the JAAS file that `KAFKA_OPTS` names, if any.
    ///
    /// # Errors
    /// A message if the file cannot be read or parsed.
    pub fn load() -> Result<Option<JaasFile>, String> {
        let options = std::env::var("KAFKA_OPTS").unwrap_or_default();
        file_of(&options).map(JaasFile::read).transpose()
    }

    /// Reads a file whose path may contain system properties.
    pub(super) fn read(path: &str) -> Result<JaasFile, String> {
        let path = expand(path, system_property).map_err(|error| format!("cannot read {path}: {error}"))?;
        let text = read_text(&path).map_err(|error| format!("cannot read {path}: {}", reason(&error)))?;
        let sections = parse_file(&text).map_err(|error| format!("cannot parse {path}: {error}"))?;
        Ok(JaasFile { path, sections })
    }

    /// Returns the path of the file.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Returns the login modules of the first of these sections that exists, with `${system.property}` expanded.
    ///
    /// # Errors
    /// A message if an option refers to an undefined system property.
    pub fn modules(&self, sections: &[&str]) -> Result<Vec<LoginModule>, String> {
        let mut modules = sections.iter().find_map(|name| self.sections.get(*name)).cloned().unwrap_or_default();
        for (option, value) in modules.iter_mut().flat_map(|module| &mut module.options) {
            *value = expand(value, system_property)
                .map_err(|error| format!("cannot resolve the option {option} in {}: {error}", self.path))?;
        }
        Ok(modules)
    }
}
