//! `zookeeper-shell.sh`, for runbooks that predate KRaft. It emulates the ZooKeeper paths that they read, with data
//! from the cluster. The address must be a broker's.
//!
//! The protocol does not expose registration times, nor the controller epoch of a cluster with ZooKeeper, so those
//! fields of ZooKeeper's JSON are omitted.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::tool::{Grammar, Tool};
use logbus_cli_common::lines;
use logbus_client::{Broker, Capability, Cluster, ErrorKind, Properties, Topics};
use logbus_kafka_common::cluster::{Failure, block_on, require_configs};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_model::CollectRows as _;
use logbus_ops::cluster::Side;
use logbus_ops::configs::{self, Resource};
use logbus_ops::topics::{self, DescribedTopic};
use logbus_ops::{OpsError, quorum};

/// `zookeeper-shell`.
pub(crate) const TOOL: Tool = Tool {
    name: "zookeeper-shell",
    classes: &["org.apache.zookeeper.ZooKeeperMainWithTlsSupportForKafka", "org.apache.zookeeper.ZooKeeperMain"],
    grammar: Grammar::None,
    kinds: &["text"],
    lines: false,
    offline: false,
    run,
};

/// Maximum number of partitions per request.
const PAGE_SIZE: i32 = 2_000;
/// Time after which a server that has not responded to Kafka's protocol is checked for ZooKeeper's.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let Some((address, command)) = address_and_command(args) else {
        let usage = "USAGE: zookeeper-shell.sh zookeeper_host:port[/path] [-zk-tls-config-file file] [args...]";
        return Err(Stop::Failure(usage.to_owned()));
    };
    // Ignore the chroot path, because a broker address already identifies one cluster.
    let servers = address.split('/').next().unwrap_or_default();
    let config = logbus_kafka_common::profile::client_config(Some(servers), &Properties::default())
        .map_err(|error| Stop::Failure(error.to_string()))?;
    let cluster = Cluster::new(config);
    writeln!(streams.out, "Connecting to {address}")?;
    streams.out.flush()?;
    connect(&cluster)?;
    if !command.is_empty() {
        writeln!(streams.out, "\nWATCHER::\n\nWatchedEvent state:SyncConnected type:None path:null")?;
        return run_command(&cluster, command, streams);
    }
    writeln!(streams.out, "Welcome to ZooKeeper!\nJLine support is disabled")?;
    streams.out.flush()?;
    for line in lines::stdin().lines() {
        let words: Vec<String> = line?.split_whitespace().map(str::to_owned).collect();
        match words.first().map(String::as_str) {
            None => {}
            Some("quit") => break,
            Some(_) => match run_command(&cluster, &words, streams) {
                // A failed command does not end the session.
                Err(Stop::Failure(message)) => {
                    report::record_error("", &message);
                    writeln!(streams.err, "{message}")?;
                }
                other => other?,
            },
        }
        streams.out.flush()?;
    }
    Ok(())
}

/// Connects to a broker. Fails early if the address is a real ZooKeeper's.
fn connect(cluster: &Cluster) -> Result<(), Stop> {
    let zookeeper = block_on(async {
        if !matches!(timeout(PROBE_TIMEOUT, cluster.metadata(Topics::None)).await, Ok(Ok(_))) {
            for server in &cluster.config().bootstrap {
                if matches!(timeout(PROBE_TIMEOUT, is_zookeeper(server)).await, Ok(Ok(true))) {
                    return Ok(Some(server));
                }
            }
        }
        Ok(None)
    })?;
    match zookeeper {
        Some(server) => Err(Stop::Failure(format!(
            "{server} is a ZooKeeper server, and this zookeeper-shell reads its paths from a Kafka broker\n\
             hint: use the address of a broker, or the zookeeper-shell.sh of Apache Kafka 3.9 or earlier"
        ))),
        None => query(cluster, |cluster| async move { Ok(cluster.metadata(Topics::None).await.map(drop)?) }),
    }
}

