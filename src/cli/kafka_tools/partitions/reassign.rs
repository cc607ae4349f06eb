//! `kafka-reassign-partitions.sh` (`org.apache.kafka.tools.reassign.ReassignPartitionsCommand`).

mod execute;
mod generate;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use self::execute::{cancel, execute};
use self::generate::generate;
use crate::partitions::reassign_text as text;
use crate::tool::{Grammar, Tool};
use logbus_client::text_file::reason;
use logbus_client::{At, ClientError, Cluster, Properties, Target, Topics, read_text};
use logbus_kafka_common::cluster::{self, Failure, admin_config, block_on};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, require};
use logbus_kafka_common::java::{hash_map_order, number_set_order};
use logbus_kafka_common::report;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::OpsError;
use logbus_ops::reassign::file::{self, Entry};
use logbus_ops::reassign::requests;
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::throttle;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;

/// `kafka-reassign-partitions`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-reassign-partitions",
    classes: &["org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "kafka.admin.ReassignPartitionsCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["reassignments", "reassignment-states", "reassignment-plan", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag(
        "additional",
        "With --execute: proceed even if other reassignments are in progress. Can also change their throttle.",
    ),
    Opt::required(
        "bootstrap-controller",
        Type::String,
        "bootstrap controller to connect to",
        "HOST:PORT of a controller, with --cancel and --list only.",
    ),
    Opt::required(
        "bootstrap-server",
        Type::String,
        "Server(s) to use for bootstrapping",
        "REQUIRED: HOST:PORT of one or more brokers.",
    ),
    Opt::required("broker-list", Type::String, "brokerlist", "With --generate: the target brokers, as in \"0,1,2\"."),
    Opt::flag("cancel", "Cancel reassignments that are in progress."),
    Opt::required(
        "command-config",
        Type::String,
        "Admin client property file",
        "A properties file for the admin client.",
    ),
    Opt::flag("disable-rack-aware", "With --generate: ignore racks when placing replicas."),
    Opt::flag("disallow-replication-factor-change", "With --execute: reject a plan that changes a replication factor."),
    Opt::flag("execute", "Start the reassignments in --reassignment-json-file."),
    Opt::flag("generate", "Propose a plan for the topics in --topics-to-move-json-file, without executing it."),
    HELP,
    Opt::flag("list", "Show the reassignments that are in progress."),
    Opt::flag("preserve-throttles", "Leave throttles unchanged."),
    Opt::required(
        "reassignment-json-file",
        Type::String,
        "manual assignment json file path",
        "The plan: \
         {\"version\":1,\"partitions\":[{\"topic\":\"foo\",\"partition\":1,\"replicas\":[1,2],\"log_dirs\":[\"any\",\"/dir\"]}]}; log_dirs is optional.",
    ),
    Opt::required(
        "replica-alter-log-dirs-throttle",
        Type::Long,
        "replicaAlterLogDirsThrottle",
        "Throttle for replica moves between a broker's log directories, in bytes per second. Use at least 1 KB/s.",
    )
    .or("-1"),
    Opt::required(
        "throttle",
        Type::Long,
        "throttle",
        "Throttle for replication between brokers, in bytes per second. Use at least 1 KB/s.",
    )
    .or("-1"),
    Opt::required(
        "timeout",
        Type::Long,
        "timeout",
        "Maximum time to wait for log directory moves to start, in milliseconds.",
    )
    .or("10000"),
    Opt::required(
        "topics-to-move-json-file",
        Type::String,
        "topics to reassign json file path",
        "With --generate: {\"version\":1,\"topics\":[{\"topic\":\"foo\"}]}",
    ),
    Opt::flag(
        "verify",
        "Show the status of the reassignments in --reassignment-json-file, and remove the throttles once they are \
         complete.",
    ),
    VERSION,
];

const ABOUT: &str = "This tool helps to move topic partitions between replicas.";
const ACTIONS: [&str; 5] = ["generate", "execute", "verify", "cancel", "list"];
/// The reason why an action failed.
enum ReassignError {
    Stop(Stop),
    /// A `TerseException`, of which only the message is printed.
    Terse(String),
    /// Any other exception, with its causes.
    Thrown(Failure, Vec<Failure>),
}

impl From<std::io::Error> for ReassignError {
    fn from(error: std::io::Error) -> ReassignError {
        ReassignError::Stop(Stop::Io(error))
    }
}

impl From<Failure> for ReassignError {
    fn from(failure: Failure) -> ReassignError {
        ReassignError::Thrown(failure, Vec::new())
    }
}

impl From<OptionError> for ReassignError {
    fn from(error: OptionError) -> ReassignError {
        let failure = Failure::new(&format!("joptsimple.{}", error.exception()), error.to_string());
        let OptionError::Conversion { value, .. } = error else { return failure.into() };
        let number = Failure::new("java.lang.NumberFormatException", format!("For input string: \"{value}\""));
        ReassignError::Thrown(
            failure,
            vec![Failure::new("joptsimple.internal.ReflectionException", number.to_string()), number],
        )
    }
}

/// Returns a function that wraps an error in an `ExecutionException`. `call` names the request in timeout messages.
fn execution_error(call: &'static str) -> impl Fn(OpsError) -> ReassignError {
    move |error| wrap_in_execution(Failure::from_ops_error(&error, call))
}

fn wrap_in_execution(cause: Failure) -> ReassignError {
    ReassignError::Thrown(Failure::new("java.util.concurrent.ExecutionException", cause.to_string()), vec![cause])
}

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::uncaught_option)?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    let action = validate_options(&options)?;
    let done = block_on(async { Ok(run_action(action, &options, streams).await) })?;
    let output = match done {
        Ok(()) => return Ok(()),
        Err(ReassignError::Stop(stop)) => return Err(stop),
        Err(ReassignError::Terse(message)) => {
            report::missing(&message);
            format!("{message}\n")
        }
        // Java prints a stack trace and an empty line. Only the first line and the causes are kept here.
        Err(ReassignError::Thrown(failure, causes)) => {
            let cause: String = causes.iter().map(|cause| format!("Caused by: {cause}\n")).collect();
            format!("Error: {}\n{failure}\n{cause}\n", failure.message)
        }
    };
    streams.out.write_all(output.as_bytes())?;
    Err(Stop::Exit(1))
}

