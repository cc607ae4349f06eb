//! Finds the data that a Kafka image left in its default log directory, so that a node never hides it.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::Access;
use tracing::{info, warn};

use crate::error::CliError;
use logbus_config::BrokerConfig;
use logbus_log::files::META_PROPERTIES_FILE;
use logbus_model::Properties;

/// Where Kafka stores data if `log.dirs` is not set. Existing Compose files mount their volumes there.
const APACHE: &str = "/tmp/kafka-logs";
/// Where Kafka's image stores data if it has no configuration at all.
const APACHE_SINGLE_NODE: &str = "/tmp/kraft-combined-logs";
const CONFLUENT: &str = "/var/lib/kafka/data";
pub(super) const BITNAMI: &str = "/bitnami/kafka/data";

/// The default log directories of Kafka images that contain data.
pub(in crate::commands::broker) struct Volumes(Vec<&'static str>);

impl Volumes {
    /// Inspects the file system. A directory that cannot be read may contain data, so it counts.
    pub(in crate::commands::broker) fn find() -> Volumes {
        let has_data = |dir: &&str| Path::new(dir).join(META_PROPERTIES_FILE).try_exists().unwrap_or(true);
        Volumes([APACHE, APACHE_SINGLE_NODE, CONFLUENT, BITNAMI].into_iter().filter(has_data).collect())
    }

    /// Sets `log.dirs` if it is missing. `has_roles` is whether the user set `process.roles`.
    pub(in crate::commands::broker) fn apply(
        &self,
        properties: &mut Properties,
        has_roles: bool,
    ) -> Result<(), CliError> {
        let Some(dir) = self.choose(properties, has_roles)? else { return Ok(()) };
        if self.0.contains(&dir) {
            info!("log.dirs is not set: using the existing data in {dir}");
        }
        if [APACHE, APACHE_SINGLE_NODE].contains(&dir) {
            warn!(
                "log.dirs is not set: the data in {dir} is lost with the container, unless a volume is mounted there; \
                 set KAFKA_LOG_DIRS to use a new volume at {CONFLUENT} or {BITNAMI}"
            );
        }
        properties.set("log.dirs", dir);
        Ok(())
    }

    /// Returns the log directory, or `None` if one is configured.
    fn choose(&self, properties: &Properties, has_roles: bool) -> Result<Option<&'static str>, CliError> {
        if properties.contains("log.dirs") || properties.contains("log.dir") {
            return Ok(None);
        }
        let default = if has_roles { APACHE } else { APACHE_SINGLE_NODE };
        let metadata_dir = properties.get("metadata.log.dir").map(|dir| Path::new(dir.trim()));
        let found: Vec<_> = self.0.iter().copied().filter(|dir| Some(Path::new(dir)) != metadata_dir).collect();
        if found.is_empty() || self.0.contains(&default) {
            return Ok(Some(default));
        }
        match found[..] {
            // Without roles the node forms its own quorum, which must not happen on the data of a cluster's member.
            [dir] if has_roles => Ok(Some(dir)),
            _ => Err(CliError::failed(format!("found Kafka data in {}, but log.dirs is not set", found.join(" and ")))
                .with_hint(
                    "set KAFKA_LOG_DIRS to the directory to use, and configure the node like the one that wrote it",
                )),
        }
    }

    /// Verifies that the node can write to the data that it serves, and warns about the rest.
    pub(in crate::commands::broker) fn check(&self, config: &BrokerConfig) -> Result<(), CliError> {
        let resolve = |dir: &Path| dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
        let used: Vec<_> =
            config.log_dirs().iter().chain([&config.metadata_log_dir()]).map(|dir| resolve(dir)).collect();
        for dir in &self.0 {
            let path = resolve(Path::new(dir));
            if !used.contains(&path) {
                warn!("not using the Kafka data in {dir}: set KAFKA_LOG_DIRS={dir} to serve it");
            } else if path == resolve(&config.metadata_log_dir()) {
                // The broker reports any other directory that fails, and starts without it.
                check_writable(dir)?;
            }
        }
        Ok(())
    }
}

/// Fails if this user cannot write to a volume. Bitnami's image runs as another user than the others.
fn check_writable(dir: &str) -> Result<(), CliError> {
    let Err(error) = rustix::fs::access(dir, Access::WRITE_OK) else { return Ok(()) };
    let user = rustix::process::geteuid().as_raw();
    let hint = match Path::new(dir).ancestors().find_map(|path| path.metadata().ok()) {
        Some(owner) if owner.uid() != user => {
            format!("run the container as user {}:{}, or change the volume's owner to {user}", owner.uid(), owner.gid())
        }
        _ => "make the volume writable, or set KAFKA_LOG_DIRS to another directory".to_owned(),
    };
    Err(CliError::failed(format!("user {user} cannot write to the Kafka data in {dir}: {error}")).with_hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROLES: &str = "process.roles=broker";

    fn choose(found: &[&'static str], text: &str) -> Result<Option<&'static str>, String> {
        Volumes(found.to_vec())
            .choose(&Properties::parse_str(text), text.contains(ROLES))
            .map_err(|error| error.lines().join("\n"))
    }

    #[test]
    fn a_new_node_gets_the_directory_of_kafkas_image() {
        assert_eq!(choose(&[], ROLES), Ok(Some(APACHE)));
        assert_eq!(choose(&[], ""), Ok(Some(APACHE_SINGLE_NODE)));
    }

    #[test]
    fn the_only_directory_with_data_is_used() {
        for dir in [APACHE, APACHE_SINGLE_NODE, CONFLUENT, BITNAMI] {
            assert_eq!(choose(&[dir], ROLES), Ok(Some(dir)));
        }
    }

    #[test]
    fn a_node_keeps_its_directories() {
        assert_eq!(choose(&[CONFLUENT], "log.dir=/data"), Ok(None));
        assert_eq!(choose(&[APACHE, CONFLUENT], ROLES), Ok(Some(APACHE)));
        assert_eq!(choose(&[CONFLUENT], &format!("{ROLES}\nmetadata.log.dir={CONFLUENT}/")), Ok(Some(APACHE)));
    }

    #[test]
    fn data_that_may_belong_to_another_node_is_named() {
        assert!(choose(&[CONFLUENT, BITNAMI], ROLES).unwrap_err().contains(&format!("{CONFLUENT} and {BITNAMI}")));
        assert!(choose(&[CONFLUENT], "").unwrap_err().contains(CONFLUENT));
    }
}