/// Sends `srvr`, the only four-letter command that ZooKeeper allows by default. It also responds if that is disabled.
async fn is_zookeeper(address: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"srvr").await?;
    let mut response = Vec::new();
    stream.take(64).read_to_end(&mut response).await?;
    let response = String::from_utf8_lossy(&response).to_lowercase();
    Ok(response.contains("zookeeper") || response.starts_with("srvr is not executed"))
}

fn address_and_command(args: &[String]) -> Option<(&str, &[String])> {
    let address = args.first().filter(|word| !word.starts_with('-'))?;
    let rest = match args.get(1).map(String::as_str) {
        Some("-zk-tls-config-file" | "--zk-tls-config-file") => args.get(3..).unwrap_or_default(),
        _ => &args[1..],
    };
    Some((address, rest))
}

fn run_command(cluster: &Cluster, words: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let path = words.iter().skip(1).find(|word| word.starts_with('/')).map(|path| path.trim_end_matches('/'));
    let missing = || Stop::Failure(format!("Node does not exist: {}", path.filter(|p| !p.is_empty()).unwrap_or("/")));
    match (words[0].as_str(), path) {
        ("ls" | "ls2", Some(path)) => {
            let children =
                query(cluster, |cluster| async move { children(&cluster, path).await })?.ok_or_else(missing)?;
            Ok(writeln!(streams.out, "[{}]", children.join(", "))?)
        }
        ("get", Some(path)) => {
            let value = query(cluster, |cluster| async move { value(&cluster, path).await })?.ok_or_else(missing)?;
            Ok(writeln!(streams.out, "{value}")?)
        }
        ("stat", Some(path)) => {
            let found = query(cluster, |cluster| async move { children(&cluster, path).await })?;
            let found = match found {
                Some(children) => Some(children.len()),
                None => query(cluster, |cluster| async move { value(&cluster, path).await })?.map(|_| 0),
            };
            Ok(writeln!(streams.out, "numChildren = {}", found.ok_or_else(missing)?)?)
        }
        ("ls" | "ls2" | "get" | "stat", None) => Err(Stop::Failure(format!("{} path", words[0]))),
        (other, _) => Err(Stop::Failure(format!(
            "{other} is not supported: use ls, get or stat, because this shell only reads from a broker"
        ))),
    }
}

fn query<'a, T, F>(cluster: &'a Cluster, request: impl FnOnce(Cluster) -> F) -> Result<T, Stop>
where
    F: Future<Output = logbus_ops::Result<T>> + 'a,
{
    let response = request(cluster.clone());
    block_on(async { Ok(response.await) })?
        .map_err(|error: OpsError| Stop::Failure(Failure::from_ops_error(&error, "listNodes").message))
}

fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !part.is_empty()).collect()
}

/// Returns the children of a path, or `None` if it is not a parent znode.
async fn children(cluster: &Cluster, path: &str) -> logbus_ops::Result<Option<Vec<String>>> {
    let fixed = |names: &[&str]| Some(names.iter().map(|&name| name.to_owned()).collect());
    Ok(match parts(path).as_slice() {
        [] => fixed(&["brokers", "cluster", "config", "controller", "controller_epoch"]),
        ["brokers"] => fixed(&["ids", "topics"]),
        ["cluster"] => fixed(&["id"]),
        ["config"] => fixed(&["topics"]),
        ["brokers", "ids"] => {
            let brokers = cluster.metadata(Topics::None).await?.brokers;
            Some(brokers.keys().map(i32::to_string).collect())
        }
        ["brokers" | "config", "topics"] => Some(cluster.metadata(Topics::All).await?.topics.into_keys().collect()),
        ["brokers", "topics", name] => topic(cluster, name).await?.map(|_| vec!["partitions".to_owned()]),
        ["brokers", "topics", name, "partitions"] => {
            topic(cluster, name).await?.map(|topic| topic.partitions.iter().map(|p| p.partition.to_string()).collect())
        }
        ["brokers", "topics", name, "partitions", index] => topic(cluster, name)
            .await?
            .filter(|topic| topic.partitions.iter().any(|p| p.partition.to_string() == *index))
            .map(|_| vec!["state".to_owned()]),
        _ => None,
    })
}

