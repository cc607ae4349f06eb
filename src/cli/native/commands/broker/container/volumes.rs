//! Chooses the log directory, so that a node neither hides the data that a Kafka image left nor ignores its volume.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use tracing::{info, warn};

use super::listeners::entries;
use super::mounts::{Mounts, Storage};
use crate::error::CliError;
use logbus_config::BrokerConfig;
use logbus_log::files::META_PROPERTIES_FILE;
use logbus_model::Properties;
use logbus_platform::procfs;

/// Where Kafka stores data if `log.dirs` is not set.
const APACHE: &str = "/tmp/kafka-logs";
/// Where Kafka's image stores data if it has no configuration at all.
const APACHE_SINGLE_NODE: &str = "/tmp/kraft-combined-logs";
/// The volume that this image declares, as Confluent's does.
const CONFLUENT: &str = "/var/lib/kafka/data";
/// For a volume at `/var/lib/kafka`, whose `data` is hidden by the declared volume.
const BESIDE_CONFLUENT: &str = "/var/lib/kafka/kafka-logs";
const BITNAMI: &str = "/bitnami/kafka/data";

/// The default directories, in the order in which their volumes are preferred. Some engines mount the declared volume
/// in a way that looks like the user's, so it comes late.
const DIRECTORIES: [&str; 5] = [BITNAMI, APACHE, APACHE_SINGLE_NODE, CONFLUENT, BESIDE_CONFLUENT];

/// Exists only in the image. On a host, the root file system is not temporary, and mounts may belong to other brokers.
const IMAGE_DIRECTORY: &str = "/usr/local/lib/logbus";
/// Marks the data of a node without `process.roles`, which forms its own quorum.
const SINGLE_NODE_FILE: &str = "logbus-single-node";

/// The state of the directories that a node may use.
pub(in crate::commands::broker) struct Volumes {
    /// `None` outside the image.
    mounts: Option<Mounts>,
    /// The default and the configured directories that contain data.
    with_data: Vec<String>,
    /// The default directories that a node without roles has used.
    of_single_node: Vec<&'static str>,
    has_roles: bool,
}

impl Volumes {
    /// Inspects the file system. `properties` must not have the defaults of a single node yet.
    pub(in crate::commands::broker) fn find(properties: &Properties) -> Result<Volumes, CliError> {
        let mut mounts = None;
        if Path::new(IMAGE_DIRECTORY).exists() {
            let path = Path::new(procfs::ROOT).join("self/mountinfo");
            let bytes = fs::read(&path).map_err(|error| CliError::file("read", &path, &error))?;
            mounts = Some(Mounts::parse(&String::from_utf8_lossy(&bytes)));
        }

        // A directory that cannot be read may contain data, so it counts.
        let has_data = |dir: &&str| Path::new(dir).join(META_PROPERTIES_FILE).try_exists().unwrap_or(true);
        let mut with_data = Vec::new();
        for dir in DIRECTORIES.iter().copied().chain(configured(properties)).filter(has_data) {
            if !with_data.iter().any(|known| Path::new(known) == Path::new(dir)) {
                with_data.push(dir.to_owned());
            }
        }

        let is_marked = |dir: &&str| Path::new(dir).join(SINGLE_NODE_FILE).exists();
        let of_single_node = DIRECTORIES.into_iter().filter(is_marked).collect();
        Ok(Volumes { mounts, with_data, of_single_node, has_roles: properties.contains("process.roles") })
    }

    /// Returns whether no node has run on any of the directories.
    pub(in crate::commands::broker) fn is_new(&self) -> bool {
        self.with_data.is_empty()
    }

