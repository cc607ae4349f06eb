//! Merges a config file with the variables, in the order of the image for which they were written.

use std::path::{Path, PathBuf};

use super::bitnami::users::{StoredPassword, Users};
use super::variables::Variables;
use super::{Files, bitnami, secrets};
use crate::commands::broker::settings::read;
use crate::error::CliError;
use logbus_model::Properties;

/// The config file that users of Kafka's image mount.
const MOUNTED_FILE: &str = "/mnt/shared/config/server.properties";
/// Kafka's image keeps its defaults in this file, so some users mount their own over it.
const DEFAULTS_FILE: &str = "/etc/kafka/docker/server.properties";

/// How a file relates to the variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The variables override it, as in Kafka's image.
    Base,
    /// The user mounted it for Bitnami's image, which then ignores the variables.
    Bitnami,
    /// The image wrote it from the variables.
    Effective,
}

/// A config file, which is empty if there is none.
pub(super) struct Source {
    path: Option<PathBuf>,
    kind: Kind,
    properties: Properties,
    /// Whether the user mounted a file for Bitnami's image, which may be the origin of the effective one.
    has_bitnami_file: bool,
}

/// The result of [`merge`].
pub(super) struct Merged {
    pub(super) file: Option<PathBuf>,
    pub(super) properties: Properties,
    /// The SCRAM users of a new cluster, as arguments of `--add-scram`.
    pub(super) scram_credentials: Vec<String>,
    /// The users that must not keep a stored default password.
    pub(super) stored_passwords: Vec<StoredPassword>,
    pub(super) warnings: Vec<String>,
    pub(super) has_bitnami_file: bool,
    /// The configs that only variables set, if a mounted file has replaced the variables.
    left_out: Vec<String>,
}

impl Merged {
    /// Fails if a mounted file lacks a config of the variables that it replaces.
    pub(super) fn refuse_left_out(&self) -> Result<(), CliError> {
        if self.left_out.is_empty() {
            return Ok(());
        }

        let names = self.left_out.join(", ");
        let problem =
            format!("this node's data may depend on the variables for {names}, which a mounted file replaces");
        Err(CliError::failed(problem).with_hint("add these configs to server.properties, or remove their variables"))
    }
}

impl Source {
    pub(super) fn read(files: Files<'_>, variables: &Variables) -> Result<Source, CliError> {
        // A file that cannot be accessed counts as present, so that reading it reports the cause.
        let present = |path: &str| Some(PathBuf::from(path)).filter(|path| path.try_exists().unwrap_or(true));
        let bitnami_file = bitnami::config_file(variables).filter(|path| Some(path.as_path()) != files.effective);
        let path = files
            .effective
            .or(files.base)
            .map(Path::to_owned)
            .or_else(|| present(MOUNTED_FILE))
            .or_else(|| bitnami_file.clone())
            .or_else(|| present(DEFAULTS_FILE).filter(|_| variables.all_settings().is_empty()));

        let kind = if files.effective.is_some() {
            Kind::Effective
        } else if path.is_some() && path == bitnami_file {
            Kind::Bitnami
        } else {
            Kind::Base
        };
        Ok(Source { properties: read(path.as_deref())?, path, kind, has_bitnami_file: bitnami_file.is_some() })
    }

    pub(super) fn properties(&self) -> &Properties {
        &self.properties
    }

    /// Returns whether the file replaces the variables. One that could not start Kafka by itself, such as the single line
    /// that a script appended, must not switch off their defaults.
    fn is_complete(&self) -> bool {
        let has_mode = self.properties.contains("process.roles") || self.properties.contains("zookeeper.connect");
        self.kind != Kind::Base && has_mode
    }
}