/// Returns the data at a path, or `None` if the path does not exist.
async fn value(cluster: &Cluster, path: &str) -> logbus_ops::Result<Option<String>> {
    Ok(match parts(path).as_slice() {
        ["brokers", "ids", id] => {
            let brokers = cluster.metadata(Topics::None).await?.brokers;
            match id.parse::<i32>().ok().and_then(|id| brokers.get(&id)) {
                Some(broker) => Some(registration(broker, &broker_configs(cluster, broker.id).await?).to_string()),
                None => None,
            }
        }
        ["brokers", "topics", name] => topic(cluster, name).await?.map(|topic| assignment(&topic).to_string()),
        ["brokers", "topics", name, "partitions", index, "state"] => {
            let epoch = match quorum::describe(cluster, Side::Brokers).await {
                Ok(quorum) => Some(quorum.leader_epoch),
                Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => None,
                Err(error) => return Err(error),
            };
            topic(cluster, name).await?.and_then(|topic| state(&topic, index, epoch)).map(|state| state.to_string())
        }
        ["config", "topics", name] => match topic(cluster, name).await? {
            Some(topic) => {
                require_configs(cluster, &topic).await?;
                let overrides = topic.overrides().map(|c| (c.name.clone(), json!(c.value.clone().unwrap_or_default())));
                Some(json!({"version": 1, "config": overrides.collect::<Map<String, Value>>()}).to_string())
            }
            None => None,
        },
        ["controller"] => {
            // With KRaft, Metadata names a random broker as the controller.
            let id = match cluster.supports(Capability::KRaft).await? {
                true => quorum::describe(cluster, Side::Brokers).await?.leader_id,
                false => cluster.metadata(Topics::None).await?.controller,
            };
            (id >= 0).then(|| json!({"version": 1, "brokerid": id}).to_string())
        }
        ["controller_epoch"] => {
            if !cluster.supports(Capability::KRaft).await? {
                let text = "brokers do not report the controller epoch of a cluster with ZooKeeper: read it with the \
                            zookeeper-shell.sh of Apache Kafka";
                return Err(OpsError::Invalid(text.to_owned()));
            }
            Some(quorum::describe(cluster, Side::Brokers).await?.leader_epoch.to_string())
        }
        ["cluster", "id"] => {
            let id = cluster.metadata(Topics::None).await?.cluster_id;
            id.map(|id| json!({"version": "1", "id": id}).to_string())
        }
        // ZooKeeper prints null as the data of a parent znode.
        _ => children(cluster, path).await?.map(|_| "null".to_owned()),
    })
}

async fn topic(cluster: &Cluster, name: &str) -> logbus_ops::Result<Option<DescribedTopic>> {
    let found = topics::describe(cluster, Some(&[name.to_owned()]), PAGE_SIZE).await?;
    match found.into_iter().next() {
        Some((name, Err(refusal))) if refusal.kind() == ErrorKind::Denied => Err(refusal.about(name)),
        found => Ok(found.and_then(|(_, topic)| topic.ok())),
    }
}

async fn broker_configs(cluster: &Cluster, id: i32) -> logbus_ops::Result<BTreeMap<String, String>> {
    let described = configs::describe(cluster, &[Resource::broker(Some(id))], false).await?;
    let entries = described.into_iter().filter_map(|d| d.result.ok()).flatten();
    Ok(entries.filter_map(|entry| Some((entry.name, entry.value?))).to_map())
}

