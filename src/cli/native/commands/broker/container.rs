//! `--from-env`: the conventions of the Kafka images of Apache, Confluent and Bitnami.
//!
//! `sources` merges a config file with the `variables` and the `secrets` that they name. The command line, the image's
//! `defaults` and the log directory from `volumes` complete that to the effective configuration. The image writes it to a
//! file, runs the user's scripts, and starts the node from that file. `Startup` then prepares the log directories.

mod bitnami;
mod defaults;
mod listeners;
mod markers;
mod mounts;
mod secrets;
mod sources;
mod storage;
mod variables;
mod volumes;

use std::io::Write as _;
use std::path::Path;

use tracing::{info, warn};

use self::sources::{Merged, Source};
use self::variables::Variables;
use self::volumes::Volumes;
pub(super) use self::volumes::is_image;
use crate::commands::zookeeper_config::{self, Lock, Refusal, SingleBroker, Syntax};
use crate::error::CliError;
use logbus_broker::runtime::broker::Broker;
use logbus_config::BrokerConfig;
use logbus_model::{BrokerId, Properties};

/// The config files that the command line names.
#[derive(Clone, Copy)]
pub(super) struct Files<'a> {
    /// A file that the variables override.
    pub(super) base: Option<&'a Path>,
    /// The file that the image wrote, and that the user's scripts may have edited.
    pub(super) effective: Option<&'a Path>,
}

/// The effective configuration, and what the node needs besides to start with it.
pub(super) struct Startup {
    variables: Variables,
    merged: Merged,
    volumes: Volumes,
    single_broker: Option<SingleBroker>,
}

impl Startup {
    /// Derives the effective configuration. `apply_flags` adds the configs of the command line.
    pub(super) fn derive(
        files: Files<'_>,
        apply_flags: &dyn Fn(&mut Properties) -> Result<(), CliError>,
    ) -> Result<Startup, CliError> {
        let mut variables = Variables::of_process();
        variables.read_files()?;
        let source = Source::read(files, &variables)?;

        let mut flags = Properties::new();
        apply_flags(&mut flags)?;
        let candidates = volumes::candidates(&[source.properties(), &variables.all_settings(), &flags]);

        let mut merged = sources::merge(source, &variables)?;
        if markers::may_depend_on_ignored_variables(&candidates) {
            bitnami::refuse_unmapped(&variables)?;
            merged.refuse_left_out()?;
        }

        let properties = &mut merged.properties;
        apply_flags(properties)?;

        let volumes = Volumes::find(properties, bitnami::is_used(&variables))?;
        let single_broker = SingleBroker::of(properties, Syntax::of_container())?;
        if let Some(single_broker) = &single_broker {
            let dirs = volumes.data_to_serve(properties);
            single_broker.check_data(&dirs, dirs.iter().any(|dir| markers::is_single_node(dir)))?;
        } else {
            if volumes.is_new() {
                defaults::refuse_several_replicas(properties)?;
            }
            defaults::apply(properties)?;
        }
        volumes.apply(properties)?;

        Ok(Startup { variables, merged, volumes, single_broker })
    }

    /// Returns the effective configuration. One for ZooKeeper stays so, because nothing may start from it without the lock.
    pub(super) fn effective_config(&self) -> &Properties {
        &self.merged.properties
    }

    /// Returns the configuration with which the node runs.
    pub(super) fn node_config(&self) -> Result<Properties, CliError> {
        let mut properties = self.merged.properties.clone();
        if self.single_broker.is_some() {
            zookeeper_config::convert(&mut properties);
            defaults::apply(&mut properties)?;
        }
        Ok(properties)
    }

    /// Logs the variables that have no effect.
    pub(super) fn report_variables(&self) {
        if let Some(path) = &self.merged.file {
            info!("reading {}", path.display());
        }
        for warning in &self.merged.warnings {
            warn!("{warning}");
        }

        let for_jvm = self.variables.for_jvm();
        if !for_jvm.is_empty() {
            info!("ignoring {}: logbus has no JVM; set the log level with LOGBUS_LOG", for_jvm.join(", "));
        }
        let for_confluent = self.variables.for_confluent();
        if !for_confluent.is_empty() {
            warn!("ignoring {}: logbus does not have these features of Confluent Platform", for_confluent.join(", "));
        }
    }

    /// Verifies that the node uses its volume and can write to it, and warns about what it cannot keep or serve.
    pub(super) fn check(&self, config: &BrokerConfig) -> Result<(), CliError> {
        self.volumes.check(config)?;
        if let Some(warning) = defaults::replication_warning(config) {
            warn!("{warning}");
        }
        Ok(())
    }

    /// Takes the lock of a file for ZooKeeper, and formats new log directories.
    pub(super) async fn prepare(&self, config: &BrokerConfig) -> Result<Option<Lock>, CliError> {
        let dir = config.metadata_log_dir();
        let failed = |error| CliError::file("write to", &dir, &error);
        let refuse = |refusal: Refusal| {
            let recorded = if refusal.has_other_broker { markers::record_other_brokers(&dir) } else { Ok(()) };
            recorded.map_or_else(failed, |()| refusal.error)
        };

        markers::check_quorum(config)?;
        storage::refuse_second_quorum(config, &self.variables).await?;

        let mut lock = None;
        if let Some(single_broker) = &self.single_broker {
            let acquired = Lock::acquire(single_broker.clone(), config.node_id(), storage::directory_id(config)?).await;
            lock = Some(acquired.map_err(refuse)?);
        }

        storage::format_if_new(config, &self.variables, &self.merged.scram_credentials)?;
        if let Some(lock) = &mut lock {
            lock.bind_to(storage::directory_id(config)?).await.map_err(refuse)?;
        }

        if is_image() || lock.is_some() {
            markers::record_single_node(config).map_err(failed)?;
        }
        if lock.is_some() {
            markers::record_zookeeper(&dir).map_err(failed)?;
        }
        if bitnami::is_used(&self.variables) || self.merged.has_bitnami_file {
            markers::record_mapped_variables(&dir).map_err(failed)?;
        }
        Ok(lock)
    }

    /// Replaces the default passwords that an earlier start has stored, if the user has chosen others.
    pub(super) async fn replace_default_passwords(&self, broker: &Broker) -> Result<(), CliError> {
        bitnami::stored::replace_default_passwords(broker, &self.merged.stored_passwords).await
    }
}

/// Returns whether a command in the image starts a file for ZooKeeper without the image's scripts, as with
/// `kafka-server-start`. Data that an earlier release started from such a file needs no lock.
pub(super) fn needs_lock(properties: &Properties) -> bool {
    if !zookeeper_config::uses_zookeeper(properties) {
        return false;
    }
    let Ok((config, _)) = BrokerConfig::from_properties(properties) else { return true };
    let dir = config.metadata_log_dir();
    markers::is_single_node(&dir) || !zookeeper_config::has_metadata_log(&dir)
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
pub(super) fn warn_if_ignored() {
    let variables = Variables::of_process();
    let ignored = variables.for_known_settings();
    if !ignored.is_empty() {
        warn!("ignoring {}: add --from-env to read settings from the environment", ignored.join(", "));
    }
}
