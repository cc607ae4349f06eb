//! Client properties.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::{ClientError, Result};
use logbus_config::Providers;
use logbus_model as model;

/// Client properties under their Java names, from a `--command-config` file and command-line overrides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties {
    values: model::Properties,
    /// The original text of the values whose placeholders are resolved.
    templates: BTreeMap<String, String>,
}

impl Properties {
    /// Reads a `.properties` file.
    ///
    /// # Errors
    /// If the file cannot be read or is not text.
    pub fn load(path: &Path) -> std::io::Result<Properties> {
        Properties::parse(&std::fs::read(path)?)
    }

    /// Parses the contents of a `.properties` file.
    ///
    /// # Errors
    /// If the bytes are not text.
    pub fn parse(bytes: &[u8]) -> std::io::Result<Properties> {
        let values = model::Properties::read(bytes).map_err(super::text_file::not_text)?;
        Ok(Properties { values, templates: BTreeMap::new() })
    }

    /// Returns these settings with their placeholders resolved by the config providers that they declare. Values that are
    /// already resolved stay as they are.
    ///
    /// # Errors
    /// [`ClientError::Config`] for a placeholder that cannot be resolved.
    pub fn resolved(&self) -> Result<Properties> {
        match self.resolve() {
            (resolved, None) => Ok(resolved),
            (_, Some(error)) => Err(error),
        }
    }

    /// Resolves the placeholders that can be resolved so far, for a caller that may still add providers or override values.
    /// Creating a client refuses those that remain.
    #[must_use]
    pub fn partly_resolved(&self) -> Properties {
        self.resolve().0
    }

    fn resolve(&self) -> (Properties, Option<ClientError>) {
        let providers = Providers::automatic(|key| self.get(key));
        let mut all = self.clone();
        let mut first_error = None;
        for (key, value) in self.iter().filter(|(key, _)| !self.templates.contains_key(*key)) {
            match providers.resolve(key, value) {
                Ok(None) => {}
                Ok(Some(resolved)) => {
                    all.values.set(key, &resolved);
                    all.templates.insert(key.to_owned(), value.to_owned());
                }
                Err(error) => first_error = first_error.or(Some(ClientError::Config(error.to_string()))),
            }
        }
        (all, first_error)
    }

    /// Returns a value as it was written, for messages and files that must not contain a resolved secret.
    fn as_written(&self, key: &str) -> &str {
        self.templates.get(key).map(String::as_str).or_else(|| self.values.get(key)).unwrap_or_default()
    }

    /// Returns these properties merged over `base`. These win where both have a key.
    #[must_use]
    pub fn over(&self, base: &Properties) -> Properties {
        let mut all = base.clone();
        self.iter().for_each(|(key, value)| all.set(key, value));
        all.templates.retain(|key, _| !self.values.contains(key));
        all.templates.extend(self.templates.clone());
        all
    }

    /// Removes a property.
    pub fn remove(&mut self, key: &str) {
        self.values.remove(key);
        self.templates.remove(key);
    }

    /// Returns the text of a `.properties` file, with placeholders instead of their resolved values.
    pub fn to_text(&self) -> String {
        self.iter().map(|(key, _)| (key, self.as_written(key))).collect::<model::Properties>().to_text()
    }

    /// Sets a property.
    pub fn set(&mut self, key: impl AsRef<str>, value: impl AsRef<str>) {
        let key = key.as_ref();
        let value = value.as_ref();
        if self.values.get(key) != Some(value) {
            self.templates.remove(key);
        }
        self.values.set(key, value);
    }

    /// Returns the underlying properties, with untrimmed values.
    pub(super) const fn raw(&self) -> &model::Properties {
        &self.values
    }

    /// Returns the trimmed value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(str::trim)
    }

    /// Iterates over all properties.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter()
    }

    /// Parses a value as a number.
    ///
    /// # Errors
    /// [`ClientError::Config`] if the value is not a number of type `T`.
    pub fn number<T: std::str::FromStr>(&self, key: &str) -> Result<Option<T>> {
        let invalid =
            || ClientError::Config(format!("{key}={} is not a number or is out of range", self.as_written(key).trim()));
        let parse = |text: &str| text.parse().map_err(|_| invalid());
        self.get(key).map(parse).transpose()
    }

    /// Parses a value as milliseconds.
    ///
    /// # Errors
    /// [`ClientError::Config`] if the value is not a number.
    pub fn millis(&self, key: &str) -> Result<Option<Duration>> {
        Ok(self.number(key)?.map(Duration::from_millis))
    }

    /// Parses a value as `true` or `false`.
    ///
    /// # Errors
    /// [`ClientError::Config`] for any other value.
    pub fn flag(&self, key: &str) -> Result<Option<bool>> {
        match self.get(key).map(str::to_ascii_lowercase).as_deref() {
            None => Ok(None),
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(_) => Err(ClientError::Config(format!(
                "invalid {key}={}: expected true or false",
                self.as_written(key).trim()
            ))),
        }
    }
}

impl FromIterator<(String, String)> for Properties {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(entries: I) -> Properties {
        Properties { values: entries.into_iter().collect(), templates: BTreeMap::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientConfig, ConsumerConfig, ProducerConfig, ShareConfig};

    #[test]
    fn placeholders_are_resolved_once_and_never_written_or_quoted_resolved() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("id"), "s3cret-${dir:a:b}\n").unwrap();
        let placeholder = format!("${{dir:{}:id}}", directory.path().display());
        let text = format!(
            "config.providers=dir\nconfig.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
             client.id={placeholder}\ngroup.id={placeholder}\n"
        );
        let written = Properties::parse(text.as_bytes()).unwrap();
        assert_eq!(written.remarks(), []);
        let resolved = written.resolved().unwrap().over(&Properties::default());
        for properties in [&written, &resolved] {
            assert_eq!(ClientConfig::from_properties(Some("a:1"), properties).unwrap().client_id, "s3cret-${dir:a:b}");
            assert_eq!(ConsumerConfig::from_properties(properties).unwrap().group.unwrap(), "s3cret-${dir:a:b}");
        }
        assert_eq!(resolved.to_text(), written.to_text());
        for error in [resolved.number::<i32>("client.id").unwrap_err(), resolved.flag("client.id").unwrap_err()] {
            assert!(error.to_string().contains(&placeholder), "{error}");
        }
    }

    #[test]
    fn no_client_is_created_with_an_unresolved_placeholder() {
        let properties = Properties::parse(b"group.id=g\nssl.key.password=${env:PATH}").unwrap().partly_resolved();
        for error in [
            ClientConfig::from_properties(Some("a:1"), &properties).err(),
            ConsumerConfig::from_properties(&properties).err(),
            ProducerConfig::from_properties(&properties).err(),
            ShareConfig::from_properties(&properties).err(),
        ] {
            assert!(error.unwrap().to_string().contains("cannot resolve ${env:PATH} in ssl.key.password"));
        }
    }
}
