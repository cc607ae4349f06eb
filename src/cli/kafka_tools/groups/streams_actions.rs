//! The actions of `kafka-streams-groups.sh`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use crate::action_error::{ActionError, EXECUTION, RUNTIME, usage_error};
use crate::groups::consumer::DESCRIBED;
use crate::groups::offset_deletion;
use crate::groups::resets::{
    NewOffsets, TargetError, export, missing_target_error, ordered_offsets, report_active_group, run_reset, target,
};
use crate::groups::streams_text as text;
use crate::groups::streams_topology;
use logbus_client::{At, ClientError, Cluster};
use logbus_kafka_common::cluster::{Failure, connect};
use logbus_kafka_common::grammar::jopt::{OptionError, Options};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::{hash_map_order, partition_map_order};
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::groups::reset::{ResetTo, Scope};
use logbus_ops::groups::streams::{self, StreamsGroup, Topology};
use logbus_ops::groups::{self, ListedGroup};
use logbus_ops::{OpsError, Refusal, topics};

/// Wraps an error in an `ExecutionException`, as Java futures do.
fn execution_error(error: &OpsError, call: &str) -> Failure {
    Failure::from_ops_error(error, call).inside(EXECUTION)
}

/// Like [`execution_error`], wrapped again in a `RuntimeException`.
fn runtime_error(error: &OpsError, call: &str) -> ActionError {
    execution_error(error, call).inside(RUNTIME).into()
}

/// Converts an invalid option to a usage error, for which this tool prints its option table.
fn invalid_option(error: OptionError) -> ActionError {
    ActionError::Stop(Stop::usage_option(error))
}

/// Runs the action that the options select.
pub(crate) async fn run_action(options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    let timeout: i64 = options.number("timeout").map_err(invalid_option)?.unwrap_or(30_000);
    // Validate these before sending any request, regardless of the action.
    options.number::<i64>("to-offset").map_err(invalid_option)?;
    options.number::<i64>("shift-by").map_err(invalid_option)?;
    let cluster = connect(options).map_err(|failure| match failure.exception.as_str() {
        "java.nio.file.NoSuchFileException" | "java.io.IOException" => failure.inside(RUNTIME).into(),
        _ => ActionError::Failed(failure),
    })?;
    let mut config = cluster.config().clone();
    config.set_timeout(Duration::from_millis(u64::try_from(timeout).unwrap_or_default()));
    let cluster = Cluster::new(config);
    if options.has("list") {
        list(&cluster, options, out).await
    } else if options.has("describe") {
        describe(&cluster, options, out).await
    } else if options.has("reset-offsets") {
        reset(&cluster, options, out).await
    } else if options.has("delete") {
        delete(&cluster, options, out).await
    } else {
        delete_offsets(&cluster, options, out).await
    }
}

async fn list_groups(cluster: &Cluster, states: &[String]) -> Result<Vec<ListedGroup>, OpsError> {
    let mut all = groups::list_as_reported(cluster, states, &["Streams".to_owned()]).await?.whole()?;
    // `--delete --all-groups` deletes whatever is listed, so do not rely on the broker's filter alone.
    all.retain(|group| group.kind.eq_ignore_ascii_case("streams"));
    hash_map_order(&mut all, |group| &group.group);
    Ok(all)
}

async fn list(cluster: &Cluster, options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    if !options.has("state") {
        let groups = list_groups(cluster, &[]).await.map_err(|e| runtime_error(&e, "findAllBrokers"))?;
        report::rows("groups", &groups);
        for group in groups {
            writeln!(out.out, "{}", group.group)?;
        }
        return Ok(());
    }
    let states = match options.value("state").map_err(invalid_option)?.filter(|words| !words.is_empty()) {
        Some(words) => text::parse_states(words).map_err(usage_error)?,
        None => Vec::new(),
    };
    let groups =
        list_groups(cluster, &states).await.map_err(|e| ActionError::Failed(execution_error(&e, "findAllBrokers")))?;
    report::rows("groups", &groups);
    Ok(text::print_list(&groups, out.out)?)
}

