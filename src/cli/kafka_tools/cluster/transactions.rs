//! `kafka-transactions.sh` (`org.apache.kafka.tools.TransactionsCommand`).

mod commands;

use std::io::Write;

pub(crate) use self::commands::COMMANDS;
use crate::cluster::admin::{connect_admin, tabbed};
use crate::tool::{Grammar, Tool};
use logbus_client::{At, ClientError, Cluster};
use logbus_kafka_common::cluster::{Failure, block_on, is_coordinator_unavailable};
use logbus_kafka_common::grammar::argparse::Namespace;
use logbus_kafka_common::grammar::commands::Line;
use logbus_kafka_common::grammar::usage::{KAFKA_COMMIT, KAFKA_VERSION, Stop, Streams};
use logbus_kafka_common::java::{hash_map_order_of_longs, millis};
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::OpsError;
use logbus_ops::transactions::{self, AbortSpec, Hanging, ListFilter};

/// `kafka-transactions`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-transactions",
    classes: &["org.apache.kafka.tools.TransactionsCommand"],
    grammar: Grammar::Commands(&COMMANDS),
    kinds: &["transactions", "producers", "hanging_transactions", "actions"],
    lines: false,
    offline: false,
    run,
};

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    if COMMANDS.parser.scan(args, true).is_ok_and(|(before, ..)| before.has("-v")) {
        writeln!(streams.out, "{KAFKA_VERSION} (Commit:{KAFKA_COMMIT})")?;
        return Ok(());
    }
    let line = match COMMANDS.parse(args) {
        Ok(line) => line,
        // Kafka's tool exits with 1 after printing its help.
        Err(declined) => return declined.stop(1, streams),
    };
    let cluster = connect(&line)?;
    block_on(run_command(&cluster, line.command, &line.own, streams.out))
}

fn connect(line: &Line) -> Result<Cluster, Stop> {
    match connect_admin(line) {
        Ok(target) => Ok(target.cluster),
        Err(failure) if failure.exception == "java.nio.file.NoSuchFileException" => {
            Err(failure_with_cause("Failed to load admin client properties", &failure.message))
        }
        Err(failure) => Err(Stop::uncaught(&failure.exception, failure.message)),
    }
}

async fn run_command(cluster: &Cluster, command: &str, options: &Namespace, out: &mut dyn Write) -> Result<(), Stop> {
    match command {
        "list" => list(cluster, options, out).await,
        "describe" => describe(cluster, options.value("--transactional-id").unwrap_or_default(), out).await,
        "describe-producers" => describe_producers(cluster, options, out).await,
        "abort" => abort(cluster, options).await,
        "find-hanging" => find_hanging(cluster, options, out).await,
        _ => terminate(cluster, options.value("--transactionalId").unwrap_or_default()).await,
    }
}

/// Returns an error that names the failed operation and its cause.
fn failure_with_cause(what: &str, cause: &str) -> Stop {
    Stop::Failure(format!("{what}: {cause}. Enable debug logging for additional detail."))
}

/// Like [`failure_with_cause`], for an `ops` error. `why` maps an error code to the Java client's message.
fn request_failure(what: &str, error: &OpsError, call: &str, why: impl Fn(ErrorCode) -> Option<String>) -> Stop {
    let cause = match error {
        OpsError::Client(e) => {
            if let Some(code) = e.code() {
                report::record_error(code.exception(), code.message());
            }
            e.code().filter(|_| !is_coordinator_unavailable(e)).and_then(why)
        }
        _ => None,
    };
    failure_with_cause(what, &cause.unwrap_or_else(|| Failure::from_ops_error(error, call).message))
}

/// Returns Java's message for a broker without transaction support, where FindCoordinator is the first request to fail.
fn no_coordinator(id: &str) -> String {
    format!(
        "FindCoordinator request for key `CoordinatorKey(idValue='{id}', type=TRANSACTION)` failed due to an unexpected error"
    )
}

fn table<const N: usize>(headers: [&str; N], rows: Vec<[String; N]>) -> String {
    let mut all = vec![headers.map(str::to_owned).to_vec()];
    all.extend(rows.into_iter().map(|row| row.to_vec()));
    tabbed(&all)
}

fn or_none<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "None".to_owned(), |value| value.to_string())
}

