//! `--delete-offsets` and topic argument parsing for the group tools.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::groups::consumer_text::print_deleted;
use logbus_client::{At, ClientError, Cluster};
use logbus_kafka_common::cluster::Failure;
use logbus_kafka_common::java::split_list;
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::{OpsError, Refusal, groups};

/// A topic and an optional list of its partitions.
pub(crate) type TopicArg = (String, Option<Vec<i32>>);

/// The result for each partition: an error message, or `None` if its offset was deleted.
pub(crate) type DeletionResults = BTreeMap<At, Option<String>>;

/// Parses `topic` or `topic:0,1`.
///
/// # Errors
/// Returns Kafka's message for a malformed argument.
pub(crate) fn parse_topic_args(words: &[&str]) -> Result<Vec<TopicArg>, String> {
    let read = |word: &&str| {
        if !word.contains(':') {
            return Ok(((*word).to_owned(), None));
        }
        let parts: Vec<&str> = word.trim_end_matches(':').split(':').collect();
        let [topic, partitions] = parts[..] else {
            return Err(format!("Invalid topic arg '{word}', expected topic name and partitions"));
        };
        let number = |text: &str| {
            let bad = || format!("Invalid partition '{text}' specified in topic arg '{word}''");
            text.parse::<i32>().map_err(|_| bad())
        };
        Ok((topic.to_owned(), Some(split_list(partitions).map(number).collect::<Result<Vec<i32>, String>>()?)))
    };
    words.iter().map(read).collect()
}

/// Expands topic arguments to partitions. Topics that cannot be described are returned as failed results.
pub(crate) async fn partitions(cluster: &Cluster, words: Vec<TopicArg>) -> (Vec<At>, DeletionResults) {
    let mut wanted = Vec::new();
    let mut results = DeletionResults::new();
    for (topic, partitions) in words {
        match partitions {
            Some(partitions) => wanted.extend(partitions.into_iter().map(|p| (topic.clone(), p))),
            None => match cluster.topic(&topic, true).await {
                Ok(known) => wanted.extend(known.partitions.iter().map(|p| (topic.clone(), p.index))),
                Err(error) => {
                    let failure = Failure::from_ops_error(&error.into(), "describeTopics");
                    results.insert((topic, -1), Some(failure.to_string()));
                }
            },
        }
    }
    (wanted, results)
}

/// Deletes a group's committed offsets for the given partitions, and prints the results.
///
/// # Errors
/// The outer error is a write error. The inner error means that the request could not be completed.
pub(crate) async fn delete(
    cluster: &Cluster,
    group: &str,
    wanted: Vec<At>,
    mut results: DeletionResults,
    out: &mut dyn Write,
) -> io::Result<Result<(), OpsError>> {
    let top_level_error = match groups::delete_offsets(cluster, group, &wanted).await {
        Ok(codes) => {
            let first_error = codes.values().copied().find(|code| *code != ErrorCode::None);
            for (at, code) in codes {
                let failure =
                    (code != ErrorCode::None).then(|| Failure::from(Refusal { code, message: None }).to_string());
                results.insert(at, failure);
            }
            first_error
        }
        Err(OpsError::Client(ClientError::Refused { code, message, .. })) => {
            let failure = Failure::from_code(code, message.as_deref()).to_string();
            results.extend(wanted.into_iter().map(|at| (at, Some(failure.clone()))));
            Some(code)
        }
        Err(error) => return Ok(Err(error)),
    };
    for ((topic, partition), error) in &results {
        let name = if *partition < 0 { topic.clone() } else { format!("{topic}-{partition}") };
        report::outcome("delete", "offset", name, error.as_ref().map_or(Ok(()), Err));
    }
    match top_level_error {
        None => writeln!(out, "Request succeeded for deleting offsets from group {group}.")?,
        Some(
            code @ (ErrorCode::InvalidGroupId
            | ErrorCode::GroupIdNotFound
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::NonEmptyGroup),
        ) => writeln!(out, "\nError: {}", code.message())?,
        Some(
            ErrorCode::GroupSubscribedToTopic
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::UnknownTopicOrPartition,
        ) => writeln!(out, "\nError: Encountered some partition-level error, see the follow-up details.")?,
        Some(code) => writeln!(out, "\nError: Encountered some unknown error: {}", code.name())?,
    }
    print_deleted(results, out).map(Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_topic_with_optional_partitions() {
        let words = parse_topic_args(&["a", "b:0,2"]).unwrap();
        assert_eq!(words, [("a".to_owned(), None), ("b".to_owned(), Some(vec![0, 2]))]);
        assert_eq!(parse_topic_args(&["a:x"]).unwrap_err(), "Invalid partition 'x' specified in topic arg 'a:x''");
        assert_eq!(
            parse_topic_args(&["a:1:2"]).unwrap_err(),
            "Invalid topic arg 'a:1:2', expected topic name and partitions"
        );
    }
}
