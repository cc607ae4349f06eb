//! Runs a configuration from the ZooKeeper era as a single node, or lists the lines that turn it into one for KRaft.
//!
//! Such a configuration does not name the other brokers. Each would start a cluster of its own, and a client with
//! several addresses would see only part of the records. So only the image runs it, and only with a `lock`.

mod conversion;
mod lock;
mod owner;

use std::fs;
use std::path::{Path, PathBuf};

use self::conversion::{Conversion, UNKNOWN_HOST, UNKNOWN_ID};
pub(crate) use self::lock::{Lock, Refusal};
use crate::error::CliError;
use logbus_config::{BrokerConfig, ZOOKEEPER_ROUTES};
use logbus_log::files::MetaProperties;
use logbus_log::storage::METADATA_DIR;
use logbus_model::Properties;

/// The way in which the user wrote the configuration, and in which the new lines are therefore printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// A `server.properties` file.
    File,
    /// The variables of a container, with their prefix.
    Variables(&'static str),
}

impl Syntax {
    /// Returns the syntax of this container's configuration.
    pub(crate) fn of_container() -> Syntax {
        let has_variable = |prefix: &&str| std::env::var_os(format!("{prefix}ZOOKEEPER_CONNECT")).is_some();
        ["KAFKA_CFG_", "KAFKA_"].into_iter().find(has_variable).map_or(Syntax::File, Syntax::Variables)
    }

    fn name(self, setting: &str) -> String {
        match self {
            Syntax::File => setting.to_owned(),
            Syntax::Variables(prefix) => format!("{prefix}{}", setting.replace('.', "_").to_ascii_uppercase()),
        }
    }
}

/// What ZooKeeper has shown about the number of brokers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Brokers {
    Unknown,
    Several,
}

/// A configuration for ZooKeeper that shows no sign of other brokers.
#[derive(Clone)]
pub(crate) struct SingleBroker {
    properties: Properties,
    syntax: Syntax,
}

impl SingleBroker {
    /// Returns `None` if the configuration is not for ZooKeeper, and fails if it cannot run as a single node.
    pub(crate) fn of(properties: &Properties, syntax: Syntax) -> Result<Option<SingleBroker>, CliError> {
        if !uses_zookeeper(properties) {
            return Ok(None);
        }

        let broker = SingleBroker { properties: properties.clone(), syntax };
        if let Some(factor) = Conversion::of(properties, true).factor_above_one {
            return Err(broker.refusal_for_cluster(&format!("{} needs several brokers", syntax.name(factor))));
        }
        if is_true(properties, "zookeeper.ssl.client.enable") {
            return Err(broker.refusal("logbus cannot connect to ZooKeeper with TLS"));
        }
        Ok(Some(broker))
    }

