//! Creates a local cluster: chooses its ports and voters, and writes a config file for each node.

use std::fs;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;

use super::error::{IoContext as _, LocalError};
use super::layout::{Node, PROPERTIES, node_dir, nodes};
use logbus_model::{Properties, plural};

/// The distance from a node's client port to its controller port, and from there to its admin port.
const PORT_STRIDE: u16 = 100;
/// Maximum number of nodes. It is ample for one machine, and keeps the port ranges from overlapping.
const MAX_NODES: u16 = PORT_STRIDE;
/// Default number of voters. More would tolerate more than one failure, but slow down every metadata write.
const DEFAULT_VOTERS: u16 = 3;

/// The parameters of a new cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Number of nodes. Their IDs start at 1.
    pub nodes: u16,
    /// Number of nodes, from ID 1 up, that are controllers. `None` means three, or one if there are fewer than three
    /// nodes.
    pub controllers: Option<u16>,
    /// The first node's client port. The other nodes use the following ports. `None` picks free ports.
    pub base_port: Option<u16>,
    /// Configs for every node, which override the defaults of a local cluster.
    pub settings: Vec<(String, String)>,
}

/// The ports of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ports {
    kafka: u16,
    controller: u16,
    admin: u16,
}

/// Creates the directories and config files of a new cluster, without data.
///
/// # Errors
/// [`LocalError::Exists`], [`LocalError::Plan`] or an I/O error.
pub fn create(dir: &Path, plan: &Plan) -> Result<Vec<Node>, LocalError> {
    if let Ok(existing) = nodes(dir) {
        return Err(LocalError::Exists { dir: dir.to_owned(), nodes: existing.len() });
    }

    let controllers = plan.voters()?;
    let ports = match plan.base_port {
        Some(base) => fixed_ports(base, plan.nodes)?,
        None => free_ports(plan.nodes).map_err(|error| LocalError::Plan(format!("cannot find free ports: {error}")))?,
    };
    let dir = std::path::absolute(dir).at("find", dir)?;

    // Write node 1 last, because its file marks the cluster as complete.
    for id in (1..=plan.nodes).rev() {
        let home = node_dir(&dir, i32::from(id));
        fs::create_dir_all(&home).at("create", &home)?;

        let path = home.join(PROPERTIES);
        let config = node_config(id, &ports, controllers, &home, plan);
        fs::write(&path, render_config(&config)).at("write", &path)?;
    }

    nodes(&dir)
}

impl Plan {
    /// Creates a plan for `nodes` nodes with default options.
    pub const fn of(nodes: u16) -> Plan {
        Plan { nodes, controllers: None, base_port: None, settings: Vec::new() }
    }

    /// Validates the node count, controller count and ports.
    pub fn check(&self) -> Result<(), LocalError> {
        self.voters()?;
        if let Some(base) = self.base_port {
            fixed_ports(base, self.nodes)?;
        }
        Ok(())
    }

    /// Returns the number of controllers, after validating it and the node count.
    fn voters(&self) -> Result<u16, LocalError> {
        let nodes = self.nodes;
        if nodes == 0 || nodes > MAX_NODES {
            return Err(LocalError::Plan(format!(
                "invalid number of nodes {nodes}: must be between 1 and {MAX_NODES}"
            )));
        }

        let voters = self.controllers.unwrap_or(if nodes < DEFAULT_VOTERS { 1 } else { DEFAULT_VOTERS });
        if voters == 0 || voters > nodes {
            return Err(LocalError::Plan(format!(
                "invalid number of controllers {voters}: must be between 1 and the number of nodes ({nodes})"
            )));
        }
        Ok(voters)
    }
}

