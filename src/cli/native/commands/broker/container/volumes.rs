//! Chooses the log directory, so that a node finds the data that a Kafka image left, and keeps its own on a mounted volume.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use tracing::{info, warn};

use super::listeners::entries;
use super::mounts::{Mounts, Storage};
use super::{defaults, markers};
use crate::commands::zookeeper_config::has_metadata_log;
use crate::error::CliError;
use logbus_config::{BrokerConfig, Role};
use logbus_log::files::{META_PROPERTIES_FILE, MetaProperties};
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

/// The state of the directories that a node may use.
pub(super) struct Volumes {
    /// `None` outside the image.
    mounts: Option<Mounts>,
    /// The default and the configured directories that contain data.
    with_data: Vec<String>,
    /// The default directories that a node without roles may use.
    of_single_node: Vec<&'static str>,
    /// The default directories on which logbus has run with this node's ID.
    of_this_node: Vec<&'static str>,
    /// The empty default directories that this user cannot write to, and that the original image may not have used.
    unusable: Vec<&'static str>,
    has_roles: bool,
}

pub(in crate::commands::broker) fn is_image() -> bool {
    Path::new(IMAGE_DIRECTORY).exists()
}

/// Returns the default directories, and those that any of the configurations names.
pub(super) fn candidates(configurations: &[&Properties]) -> Vec<PathBuf> {
    let mut dirs = DIRECTORIES.to_vec();
    for properties in configurations {
        dirs.extend(configured(properties));
        dirs.extend(entries(properties, "metadata.log.dir"));
    }
    dirs.into_iter().map(PathBuf::from).collect()
}

impl Volumes {
    /// Inspects the file system. `properties` must not have the defaults of a single node yet.
    pub(super) fn find(properties: &Properties, is_bitnami: bool) -> Result<Volumes, CliError> {
        let mut mounts = None;
        if is_image() {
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

        let is_of_this_node = |dir: &str| {
            let Ok(Some(meta)) = MetaProperties::read(Path::new(dir)) else { return false };
            meta.node_id.to_string() == defaults::node_id(properties) && markers::has_run_logbus(Path::new(dir))
        };
        // Bitnami's image runs as another user, who can write to a volume that this one cannot.
        let is_unusable =
            |dir: &str| !(has_data(&dir) || (is_bitnami && dir == BITNAMI)) && check_writable(Path::new(dir)).is_err();
        let those = |condition: &dyn Fn(&str) -> bool| DIRECTORIES.into_iter().filter(|dir| condition(dir)).collect();

        Ok(Volumes {
            mounts,
            with_data,
            of_single_node: those(&|dir| markers::is_single_node(Path::new(dir))),
            of_this_node: those(&is_of_this_node),
            unusable: those(&is_unusable),
            has_roles: properties.contains("process.roles"),
        })
    }

    fn is_in_image(&self) -> bool {
        self.mounts.is_some()
    }

    /// Returns whether no node has run on any of the directories.
    pub(super) fn is_new(&self) -> bool {
        self.with_data.is_empty()
    }

    /// Returns the directories with data from which the node would take its own.
    pub(super) fn data_to_serve(&self, properties: &Properties) -> Vec<PathBuf> {
        let configured = configured(properties);
        let is_served = |dir: &&String| configured.is_empty() || configured.iter().any(|c| Path::new(c) == *dir);
        self.with_data.iter().filter(is_served).map(PathBuf::from).collect()
    }

    /// Sets `log.dirs` if it is missing, or if an earlier release put this node's data elsewhere.
    pub(super) fn apply(&self, properties: &mut Properties) -> Result<(), CliError> {
        let configured = configured(properties).join(",");
        let Some(dir) = self.choose(properties)? else { return Ok(()) };

        if configured.is_empty() {
            info!("log.dirs is not set: using {dir}");
        } else {
            warn!("using this node's data in {dir} instead of {configured}, which is empty: set KAFKA_LOG_DIRS={dir}");
            properties.remove("log.dir");
            let metadata_dir = entries(properties, "metadata.log.dir").next();
            if metadata_dir.is_some_and(|dir| !self.is_mounted(dir)) {
                properties.remove("metadata.log.dir");
            }
        }
        properties.set("log.dirs", dir);
        Ok(())
    }

    /// Returns the log directory, or `None` to keep the configured ones.
    fn choose(&self, properties: &Properties) -> Result<Option<&'static str>, CliError> {
        let configured = configured(properties);
        if configured.is_empty() {
            let existing = self.existing_data(entries(properties, "metadata.log.dir").next())?;
            return Ok(Some(existing.unwrap_or_else(|| self.for_new_data())));
        }

        // Up to 0.7.0, a mounted volume replaced directories that are on no volume.
        let was_replaced = configured.iter().all(|dir| !self.has_data(dir) && !self.is_mounted(dir));
        Ok(self.volume().filter(|volume| was_replaced && self.of_this_node.contains(volume)))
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
        let is_apache = !self.is_in_image() || self.is_mounted(self.apache_default());
        let fallback = if is_apache || self.unusable.contains(&CONFLUENT) { self.apache_default() } else { CONFLUENT };
        self.volume().unwrap_or(fallback)
    }