/// Returns the groups named by `--group`, or all streams groups.
async fn selected_groups(cluster: &Cluster, options: &Options) -> Result<Vec<String>, ActionError> {
    if options.has("all-groups") {
        let all = list_groups(cluster, &[]).await.map_err(|e| runtime_error(&e, "findAllBrokers"))?;
        return Ok(all.into_iter().map(|group| group.group).collect());
    }
    Ok(options.values("group").into_iter().map(str::to_owned).collect())
}

async fn describe(cluster: &Cluster, options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    let verbose = options.has("verbose");
    let names = selected_groups(cluster, options).await?;
    if options.has("topology") {
        report::set_kind("topologies");
        return describe_topologies(cluster, &names, out).await;
    }
    report::set_kind(DESCRIBED);
    for name in names {
        let group = streams::describe(cluster, &name).await;
        let group = group.map_err(|e| ActionError::Failed(execution_error(&e.into(), "describeStreamsGroups")))?;
        if group.state == "Dead" {
            report::missing(format!("Streams group '{name}' does not exist."));
        } else if options.has("members") || options.has("state") {
            report::row(DESCRIBED, || text::to_json(&group, None));
        }
        if options.has("members") {
            text::print_members(&group, verbose, out.out)?;
        } else if options.has("state") {
            text::print_state(&group, verbose, out.out)?;
        } else {
            let mut rows = streams::offsets(cluster, &group).await.map_err(|error| match error {
                OpsError::Invalid(message) => usage_error(message),
                other => ActionError::Failed(execution_error(&other, "listOffsets")),
            })?;
            partition_order(&mut rows, |row| (row.topic.clone(), row.partition));
            if group.state != "Dead" {
                report::row(DESCRIBED, || text::to_json(&group, Some(&rows)));
            }
            text::print_offsets(&group, &rows, verbose, out.out)?;
        }
    }
    Ok(())
}

async fn describe_topologies(cluster: &Cluster, names: &[String], out: &mut Streams<'_>) -> Result<(), ActionError> {
    let mut is_complete = true;
    for name in names {
        let found = streams::topology(cluster, name).await;
        let found = found.map_err(|e| ActionError::Failed(execution_error(&e.into(), "describeStreamsGroups")))?;
        let why = match found {
            Topology::Known(topology) => {
                let text = streams_topology::text(&topology);
                report::row("topologies", || json!({"group": name, "topology": text}));
                writeln!(out.out, "{text}")?;
                continue;
            }
            Topology::NotStored => format!("No topology description is stored for streams group '{name}'."),
            Topology::Failed => format!(
                "The broker failed to fetch the topology description for streams group '{name}'. See the broker logs for details."
            ),
            Topology::NotAsked => {
                format!("No topology description is available for streams group '{name}' (status: NOT_REQUESTED).")
            }
        };
        report::missing(&why);
        writeln!(out.out, "\nError: {why}")?;
        is_complete = false;
    }
    if is_complete { Ok(()) } else { Err(ActionError::Stop(Stop::Exit(1))) }
}

/// Sorts rows into the order of Java's partition map.
fn partition_order<T>(rows: &mut Vec<T>, at: impl Fn(&T) -> At) {
    let mut keyed: Vec<(At, T)> = rows.drain(..).map(|row| (at(&row), row)).collect();
    partition_map_order(&mut keyed, |(at, _)| at);
    rows.extend(keyed.into_iter().map(|(_, row)| row));
}

async fn reset(cluster: &Cluster, options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    let mut names = selected_groups(cluster, options).await?;
    names.sort_rows();
    names.dedup();
    hash_map_order(&mut names, |name| name);
    let mut new_offsets = NewOffsets::new();
    for name in names {
        let group = streams::describe(cluster, &name).await;
        match &group {
            Ok(group) if !matches!(group.state.as_str(), "Empty" | "Dead") => {
                report_active_group(&name, &group.state, out.out)?;
                new_offsets.push((name, Vec::new()));
                continue;
            }
            // A group that is not a streams group can still have committed offsets.
            Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => {
                return Err(runtime_error(&error.clone().into(), "describeStreamsGroups"));
            }
            _ => {}
        }
        let offsets = reset_group(cluster, options, &name, &group, out).await?;
        new_offsets.push((name, offsets));
        if let Ok(group) = group.as_ref()
            && options.has("execute")
        {
            delete_internal_after_reset(cluster, options, group, out).await?;
        }
    }
    if options.has("export") {
        return Ok(export(options, &new_offsets, out.out)?);
    }
    Ok(text::print_reset(&new_offsets, out.out)?)
}

