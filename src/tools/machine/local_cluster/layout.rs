//! The directory layout of a local cluster: lists its nodes and formats their storage.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::error::{IoContext as _, LocalError};
use logbus_config::{BrokerConfig, Listener, Role, SecurityProtocol};
use logbus_log::files::MetaProperties;
use logbus_log::storage::{FormatError, FormatRequest, format_storage};
use logbus_model::{BrokerId, Properties, SortRows as _, TimestampMs, Uuid};

/// The name of a node's config file.
pub(super) const PROPERTIES: &str = "server.properties";
/// The prefix of node directory names.
const NODE_DIR_PREFIX: &str = "node-";

/// A node, as defined by its config file.
#[derive(Clone, Debug)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// Its directory.
    pub dir: PathBuf,
    /// Whether it serves clients.
    pub is_broker: bool,
    /// Whether it is a voter in the metadata quorum.
    pub is_controller: bool,
    /// `host:port` of its first listener for clients.
    pub kafka: Option<String>,
    /// `host:port` of its controller listener.
    pub controller: Option<String>,
    /// `host:port` of its admin daemon.
    pub admin: Option<String>,
    config: BrokerConfig,
}

impl Node {
    /// Reads a node's config file.
    ///
    /// # Errors
    /// [`LocalError::File`] and [`LocalError::Settings`].
    pub fn read(dir: &Path) -> Result<Node, LocalError> {
        let path = dir.join(PROPERTIES);
        let bytes = fs::read(&path).at("read", &path)?;
        let (config, _) = BrokerConfig::from_properties(&Properties::parse(&bytes))
            .map_err(|error| LocalError::Settings { path, reason: error.to_string() })?;

        let is_broker = config.has_role(Role::Broker);
        let is_controller = config.has_role(Role::Controller);
        let first_address = |for_controllers: bool| {
            let is_wanted = |listener: &&Listener| config.is_controller_listener(&listener.name) == for_controllers;
            config.listeners().iter().find(is_wanted).map(local_address)
        };

        Ok(Node {
            id: config.node_id().get(),
            dir: dir.to_owned(),
            is_broker,
            is_controller,
            kafka: if is_broker { first_address(false) } else { None },
            controller: if is_controller { first_address(true) } else { None },
            admin: config.admin_listener().map(|(host, port)| logbus_model::address(host, port)),
            config,
        })
    }

    /// Returns the URL of its built-in Schema Registry, if it serves one.
    pub fn schema_registry_url(&self) -> Option<String> {
        if !self.is_broker || !self.config.schema_registry_enable() {
            return None;
        }

        let listener = self.config.admin_security_listener()?;
        let is_tls = matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
        let scheme = if is_tls { "https" } else { "http" };
        Some(format!("{scheme}://{}", local_address(listener)))
    }

    /// Returns the path of its config file.
    pub(crate) fn properties(&self) -> PathBuf {
        self.dir.join(PROPERTIES)
    }

    /// Returns the path of its log file.
    pub(crate) fn log(&self) -> PathBuf {
        self.dir.join("broker.log")
    }

    /// Returns the path of the file that receives the ready line.
    pub(super) fn ready_path(&self) -> PathBuf {
        self.dir.join("ready")
    }

    /// Returns the path of its pid file.
    pub(super) fn pid_path(&self) -> PathBuf {
        self.dir.join("pid")
    }
}

/// Returns `host:port` of a listener. The nodes are local, so a wildcard listener is reachable on the loopback address.
fn local_address(listener: &Listener) -> String {
    let host = if listener.host.is_empty() || listener.is_wildcard() { "127.0.0.1" } else { &listener.host };
    logbus_model::address(host, listener.port)
}

/// Returns the directory of node `id`.
pub(super) fn node_dir(dir: &Path, id: i32) -> PathBuf {
    dir.join(format!("{NODE_DIR_PREFIX}{id}"))
}

/// Returns the nodes of a cluster, sorted by ID.
///
/// # Errors
/// [`LocalError::NoCluster`] if there are none, or any error from reading a node's config.
pub fn nodes(dir: &Path) -> Result<Vec<Node>, LocalError> {
    // Node 1's config is written last. Without it, any other nodes are left over from an interrupted creation.
    if !node_dir(dir, 1).join(PROPERTIES).exists() {
        return Err(LocalError::NoCluster(dir.to_owned()));
    }

    let mut nodes = Vec::new();
    for entry in fs::read_dir(dir).at("list", dir)? {
        let path = entry.at("list", dir)?.path();
        let is_node = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(NODE_DIR_PREFIX));
        if is_node && path.join(PROPERTIES).exists() {
            nodes.push(Node::read(&path)?);
        }
    }

    nodes.sort_rows_by_key(|node| node.id);
    Ok(nodes)
}

/// Selects the nodes with the given IDs, or all nodes if `ids` is empty.
pub fn pick(dir: &Path, nodes: Vec<Node>, ids: &[i32]) -> Result<Vec<Node>, LocalError> {
    if let Some(&id) = ids.iter().find(|id| !nodes.iter().any(|node| node.id == **id)) {
        let known = nodes.iter().map(|node| node.id).collect();
        return Err(LocalError::NoNode { id, dir: dir.to_owned(), known });
    }

    Ok(nodes.into_iter().filter(|node| ids.is_empty() || ids.contains(&node.id)).collect())
}

/// Formats all unformatted directories of the nodes with the same cluster ID. A directory that was emptied manually
/// rejoins the same cluster. `bootstrap` holds the bootstrap records of a new cluster.
///
/// # Errors
/// [`LocalError::Format`] if a directory cannot be read or written, or belongs to another node or cluster.
pub fn format(nodes: &[Node], bootstrap: &[Bytes]) -> Result<(), LocalError> {
    let mut cluster_id = None;
    for dir in nodes.iter().flat_map(|node| node.config.log_dirs()) {
        if let Some(meta) = MetaProperties::read(&dir).map_err(FormatError::from)? {
            cluster_id.get_or_insert(meta.cluster_id);
        }
    }
    let cluster_id = cluster_id.unwrap_or_else(|| Uuid::random().to_string());

    for node in nodes {
        let request = FormatRequest {
            cluster_id: &cluster_id,
            node_id: BrokerId(node.id),
            log_dirs: &node.config.log_dirs(),
            metadata_dir: &node.config.metadata_log_dir(),
            bootstrap,
            // The quorum is static: the voters are in controller.quorum.voters, not in the log.
            sole_voter: None,
            ignore_formatted: true,
            now: TimestampMs::now(),
        };
        format_storage(&request, &mut Uuid::random)?;
    }
    Ok(())
}

/// Locks the cluster against other commands until the file is dropped.
///
/// # Errors
/// [`LocalError::Busy`] if another command holds the lock.
pub fn lock(dir: &Path) -> Result<File, LocalError> {
    fs::create_dir_all(dir).at("create", dir)?;
    let path = dir.join("lock");
    let file = File::create(&path).at("create", &path)?;

    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LocalError::Busy(dir.to_owned())),
        Err(TryLockError::Error(source)) => Err(source).at("lock", &path),
    }
}