async fn list(cluster: &Cluster, options: &Namespace, out: &mut dyn Write) -> Result<(), Stop> {
    let filter = ListFilter {
        longer_than_ms: options.number("--duration-filter"),
        pattern: options.value("--transactional-id-pattern").map(str::to_owned),
        ..ListFilter::default()
    };
    let what = "Failed to list transactions";
    let response = transactions::list(cluster, &filter).await;
    let listed = match response.and_then(|response| Ok(response.whole()?)) {
        Ok(listed) => listed,
        Err(OpsError::Client(ClientError::Refused { subject, code: ErrorCode::InvalidRegularExpression, .. })) => {
            let broker = subject.rsplit(' ').next().unwrap_or_default();
            let cause = format!("ListTransactions request sent to broker {broker} failed with an unexpected exception");
            return Err(failure_with_cause(what, &cause));
        }
        Err(error) => return Err(request_failure(what, &error, "listTransactions(api=METADATA)", |_| None)),
    };
    report::rows("transactions", &listed);
    let rows = listed
        .into_iter()
        .map(|t| [t.transactional_id, t.coordinator.to_string(), t.producer_id.to_string(), t.state])
        .collect();
    let text = table(["TransactionalId", "Coordinator", "ProducerId", "TransactionState"], rows);
    Ok(out.write_all(text.as_bytes())?)
}

async fn describe(cluster: &Cluster, id: &str, out: &mut dyn Write) -> Result<(), Stop> {
    let t = transactions::describe(cluster, id).await.map_err(|error| {
        let what = format!("Failed to describe transaction state of transactional-id `{id}`");
        request_failure(&what, &error.into(), "describeTransactions(api=FIND_COORDINATOR)", |code| {
            let request = format!("DescribeTransactions request for transactionalId `{id}` failed");
            Some(match code {
                ErrorCode::UnsupportedVersion => no_coordinator(id),
                ErrorCode::TransactionalIdNotFound => format!("{request} because the ID could not be found"),
                ErrorCode::TransactionalIdAuthorizationFailed => format!("{request} due to authorization failure"),
                _ => format!("{request} due to unexpected error"),
            })
        })
    })?;
    report::row("transactions", || &t);
    let headers = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    let mut partitions: Vec<At> = t.partitions;
    logbus_kafka_common::java::partition_map_order(&mut partitions, |at| at);
    let partitions: Vec<String> = partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")).collect();
    let row = [
        t.coordinator.to_string(),
        t.transactional_id,
        t.producer_id.to_string(),
        t.producer_epoch.to_string(),
        t.state,
        t.timeout_ms.to_string(),
        or_none(t.started_ms),
        or_none(t.started_ms.map(|start| millis() - start)),
        partitions.join(","),
    ];
    Ok(out.write_all(table(headers, vec![row]).as_bytes())?)
}

/// Returns the partition that the options select, and its display name.
fn partition(options: &Namespace) -> (At, String) {
    let at: At =
        (options.value("--topic").unwrap_or_default().to_owned(), options.number("--partition").unwrap_or_default());
    let name = format!("{}-{}", at.0, at.1);
    (at, name)
}

/// Returns the Java client's message for a DescribeProducers error on a partition.
fn describe_producers_error(partition: &str, broker: Option<i32>, code: ErrorCode) -> Option<String> {
    let failed = format!("Failed to describe active producers for partition {partition}");
    match (code, broker) {
        (ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable, _) => None,
        (ErrorCode::NotLeaderOrFollower, Some(id)) => Some(format!("{failed} on brokerId {id}")),
        (ErrorCode::NotLeaderOrFollower, None) => None,
        (ErrorCode::TopicAuthorizationFailed, _) => {
            let topic = partition.rsplit_once('-').map_or(partition, |(topic, _)| topic);
            Some(format!("{failed} due to authorization failure on topic `{topic}`"))
        }
        _ => Some(format!("{failed} due to unexpected error")),
    }
}

async fn producers(
    cluster: &Cluster,
    options: &Namespace,
    broker: Option<i32>,
    what: &str,
) -> Result<Vec<transactions::Producer>, Stop> {
    let (at, name) = partition(options);
    let to_stop = |error: OpsError| {
        request_failure(what, &error, "describeProducers", |code| describe_producers_error(&name, broker, code))
    };
    let all = transactions::describe_producers(cluster, std::slice::from_ref(&at), broker).await.map_err(to_stop)?;
    match all.into_iter().find(|(each, _)| *each == at) {
        Some((_, producers)) => producers.map_err(|refusal| to_stop(refusal.about(&name))),
        None => Ok(Vec::new()),
    }
}

