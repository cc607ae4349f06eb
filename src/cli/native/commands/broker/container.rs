//! `--from-env`: the conventions of the Kafka images of Apache, Confluent and Bitnami.
//!
//! The configuration has four layers, each of which overrides the one before: the image's `defaults`, a config file, the
//! `variables` with the `secrets` that they name, and the command line. Only `--write-config` writes it to disk, so the
//! root file system can be read-only. `volumes` chooses the log directory, and `storage` formats it on the first start.

mod bitnami;
pub(super) mod defaults;
mod listeners;
mod mounts;
mod secrets;
pub(super) mod storage;
mod variables;
mod volumes;

use std::io::Write as _;
use std::path::{Path, PathBuf};

use tracing::{info, warn};

pub(super) use self::variables::Variables;
pub(super) use self::volumes::Volumes;
use crate::error::CliError;
use logbus_config::Warning;
use logbus_model::{BrokerId, Properties};

/// The config file that users mount.
const MOUNTED_FILE: &str = "/mnt/shared/config/server.properties";
/// Kafka's image keeps its defaults in this file, so some users mount their own over it.
const DEFAULTS_FILE: &str = "/etc/kafka/docker/server.properties";

/// Returns the config file to read, if there is one.
pub(super) fn config_file(variables: &Variables) -> Option<PathBuf> {
    // A file that cannot be accessed counts as present, so that reading it reports the cause.
    let present = |path: &str| Some(PathBuf::from(path)).filter(|path| path.try_exists().unwrap_or(true));
    present(MOUNTED_FILE)
        .or_else(|| bitnami_file(variables))
        .or_else(|| present(DEFAULTS_FILE).filter(|_| variables.settings().is_empty()))
}

fn bitnami_file(variables: &Variables) -> Option<PathBuf> {
    if bitnami::is_for_other_image(variables) {
        return None;
    }
    bitnami::Directories::of(variables).find("server.properties")
}

/// Applies the variables, and the secrets that they name, to the `properties` of `file`. Returns the SCRAM credentials
/// for a new cluster.
pub(super) fn apply(
    variables: &Variables,
    file: Option<&Path>,
    properties: &mut Properties,
) -> Result<Vec<String>, CliError> {
    // Bitnami's image prefers its file, which may secure a listener that the variables leave open.
    let is_bitnami_file = file.is_some() && file == bitnami_file(variables).as_deref();
    for (name, value) in variables.settings().iter() {
        if !is_bitnami_file || !properties.contains(name) {
            properties.set(name, value);
        }
    }
    for warning in secrets::apply(variables, Path::new(secrets::DIRECTORY), properties)? {
        warn!("{warning}");
    }

    let mut scram_credentials = Vec::new();
    if bitnami::is_used(variables) {
        if !is_bitnami_file {
            bitnami::apply_defaults(variables, &bitnami::Directories::of(variables), properties)?;
            bitnami::clients::write(variables, properties)?;
        }
        if !is_bitnami_file || variables.get("KAFKA_CLIENT_USERS").is_some() {
            scram_credentials = bitnami::sasl::scram_credentials(variables, properties)?;
        }
        if let Some(warning) = bitnami::sasl::default_password_warning(properties, &scram_credentials) {
            warn!("{warning}");
        }
    } else if variables.get("KAFKA_CLUSTER_ID").is_some() && variables.get("CLUSTER_ID").is_none() {
        warn!("KAFKA_CLUSTER_ID has no effect, as in the apache/kafka image: the variable is named CLUSTER_ID");
    }
    if let Some(warning) = bitnami::check_unused(variables, properties)? {
        warn!("{warning}");
    }

    report_missing_features(variables, properties);
    Ok(scram_credentials)
}

/// Logs the variables that configure a part of another image that logbus does not have.
fn report_missing_features(variables: &Variables, properties: &Properties) {
    let for_jvm = variables.for_jvm();
    if !for_jvm.is_empty() {
        info!("ignoring {}: logbus has no JVM; set the log level with LOGBUS_LOG", for_jvm.join(", "));
    }
    let for_confluent = variables.for_confluent();
    if !for_confluent.is_empty() {
        warn!("ignoring {}: logbus does not have these features of Confluent Platform", for_confluent.join(", "));
    }
    if let Some(variable) = variables.with_java_agent() {
        let advice = if properties.contains("logbus.admin.listener") { "scrape" } else { "set" };
        warn!(
            "ignoring the Java agent in {variable}: logbus has no JVM; in place of the JMX exporter, {advice} \
             KAFKA_LOGBUS_ADMIN_LISTENER (such as :8082), which serves /metrics and the admin API"
        );
    }
}

/// Fails if the node would run without a Java class that restricts clients.
pub(super) fn refuse_weaker_security(warnings: &[Warning]) -> Result<(), CliError> {
    match warnings.iter().find(|warning| warning.weakens_security()) {
        Some(warning) => Err(CliError::failed(warning.to_string())
            .with_hint("the node does not start with this variable, because it would be less secure than configured")),
        None => Ok(()),
    }
}

/// Prints the phrases of Kafka's log that Testcontainers and scripts wait for. They go to stdout, so that the log level
/// cannot hide them.
pub(super) fn announce_ready(id: BrokerId) {
    let phrases =
        format!("Transitioning from RECOVERY to RUNNING; [KafkaServer id={id}] started; Kafka Server started");
    // The broker must keep running even if stdout is closed.
    let _ = writeln!(std::io::stdout(), "for tools that wait for Kafka's log: {phrases}");
}

/// Warns about variables that would configure the broker with `--from-env`.
pub(super) fn warn_if_ignored(variables: &Variables) {
    let ignored = variables.for_known_settings();
    if !ignored.is_empty() {
        warn!("ignoring {}: add --from-env to read settings from the environment", ignored.join(", "));
    }
}