async fn reset_group(
    cluster: &Cluster,
    options: &Options,
    name: &str,
    group: &Result<StreamsGroup, ClientError>,
    out: &mut Streams<'_>,
) -> Result<Vec<(At, i64)>, ActionError> {
    let scope = match scope(cluster, options, name, group, out).await? {
        Some(scope) => scope,
        None if options.has("from-file") => Scope::Committed,
        None => {
            return Err(usage_error("One of the reset scopes should be defined: --all-input-topics, --input-topic."));
        }
    };
    let to = match target(options, name) {
        Ok(to) => to.ok_or_else(missing_target_error)?,
        Err(TargetError::Option(error)) => return Err(invalid_option(error)),
        Err(TargetError::Failed(failure)) => return Err(failure.into()),
        Err(TargetError::Unreadable(_, error)) => return Err(Failure::new(RUNTIME, error.to_string()).into()),
    };
    if matches!(&to, ResetTo::Each(offsets) if offsets.is_empty()) {
        report::missing(format!("No reset plan for group {name} found."));
        writeln!(out.out, "\nError: No reset plan for group {name} found.")?;
    }
    let plan = run_reset(cluster, options, name, (&scope, &to), "alterStreamsGroupOffsets", out).await?;
    report::count("reset-offsets", &plan, !plan.moves.is_empty());
    Ok(ordered_offsets(plan.moves))
}

/// Returns the partitions that the options select.
async fn scope(
    cluster: &Cluster,
    options: &Options,
    name: &str,
    group: &Result<StreamsGroup, ClientError>,
    out: &mut Streams<'_>,
) -> Result<Option<Scope>, ActionError> {
    let each = |partitions: Vec<At>| {
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in partitions {
            topics.entry(topic).or_default().push(partition);
        }
        Scope::Topics(topics.into_iter().map(|(topic, partitions)| (topic, Some(partitions))).collect())
    };
    if options.has("all-input-topics") {
        let group = group.as_ref().map_err(|e| runtime_error(&e.clone().into(), "describeStreamsGroups"))?;
        let read = streams::committed(cluster, group, true).await;
        let read = read.map_err(|e| runtime_error(&e, "listStreamsGroupOffsets"))?;
        return Ok(Some(each(read.into_keys().collect())));
    }
    if !options.has("input-topic") {
        return Ok(None);
    }
    let words = offset_deletion::parse_topic_args(&options.values("input-topic")).map_err(usage_error)?;
    let mut named: Vec<At> = Vec::new();
    let mut missing: Vec<String> = Vec::new();
    for (topic, partitions) in words {
        let known = cluster.topic(&topic, true).await.map_err(|error| match partitions {
            None => ActionError::Failed(Failure::from_ops_error(&error.into(), "describeTopics")),
            // Kafka's tool looks these up on another code path, which wraps the error.
            Some(_) => runtime_error(&error.into(), "describeTopics"),
        })?;
        match partitions {
            None => named.extend(known.partitions.iter().map(|p| (topic.clone(), p.index))),
            Some(partitions) => {
                let exists = |p: &i32| known.partitions.iter().any(|k| k.index == *p);
                missing.extend(partitions.iter().filter(|p| !exists(p)).map(|p| format!("{topic}-{p}")));
                named.extend(partitions.into_iter().map(|p| (topic.clone(), p)));
            }
        }
    }
    if !missing.is_empty() {
        let text = format!("The partitions \"{}\" do not exist", missing.join(","));
        let class = "org.apache.kafka.common.errors.UnknownTopicOrPartitionException";
        return Err(ActionError::Failed(Failure::new(class, text)));
    }
    let committed = match cluster.committed(name, None).await {
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        other => other.map_err(|e| runtime_error(&e.into(), "listStreamsGroupOffsets"))?,
    };
    if !named.iter().all(|at| committed.contains_key(at)) {
        report::missing(format!("One or more topics are not part of the group '{name}'."));
        writeln!(out.out, "\nError: One or more topics are not part of the group '{name}'.")?;
        named.clear();
    }
    Ok(Some(each(named)))
}