pub(super) fn merge(source: Source, variables: &Variables) -> Result<Merged, CliError> {
    let is_complete = source.is_complete();
    let Source { path, kind, mut properties, has_bitnami_file } = source;
    let mut warnings = Vec::new();

    let settings = variables.settings();
    for (name, value) in settings.iter() {
        // Kafka's images do not know the configs of logbus, so their variables apply beside any file.
        let fills_gaps = !is_complete || name.starts_with("logbus.");
        if kind == Kind::Base || (fills_gaps && !properties.contains(name)) {
            properties.set(name, value);
        }
    }
    if let Some(path) = &path {
        warnings.extend(overridden_warning(&settings, &properties, path));
    }

    let mut with_secrets = properties.clone();
    warnings.extend(secrets::apply(variables, Path::new(secrets::DIRECTORY), &mut with_secrets)?);
    let mut left_out = Vec::new();
    if !is_complete {
        properties = with_secrets;
    } else if kind == Kind::Bitnami {
        let names = settings.iter().chain(with_secrets.iter()).map(|(name, _)| name.to_owned());
        left_out.extend(names.filter(|name| !properties.contains(name)));
    }

    let mut scram_credentials = Vec::new();
    let mut stored_passwords = Vec::new();
    if bitnami::is_used(variables) {
        if !is_complete {
            bitnami::apply_defaults(variables, &bitnami::Directories::of(variables), &mut properties)?;
            bitnami::clients::write(variables, &properties)?;
        }
        // The default user must not be added to those of a mounted file.
        if !has_bitnami_file || variables.get("KAFKA_CLIENT_USERS").is_some() {
            scram_credentials = bitnami::sasl::scram_credentials(variables, &properties)?;

            let users = Users::of(variables, &properties);
            stored_passwords = users.stored_passwords();
            warnings.extend(users.missing_clients_warning().map(str::to_owned));
        }
        warnings.extend(bitnami::sasl::default_password_warning(&properties, &scram_credentials).map(str::to_owned));
        warnings.extend(bitnami::unmapped_warning(variables));
    } else if variables.get("KAFKA_CLUSTER_ID").is_some() && variables.get("CLUSTER_ID").is_none() {
        let warning = "KAFKA_CLUSTER_ID has no effect, as in the apache/kafka image: the variable is named CLUSTER_ID";
        warnings.push(warning.to_owned());
    }
    warnings.extend(bitnami::check_unused(variables, &properties)?);

    Ok(Merged { file: path, properties, scram_credentials, stored_passwords, warnings, has_bitnami_file, left_out })
}

/// Returns a warning that names the settings of the variables that the file has replaced or left out.
fn overridden_warning(settings: &Properties, properties: &Properties, file: &Path) -> Option<String> {
    // The lists of a single node end with an entry for its controller.
    let is_in_effect = |name: &str, value: &str| {
        let rest = properties.get(name).and_then(|effective| effective.strip_prefix(value));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(",CONTROLLER:"))
    };
    let overridden = settings.iter().filter(|(name, value)| !is_in_effect(name, value));
    let names: Vec<&str> = overridden.map(|(name, _)| name).collect();

    (!names.is_empty())
        .then(|| format!("ignoring the variables for {}: {} takes precedence", names.join(", "), file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: [(&str, &str); 2] =
        [("KAFKA_CFG_PROCESS_ROLES", "controller,broker"), ("KAFKA_CFG_LOG_RETENTION_HOURS", "1")];

    fn merged(kind: Kind, text: &str, variables: &Variables) -> Merged {
        let properties = Properties::parse_str(text);
        let source = Source { path: Some("FILE".into()), kind, properties, has_bitnami_file: kind == Kind::Bitnami };
        merge(source, variables).unwrap()
    }

    #[test]
    fn a_complete_file_replaces_the_variables_with_a_warning() {
        let variables = Variables::of(&[NODE[0], NODE[1], ("KAFKA_LOGBUS_ADMIN_LISTENER", ":8082")]);
        for kind in [Kind::Bitnami, Kind::Effective] {
            let merged = merged(kind, "process.roles=controller,broker", &variables);
            assert_eq!(merged.properties.get("log.retention.hours"), None);
            assert_eq!(merged.properties.get("logbus.admin.listener"), Some(":8082"));
            assert_eq!(merged.warnings, ["ignoring the variables for log.retention.hours: FILE takes precedence"]);
        }
    }

    #[test]
    fn a_single_line_keeps_the_variables_and_their_defaults() {
        let merged = merged(Kind::Bitnami, "num.partitions=3", &Variables::of(&NODE));
        assert_eq!(merged.properties.get("num.partitions"), Some("3"));
        assert_eq!(merged.properties.get("log.retention.hours"), Some("1"));
        assert_eq!(merged.properties.get("offsets.topic.replication.factor"), Some("1"));
        assert_eq!(merged.warnings, [""; 0]);
    }

    #[test]
    fn only_the_configs_that_a_mounted_file_lacks_are_refused() {
        let variables = Variables::of(&NODE);
        let lacking = merged(Kind::Bitnami, "process.roles=controller,broker", &variables);
        assert_eq!(lacking.left_out, ["log.retention.hours"]);
        assert!(lacking.refuse_left_out().is_err());

        let whole = merged(Kind::Bitnami, "process.roles=controller,broker\nlog.retention.hours=2", &variables);
        assert!(whole.refuse_left_out().is_ok());
    }
}