/// Validates option combinations (`validateAndParseArgs`), and returns the action.
fn validate_options(options: &Options) -> Result<&'static str, Stop> {
    let mut given = ACTIONS.into_iter().filter(|action| options.has(action));
    let (Some(action), None) = (given.next(), given.next()) else {
        let all = ACTIONS.map(|action| format!("--{action}")).join(", ");
        return Err(Stop::Usage(format!("Command must include exactly one action: {all}")));
    };
    match (options.has("bootstrap-server"), options.has("bootstrap-controller")) {
        (true, true) => {
            let both = "Please don't specify both --bootstrap-server and --bootstrap-controller";
            return Err(Stop::Usage(both.to_owned()));
        }
        (false, false) => {
            let neither = "Please specify either --bootstrap-server or --bootstrap-controller";
            return Err(Stop::Usage(neither.to_owned()));
        }
        _ => {}
    }
    let (required, permitted): (&[&str], &[&str]) = match action {
        "verify" => (&["reassignment-json-file"], &["bootstrap-server", "command-config", "preserve-throttles"]),
        "generate" => (
            &["topics-to-move-json-file", "broker-list"],
            &["bootstrap-server", "command-config", "disable-rack-aware"],
        ),
        "execute" => (
            &["reassignment-json-file"],
            &[
                "additional",
                "bootstrap-server",
                "command-config",
                "throttle",
                "replica-alter-log-dirs-throttle",
                "timeout",
                "disallow-replication-factor-change",
            ],
        ),
        "cancel" => (
            &["reassignment-json-file"],
            &["bootstrap-server", "bootstrap-controller", "command-config", "preserve-throttles", "timeout"],
        ),
        _ => (&[], &["bootstrap-server", "bootstrap-controller", "command-config"]),
    };
    require(options, required)?;
    let allowed = |name: &str| name == action || required.contains(&name) || permitted.contains(&name);
    match options.given_names().find(|name| !allowed(name)) {
        Some(name) => Err(Stop::Usage(format!("Option \"[{name}]\" can't be used with action \"[{action}]\""))),
        None => Ok(action),
    }
}

/// A cluster handle, and whether it connects to the controllers.
struct ReassignClient {
    cluster: Cluster,
    by_controller: bool,
}

async fn run_action(action: &str, options: &Options, streams: &mut Streams<'_>) -> Result<(), ReassignError> {
    let client = connect(options).await?;
    let cluster = &client.cluster;
    match action {
        "verify" => {
            let entries = read_plan(options)?;
            verify(&client, &entries, options.has("preserve-throttles"), streams).await
        }
        "generate" => generate(cluster, options, streams).await,
        "execute" => execute(cluster, options, streams).await,
        "cancel" => cancel(&client, options, streams).await,
        _ => {
            let moving =
                requests::moving(cluster, None).await.map_err(execution_error("listPartitionReassignments"))?;
            report::set_kind("reassignments");
            for ((topic, partition), m) in &moving {
                report::row("reassignments", || {
                    json!({
                        "topic": topic,
                        "partition": partition,
                        "replicas": m.replicas,
                        "adding": m.adding,
                        "removing": m.removing,
                    })
                });
            }
            writeln!(streams.out, "{}", text::reassignment_list(&moving))?;
            Ok(())
        }
    }
}