    /// Sets `log.dirs` if it is missing, or if it would leave the mounted volume unused.
    pub(in crate::commands::broker) fn apply(&self, properties: &mut Properties) -> Result<(), CliError> {
        let configured = configured(properties).join(",");
        let Some(dir) = self.choose(properties)? else { return Ok(()) };

        if configured.is_empty() {
            info!("log.dirs is not set: using {dir}");
        } else {
            warn!(
                "using the volume at {dir} instead of {configured}, which is lost with the container: set \
                 KAFKA_LOG_DIRS={dir}"
            );
            properties.remove("log.dir");
            let metadata_dir = entries(properties, "metadata.log.dir").next();
            if metadata_dir.is_some_and(|dir| self.storage(dir) != Some(Storage::Volume)) {
                properties.remove("metadata.log.dir");
            }
        }
        properties.set("log.dirs", dir);
        Ok(())
    }

    /// Returns the log directory, or `None` to keep the configured ones.
    fn choose(&self, properties: &Properties) -> Result<Option<&'static str>, CliError> {
        let configured = configured(properties);
        let metadata_dir = entries(properties, "metadata.log.dir").next();
        if configured.is_empty() {
            let existing = self.existing_data(metadata_dir)?;
            return Ok(Some(existing.unwrap_or_else(|| self.for_new_data())));
        }

        let is_temporary = |dir: &&str| dir.starts_with('/') && self.storage(dir) == Some(Storage::Temporary);
        let is_new = !configured.iter().any(|dir| self.has_data(dir));
        let is_declared = |dir: &&str| self.storage(dir) == Some(Storage::Anonymous);
        let Some(volume) = self.volume() else { return Ok(None) };
        if is_new && configured.iter().all(|dir| is_temporary(dir) || is_declared(dir)) {
            return Ok(Some(volume));
        }
        if configured.iter().all(is_temporary) {
            let dirs = configured.join(",");
            let problem = format!("the data in {dirs} is lost with the container, and {volume} is unused");
            return Err(
                CliError::failed(problem).with_hint(format!("set KAFKA_LOG_DIRS={volume}, or remove the volume"))
            );
        }
        Ok(None)
    }

    fn existing_data(&self, metadata_dir: Option<&str>) -> Result<Option<&'static str>, CliError> {
        if self.has_data(self.apache_default()) {
            return Ok(Some(self.apache_default()));
        }
        let is_log_dir = |dir: &&str| self.has_data(dir) && metadata_dir.map(Path::new) != Some(Path::new(dir));
        let found: Vec<_> = DIRECTORIES.into_iter().filter(is_log_dir).collect();
        match found[..] {
            [] => Ok(None),
            // Without roles the node forms its own quorum, which must not happen on the data of a cluster's member.
            [dir] if self.has_roles || self.of_single_node.contains(&dir) => Ok(Some(dir)),
            _ => Err(CliError::failed(format!("found Kafka data in {}, but log.dirs is not set", found.join(" and ")))
                .with_hint(
                    "set KAFKA_LOG_DIRS to the directory to use, and configure the node like the one that wrote it",
                )),
        }
    }

    fn for_new_data(&self) -> &'static str {
        let is_apache = matches!(self.storage(self.apache_default()), None | Some(Storage::Volume));
        self.volume().unwrap_or(if is_apache { self.apache_default() } else { CONFLUENT })
    }

    fn apache_default(&self) -> &'static str {
        if self.has_roles { APACHE } else { APACHE_SINGLE_NODE }
    }

    /// Returns the default directory on a volume that the user mounted, preferring one with data.
    fn volume(&self) -> Option<&'static str> {
        let mounts = self.mounts.as_ref()?;
        let mounted = DIRECTORIES.into_iter().filter(|dir| mounts.is_on_data_volume(dir));
        mounted.min_by_key(|dir| !self.has_data(dir))
    }

    fn storage(&self, dir: impl AsRef<Path>) -> Option<Storage> {
        Some(self.mounts.as_ref()?.storage(resolve(dir.as_ref())))
    }

    fn has_data(&self, dir: &str) -> bool {
        self.with_data.iter().any(|known| Path::new(known) == Path::new(dir))
    }

    /// Verifies that the node can write to its data, and warns about data that it does not serve or cannot keep.
    pub(in crate::commands::broker) fn check(&self, config: &BrokerConfig) -> Result<(), CliError> {
        let metadata_dir = resolve(&config.metadata_log_dir());
        let used: BTreeSet<_> = config.log_dirs().iter().chain([&metadata_dir]).map(|dir| resolve(dir)).collect();
        for dir in self.with_data.iter().filter(|dir| !used.contains(&resolve(Path::new(dir)))) {
            warn!("not using the Kafka data in {dir}: set KAFKA_LOG_DIRS={dir} to serve it");
        }
        for dir in &used {
            if self.storage(dir) == Some(Storage::Temporary) {
                warn!("the data in {} is lost with the container: mount a volume there to keep it", dir.display());
            }
        }

        // The broker reports any other directory that fails, and starts without it.
        if self.mounts.is_some() || self.with_data.iter().any(|dir| resolve(Path::new(dir)) == metadata_dir) {
            check_writable(&metadata_dir)?;
        }
        if self.mounts.is_some() && DIRECTORIES.iter().any(|dir| Path::new(dir) == metadata_dir) {
            self.mark(&metadata_dir).map_err(|error| CliError::file("write to", &metadata_dir, &error))?;
        }
        Ok(())
    }

    /// Records whether a later start without roles may use the directory.
    fn mark(&self, dir: &Path) -> std::io::Result<()> {
        let file = dir.join(SINGLE_NODE_FILE);
        match (self.has_roles, file.exists()) {
            (true, true) => fs::remove_file(file),
            (false, false) => fs::create_dir_all(dir).and_then(|()| fs::write(file, "")),
            _ => Ok(()),
        }
    }
}