/// Returns the application's internal topics. Topics whose names do not look internal are reported and skipped.
fn internal_topics(group: &StreamsGroup, out: &mut Streams<'_>) -> Result<Vec<String>, ActionError> {
    let (app_topics, others) = group.internal_topics();
    for topic in others {
        report::missing(format!(
            "topic {topic} was not deleted: its name does not match the application's internal topics"
        ));
        writeln!(
            out.out,
            "\nError: The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group '{}'.",
            group.group
        )?;
    }
    Ok(app_topics)
}

async fn delete_internal_after_reset(
    cluster: &Cluster,
    options: &Options,
    group: &StreamsGroup,
    out: &mut Streams<'_>,
) -> Result<(), ActionError> {
    let topics: Vec<String> = if options.has("delete-all-internal-topics") {
        internal_topics(group, out)?
    } else {
        options.values("delete-internal-topic").into_iter().map(str::to_owned).collect()
    };
    if topics.is_empty() {
        return Ok(());
    }
    let name = &group.group;
    match delete_topics(cluster, &topics).await.1.inspect(|_| report::deletion_failed()) {
        None => {}
        Some(failure) if failure.exception.ends_with(".UnknownTopicOrPartitionException") => writeln!(
            out.out,
            "\nError: Deleting internal topics for group '{name}' failed because the topics do not exist."
        )?,
        Some(failure) => {
            writeln!(out.out, "\nError: Deleting internal topics for group '{name}' failed due to {failure}")?;
            out.out.flush()?;
            writeln!(out.err, "{EXECUTION}: {failure}")?;
        }
    }
    Ok(())
}

/// Deletes topics. Returns the names of those that were not deleted, and the first error.
async fn delete_topics(cluster: &Cluster, names: &[String]) -> (Vec<String>, Option<Failure>) {
    match topics::delete(cluster, names).await {
        Err(error) => (names.to_vec(), Some(Failure::from_ops_error(&error, "deleteTopics"))),
        Ok(outcomes) => {
            let kept = outcomes.into_iter().filter_map(|outcome| Some((outcome.name, outcome.result.err()?)));
            let (names, refusals): (Vec<String>, Vec<Refusal>) = kept.unzip();
            (names, refusals.into_iter().next().map(Failure::from))
        }
    }
}

async fn delete(cluster: &Cluster, options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    let names = selected_groups(cluster, options).await?;
    let known = list_groups(cluster, &[]).await.map_err(|e| runtime_error(&e, "findAllBrokers"))?;
    let (mut deleted, mut failed): (Vec<String>, Vec<(String, Failure)>) = (Vec::new(), Vec::new());
    let mut wanted: Vec<String> = Vec::new();
    for name in names {
        match deletion_error(&name, &known) {
            Some(failure) if !failed.iter().any(|(other, _)| *other == name) => failed.push((name, failure)),
            None if !wanted.contains(&name) => wanted.push(name),
            _ => {}
        }
    }
    let mut internal: Vec<(String, Vec<String>)> = Vec::new();
    if options.has("delete-all-internal-topics") {
        for name in &wanted {
            let group = match streams::describe(cluster, name).await {
                Ok(group) => group,
                Err(error) => {
                    let failure = execution_error(&error.into(), "describeStreamsGroups");
                    writeln!(out.out, "\nError: Retrieving internal topics failed due to {}", failure.message)?;
                    internal.clear();
                    break;
                }
            };
            let app_topics = internal_topics(&group, out)?;
            if !app_topics.is_empty() {
                internal.push((name.clone(), app_topics));
            }
        }
    }
    if !wanted.is_empty() {
        let outcomes = groups::delete(cluster, &wanted).await;
        for outcome in outcomes.map_err(|e| ActionError::Failed(Failure::from_ops_error(&e, "deleteStreamsGroups")))? {
            match outcome.result {
                Ok(()) => deleted.push(outcome.name),
                Err(refusal) => failed.push((outcome.name, Failure::from(refusal))),
            }
        }
    }
    deleted.iter().for_each(|name| report::action_done("delete", "group", name));
    failed.iter().for_each(|(name, failure)| report::refused("delete", "group", name, &failure.message));
    let mut topic_failures: Vec<(String, Failure)> = Vec::new();
    for (name, topics) in internal.iter().filter(|(name, _)| deleted.contains(name)) {
        let (left, failure) = delete_topics(cluster, topics).await;
        for topic in topics.iter().filter(|topic| !left.contains(topic)) {
            report::action_done("delete", "topic", topic);
        }
        for topic in left {
            report::refused("delete", "topic", &topic, failure.as_ref().map_or("", |failure| &failure.message));
            writeln!(out.out, "Failed to delete internal topic: {topic}")?;
        }
        topic_failures.extend(failure.map(|failure| (name.clone(), failure)));
    }
    hash_map_order(&mut deleted, |name| name);
    hash_map_order(&mut failed, |(name, _)| name);
    text::print_deleted(&deleted, &failed, out.out)?;
    if !internal.is_empty() && !deleted.is_empty() {
        let with_topics = deleted.iter().filter(|name| internal.iter().any(|(group, _)| group == *name));
        text::print_internal(&with_topics.map(String::as_str).collect::<Vec<_>>(), &topic_failures, out.out)?;
    }
    Ok(())
}

