//! Output formatting for `kafka-reassign-partitions`.

use std::collections::BTreeMap;

use logbus_client::At;
use logbus_kafka_common::cluster::Failure;
use logbus_model::SortRows as _;
use logbus_ops::reassign::file::PlanFileError;
use logbus_ops::reassign::name;
use logbus_ops::reassign::requests::{Moving, OnDisk};

/// The error for `--execute` without `--additional` while a reassignment is in progress.
pub(crate) const REASSIGNMENT_IN_PROGRESS: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition assignment in addition to the existing one. The --additional flag can also be used to change the throttle by resubmitting the current reassignment.";

/// Printed whenever a throttle is set.
pub(crate) const THROTTLE_WARNING: &str =
    "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.";

/// Returns the plural suffix for `count`.
pub(crate) fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Formats partitions as `t-0,t-1`.
pub(crate) fn names<'a>(partitions: impl Iterator<Item = &'a At>) -> String {
    partitions.map(name).collect::<Vec<_>>().join(",")
}

/// Formats broker IDs as `1,2,3`.
pub(crate) fn ids(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

/// Formats a replica as Kafka does: `t-0-2`.
pub(crate) fn replica((at, id): &(At, i32)) -> String {
    format!("{}-{id}", name(at))
}

/// The state of a partition compared with its target assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionState {
    /// The current replicas.
    pub(crate) current: Vec<i32>,
    /// The target replicas.
    pub(crate) target: Vec<i32>,
    /// Whether the partition has no reassignment in progress.
    pub(crate) done: bool,
}

/// Formats the partition section of `--verify`.
pub(crate) fn states(states: &BTreeMap<At, PartitionState>) -> String {
    let mut lines = vec!["Status of partition reassignment:".to_owned()];
    for (at, state) in states {
        lines.push(if !state.done {
            format!("Reassignment of partition {} is still in progress.", name(at))
        } else if state.current == state.target {
            format!("Reassignment of partition {} is completed.", name(at))
        } else {
            format!(
                "There is no active reassignment of partition {}, but replica set is {} rather than {}.",
                name(at),
                ids(&state.current),
                ids(&state.target)
            )
        });
    }
    lines.join("\n")
}