async fn describe_producers(cluster: &Cluster, options: &Namespace, out: &mut dyn Write) -> Result<(), Stop> {
    let broker: Option<i32> = options.number("--broker-id");
    let on = broker.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
    let what = format!("Failed to describe producers for partition {} on {on}", partition(options).1);
    let found = producers(cluster, options, broker, &what).await?;
    let (topic, index) = partition(options).0;
    report::set_kind("producers");
    for producer in &found {
        report::row("producers", || {
            let mut row = serde_json::to_value(producer).unwrap_or_default();
            if let Some(fields) = row.as_object_mut() {
                fields.insert("topic".to_owned(), topic.clone().into());
                fields.insert("partition".to_owned(), index.into());
            }
            row
        });
    }
    let headers = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    let rows = found
        .into_iter()
        .map(|p| {
            [
                p.producer_id.to_string(),
                p.producer_epoch.to_string(),
                p.coordinator_epoch.to_string(),
                p.last_sequence.to_string(),
                p.last_timestamp_ms.to_string(),
                or_none(p.transaction_start),
            ]
        })
        .collect();
    Ok(out.write_all(table(headers, rows).as_bytes())?)
}

async fn abort(cluster: &Cluster, options: &Namespace) -> Result<(), Stop> {
    let ((topic, index), name) = partition(options);
    let start: Option<i64> = options.number("--start-offset");
    let producer_id: Option<i64> = options.number("--producer-id");
    let spec = match (start, producer_id) {
        (None, None) => {
            return Err(Stop::Failure(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)".to_owned(),
            ));
        }
        (None, Some(producer_id)) => {
            let missing = |flag: &str| Stop::Failure(format!("Missing required argument {flag}"));
            let producer_epoch = options.number("--producer-epoch").ok_or_else(|| missing("--producer-epoch"))?;
            let epoch: i32 = options.number("--coordinator-epoch").ok_or_else(|| missing("--coordinator-epoch"))?;
            AbortSpec { topic, partition: index, producer_id, producer_epoch, coordinator_epoch: epoch.max(0) }
        }
        (Some(start), _) => {
            let what = format!("Failed to validate producer state for partition {name}");
            let found = producers(cluster, options, None, &what).await?;
            let Some(p) = found.into_iter().find(|p| p.transaction_start == Some(start)) else {
                return Err(Stop::Failure(format!(
                    "Could not find any open transactions starting at offset {start} on partition {name}"
                )));
            };
            AbortSpec {
                topic,
                partition: index,
                producer_id: p.producer_id,
                producer_epoch: i16::try_from(p.producer_epoch).unwrap_or(i16::MAX),
                coordinator_epoch: p.coordinator_epoch.max(0),
            }
        }
    };
    transactions::abort(cluster, &spec).await.map_err(|error| {
        let AbortSpec { producer_id, producer_epoch, coordinator_epoch, .. } = spec;
        let spec = format!(
            "AbortTransactionSpec(topicPartition={name}, producerId={producer_id}, producerEpoch={producer_epoch}, coordinatorEpoch={coordinator_epoch})"
        );
        request_failure(&format!("Failed to abort transaction {spec}"), &error, "abortTransaction", |code| {
            let request = format!("WriteTxnMarkers request with {spec} failed");
            match code {
                ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable => None,
                ErrorCode::ClusterAuthorizationFailed => Some(format!("{request} due to cluster authorization error")),
                ErrorCode::InvalidProducerEpoch => Some(format!("{request} due an invalid producer epoch")),
                ErrorCode::TransactionCoordinatorFenced => Some(format!(
                    "{request} since the provided coordinator epoch {coordinator_epoch} has been fenced by the active coordinator"
                )),
                other => Some(format!("{request} due to unexpected error: {}", other.message())),
            }
        })
    })?;
    report::action_done("abort", "transaction", name);
    Ok(())
}

