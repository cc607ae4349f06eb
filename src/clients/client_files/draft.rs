//! The settings of one cluster while they are translated.

use std::path::PathBuf;

use crate::dialect::Dialect;
use crate::{Privileged, Problem, Translated, librdkafka, trust};
use logbus_client::Properties;
use logbus_credentials::jaas;
use logbus_model::Warning;

const JAAS: &str = "sasl.jaas.config";
/// librdkafka's configs for a login with a password, each with its option in a JAAS entry.
const CREDENTIALS: [(&str, &str); 2] = [("sasl.username", "username"), ("sasl.password", "password")];
/// The configs that select the kind of login. The second and the third are the same.
const LOGIN_KIND: [&str; 3] = ["security.protocol", "sasl.mechanism", "sasl.mechanisms"];

/// The settings of one cluster, under the names of the Java client or of librdkafka.
#[derive(Default)]
pub struct Draft {
    pub(crate) values: Properties,
    pub(crate) dialect: Dialect,
    /// The directory of a YAML file, which is searched for a relative path that does not exist in the current one.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) warnings: Vec<Warning>,
}

impl Draft {
    pub(crate) fn new(values: Properties, dialect: Dialect) -> Draft {
        Draft { values, dialect, ..Draft::default() }
    }

    /// Starts from settings that are translated already, such as those of a profile.
    pub fn of_translated(values: Properties) -> Draft {
        Draft::new(values, Dialect::Java)
    }

    /// Sets or replaces a setting. A username or a password replaces that part of a JAAS entry.
    pub fn set(&mut self, key: &str, value: &str) {
        if key == crate::BOOTSTRAP {
            self.values.remove(librdkafka::BROKER_LIST);
        } else if LOGIN_KIND[1..].contains(&key) {
            LOGIN_KIND[1..].iter().for_each(|spelling| self.values.remove(spelling));
        } else if is_credential(key)
            && let Some(entry) = self.take(JAAS)
        {
            self.fill_credentials(&entry);
        }
        self.values.set(key, value);
    }

    /// Takes the settings of a login from the stronger `pairs`, so that it is translated as a whole, as kcat does.
    pub fn merge_login(&mut self, pairs: &mut Vec<(String, String)>) {
        let has = |is_wanted: fn(&str) -> bool| pairs.iter().any(|(key, _)| is_wanted(key));
        if (has(is_credential) || self.has_credentials()) && !has(|key| key == JAAS) {
            for (key, value) in pairs.extract_if(.., |(key, _)| is_credential(key) || LOGIN_KIND.contains(&&**key)) {
                self.set(&key, &value);
            }
        }
    }

    /// Returns whether it has a username or a password that are not in a JAAS entry.
    pub fn has_credentials(&self) -> bool {
        self.get(JAAS).is_none() && CREDENTIALS.iter().any(|(key, _)| self.get(key).is_some())
    }

    /// Completes such credentials with the login of a weaker source.
    pub fn inherit_login(&mut self, weaker: &Properties) {
        let [protocol, mechanism, other_spelling] = LOGIN_KIND;
        let missing = [protocol].into_iter().chain(self.get(other_spelling).is_none().then_some(mechanism));
        for key in missing {
            weaker.get(key).into_iter().for_each(|value| self.set_default(key, value));
        }
        self.fill_credentials(weaker.get(JAAS).unwrap_or_default());
    }

    /// Returns the bootstrap servers.
    pub fn servers(&self) -> Option<String> {
        let list = self.get(crate::BOOTSTRAP).or_else(|| self.get(librdkafka::BROKER_LIST))?;
        Some(librdkafka::with_ports(list.split(','), librdkafka::DEFAULT_PORT).join(","))
    }

    fn fill_credentials(&mut self, jaas_entry: &str) {
        let Some(module) = jaas::parse_setting(jaas_entry).ok().and_then(|mut all| all.pop()) else { return };
        for (key, option) in CREDENTIALS {
            module.option(option).into_iter().for_each(|value| self.set_default(key, value));
        }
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

    /// Warns that a setting is dropped. If that could change the records or weaken the security, fail instead.
    pub(crate) fn ignore(&mut self, key: &str, reason: &str) {
        self.warnings.push(Warning::unused(format!("{key} is ignored: {reason}")));
    }

    /// Fails, or only warns if the file could be Java's. The Java client ignores librdkafka's settings, so such a file may work anyway.
    pub(crate) fn refuse(&mut self, problem: Problem) -> Result<(), Problem> {
        if self.dialect == Dialect::Librdkafka {
            return Err(problem);
        }
        self.warnings.push(Warning::unused(problem.message));
        Ok(())
    }
}

fn is_credential(key: &str) -> bool {
    CREDENTIALS.iter().any(|(name, _)| *name == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &str) -> Properties {
        Properties::parse(pairs.replace(' ', "\n").as_bytes()).unwrap()
    }

    /// Returns the username and the password with which a kcat file and `-X` log in, over a profile of `root`.
    fn login(file: &str, options: &[(&str, &str)]) -> [String; 2] {
        const SCRAM: &str = "security.protocol=SASL_SSL sasl.mechanism=SCRAM-SHA-512";
        let profile =
            Draft::new(properties(&format!("{SCRAM} sasl.username=root sasl.password=r")), Dialect::Librdkafka);
        let mut draft = Draft::new(properties(&file.replace("SCRAM", SCRAM)), Dialect::Librdkafka);
        draft.merge_login(&mut options.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect());
        draft.inherit_login(&profile.translate().unwrap().properties);
        let Translated { properties, warnings } = draft.translate().unwrap();
        assert_eq!(warnings, []);
        let module = jaas::parse_setting(properties.get(JAAS).unwrap()).unwrap().remove(0);
        CREDENTIALS.map(|(_, option)| module.option(option).unwrap().to_owned())
    }

    #[test]
    fn each_part_of_a_login_comes_from_the_strongest_source_that_has_it() {
        let alice = ("sasl.username", "alice");
        let password = ("sasl.password", "a");
        assert_eq!(login("SCRAM sasl.username=admin sasl.password=x", &[alice, password]), ["alice", "a"]);
        assert_eq!(login("SCRAM sasl.username=admin", &[password]), ["admin", "a"]);
        assert_eq!(login("sasl.username=bob sasl.password=b", &[]), ["bob", "b"]);
        assert_eq!(login("", &[password]), ["root", "a"]);
    }
}
