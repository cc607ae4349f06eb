//! `kafka-streams-application-reset.sh` (`org.apache.kafka.tools.StreamsResetter`).

mod positions;

use std::time::Duration;

use crate::action_error::ActionError;
use crate::groups::options as of_groups;
use crate::tool::{Grammar, Tool};
use logbus_client::{At, Cluster, Properties, Topics};
use logbus_kafka_common::cluster::{Failure, block_on, client_config, load};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version};
use logbus_kafka_common::java::{hash_map_order, partition_map_order};
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::groups::streams::is_internal_topic;
use logbus_ops::groups::streams_reset;
use logbus_ops::groups::{self, DescribedGroup, Member};
use logbus_ops::{OpsError, topics};

/// `kafka-streams-application-reset`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-streams-application-reset",
    classes: &["org.apache.kafka.tools.StreamsResetter", "kafka.tools.StreamsResetter"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required("application-id", Type::String, "id", "REQUIRED: The `application.id`."),
    Opt::required(
        "bootstrap-server",
        Type::String,
        "server to connect to",
        "HOST:PORT of one or more brokers. (default: localhost:9092)",
    ),
    Opt::required("by-duration", Type::String, "", "Reset to the offset from this long ago. Format: 'PnDTnHnMnS'"),
    Opt::required("command-config", Type::String, "file name", "A properties file for the clients."),
    Opt::required("config-file", Type::String, "file name", "(DEPRECATED) The old name of --command-config."),
    Opt::flag("dry-run", "Show the changes without applying them."),
    Opt::flag("force", "Remove any remaining members from the group. Stop the application first."),
    Opt::required("from-file", Type::String, "", "Reset to the offsets in a CSV file."),
    HELP,
    Opt::required(
        "input-topics",
        Type::String,
        "list",
        "The application's input topics, separated by commas. They are reset to the log start offset unless another \
         option sets the target.",
    ),
    Opt::required(
        "intermediate-topics",
        Type::String,
        "list",
        "[deprecated] Topics that the application both writes and reads, separated by commas. They are reset to the \
         log end offset.",
    ),
    Opt::required(
        "internal-topics",
        Type::String,
        "list",
        "The internal topics to delete, separated by commas. By default, all topics named like the application's \
         internal topics are deleted.",
    ),
    of_groups::SHIFT_BY,
    Opt::required(
        "to-datetime",
        Type::String,
        "",
        "Reset to the first record at or after a time. Format: 'YYYY-MM-DDThh:mm:ss.sss'",
    ),
    of_groups::TO_EARLIEST,
    of_groups::TO_LATEST,
    Opt::required("to-offset", Type::Long, "", "Reset to an offset."),
    VERSION,
];

const ABOUT: &str = "This tool helps to quickly reset an application in order to reprocess its data from scratch.";
/// The mutually exclusive reset targets, in the order in which conflicts are checked.
const TARGETS: [&str; 7] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"];
const NULL_OFFSET_MESSAGE: &str =
    "Cannot invoke \"java.lang.Long.longValue()\" because the return value of \"java.util.Map.get(Object)\" is null";

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    if !["application-id", "help", "version"].into_iter().any(|name| options.has(name)) {
        return Err(Stop::Usage("Missing required option(s) [application-id]".to_owned()));
    }
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    for target in TARGETS {
        let others: Vec<&str> = TARGETS.into_iter().filter(|other| *other != target).collect();
        forbid(&options, target, &others)?;
    }
    forbid(&options, "config-file", &["command-config"])?;
    let result = match set_up(&options, streams) {
        Ok(tool) => block_on(async { Ok(tool.run(streams).await) })?,
        Err(error) => Err(error),
    };
    match result {
        Ok(true) => Ok(()),
        Ok(false) => Err(Stop::Exit(1)),
        Err(ActionError::Stop(stop)) => Err(stop),
        Err(ActionError::Failed(failure)) => Err(Stop::Failure(format!("ERROR: {failure}"))),
    }
}

/// Loads the client config. Config errors are reported like any other failure.
fn set_up<'a>(options: &'a Options, streams: &mut Streams<'_>) -> Result<Reset<'a>, ActionError> {
    let file = match options.value("config-file")? {
        None => options.value("command-config")?,
        old => {
            writeln!(
                streams.out,
                "Option --config-file has been deprecated and will be removed in a future version. Use --command-config instead."
            )?;
            old
        }
    };
    let properties = file.map_or_else(|| Ok(Properties::default()), load).map_err(ActionError::Failed)?;
    let server = options.value("bootstrap-server")?.unwrap_or("localhost:9092");
    let config = client_config(Some(server), &properties).map_err(ActionError::Failed)?;
    let application = options.value("application-id")?.unwrap_or_default();
    Ok(Reset { cluster: Cluster::new(config), properties, options, application })
}

fn failed(class: &str, message: impl Into<String>) -> ActionError {
    ActionError::Failed(Failure::new(class, message))
}

/// Wraps an error in an `ExecutionException`, as Java futures do.
fn execution_error(error: &OpsError, call: &str) -> ActionError {
    failed("java.util.concurrent.ExecutionException", Failure::from_ops_error(error, call).to_string())
}

/// Converts an error like the Java consumer, which does not wrap it.
fn consumer_error(error: &OpsError) -> ActionError {
    ActionError::Failed(Failure::from_ops_error(error, "consumer"))
}

struct Reset<'a> {
    cluster: Cluster,
    properties: Properties,
    options: &'a Options,
    application: &'a str,
}