async fn find_hanging(cluster: &Cluster, options: &Namespace, out: &mut dyn Write) -> Result<(), Stop> {
    let broker: Option<i32> = options.number("--broker-id");
    let only: Option<i32> = options.number("--partition");
    let topic = options.value("--topic");
    if topic.is_none() && broker.is_none() {
        return Err(Stop::Failure(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search"
                .to_owned(),
        ));
    }
    if topic.is_none() && only.is_some() {
        return Err(Stop::Failure("The --partition argument requires --topic to be provided".to_owned()));
    }
    let partitions: Vec<At> = match (topic, only) {
        (Some(topic), Some(partition)) => vec![(topic.to_owned(), partition)],
        _ => {
            let names: Vec<String> = topic.into_iter().map(str::to_owned).collect();
            transactions::partitions_to_search(cluster, &names, broker).await.map_err(|error| {
                let what = match names.len() {
                    0 => "Failed to list topics".to_owned(),
                    n => format!("Failed to describe {n} topics"),
                };
                request_failure(&what, &error, "listTopics", |_| None)
            })?
        }
    };
    let max_timeout_ms = options.number::<i64>("--max-transaction-timeout").unwrap_or(15) * 60_000;
    let now = millis();
    let to_stop = |error: OpsError| {
        let on = broker.map_or_else(|| "Optional.empty".to_owned(), |id| format!("Optional[{id}]"));
        let what = format!("Failed to describe producers for {} partitions on broker {on}", partitions.len());
        request_failure(&what, &error, "describeProducers", |_| None)
    };
    let search =
        transactions::find_hanging(cluster, &partitions, broker, max_timeout_ms, now).await.map_err(to_stop)?;
    let mut found = search.whole().map_err(|error| to_stop(error.into()))?;
    hash_map_order_of_longs(&mut found, |hanging| hanging.producer.producer_id);
    report::rows("hanging_transactions", &found);
    Ok(out.write_all(hanging_text(&found, now).as_bytes())?)
}

fn hanging_text(found: &[Hanging], now: i64) -> String {
    let headers = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    let row = |Hanging { topic, partition, producer: p }: &Hanging| {
        [
            topic.clone(),
            partition.to_string(),
            p.producer_id.to_string(),
            p.producer_epoch.to_string(),
            p.coordinator_epoch.to_string(),
            p.transaction_start.unwrap_or(-1).to_string(),
            p.last_timestamp_ms.to_string(),
            ((now - p.last_timestamp_ms) / 60_000).to_string(),
        ]
    };
    table(headers, found.iter().map(row).collect())
}

async fn terminate(cluster: &Cluster, id: &str) -> Result<(), Stop> {
    transactions::terminate(cluster, id).await.map_err(|error| {
        let what = format!("Failed to force terminate transactionalId `{id}`");
        request_failure(&what, &error, "fenceProducer(api=FIND_COORDINATOR)", |code| {
            let request = format!("InitProducerId request for transactionalId `{id}` failed due to");
            Some(match code {
                ErrorCode::UnsupportedVersion => no_coordinator(id),
                ErrorCode::ClusterAuthorizationFailed => format!("{request} cluster authorization failure"),
                ErrorCode::TransactionalIdAuthorizationFailed => {
                    format!("{request} transactional ID authorization failure")
                }
                _ => format!("{request} unexpected error"),
            })
        })
    })?;
    report::action_done("terminate", "transaction", id);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_kafka_common::grammar::commands::CommandLineError;

    fn parsed(line: &str) -> Result<Line, CommandLineError> {
        COMMANDS.parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn usage_includes_options_before_the_subcommand() {
        let Err(CommandLineError::Wrong { text, message }) = parsed("--bootstrap-server a:1 abort --topic x") else {
            panic!()
        };
        assert_eq!(message, "argument --partition is required");
        assert!(
            text.starts_with(
                "usage: kafka-transactions.sh --bootstrap-server host:port abort [-h]\n                             --topic TOPIC --partition PARTITION\n"
            ),
            "{text}"
        );
        let Err(CommandLineError::Wrong { message, .. }) = parsed("list") else { panic!() };
        assert_eq!(message, "argument --bootstrap-server is required");
    }

    #[test]
    fn formats_hanging_transactions_as_tab_separated_table() {
        let producer = transactions::Producer {
            producer_id: 3,
            producer_epoch: 1,
            coordinator_epoch: 0,
            last_sequence: 4,
            last_timestamp_ms: 60_000,
            transaction_start: Some(12),
        };
        let text = hanging_text(&[Hanging { topic: "t".into(), partition: 0, producer }], 1_260_000);
        assert_eq!(
            text.lines().nth(1).unwrap(),
            "t    \t0        \t3         \t1            \t0               \t12         \t60000        \t20           \t"
        );
    }
}