fn configured(properties: &Properties) -> Vec<&str> {
    entries(properties, if properties.contains("log.dirs") { "log.dirs" } else { "log.dir" }).collect()
}

fn resolve(dir: &Path) -> PathBuf {
    dir.canonicalize().unwrap_or_else(|_| dir.to_owned())
}

/// Fails if this user cannot write to a directory, or create it. Bitnami's image runs as another user than the others.
fn check_writable(dir: &Path) -> Result<(), CliError> {
    let metadata_log = dir.join("__cluster_metadata-0");
    let Some((path, owner)) = metadata_log.ancestors().find_map(|path| Some((path, path.metadata().ok()?))) else {
        return Ok(());
    };
    let Err(error) = rustix::fs::access(path, Access::WRITE_OK) else { return Ok(()) };

    let user = rustix::process::geteuid().as_raw();
    let hint = if owner.uid() == user {
        "make the volume writable, or set KAFKA_LOG_DIRS to another directory".to_owned()
    } else {
        format!("run the container as user {}:{}, or change the volume's owner to {user}", owner.uid(), owner.gid())
    };
    Err(CliError::failed(format!("user {user} cannot write to {}: {error}", dir.display())).with_hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROLES: &str = "process.roles=broker\n";

    /// Returns a container with the declared volume and the user's volumes.
    fn container(mounted: &[&str], with_data: &[&str]) -> Volumes {
        let line = |source: &str, point: &str| format!("1 0 8:1 /volumes/{source}/_data {point} rw - ext4 disk rw\n");
        let mut text = line(&"a".repeat(64), CONFLUENT);
        text.extend(mounted.iter().map(|point| line("mine", point)));
        Volumes {
            mounts: Some(Mounts::parse(&text)),
            with_data: with_data.iter().map(|dir| (*dir).to_owned()).collect(),
            of_single_node: Vec::new(),
            has_roles: false,
        }
    }

    fn choose(mut volumes: Volumes, text: &str) -> Result<Option<&'static str>, String> {
        volumes.has_roles = text.contains(ROLES);
        volumes.choose(&Properties::parse_str(text)).map_err(|error| error.lines().join("\n"))
    }

    #[test]
    fn new_data_goes_to_the_mounted_volume_or_else_to_the_declared_one() {
        for (point, dir) in [
            (CONFLUENT, CONFLUENT),
            ("/var/lib/kafka", BESIDE_CONFLUENT),
            ("/bitnami", BITNAMI),
            ("/bitnami/kafka", BITNAMI),
            (APACHE_SINGLE_NODE, APACHE_SINGLE_NODE),
            ("/tmp", APACHE),
            ("/bitnami/kafka/config", CONFLUENT),
        ] {
            assert_eq!(choose(container(&[point], &[]), ROLES), Ok(Some(dir)), "{point}");
        }
    }

    #[test]
    fn outside_the_image_new_data_goes_where_kafka_puts_it() {
        let host = || Volumes { mounts: None, ..container(&[], &[]) };
        assert_eq!(choose(host(), ROLES), Ok(Some(APACHE)));
        assert_eq!(choose(host(), ""), Ok(Some(APACHE_SINGLE_NODE)));
        assert_eq!(choose(host(), "log.dirs=/data"), Ok(None));
    }

    #[test]
    fn existing_data_comes_before_an_empty_volume() {
        for dir in DIRECTORIES {
            assert_eq!(choose(container(&[dir, "/bitnami"], &[dir]), ROLES), Ok(Some(dir)));
        }
        assert_eq!(choose(container(&[], &[APACHE, CONFLUENT]), ROLES), Ok(Some(APACHE)));
    }

    #[test]
    fn a_configured_directory_is_replaced_only_if_it_would_be_lost_beside_a_volume() {
        let temporary = "log.dirs=/tmp/kraft-combined-logs";
        assert_eq!(choose(container(&[CONFLUENT], &[]), temporary), Ok(Some(CONFLUENT)));
        assert_eq!(choose(container(&[CONFLUENT], &[CONFLUENT]), temporary), Ok(Some(CONFLUENT)));
        assert_eq!(choose(container(&[], &[]), temporary), Ok(None));
        assert_eq!(choose(container(&[CONFLUENT, "/data"], &[]), "log.dir=/data/kafka"), Ok(None));
        assert_eq!(choose(container(&["/bitnami"], &[CONFLUENT]), "log.dirs=/var/lib/kafka/data/"), Ok(None));
    }

    #[test]
    fn a_metadata_directory_on_the_volume_does_not_keep_the_records_outside_it() {
        let text = "log.dirs=/var/lib/kafka/data\nmetadata.log.dir=/var/lib/kafka/metadata";
        for with_data in [&[][..], &[BESIDE_CONFLUENT]] {
            let mut properties = Properties::parse_str(text);
            container(&["/var/lib/kafka"], with_data).apply(&mut properties).unwrap();
            assert_eq!(properties.get("log.dirs"), Some(BESIDE_CONFLUENT));
            assert_eq!(properties.get("metadata.log.dir"), Some("/var/lib/kafka/metadata"));
        }
    }

    #[test]
    fn temporary_data_beside_an_unused_volume_stops_the_start() {
        let error = choose(container(&[CONFLUENT], &["/logs"]), "log.dirs=/logs").unwrap_err();
        assert!(error.contains("set KAFKA_LOG_DIRS=/var/lib/kafka/data"), "{error}");
    }

    #[test]
    fn data_that_may_belong_to_another_node_is_named() {
        let error = choose(container(&[], &[CONFLUENT, BITNAMI]), ROLES).unwrap_err();
        assert!(error.contains(&format!("{BITNAMI} and {CONFLUENT}")), "{error}");
        assert!(choose(container(&[], &[CONFLUENT]), "").unwrap_err().contains(CONFLUENT));

        let own = Volumes { of_single_node: vec![CONFLUENT], ..container(&[], &[CONFLUENT]) };
        assert_eq!(choose(own, ""), Ok(Some(CONFLUENT)));
    }
}