/// Returns the config of node `id`: the defaults of a local cluster, with the plan's overrides.
fn node_config(id: u16, ports: &[Ports], controllers: u16, home: &Path, plan: &Plan) -> Properties {
    let is_controller = id <= controllers;
    let roles = if is_controller { "broker,controller" } else { "broker" };

    let own = ports[usize::from(id - 1)];
    let mut listeners = format!("PLAINTEXT://127.0.0.1:{}", own.kafka);
    if is_controller {
        listeners.push_str(&format!(",CONTROLLER://127.0.0.1:{}", own.controller));
    }

    let mut voters = Vec::new();
    let mut voter_addresses = Vec::new();
    for (voter, voter_ports) in (1..=controllers).zip(ports) {
        let address = format!("127.0.0.1:{}", voter_ports.controller);
        voters.push(format!("{voter}@{address}"));
        voter_addresses.push(address);
    }

    let replication_factor = plan.nodes.min(3).to_string();
    let min_isr = if plan.nodes < 3 { "1" } else { "2" }.to_owned();
    let defaults = [
        ("process.roles", roles.to_owned()),
        ("node.id", id.to_string()),
        ("listeners", listeners),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("controller.quorum.voters", voters.join(",")),
        ("controller.quorum.bootstrap.servers", voter_addresses.join(",")),
        ("log.dirs", home.join("data").display().to_string()),
        ("logbus.admin.listener", format!("127.0.0.1:{}", own.admin)),
        ("offsets.topic.replication.factor", replication_factor.clone()),
        ("transaction.state.log.replication.factor", replication_factor.clone()),
        ("transaction.state.log.min.isr", min_isr.clone()),
        ("share.coordinator.state.topic.replication.factor", replication_factor),
        ("share.coordinator.state.topic.min.isr", min_isr),
        ("group.initial.rebalance.delay.ms", "0".to_owned()),
    ];

    let mut config: Properties = defaults.into_iter().collect();
    for (name, value) in &plan.settings {
        config.set(name, value);
    }
    config
}

fn render_config(config: &Properties) -> String {
    let mut text = "# A node of a local cluster. Edit it, then stop and start the node.\n".to_owned();
    for (name, value) in config.iter() {
        text.push_str(&property_line(name, value));
    }
    text
}

/// Renders a property line without escapes, or with Java's escapes if it would otherwise be parsed differently.
fn property_line(name: &str, value: &str) -> String {
    let plain = format!("{name}={value}\n");
    let read = Properties::parse_str(&plain);
    let is_same = read.len() == 1 && read.get(name) == Some(value) && plain.is_ascii();
    if is_same { plain } else { std::iter::once((name, value)).collect::<Properties>().to_text() }
}

fn fixed_ports(base: u16, nodes: u16) -> Result<Vec<Ports>, LocalError> {
    // The highest port is the admin port of the last node.
    let max_base = u16::MAX - 2 * PORT_STRIDE - nodes + 1;
    if !(1..=max_base).contains(&base) {
        return Err(LocalError::Plan(format!(
            "invalid base port {base}: must be between 1 and {max_base} for {}",
            plural(nodes, "node")
        )));
    }

    let ports = |kafka: u16| Ports { kafka, controller: kafka + PORT_STRIDE, admin: kafka + 2 * PORT_STRIDE };
    Ok((base..base + nodes).map(ports).collect())
}

fn free_ports(nodes: u16) -> std::io::Result<Vec<Ports>> {
    (0..nodes)
        .map(|_| Ok(Ports { kafka: reserve_port()?, controller: reserve_port()?, admin: reserve_port()? }))
        .collect()
}

