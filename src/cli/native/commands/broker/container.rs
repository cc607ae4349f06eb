//! `--from-env`: the conventions of the `apache/kafka` image.
//!
//! The configuration has four layers, each of which overrides the one before: the image's `defaults`, a config file, the
//! `variables` with the `secrets` that they name, and the command line. Only `--write-config` writes it to disk, so the
//! root file system can be read-only. `volumes` finds existing data, and `storage` formats the log directories on the
//! first start.

pub(super) mod defaults;
mod secrets;
pub(super) mod storage;
mod variables;
mod volumes;

use std::io::Write as _;
use std::path::Path;

use tracing::{info, warn};

pub(super) use self::variables::Variables;
pub(super) use self::volumes::Volumes;
use crate::error::CliError;
use logbus_model::{BrokerId, Properties};

/// The config file that users mount.
const MOUNTED_FILE: &str = "/mnt/shared/config/server.properties";
/// Kafka's image keeps its defaults in this file, so some users mount their own over it.
const DEFAULTS_FILE: &str = "/etc/kafka/docker/server.properties";

/// Returns the config file to read, if there is one.
pub(super) fn config_file(variables: &Variables) -> Option<&'static Path> {
    // A file that cannot be accessed counts as present, so that reading it reports the cause.
    let present = |path: &'static str| Some(Path::new(path)).filter(|path| path.try_exists().unwrap_or(true));
    present(MOUNTED_FILE).or_else(|| present(DEFAULTS_FILE).filter(|_| variables.settings().is_empty()))
}

/// Overrides `properties` with the variables, and with the secrets that they name.
pub(super) fn apply(variables: &Variables, properties: &mut Properties) -> Result<(), CliError> {
    for (name, value) in variables.settings().iter() {
        properties.set(name, value);
    }
    for warning in secrets::apply(variables, Path::new(secrets::DIRECTORY), properties)? {
        warn!("{warning}");
    }
    let for_jvm = variables.for_jvm();
    if !for_jvm.is_empty() {
        info!("ignoring {}: logbus has no JVM; set the log level with LOGBUS_LOG", for_jvm.join(", "));
    }
    if variables.get("KAFKA_CLUSTER_ID").is_some() {
        warn!("KAFKA_CLUSTER_ID has no effect, as in the apache/kafka image: the variable is named CLUSTER_ID");
    }
    Ok(())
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