    fn apache_default(&self) -> &'static str {
        if self.has_roles { APACHE } else { APACHE_SINGLE_NODE }
    }

    /// Returns the usable default directory on a volume that the user mounted, preferring one with data.
    fn volume(&self) -> Option<&'static str> {
        self.mounted_defaults().filter(|dir| !self.unusable.contains(dir)).min_by_key(|dir| !self.has_data(dir))
    }

    fn mounted_defaults(&self) -> impl Iterator<Item = &'static str> {
        DIRECTORIES.into_iter().filter(|dir| self.mounts.as_ref().is_some_and(|mounts| mounts.is_on_data_volume(dir)))
    }

    fn storage(&self, dir: impl AsRef<Path>) -> Option<Storage> {
        Some(self.mounts.as_ref()?.storage(resolve(dir.as_ref())))
    }

    fn is_mounted(&self, dir: &str) -> bool {
        matches!(self.storage(dir), Some(Storage::Volume | Storage::Pod))
    }

    fn has_data(&self, dir: &str) -> bool {
        self.with_data.iter().any(|known| Path::new(known) == Path::new(dir))
    }

    /// Verifies that the node uses its volume and can write to it, and warns about data that it does not serve or cannot keep.
    pub(super) fn check(&self, config: &BrokerConfig) -> Result<(), CliError> {
        let metadata_dir = resolve(&config.metadata_log_dir());

        // A node that has run must still start, so that its records can be saved.
        if !has_metadata_log(&metadata_dir) {
            let data_dirs = if config.has_role(Role::Broker) { config.log_dirs() } else { vec![metadata_dir.clone()] };
            self.refuse_unused_volume(&data_dirs)?;
        }

        let used: BTreeSet<_> = config.log_dirs().iter().chain([&metadata_dir]).map(|dir| resolve(dir)).collect();
        for dir in self.with_data.iter().filter(|dir| !used.contains(&resolve(Path::new(dir)))) {
            warn!("not using the Kafka data in {dir}: set KAFKA_LOG_DIRS={dir} to serve it");
        }
        for warning in used.iter().filter_map(|dir| self.loss_warning(dir)) {
            warn!("{warning}");
        }

        // The broker reports any other directory that fails, and starts without it.
        if self.is_in_image() || self.with_data.iter().any(|dir| resolve(Path::new(dir)) == metadata_dir) {
            check_writable(&metadata_dir)?;
        }
        Ok(())
    }

    /// Fails if a lasting data volume is mounted, but none of the directories is on one.
    fn refuse_unused_volume(&self, dirs: &[PathBuf]) -> Result<(), CliError> {
        let Some(volume) = self.lasting_volume() else { return Ok(()) };
        if dirs.iter().any(|dir| self.storage(dir) == Some(Storage::Volume)) {
            return Ok(());
        }

        let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
        let problem = format!(
            "the volume at {volume} would stay unused, and the data in {} would be lost with the container",
            dirs.join(",")
        );
        Err(CliError::failed(problem).with_hint(format!("{}; to run without it, remove the mount", self.advice())))
    }

    /// Returns the default directory on a volume that outlives the container, preferring a usable one.
    fn lasting_volume(&self) -> Option<&'static str> {
        let lasting = self.mounted_defaults().filter(|dir| self.storage(dir) == Some(Storage::Volume));
        lasting.min_by_key(|dir| self.unusable.contains(dir))
    }

    /// Returns a warning if a directory is not on a lasting volume.
    fn loss_warning(&self, dir: &Path) -> Option<String> {
        let lost_with = match self.storage(dir)? {
            Storage::Volume => return None,
            Storage::Pod => "the pod",
            Storage::Temporary | Storage::Anonymous => "the container",
        };
        Some(format!("the data in {} is lost with {lost_with}: {}", dir.display(), self.advice()))
    }

    /// Returns how to get the data onto a lasting volume.
    fn advice(&self) -> String {
        match self.lasting_volume() {
            Some(volume) if self.unusable.contains(&volume) => {
                let user = rustix::process::geteuid().as_raw();
                format!("let user {user} write to the volume at {volume}, and set KAFKA_LOG_DIRS to that path")
            }
            Some(volume) => format!("set KAFKA_LOG_DIRS={volume} to use the volume that is mounted there"),
            None => "mount a lasting volume there, or set KAFKA_LOG_DIRS to one".to_owned(),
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
            of_this_node: Vec::new(),
            unusable: Vec::new(),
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
    fn a_configured_directory_is_kept_with_a_warning_that_names_the_volume() {
        let volumes = || container(&[CONFLUENT], &[]);
        assert_eq!(choose(volumes(), "log.dirs=/tmp/kraft-combined-logs"), Ok(None));
        let warning = volumes().loss_warning(Path::new(APACHE_SINGLE_NODE)).unwrap();
        assert!(warning.contains("lost with the container: set KAFKA_LOG_DIRS=/var/lib/kafka/data"), "{warning}");
        assert_eq!(volumes().loss_warning(Path::new(CONFLUENT)), None);
    }

    #[test]
    fn a_new_node_is_refused_only_beside_an_unused_data_volume() {
        let check = |mounted: &[&str], dir: &str| {
            container(mounted, &[]).refuse_unused_volume(&[dir.into()]).map_err(|error| error.lines().join("\n"))
        };

        for (point, dir, advice) in [
            (CONFLUENT, APACHE_SINGLE_NODE, CONFLUENT),
            ("/var/lib/kafka", CONFLUENT, BESIDE_CONFLUENT),
            ("/bitnami", CONFLUENT, BITNAMI),
        ] {
            let error = check(&[point], dir).unwrap_err();
            assert!(error.contains(&format!("KAFKA_LOG_DIRS={advice} ")), "{error}");
        }

        assert_eq!(check(&[], APACHE_SINGLE_NODE), Ok(()));
        assert_eq!(check(&["/scripts", "/bitnami/kafka/config"], APACHE_SINGLE_NODE), Ok(()));
        assert_eq!(check(&[CONFLUENT], "/var/lib/kafka/data/log"), Ok(()));
        assert_eq!(check(&[CONFLUENT, "/data"], "/data/kafka"), Ok(()));
    }

    #[test]
    fn the_declared_volume_does_not_count_as_lasting() {
        let warning = container(&["/kafka/data"], &[]).loss_warning(Path::new(CONFLUENT)).unwrap();
        assert!(warning.contains("lost with the container"), "{warning}");
    }

    #[test]
    fn a_volume_that_cannot_be_written_is_named() {
        let volumes = || Volumes { unusable: vec![CONFLUENT], ..container(&[CONFLUENT], &[]) };
        assert_eq!(choose(volumes(), ROLES), Ok(Some(APACHE)));

        let error = volumes().refuse_unused_volume(&[APACHE.into()]).unwrap_err().lines().join("\n");
        assert!(error.contains("write to the volume at /var/lib/kafka/data"), "{error}");
    }

    #[test]
    fn the_volume_on_which_an_earlier_release_put_this_node_is_found() {
        let temporary = "log.dirs=/tmp/kraft-combined-logs";
        let own = |with_data| Volumes { of_this_node: vec![CONFLUENT], ..container(&[CONFLUENT, "/data"], with_data) };
        assert_eq!(choose(own(&[CONFLUENT]), temporary), Ok(Some(CONFLUENT)));
        assert_eq!(choose(own(&[CONFLUENT, APACHE_SINGLE_NODE]), temporary), Ok(None));
        assert_eq!(choose(own(&[CONFLUENT]), "log.dir=/data/kafka"), Ok(None));

        // The data of another broker that shares the volume.
        assert_eq!(choose(container(&[CONFLUENT], &[CONFLUENT]), temporary), Ok(None));
    }

    #[test]
    fn that_node_keeps_its_metadata_directory_on_the_volume() {
        let mut properties =
            Properties::parse_str("log.dirs=/var/lib/kafka/data\nmetadata.log.dir=/var/lib/kafka/metadata");
        let volumes =
            Volumes { of_this_node: vec![BESIDE_CONFLUENT], ..container(&["/var/lib/kafka"], &[BESIDE_CONFLUENT]) };
        volumes.apply(&mut properties).unwrap();
        assert_eq!(properties.get("log.dirs"), Some(BESIDE_CONFLUENT));
        assert_eq!(properties.get("metadata.log.dir"), Some("/var/lib/kafka/metadata"));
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