/// Finds a free port, and leaves a connection to it in TIME_WAIT. For a minute, the kernel then assigns the port to no
/// other process, while a node can still bind it.
fn reserve_port() -> std::io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let _client = TcpStream::connect(address)?;

    // The side that closes first enters TIME_WAIT.
    drop(listener.accept()?);
    Ok(address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: u16) -> Plan {
        Plan { nodes, controllers: None, base_port: Some(19_000), settings: Vec::new() }
    }

    fn read(dir: &Path, id: u16) -> Properties {
        Properties::parse(&fs::read(node_dir(dir, i32::from(id)).join(PROPERTIES)).unwrap())
    }

    #[test]
    fn three_nodes_are_all_voters_with_replication_factor_three() {
        let tmp = tempfile::tempdir().unwrap();
        let made = create(tmp.path(), &plan(3)).unwrap();
        let actual: Vec<_> = made.iter().map(|n| (n.id, n.is_controller, n.kafka.clone().unwrap())).collect();
        assert_eq!(
            actual,
            [
                (1, true, "127.0.0.1:19000".into()),
                (2, true, "127.0.0.1:19001".into()),
                (3, true, "127.0.0.1:19002".into())
            ]
        );
        assert_eq!(made[1].controller.as_deref(), Some("127.0.0.1:19101"));
        assert_eq!(made[1].admin.as_deref(), Some("127.0.0.1:19201"));
        let settings = read(tmp.path(), 2);
        assert_eq!(
            settings.get("controller.quorum.voters"),
            Some("1@127.0.0.1:19100,2@127.0.0.1:19101,3@127.0.0.1:19102")
        );
        assert_eq!(settings.get("offsets.topic.replication.factor"), Some("3"));
        assert_eq!(settings.get("transaction.state.log.min.isr"), Some("2"));
    }

    #[test]
    fn nodes_beyond_the_voters_are_broker_only() {
        let tmp = tempfile::tempdir().unwrap();
        let made = create(tmp.path(), &plan(4)).unwrap();
        let last = &made[3];
        assert!(last.is_broker && !last.is_controller && last.controller.is_none());
        assert_eq!(read(tmp.path(), 4).get("listeners"), Some("PLAINTEXT://127.0.0.1:19003"));
    }

    #[test]
    fn two_nodes_have_one_voter_because_two_tolerate_no_failure() {
        let tmp = tempfile::tempdir().unwrap();
        let made = create(tmp.path(), &plan(2)).unwrap();
        assert_eq!(made.iter().filter(|n| n.is_controller).count(), 1);
        assert_eq!(read(tmp.path(), 1).get("transaction.state.log.min.isr"), Some("1"));
    }

    #[test]
    fn user_configs_override_defaults_and_round_trip() {
        let tmp = tempfile::tempdir().unwrap();
        let settings = vec![("min.insync.replicas".to_owned(), "1".to_owned()), ("a".to_owned(), " b\\ü".to_owned())];
        create(tmp.path(), &Plan { settings, ..plan(3) }).unwrap();
        let read = read(tmp.path(), 3);
        assert_eq!((read.get("min.insync.replicas"), read.get("a")), (Some("1"), Some(" b\\ü")));
    }

    #[test]
    fn rejects_invalid_plans_and_an_existing_cluster() {
        let tmp = tempfile::tempdir().unwrap();
        let refused = |plan: &Plan| create(tmp.path(), plan).unwrap_err().to_string();
        assert!(refused(&plan(0)).starts_with("invalid number of nodes 0: "));
        assert!(refused(&Plan { controllers: Some(4), ..plan(3) }).starts_with("invalid number of controllers 4: "));
        assert!(refused(&Plan { base_port: Some(65_400), ..plan(3) }).contains("between 1 and 65333"));
        create(tmp.path(), &Plan { base_port: None, ..plan(1) }).unwrap();
        assert!(refused(&plan(3)).starts_with("a cluster of 1 node already exists in "));
    }

    #[test]
    fn free_ports_are_all_different() {
        let ports = free_ports(200).unwrap();
        let all: std::collections::BTreeSet<u16> =
            ports.iter().flat_map(|p| [p.kafka, p.controller, p.admin]).collect();
        assert_eq!(all.len(), 600);
    }

    #[test]
    fn the_reported_maximum_base_port_is_exact() {
        assert_eq!(fixed_ports(65_333, 3).unwrap()[2], Ports { kafka: 65_335, controller: 65_435, admin: 65_535 });
        assert!(fixed_ports(65_334, 3).is_err());
    }
}