    /// Fails unless the log directories are new or, as `is_single_node` says, those of a single node of logbus.
    pub(crate) fn check_data(&self, dirs: &[PathBuf], is_single_node: bool) -> Result<(), CliError> {
        refuse_zookeeper_data(&self.properties, dirs)?;
        match dirs.iter().find(|dir| has_metadata_log(dir)) {
            Some(dir) if !is_single_node => {
                Err(self.refusal(&format!("{} has the data of another cluster", dir.display())))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the file sets the broker's ID. Otherwise ZooKeeper would generate one for each log directory.
    fn has_own_id(&self) -> bool {
        !Conversion::of(&self.properties, true).voter.starts_with(UNKNOWN_ID)
    }

    fn zookeeper_connect(&self) -> &str {
        self.properties.get("zookeeper.connect").unwrap_or_default().trim()
    }

    fn refusal(&self, reason: &str) -> CliError {
        self.refusal_with(reason, Brokers::Unknown)
    }

    fn refusal_for_cluster(&self, reason: &str) -> CliError {
        self.refusal_with(reason, Brokers::Several)
    }

    fn refusal_with(&self, reason: &str, brokers: Brokers) -> CliError {
        let mut lines = vec![format!("It cannot run as a single node, because {reason}.")];
        lines.extend(instructions(&self.properties, self.syntax, brokers));
        refusal(self.syntax, lines)
    }
}

/// Applies the changes that a single broker needs.
pub(crate) fn convert(properties: &mut Properties) {
    let conversion = Conversion::of(properties, true);
    for name in &conversion.removed {
        properties.remove(name);
    }
    for (name, value) in &conversion.changed {
        tracing::info!("using {name}={value} in place of the configs for ZooKeeper");
        properties.set(name, value);
    }
}

fn refusal(syntax: Syntax, lines: Vec<String>) -> CliError {
    let problem = format!("{} is set, but logbus supports only KRaft", syntax.name("zookeeper.connect"));
    let hint = "these lines start an empty cluster; to keep the records of a cluster that uses ZooKeeper, see \
                docs/broker/migration.md";
    CliError::failed(problem).with_details(lines).with_hint(hint)
}

/// Fails for a file for ZooKeeper, unless a node has already run on its directories. Earlier releases accepted the file.
pub(crate) fn refuse_for_new_node(properties: &Properties) -> Result<(), CliError> {
    if !uses_zookeeper(properties) {
        return Ok(());
    }
    if let Ok((config, _)) = BrokerConfig::from_properties(properties) {
        refuse_zookeeper_data(properties, &config.log_dirs())?;
        if has_metadata_log(&config.metadata_log_dir()) {
            crate::note::warning(&logbus_model::Warning::observation(
                "this node is a cluster of its own, and shares no topics with other brokers that have the same \
                 zookeeper.connect; see \"Files from the ZooKeeper era\" in docs/broker/migration.md",
            ));
            return Ok(());
        }
    }
    Err(refusal(Syntax::File, instructions(properties, Syntax::File, Brokers::Unknown)))
}

pub(crate) fn uses_zookeeper(properties: &Properties) -> bool {
    let is_set = |name| properties.get(name).is_some_and(|value| !value.trim().is_empty());
    is_set("zookeeper.connect") && !is_set("process.roles")
}

fn refuse_zookeeper_data(properties: &Properties, dirs: &[PathBuf]) -> Result<(), CliError> {
    let is_from_zookeeper_mode =
        |dir: &&PathBuf| matches!(MetaProperties::read(dir), Ok(Some(meta)) if meta.is_version_0());
    let Some(dir) = dirs.iter().find(is_from_zookeeper_mode) else { return Ok(()) };

    let problem = format!("{} belongs to a broker that uses ZooKeeper, but logbus supports only KRaft", dir.display());
    let hint = if is_true(properties, "zookeeper.metadata.migration.enable") {
        "finish the migration to KRaft with Kafka 3.9 first; see docs/broker/migration.md"
    } else {
        ZOOKEEPER_ROUTES
    };
    Err(CliError::failed(problem).with_hint(hint))
}

fn is_true(properties: &Properties, name: &str) -> bool {
    properties.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns whether a node has started on the directory. Formatting alone writes no segment.
pub(crate) fn has_metadata_log(metadata_dir: &Path) -> bool {
    let mut files = fs::read_dir(metadata_dir.join(METADATA_DIR)).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "log"))
}

fn instructions(properties: &Properties, syntax: Syntax, brokers: Brokers) -> Vec<String> {
    let conversion = Conversion::of(properties, syntax != Syntax::File);
    let assignment = |(name, value): &(&str, String)| format!("  {}={value}", syntax.name(name));

    let mut lines = vec!["Remove:".to_owned()];
    lines.extend(conversion.removed.iter().map(|name| format!("  {}", syntax.name(name))));
    if !conversion.changed.is_empty() {
        lines.push("Set:".to_owned());
        lines.extend(conversion.changed.iter().map(assignment));
    }

    if brokers == Brokers::Several || conversion.factor_above_one.is_some() {
        lines.push("Also set on each broker, with its own ID, listeners and voter:".to_owned());
    } else {
        lines.push("That is enough for a single broker. Several brokers would form separate".to_owned());
        lines.push("clusters, so also set on each of them, with its own ID, listeners and voter:".to_owned());
    }
    lines.extend(conversion.quorum.iter().map(assignment));
    lines.push("Add the entries of the other brokers to the last line, separated by commas.".to_owned());
    lines.push("Every broker needs an empty log directory, also one that has started alone.".to_owned());

    if conversion.voter.starts_with(UNKNOWN_ID) {
        lines.push(format!("Replace {UNKNOWN_ID} with a different number on each broker."));
    }
    if conversion.voter.contains(UNKNOWN_HOST) {
        lines.push(format!("Replace {UNKNOWN_HOST} with the name at which the other brokers reach this one."));
    }
    if conversion.has_anonymous_super_user {
        lines.push("The nodes connect to each other as User:ANONYMOUS, like every client of a".to_owned());
        lines.push("PLAINTEXT listener. To restrict those clients, give the CONTROLLER listener".to_owned());
        lines.push("TLS or SASL, and list its principal instead.".to_owned());
    }
    if conversion.is_secured {
        lines.push("The CONTROLLER listener needs the credentials of the inter-broker listener;".to_owned());
        lines.push("with an authorizer, list their principal in super.users. See".to_owned());
        lines.push("docs/broker/security.md.".to_owned());
    }
    if syntax == Syntax::File {
        lines.push("Then run `logbus storage format --config FILE`, even on the only broker. Several".to_owned());
        lines.push("need the same --cluster-id, from `logbus storage random-uuid`.".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str, syntax: Syntax) -> String {
        super::refusal(syntax, instructions(&Properties::parse_str(text), syntax, Brokers::Unknown)).lines().join("\n")
    }

    #[test]
    fn the_lines_are_printed_as_the_user_wrote_them() {
        let text = "zookeeper.connect=z:2181\nbroker.id=2\nlisteners=PLAINTEXT://:9092\n\
                    advertised.listeners=PLAINTEXT://kafka2:9092";
        assert!(refusal(text, Syntax::File).contains("\n  controller.quorum.voters=2@kafka2:9902\n"));
        let bitnami = refusal(text, Syntax::Variables("KAFKA_CFG_"));
        assert!(bitnami.contains("Remove:\n  KAFKA_CFG_ZOOKEEPER_CONNECT\nThat is enough"), "{bitnami}");
        assert!(bitnami.contains("\n  KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9902\n"), "{bitnami}");
    }

    #[test]
    fn a_file_with_several_replicas_is_not_offered_a_single_broker() {
        let message = refusal("zookeeper.connect=z:2181\noffsets.topic.replication.factor=3", Syntax::File);
        assert!(!message.contains("single broker"), "{message}");
        assert!(message.contains("Replace NODE_ID"), "{message}");
    }

    #[test]
    fn a_file_for_kraft_may_still_name_zookeeper() {
        let properties = Properties::parse_str("zookeeper.connect=z:2181\nprocess.roles=broker");
        assert!(refuse_for_new_node(&properties).is_ok());
        assert!(SingleBroker::of(&properties, Syntax::File).unwrap().is_none());
    }

    #[test]
    fn a_broker_in_the_middle_of_its_migration_is_told_to_finish_it() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=x\n").unwrap();
        let message = |is_migrating: bool| {
            let file = format!(
                "zookeeper.connect=z:2181\nlog.dirs={}\nzookeeper.metadata.migration.enable={is_migrating}",
                dir.path().display()
            );
            refuse_for_new_node(&Properties::parse_str(&file)).unwrap_err().lines().join("\n")
        };

        assert!(message(false).contains("logbus copy"), "{}", message(false));
        assert!(message(true).contains("finish the migration"), "{}", message(true));
    }

    #[test]
    fn brokers_with_acls_become_super_users() {
        let text = "zookeeper.connect=z:2181\nauthorizer.class.name=kafka.security.authorizer.AclAuthorizer\n";
        assert!(refusal(text, Syntax::File).contains("\n  super.users=User:ANONYMOUS\n"));
        let with_admin = refusal(&format!("{text}super.users=User:admin"), Syntax::File);
        assert!(with_admin.contains("\n  super.users=User:admin;User:ANONYMOUS\n"), "{with_admin}");
    }

    #[test]
    fn a_single_broker_gets_no_further_super_user() {
        let mut properties = Properties::parse_str("zookeeper.connect=z\nauthorizer.class.name=kafka.security.X");
        convert(&mut properties);
        assert_eq!(properties.get("super.users"), None);
    }
}