/// Formats the log directory section of `--verify`. Like Kafka's tool, it sorts by broker first.
pub(crate) fn log_dir_states(wanted: &BTreeMap<(At, i32), String>, found: &BTreeMap<(At, i32), OnDisk>) -> String {
    let mut order: Vec<_> = wanted.iter().collect();
    order.sort_rows_by_key(|((at, id), _)| (*id, at));
    let line = |(key, target): (&(At, i32), &String)| {
        let at = name(&key.0);
        let id = key.1;
        let on = found.get(key).cloned().unwrap_or_default();
        match (on.current, on.future) {
            (None, _) => format!(
                "Partition {at} is not found in any live log dir on broker {id}. There is likely an offline log directory on the broker."
            ),
            (Some(_), Some(future)) if future == *target => {
                format!("Reassignment of replica {} is still in progress.", replica(key))
            }
            (Some(_), Some(future)) => {
                format!("Partition {at} on broker {id} is being moved to log dir {future} instead of {target}.")
            }
            (Some(current), None) if current == *target => {
                format!("Reassignment of replica {} completed successfully.", replica(key))
            }
            (Some(current), None) => {
                format!("Partition {at} on broker {id} is not being moved from log dir {current} to {target}.")
            }
        }
    };
    order.into_iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Formats the output of `--list`.
pub(crate) fn reassignment_list(moving: &BTreeMap<At, Moving>) -> String {
    if moving.is_empty() {
        return "No partition reassignments found.".to_owned();
    }
    let some =
        |word: &str, list: &[i32]| if list.is_empty() { String::new() } else { format!(" {word}: {}.", ids(list)) };
    let mut lines = vec!["Current partition reassignments:".to_owned()];
    lines.extend(moving.iter().map(|(at, m)| {
        let adding = some("adding", &m.adding);
        let removing = some("removing", &m.removing);
        format!("{}: replicas: {}.{adding}{removing}", name(at), ids(&m.replicas))
    }));
    lines.join("\n")
}

/// Returns the Java exception for an invalid plan file.
pub(crate) fn plan_failure(error: &PlanFileError) -> Failure {
    const OPERATION: &str = "org.apache.kafka.tools.AdminOperationException";
    match error {
        // Jackson throws different exceptions for a missing field and for invalid JSON.
        PlanFileError::Json(text) => {
            match text.strip_prefix("missing field ").and_then(|rest| rest.split(" at ").next()) {
                Some(field) => Failure::new(
                    "com.fasterxml.jackson.databind.JsonMappingException",
                    format!("No such field exists: {}", field.replace('`', "\"")),
                ),
                None => Failure::new(OPERATION, format!("com.fasterxml.jackson.core.JsonParseException: {text}")),
            }
        }
        PlanFileError::Version(_) => Failure::new(OPERATION, error.to_string()),
        _ => Failure::new("org.apache.kafka.tools.AdminCommandFailedException", error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(partition: i32) -> At {
        ("t".to_owned(), partition)
    }

    #[test]
    fn partition_states_match_kafka() {
        let state = |current: &[i32], target: &[i32], done| PartitionState {
            current: current.into(),
            target: target.into(),
            done,
        };
        let output = states(&BTreeMap::from([
            (at(0), state(&[1, 2], &[1, 2], true)),
            (at(1), state(&[1, 2], &[3], false)),
            (at(2), state(&[1, 2], &[3, 4], true)),
        ]));
        assert_eq!(
            output,
            "Status of partition reassignment:\nReassignment of partition t-0 is completed.\n\
             Reassignment of partition t-1 is still in progress.\n\
             There is no active reassignment of partition t-2, but replica set is 1,2 rather than 3,4."
        );
    }

    #[test]
    fn log_dir_states_are_sorted_by_broker() {
        let wanted: BTreeMap<_, _> =
            [(0, 2), (0, 1), (1, 1), (2, 1), (3, 1)].map(|(p, id)| ((at(p), id), "/b".to_owned())).into();
        let on = |current: Option<&str>, future: Option<&str>| OnDisk {
            current: current.map(str::to_owned),
            future: future.map(str::to_owned),
            bytes: 0,
        };
        let found = BTreeMap::from([
            ((at(0), 1), on(Some("/b"), None)),
            ((at(0), 2), on(Some("/a"), Some("/b"))),
            ((at(1), 1), on(Some("/a"), Some("/c"))),
            ((at(2), 1), on(Some("/a"), None)),
            ((at(3), 1), on(None, None)),
        ]);
        assert_eq!(
            log_dir_states(&wanted, &found),
            "Reassignment of replica t-0-1 completed successfully.\n\
             Partition t-1 on broker 1 is being moved to log dir /c instead of /b.\n\
             Partition t-2 on broker 1 is not being moved from log dir /a to /b.\n\
             Partition t-3 is not found in any live log dir on broker 1. \
             There is likely an offline log directory on the broker.\n\
             Reassignment of replica t-0-2 is still in progress."
        );
    }

    #[test]
    fn lists_adding_and_removing_replicas() {
        assert_eq!(reassignment_list(&BTreeMap::new()), "No partition reassignments found.");
        let moving = Moving { replicas: vec![2, 3, 1], adding: vec![2, 3], removing: vec![1] };
        let grown = Moving { replicas: vec![1, 2], adding: vec![2], removing: vec![] };
        assert_eq!(
            reassignment_list(&BTreeMap::from([(at(0), moving), (at(1), grown)])),
            "Current partition reassignments:\nt-0: replicas: 2,3,1. adding: 2,3. removing: 1.\n\
             t-1: replicas: 1,2. adding: 2."
        );
    }
}
