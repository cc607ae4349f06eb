//! Offset resets for all group tools (`GroupOffsetsResetter`): targets, warnings and CSV export.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::action_error::{ActionError, RUNTIME, usage_error};
use logbus_client::{At, Cluster};
use logbus_kafka_common::cluster::{Failure, unreadable_file_message};
use logbus_kafka_common::grammar::jopt::{OptionError, Options};
use logbus_kafka_common::grammar::usage::{Stop, Streams, forbid, log4j};
use logbus_kafka_common::java::datetime::parse_datetime;
use logbus_kafka_common::java::{parse_duration, partition_map_order};
use logbus_kafka_common::report;
use logbus_model::{TimestampMs, Warning};
use logbus_ops::groups::reset::{self, ClampReason, OffsetReset, ResetPlan, ResetTo, Scope};
use logbus_ops::groups::{OffsetRows, offsets_file};
use logbus_ops::{OpsError, csv};

/// Maximum number of characters of a field that Jackson quotes.
const MAX_QUOTED_CHARS: usize = 500;

/// The reset target options, in the order in which conflicts are checked.
pub(crate) const TARGETS: [&str; 8] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"];

/// Fails if more than one of `choice` is present.
pub(crate) fn at_most_one(options: &Options, choice: &[&'static str]) -> Result<(), Stop> {
    choice.iter().try_for_each(|one| {
        let others: Vec<&str> = choice.iter().copied().filter(|other| other != one).collect();
        forbid(options, one, &others)
    })
}

/// Returns the usage error for a missing reset target.
pub(crate) fn missing_target_error() -> ActionError {
    let all: Vec<String> = TARGETS.iter().map(|target| format!("[{target}]")).collect();
    usage_error(format!("Option '[reset-offsets]' requires one of the following scenarios: [{}]", all.join(", ")))
}

/// The reason why a reset target is invalid.
pub(crate) enum TargetError {
    Option(OptionError),
    Failed(Failure),
    /// A malformed offsets file, with Jackson's message and our own error.
    Unreadable(String, OpsError),
}

impl From<OptionError> for TargetError {
    fn from(error: OptionError) -> TargetError {
        TargetError::Option(error)
    }
}

/// Returns the reset target that the options select, if any.
pub(crate) fn target(options: &Options, group: &str) -> Result<Option<ResetTo>, TargetError> {
    let failed = |class: &str, message: String| TargetError::Failed(Failure::new(class, message));
    if let Some(offset) = options.number("to-offset")? {
        return Ok(Some(ResetTo::Offset(offset)));
    }
    if let Some(by) = options.number("shift-by")? {
        return Ok(Some(ResetTo::ShiftBy(by)));
    }
    if let Some(text) = options.value("to-datetime")? {
        let at = parse_datetime(text).map_err(|message| failed(RUNTIME, message))?;
        return Ok(Some(ResetTo::Time(TimestampMs(at))));
    }
    if let Some(text) = options.value("by-duration")? {
        let duration_ms = parse_duration(text).ok_or_else(|| {
            failed("java.time.format.DateTimeParseException", "Text cannot be parsed to a Duration".to_owned())
        })?;
        return Ok(Some(ResetTo::Time(TimestampMs(TimestampMs::now().0 - duration_ms))));
    }
    if let Some(file) = options.value("from-file")? {
        let text = offsets_file::read(file).map_err(|error| {
            failed(RUNTIME, format!("java.io.IOException: {}", unreadable_file_message(file, &error)))
        })?;
        let rows = offsets_file::parse_with_conflicts(&text, group);
        let rows = rows.map_err(|error| TargetError::Unreadable(jackson_error(&text, &error), error))?;
        return Ok(Some(ResetTo::Each(last_offsets(file, rows))));
    }
    Ok(match () {
        () if options.has("to-earliest") => Some(ResetTo::Earliest),
        () if options.has("to-latest") => Some(ResetTo::Latest),
        () if options.has("to-current") => Some(ResetTo::Current),
        () => None,
    })
}

/// Takes each partition's last row, as Kafka's tools do, but warns where that overrides another offset.
pub(crate) fn last_offsets(file: &str, rows: OffsetRows) -> BTreeMap<At, i64> {
    for conflict in &rows.conflicts {
        note!("{}", Warning::observation(format!("{file}: {conflict}; using the last one")).line());
    }
    rows.offsets
}

/// Returns Jackson's error message for the first field that is not a number.
fn jackson_error(text: &str, error: &OpsError) -> String {
    for row in csv::read(text).unwrap_or_default() {
        let [.., partition, offset] = row.fields.as_slice() else { continue };
        let (ty, field) = match (partition.trim().parse::<i32>(), offset.trim().parse::<i64>()) {
            (Err(_), _) => ("int", partition),
            (_, Err(_)) => ("long", offset),
            _ => continue,
        };
        let field: String = field.chars().take(MAX_QUOTED_CHARS).collect();
        return format!(
            "com.fasterxml.jackson.databind.exc.InvalidFormatException: Cannot deserialize value of type `{ty}` from String \"{field}\": not a valid `{ty}` value"
        );
    }
    error.to_string()
}

/// Warns about offsets that were adjusted to the available range.
pub(crate) fn warn_adjusted_offsets(moves: &[OffsetReset], to: &ResetTo, streams: &mut Streams<'_>) -> io::Result<()> {
    moves.iter().try_for_each(|moved| warn_adjusted_offset(moved, to, streams))
}

fn warn_adjusted_offset(moved: &OffsetReset, to: &ResetTo, streams: &mut Streams<'_>) -> io::Result<()> {
    let (how, end) = match moved.note {
        None => return Ok(()),
        Some(ClampReason::NothingThatLate) => {
            return writeln!(
                streams.out,
                "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.",
                moved.partition, moved.topic
            );
        }
        Some(ClampReason::PastEnd) => ("higher", "latest"),
        Some(ClampReason::BeforeStart) => ("lower", "earliest"),
    };
    let text = format!(
        "New offset ({}) is {how} than {end} offset for topic partition {}-{}. Value will be set to {}. (org.apache.kafka.tools.GroupOffsetsResetter)",
        requested_offset(to, moved),
        moved.topic,
        moved.partition,
        moved.new
    );
    log4j("WARN", text, streams.err)
}

/// Returns the requested offset, before it was clamped to the log start or end offset.
fn requested_offset(to: &ResetTo, moved: &OffsetReset) -> i64 {
    match to {
        ResetTo::Offset(offset) => *offset,
        ResetTo::ShiftBy(by) => moved.committed.unwrap_or_default().saturating_add(*by),
        ResetTo::Each(offsets) => offsets.get(&(moved.topic.clone(), moved.partition)).copied().unwrap_or(moved.new),
        _ => moved.committed.unwrap_or(moved.new),
    }
}

/// The new offsets of each group.
pub(crate) type NewOffsets = Vec<(String, Vec<(At, i64)>)>;

/// Returns the new offsets of a plan, in the order of Java's partition map.
pub(crate) fn ordered_offsets(moves: Vec<OffsetReset>) -> Vec<(At, i64)> {
    let mut rows: Vec<(At, i64)> = moves.into_iter().map(|moved| ((moved.topic, moved.partition), moved.new)).collect();
    partition_map_order(&mut rows, |(at, _)| at);
    rows
}

/// Prints the output of `--export`, in the format that `--from-file` reads.
pub(crate) fn export(options: &Options, moved: &NewOffsets, out: &mut dyn Write) -> io::Result<()> {
    let with_group = options.values("group").len() != 1;
    for (group, offsets) in moved {
        let lines = reset::to_kafka_csv(with_group.then_some(group.as_str()), offsets);
        out.write_all(lines.as_bytes())?;
    }
    writeln!(out)
}

/// Reports that the offsets of an active group cannot be reset.
pub(crate) fn report_active_group(group: &str, state: &str, out: &mut dyn Write) -> io::Result<()> {
    report::missing(format!(
        "cannot reset the offsets of group {group}: it must be inactive, but its state is {state}"
    ));
    writeln!(
        out,
        "\nError: Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
    )
}

/// Plans a reset and warns about clamped offsets. With `--execute`, also applies it. `call` is Java's name for that
/// request.
pub(crate) async fn run_reset(
    cluster: &Cluster,
    options: &Options,
    group: &str,
    (scope, to): (&Scope, &ResetTo),
    call: &str,
    streams: &mut Streams<'_>,
) -> Result<ResetPlan, ActionError> {
    let plan = reset::plan(cluster, group, scope, to).await.map_err(|error| match error {
        OpsError::Invalid(message) => usage_error(message),
        other => ActionError::from(Failure::from_ops_error(&other, "describeTopics")),
    })?;
    warn_adjusted_offsets(&plan.moves, to, streams)?;
    if options.has("execute") {
        reset::execute(cluster, &plan).await.map_err(|error| Failure::from_ops_error(&error, call))?;
    }
    Ok(plan)
}