async fn connect(options: &Options) -> Result<ReassignClient, ReassignError> {
    const CLIENT_ID: &str = "reassign-partitions-tool";
    let mut properties = match options.value("command-config")? {
        Some(path) => cluster::load(path)?,
        None => Properties::default(),
    };
    if properties.get("client.id").is_none() {
        properties.set("client.id", CLIENT_ID);
    }
    let by_controller = options.has("bootstrap-controller");
    let list = options.value(if by_controller { "bootstrap-controller" } else { "bootstrap-server" })?;
    let invalid = |error: ClientError| {
        ReassignError::from(Failure::from_config_error(&error, "Failed to create new KafkaAdminClient"))
    };
    let config = admin_config(list, &properties).map_err(invalid)?;
    if by_controller {
        // Any controller can report the active controller, which then gets all further requests.
        let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
        let entry = Cluster::new(config.clone());
        let result = entry.request(Target::Any, &request).await.map_err(OpsError::from);
        let response = result.map_err(execution_error("describeCluster"))?;
        if let Some(active) = response.brokers.iter().find(|b| b.broker_id == response.controller_id) {
            let address = logbus_model::address(&active.host, active.port);
            return Ok(ReassignClient { cluster: Cluster::of_node(entry.config().clone(), address), by_controller });
        }
    }
    Ok(ReassignClient { cluster: Cluster::new(config), by_controller })
}

fn read(path: &str) -> Result<String, ReassignError> {
    match read_text(path) {
        Ok(text) => Ok(text),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
            let failure = Failure::new("java.io.IOException", format!("Unable to read file {path}"));
            Err(ReassignError::Thrown(failure, vec![Failure::new("java.nio.file.NoSuchFileException", path)]))
        }
        Err(e) => Err(Failure::new("java.io.IOException", format!("{path}: {}", reason(&e))).into()),
    }
}

fn read_plan(options: &Options) -> Result<Vec<Entry>, ReassignError> {
    let path = options.value("reassignment-json-file")?.unwrap_or_default();
    Ok(file::parse(&read(path)?).map_err(|error| text::plan_failure(&error))?)
}

/// Returns the current replica assignment of the topics. A missing topic fails with the tool's own message.
async fn assignments(cluster: &Cluster, topics: &[String]) -> Result<BTreeMap<At, Vec<i32>>, ReassignError> {
    let metadata = cluster.metadata(Topics::Named(topics)).await.map_err(OpsError::from);
    let metadata = metadata.map_err(execution_error("describeTopics"))?;
    let mut found = BTreeMap::new();
    for topic in metadata.topics.into_values() {
        match topic.error {
            ErrorCode::None | ErrorCode::LeaderNotAvailable => {}
            ErrorCode::UnknownTopicOrPartition => {
                return Err(wrap_in_execution(Failure::from_code(
                    topic.error,
                    Some(&format!("Topic {} not found.", topic.name)),
                )));
            }
            other => return Err(wrap_in_execution(Failure::from_code(other, None))),
        }
        found.extend(topic.partitions.into_iter().map(|p| ((topic.name.clone(), p.index), p.replicas)));
    }
    Ok(found)
}

/// Returns the log directories of the replicas that are on live brokers.
async fn log_dirs(cluster: &Cluster, replicas: &BTreeMap<At, Vec<i32>>) -> Result<LogDirs, ReassignError> {
    let metadata =
        cluster.metadata(Topics::None).await.map_err(OpsError::from).map_err(execution_error("describeCluster"))?;
    let all = replicas.iter().flat_map(|(at, ids)| ids.iter().map(move |id| (at.clone(), *id)));
    let live: BTreeSet<(At, i32)> = all.filter(|(_, id)| metadata.brokers.contains_key(id)).to_set();
    let found = requests::on_disk(cluster, &live).await.map_err(execution_error("describeReplicaLogDirs"))?;
    Ok(found.into_iter().filter_map(|(replica, on)| Some((replica, on.current?))).to_map())
}