/// Builds `/brokers/ids/N`. The listeners come from the broker's config if it is readable, and from cluster metadata
/// otherwise.
fn registration(broker: &Broker, settings: &BTreeMap<String, String>) -> Value {
    let list = |name: &str| -> Vec<&str> {
        let words = settings.get(name).map(String::as_str).unwrap_or_default().split(',').map(str::trim);
        words.filter(|word| !word.is_empty()).collect()
    };
    let advertised = list("advertised.listeners");
    let all = if advertised.is_empty() { list("listeners") } else { advertised };
    let controllers = list("controller.listener.names");
    let protocols: BTreeMap<&str, &str> =
        list("listener.security.protocol.map").into_iter().filter_map(|pair| pair.split_once(':')).to_map();
    let mut endpoints: Vec<(String, String)> = Vec::new();
    for listener in all {
        let Some((name, address)) = listener.split_once("://") else { continue };
        if !controllers.contains(&name) {
            let host = if address.starts_with(':') { broker.host.as_str() } else { "" };
            endpoints.push((name.to_owned(), format!("{host}{address}")));
        }
    }
    if endpoints.is_empty() {
        endpoints.push(("PLAINTEXT".to_owned(), broker.address()));
    }
    let map: Map<String, Value> = endpoints
        .iter()
        .map(|(name, _)| (name.clone(), json!(protocols.get(name.as_str()).copied().unwrap_or(name))))
        .collect();
    let addresses: Vec<String> = endpoints.iter().map(|(name, address)| format!("{name}://{address}")).collect();
    let mut json = json!({
        "listener_security_protocol_map": map,
        "endpoints": addresses,
        "jmx_port": -1,
        "features": {},
        "host": broker.host,
        "port": broker.port,
        "version": 5,
    });
    if let (Some(rack), Some(fields)) = (&broker.rack, json.as_object_mut()) {
        fields.insert("rack".to_owned(), json!(rack));
    }
    json
}

/// Builds `/brokers/topics/T`.
fn assignment(topic: &DescribedTopic) -> Value {
    let partitions: Map<String, Value> =
        topic.partitions.iter().map(|p| (p.partition.to_string(), json!(p.replicas))).collect();
    json!({
        "removing_replicas": {},
        "partitions": partitions,
        "topic_id": topic.id.to_string(),
        "adding_replicas": {},
        "version": 3,
    })
}

/// Builds `/brokers/topics/T/partitions/P/state`.
fn state(topic: &DescribedTopic, index: &str, controller_epoch: Option<i32>) -> Option<Value> {
    let p = topic.partitions.iter().find(|p| p.partition.to_string() == index)?;
    let mut state = json!({
        "controller_epoch": controller_epoch,
        "leader": p.leader.unwrap_or(-1),
        "version": 1,
        "leader_epoch": p.leader_epoch,
        "isr": p.isr,
    });
    state.as_object_mut()?.retain(|_, value| !value.is_null());
    Some(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_matches_zookeeper_format() {
        let broker = Broker { id: 1, host: "kafka1".into(), port: 9092, rack: Some("r1".into()) };
        let settings = [
            ("advertised.listeners", "PLAINTEXT://kafka1:9092,SECURE://kafka1:9093"),
            ("listener.security.protocol.map", "SECURE:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ];
        let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        assert_eq!(
            registration(&broker, &settings).to_string(),
            "{\"listener_security_protocol_map\":{\"PLAINTEXT\":\"PLAINTEXT\",\"SECURE\":\"SASL_SSL\"},\
             \"endpoints\":[\"PLAINTEXT://kafka1:9092\",\"SECURE://kafka1:9093\"],\"jmx_port\":-1,\"features\":{},\
             \"host\":\"kafka1\",\"port\":9092,\"version\":5,\"rack\":\"r1\"}"
        );
        let topic = DescribedTopic {
            name: "t".into(),
            id: logbus_model::Uuid(1),
            internal: false,
            partitions: vec![topics::DescribedPartition {
                leader: Some(2),
                leader_epoch: 7,
                replicas: vec![1, 2],
                isr: vec![2],
                ..Default::default()
            }],
            configs: Vec::new(),
        };
        assert_eq!(
            state(&topic, "0", Some(4)).unwrap().to_string(),
            "{\"controller_epoch\":4,\"leader\":2,\"version\":1,\"leader_epoch\":7,\"isr\":[2]}"
        );
        assert_eq!(state(&topic, "0", None).unwrap().get("controller_epoch"), None);
        assert_eq!(state(&topic, "1", Some(4)), None);
    }

    #[test]
    fn parses_address_with_chroot_and_command() {
        let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let args = words("zk:2181/kafka -zk-tls-config-file f ls /brokers/ids");
        assert_eq!(address_and_command(&args), Some(("zk:2181/kafka", &words("ls /brokers/ids")[..])));
        assert_eq!(address_and_command(&[]), None);
    }
}
