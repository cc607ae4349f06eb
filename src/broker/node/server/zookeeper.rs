//! Refuses to take over a broker that still depends on ZooKeeper. The check only reads.

use std::fs;
use std::path::Path;

use logbus_config::{BrokerConfig, Role, ZOOKEEPER_ROUTES};
use logbus_log::files::MetaProperties;
use logbus_log::storage::METADATA_DIR;

/// Checks that the node has finished its migration to KRaft, if it began with ZooKeeper. Its `meta.properties` keeps
/// version 0 either way.
pub(super) fn refuse_zookeeper_mode(config: &BrokerConfig) -> Result<(), String> {
    if config.raw("zookeeper.metadata.migration.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    {
        return Err(
            "zookeeper.metadata.migration.enable is true, but logbus supports only KRaft: finish the migration \
                    from ZooKeeper with Kafka 3.9 first"
                .to_owned(),
        );
    }
    let is_version_0 = |dir: &Path| MetaProperties::read(dir).is_ok_and(|meta| meta.is_some_and(|m| m.is_version_0()));
    let Some(dir) = config.log_dirs().into_iter().find(|dir| is_version_0(dir)) else { return Ok(()) };
    // A file without process.roles describes a node with both roles.
    let has_zookeeper_config = config.raw("zookeeper.connect").is_some() && config.has_role(Role::Controller);
    if has_metadata_log(&config.metadata_log_dir()) && !has_zookeeper_config {
        return Ok(());
    }
    Err(format!(
        "{} belongs to a broker that uses ZooKeeper, but logbus supports only KRaft: {ZOOKEEPER_ROUTES}",
        dir.display()
    ))
}

fn has_metadata_log(metadata_dir: &Path) -> bool {
    let mut files = fs::read_dir(metadata_dir.join(METADATA_DIR)).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "log"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    const KRAFT: &str = "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                         controller.quorum.voters=9@c:9093\nlisteners=PLAINTEXT://b:9092";
    const ZOOKEEPER: &str = "broker.id=1\nzookeeper.connect=z:2181";

    #[test]
    fn a_directory_from_zookeeper_mode_is_accepted_only_after_the_migration_to_kraft() {
        let dir = tempfile::tempdir().unwrap();
        let check = |lines: &str| {
            let file = Properties::parse_str(&format!("{lines}\nlog.dirs={}", dir.path().display()));
            refuse_zookeeper_mode(&BrokerConfig::from_properties(&file).unwrap().0)
        };
        assert_eq!(check(ZOOKEEPER), Ok(()), "the directory is empty");
        fs::write(dir.path().join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=x\n").unwrap();
        assert!(check(ZOOKEEPER).unwrap_err().contains("logbus copy"));
        assert!(check(KRAFT).is_err());
        fs::create_dir(dir.path().join(METADATA_DIR)).unwrap();
        fs::write(dir.path().join(METADATA_DIR).join("00000000000000000000.log"), "").unwrap();
        assert_eq!(check(KRAFT), Ok(()));
        assert!(check(ZOOKEEPER).is_err());
        assert!(check(&format!("{KRAFT}\nzookeeper.metadata.migration.enable=true")).is_err());
    }
}