/// Returns the reason why a group cannot be deleted, based on the group listing.
fn deletion_error(name: &str, known: &[ListedGroup]) -> Option<Failure> {
    let Some(group) = known.iter().find(|group| group.group == name) else {
        let text = format!("Group '{name}' does not exist or is not a streams group.");
        return Some(Failure::new("java.lang.IllegalArgumentException", text));
    };
    match group.state.as_str() {
        "Empty" | "" => None,
        "Dead" => {
            let text = format!("Streams group '{name}' group state is DEAD.");
            Some(Failure::new("java.lang.IllegalStateException", text))
        }
        _ => {
            let text = format!("Streams group '{name}' is not EMPTY.");
            Some(Failure::new("org.apache.kafka.common.errors.GroupNotEmptyException", text))
        }
    }
}

async fn delete_offsets(cluster: &Cluster, options: &Options, out: &mut Streams<'_>) -> Result<(), ActionError> {
    let name = options.value("group").map_err(invalid_option)?.unwrap_or_default().to_owned();
    let client_error = |e: ClientError, call: &str| runtime_error(&e.into(), call);
    let (wanted, results) = if options.has("all-input-topics") {
        let group = streams::describe(cluster, &name).await.map_err(|e| client_error(e, "describeStreamsGroups"))?;
        let read = streams::committed(cluster, &group, true).await;
        let read = read.map_err(|e| runtime_error(&e, "listStreamsGroupOffsets"))?;
        (read.into_keys().collect(), BTreeMap::new())
    } else {
        let words = offset_deletion::parse_topic_args(&options.values("input-topic")).map_err(usage_error)?;
        offset_deletion::partitions(cluster, words).await
    };
    match offset_deletion::delete(cluster, &name, wanted, results, out.out).await? {
        Ok(()) => Ok(()),
        Err(error) => Err(ActionError::Failed(execution_error(&error, "deleteStreamsGroupOffsets"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_streams_group_may_be_deleted() {
        let group = |name: &str, state: &str| ListedGroup {
            group: name.into(),
            kind: "streams".into(),
            protocol_type: "streams".into(),
            state: state.into(),
            coordinator: 1,
        };
        let known = [group("empty", "Empty"), group("busy", "Stable"), group("dead", "Dead")];
        let why = |name: &str| deletion_error(name, &known).map(|failure| failure.to_string());
        assert_eq!(why("empty"), None);
        assert_eq!(
            why("busy").as_deref(),
            Some("org.apache.kafka.common.errors.GroupNotEmptyException: Streams group 'busy' is not EMPTY.")
        );
        assert_eq!(
            why("dead").as_deref(),
            Some("java.lang.IllegalStateException: Streams group 'dead' group state is DEAD.")
        );
        assert_eq!(
            why("none").as_deref(),
            Some("java.lang.IllegalArgumentException: Group 'none' does not exist or is not a streams group.")
        );
    }
}