impl Reset<'_> {
    /// An empty item stays, as in Kafka: without it, an empty variable would select all internal topics.
    fn list(&self, name: &str) -> Vec<String> {
        let values = self.options.values(name);
        values.iter().flat_map(|value| value.split(',')).map(str::to_owned).collect()
    }

    /// Resets the application. Returns whether all topics exist.
    async fn run(&self, streams: &mut Streams<'_>) -> Result<bool, ActionError> {
        self.ensure_no_members(streams).await?;
        let metadata =
            self.cluster.metadata(Topics::All).await.map_err(|e| execution_error(&e.into(), "listTopics"))?;
        let known = metadata.topics.into_values().filter(|topic| topic.error.is_ok() && !topic.internal);
        let mut all: Vec<String> = known.map(|topic| topic.name).collect();
        hash_map_order(&mut all, |name| name);
        if self.options.has("dry-run") {
            writeln!(
                streams.out,
                "----Dry run displays the actions which will be performed when running Streams Reset Tool----"
            )?;
        }
        let found = self.reset_offsets(&all, streams).await?;
        self.delete_internal_topics(&all, streams).await?;
        Ok(found)
    }

    /// Returns the action name to report, with a suffix in a dry run.
    fn action(&self, name: &str) -> String {
        if self.options.has("dry-run") { format!("{name} (dry run)") } else { name.to_owned() }
    }

    async fn ensure_no_members(&self, streams: &mut Streams<'_>) -> Result<(), ActionError> {
        let mut config = self.cluster.config().clone();
        config.set_timeout(Duration::from_secs(10));
        let short_timeout_cluster = Cluster::new(config);
        let group = match groups::describe_one(&short_timeout_cluster, self.application).await {
            Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => return Ok(()),
            other => other.map_err(|e| execution_error(&e.into(), "describeConsumerGroups"))?,
        };
        if group.members.is_empty() {
            return Ok(());
        }
        if !self.options.has("force") {
            return Err(failed("java.lang.IllegalStateException", active_group_message(&group)));
        }
        writeln!(streams.out, "Force deleting all active members in the group: {}", group.group)?;
        let removed = streams_reset::remove_members(&self.cluster, &group).await;
        removed.map_err(|e| execution_error(&e, "leaveGroup"))?;
        group.members.iter().for_each(|member| report::action_done("remove", "member", &member.id));
        Ok(())
    }

    async fn delete_internal_topics(&self, all: &[String], streams: &mut Streams<'_>) -> Result<(), ActionError> {
        let input = self.list("input-topics");
        let intermediate = self.list("intermediate-topics");
        let is_internal = |topic: &&String| {
            !input.contains(topic) && !intermediate.contains(topic) && is_internal_topic(topic, self.application)
        };
        let inferred: Vec<String> = all.iter().filter(is_internal).cloned().collect();
        let specified = self.list("internal-topics");
        if specified.iter().any(|topic| !inferred.contains(topic)) {
            return Err(failed(
                "java.lang.IllegalArgumentException",
                "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are all internal topics. Do a dry run without the --internal-topics option to see the list of all internal topics that can be deleted.",
            ));
        }
        let (how, which) = if specified.is_empty() { ("inferred", inferred) } else { ("specified", specified) };
        writeln!(streams.out, "Deleting {how} internal topics [{}]", which.join(", "))?;
        report::set_kind(report::ACTIONS);
        if self.options.has("dry-run") {
            which.iter().for_each(|topic| report::action_done(&self.action("delete"), "topic", topic));
        }
        if !self.options.has("dry-run") && !which.is_empty() {
            let outcomes = topics::delete(&self.cluster, &which).await;
            let outcomes = outcomes.map_err(|e| ActionError::Failed(Failure::from_ops_error(&e, "deleteTopics")))?;
            for outcome in &outcomes {
                let why = outcome.result.as_ref().map_err(|refusal| refusal.text());
                report::outcome("delete", "topic", &outcome.name, why.map(|_| ()));
            }
            let mut not_deleted: Vec<_> = outcomes.into_iter().filter(|outcome| outcome.result.is_err()).collect();
            hash_map_order(&mut not_deleted, |outcome| &outcome.name);
            streams.out.flush()?;
            for outcome in &not_deleted {
                writeln!(streams.err, "ERROR: deleting topic {}", outcome.name)?;
            }
            if !not_deleted.is_empty() {
                let text = "Encountered an error deleting one or more topics";
                return Err(failed("java.lang.RuntimeException", text));
            }
        }
        Ok(writeln!(streams.out, "Done.")?)
    }
}

/// Returns Java's error message for a group with active members, including their details.
fn active_group_message(group: &DescribedGroup) -> String {
    let format_assignment = |partitions: &[At]| {
        let mut partitions = partitions.to_vec();
        partition_map_order(&mut partitions, |at| at);
        let names: Vec<String> = partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")).collect();
        format!("(topicPartitions={})", names.join(","))
    };
    let or_null = |text: Option<String>| text.unwrap_or_else(|| "null".to_owned());
    let member = |m: &Member| {
        let target = match group.kind {
            "Consumer" => format!("Optional[{}]", format_assignment(&m.target)),
            _ => "Optional.empty".to_owned(),
        };
        format!(
            "(memberId={}, groupInstanceId={}, rackId=null, clientId={}, host={}, assignment={}, targetAssignment={target}, memberEpoch={}, upgraded={})",
            m.id,
            or_null(m.instance_id.clone()),
            m.client_id,
            m.host,
            format_assignment(&m.assignment),
            or_null(m.epoch.map(|epoch| epoch.to_string())),
            or_null(m.upgraded.map(|upgraded| upgraded.to_string())),
        )
    };
    let members: Vec<String> = group.members.iter().map(member).collect();
    format!(
        "Consumer group '{}' is still active and has following members: [{}]. Make sure to stop all running application instances before running the reset tool. You can use option '--force' to remove active members from the group.",
        group.group,
        members.join(", ")
    )
}