async fn verify(
    client: &ReassignClient,
    entries: &[Entry],
    preserve_throttles: bool,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let cluster = &client.cluster;
    let moving = requests::moving(cluster, None).await.map_err(execution_error("listPartitionReassignments"))?;
    let not_moving: BTreeSet<&String> =
        entries.iter().filter(|e| !moving.contains_key(&e.at())).map(|e| &e.topic).collect();
    let not_moving: Vec<String> = not_moving.into_iter().cloned().collect();
    let metadata = cluster.metadata(Topics::Named(&not_moving)).await.map_err(OpsError::from);
    let metadata = metadata.map_err(execution_error("describeTopics"))?;
    let mut states = BTreeMap::new();
    for entry in entries {
        let (current, done) = match (moving.get(&entry.at()), metadata.topics.get(&entry.topic)) {
            (Some(moving), _) => (moving.replicas.clone(), false),
            (None, Some(topic)) if topic.error == ErrorCode::None => {
                // Kafka's tool indexes into the list, and its bounds check is off by one.
                let index = usize::try_from(entry.partition).unwrap_or(usize::MAX);
                let partition = topic.partitions.get(index);
                if partition.is_none() && index <= topic.partitions.len() {
                    let message = format!("Index {index} out of bounds for length {}", topic.partitions.len());
                    return Err(Failure::new("java.lang.IndexOutOfBoundsException", message).into());
                }
                (partition.map(|p| p.replicas.clone()).unwrap_or_default(), true)
            }
            (None, Some(topic)) if topic.error != ErrorCode::UnknownTopicOrPartition => {
                return Err(wrap_in_execution(Failure::from_code(topic.error, None)));
            }
            _ => (Vec::new(), true),
        };
        states.insert(entry.at(), text::PartitionState { current, target: entry.replicas.clone(), done });
    }
    report::set_kind("reassignment-states");
    for ((topic, partition), state) in &states {
        let reached = state.done && state.current == state.target;
        if !reached {
            report::condition_failed(format!("{topic}-{partition} has not reached its target assignment"));
        }
        report::row("reassignment-states", || {
            json!({
                "topic": topic,
                "partition": partition,
                "replicas": state.current,
                "target": state.target,
                "moving": !state.done,
                "reached": reached,
            })
        });
    }
    writeln!(streams.out, "{}", text::states(&states))?;
    let wanted = file::log_dirs(entries);
    let found = requests::on_disk(cluster, &wanted.keys().cloned().collect()).await;
    let found = found.map_err(execution_error("describeReplicaLogDirs"))?;
    writeln!(streams.out, "{}", text::log_dir_states(&wanted, &found))?;
    let is_moving_log_dirs = found.values().any(|on| on.current.is_some() && on.future.is_some());
    if moving.is_empty() && !is_moving_log_dirs && !preserve_throttles {
        clear_throttles(client, entries, streams).await?;
    }
    Ok(())
}

async fn clear_throttles(
    client: &ReassignClient,
    entries: &[Entry],
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let cluster = &client.cluster;
    let nodes: Vec<i32> = if client.by_controller {
        let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
        let response = cluster.request(Target::Any, &request).await.map_err(OpsError::from);
        response.map_err(execution_error("describeCluster"))?.brokers.iter().map(|b| b.broker_id).collect()
    } else {
        let metadata = cluster.metadata(Topics::None).await.map_err(OpsError::from);
        metadata.map_err(execution_error("describeCluster"))?.brokers.into_keys().collect()
    };
    let brokers: BTreeSet<i32> = nodes.into_iter().chain(entries.iter().flat_map(|e| e.replicas.clone())).collect();
    let topics: BTreeSet<String> = entries.iter().map(|e| e.topic.clone()).collect();
    let mut ids: Vec<i32> = brokers.iter().copied().collect();
    number_set_order(&mut ids);
    let mut names: Vec<&str> = topics.iter().map(String::as_str).collect();
    hash_map_order(&mut names, |name| name);
    writeln!(streams.out, "Clearing broker-level throttles on broker{} {}", text::plural(ids.len()), text::ids(&ids))?;
    if !client.by_controller {
        throttle::clear_brokers(cluster, &brokers).await.map_err(execution_error("incrementalAlterConfigs"))?;
    }
    writeln!(streams.out, "Clearing topic-level throttles on topic{} {}", text::plural(names.len()), names.join(","))?;
    let cleared = if client.by_controller {
        throttle::clear_at_controller(cluster, &brokers, &topics).await
    } else {
        throttle::clear_topics(cluster, &topics).await
    };
    cleared.map_err(|error| match error {
        // For this request, unlike others, the broker's message names the missing topic.
        OpsError::Client(ClientError::Refused { code, message, .. }) => {
            wrap_in_execution(Failure::from_code(code, message.as_deref()))
        }
        other => execution_error("incrementalAlterConfigs")(other),
    })?;
    if client.by_controller {
        return Ok(());
    }
    // Clearing skips a topic that does not exist, but Kafka's tool fails, so that a misspelled plan does not pass.
    let metadata = cluster.metadata(Topics::Named(&Vec::from_iter(topics))).await.map_err(OpsError::from);
    let mut topics = metadata.map_err(execution_error("describeTopics"))?.topics.into_values();
    topics.find(|topic| topic.error == ErrorCode::UnknownTopicOrPartition).map_or(Ok(()), |topic| {
        let message = format!("The topic '{}' does not exist.", topic.name);
        Err(wrap_in_execution(Failure::from_code(topic.error, Some(&message))))
    })
}

fn command_failed(message: String) -> Failure {
    Failure::new("org.apache.kafka.tools.AdminCommandFailedException", message)
}
