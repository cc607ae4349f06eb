//! Offset resets for the application's input and intermediate topics.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, json};

use super::{NULL_OFFSET_MESSAGE, Reset, consumer_error, failed};
use crate::action_error::ActionError;
use crate::groups::resets::last_offsets;
use logbus_client::text_file::{how_to_save, reason};
use logbus_client::{At, read_text};
use logbus_kafka_common::grammar::usage::Streams;
use logbus_kafka_common::java::datetime::parse_datetime;
use logbus_kafka_common::java::{parse_duration, partition_map_order, partition_map_order_sized};
use logbus_kafka_common::report;
use logbus_model::{CollectRows as _, TimestampMs};
use logbus_ops::csv;
use logbus_ops::groups::OffsetRows;
use logbus_ops::groups::streams_reset::{self, Ends};

impl Reset<'_> {
    pub(super) async fn reset_offsets(&self, all: &[String], streams: &mut Streams<'_>) -> Result<bool, ActionError> {
        let input = self.list("input-topics");
        if self.options.has("intermediate-topics") {
            writeln!(
                streams.out,
                "WARN: `--intermediate-topics` is deprecated and will be removed in a future release"
            )?;
        }
        let intermediate = self.list("intermediate-topics");
        if input.is_empty() && intermediate.is_empty() {
            writeln!(streams.out, "No input or intermediate topics specified. Skipping seek.")?;
            return Ok(true);
        }
        if !input.is_empty() {
            writeln!(streams.out, "Reset-offsets for input topics [{}]", input.join(", "))?;
        }
        if !intermediate.is_empty() {
            writeln!(streams.out, "Seek-to-end for intermediate topics [{}]", intermediate.join(", "))?;
        }
        let missing = |topics: &[String]| topics.iter().filter(|topic| !all.contains(topic)).cloned().collect();
        let (no_input, no_intermediate): (Vec<String>, Vec<String>) = (missing(&input), missing(&intermediate));
        for (kind, topics, blank) in [("input", &no_input, " "), ("intermediate", &no_intermediate, "")] {
            if !topics.is_empty() {
                writeln!(streams.out, "Following {kind} topics are not found, skipping them")?;
            }
            for topic in topics {
                report::refused(&self.action("reset"), "topic", topic, format!("the {kind} topic does not exist"));
                writeln!(streams.out, "Topic:{blank}{topic}")?;
            }
        }
        let found = no_input.is_empty() && no_intermediate.is_empty();
        let wanted: BTreeSet<&String> = input.iter().chain(&intermediate).filter(|topic| all.contains(topic)).collect();
        if wanted.is_empty() {
            return Ok(found);
        }
        let (mut from_input, mut to_end): (Vec<At>, Vec<At>) = (Vec::new(), Vec::new());
        for name in wanted {
            let topic = self.cluster.topic(name, true).await.map_err(|e| consumer_error(&e.into()))?;
            let kind = if input.contains(name) { &mut from_input } else { &mut to_end };
            kind.extend(topic.partitions.iter().map(|partition| (name.clone(), partition.index)));
        }
        partition_map_order(&mut from_input, |at| at);
        partition_map_order(&mut to_end, |at| at);
        let mut positions = self.input_positions(&from_input, streams).await?;
        positions.extend(self.end_positions(&to_end, streams).await?);
        if !self.options.has("dry-run") {
            let done = streams_reset::commit(&self.cluster, self.application, &positions).await;
            done.map_err(|error| consumer_error(&error))?;
        }
        for ((topic, partition), offset) in &positions {
            let more = Map::from_iter([("offset".to_owned(), json!(offset))]);
            report::action_done_with(&self.action("reset"), "offset", format!("{topic}-{partition}"), more);
        }
        writeln!(streams.out, "Done.")?;
        Ok(found)
    }

    async fn input_positions(
        &self,
        partitions: &[At],
        streams: &mut Streams<'_>,
    ) -> Result<BTreeMap<At, i64>, ActionError> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        writeln!(
            streams.out,
            "Following input topics offsets will be reset to (for consumer group {})",
            self.application
        )?;
        let positions = match self.targets(partitions, streams).await {
            // Kafka's tool prints this line before the error itself.
            Err(ActionError::Failed(failure))
                if matches!(
                    failure.exception.as_str(),
                    "java.text.ParseException" | "java.nio.file.NoSuchFileException"
                ) =>
            {
                streams.out.flush()?;
                writeln!(streams.err, "ERROR: Resetting offsets failed.")?;
                return Err(ActionError::Failed(failure));
            }
            other => other?,
        };
        for at in partitions {
            let offset = positions.get(at).copied().unwrap_or_default();
            writeln!(streams.out, "Topic: {} Partition: {} Offset: {offset}", at.0, at.1)?;
        }
        Ok(positions)
    }

    /// Returns the target offset of each partition.
    async fn targets(&self, partitions: &[At], streams: &mut Streams<'_>) -> Result<BTreeMap<At, i64>, ActionError> {
        let options = self.options;
        let ends = streams_reset::ends(&self.cluster, partitions).await.map_err(|e| consumer_error(&e))?;
        let all = |to: fn(&(i64, i64)) -> i64| ends.iter().map(|(at, ends)| (at.clone(), to(ends))).to_map();
        if options.has("to-offset") {
            let offset: i64 = options.number("to-offset")?.unwrap_or_default();
            return clamp_offsets(
                partitions.iter().map(|at| (at.clone(), offset)).collect(),
                partitions,
                &ends,
                streams,
            );
        }
        if options.has("to-latest") {
            return Ok(all(|(_, end)| *end));
        }
        if options.has("shift-by") {
            let by: i64 = options.number("shift-by")?.unwrap_or_default();
            let current = streams_reset::positions(&self.cluster, self.application, partitions).await;
            let current = current.map_err(|e| consumer_error(&e))?;
            let mut requested = Vec::new();
            for at in partitions {
                let (start, end) = ends.get(at).copied().unwrap_or_default();
                let position = match (current.get(at).copied().flatten(), self.properties.get("auto.offset.reset")) {
                    (Some(position), _) => position,
                    (None, Some("earliest")) => start,
                    (None, Some("none")) => {
                        let text = format!("Undefined offset with no reset policy for partitions: [{}-{}]", at.0, at.1);
                        return Err(failed("org.apache.kafka.clients.consumer.NoOffsetForPartitionException", text));
                    }
                    (None, _) => end,
                };
                requested.push((at.clone(), position.saturating_add(by)));
            }
            return clamp_offsets(requested, partitions, &ends, streams);
        }
        let time = if let Some(text) = options.value("to-datetime")? {
            let time = parse_datetime(text).map_err(|message| {
                let text = message.strip_prefix("java.text.ParseException: ").unwrap_or(&message);
                failed("java.text.ParseException", text)
            })?;
            Some(time)
        } else if let Some(text) = options.value("by-duration")? {
            let duration_ms = parse_duration(text).ok_or_else(|| {
                failed("java.time.format.DateTimeParseException", "Text cannot be parsed to a Duration")
            })?;
            Some(TimestampMs::now().0 - duration_ms)
        } else {
            None
        };
        if let Some(time) = time {
            let found = streams_reset::at_time(&self.cluster, partitions, TimestampMs(time)).await;
            let found = found.map_err(|e| consumer_error(&e))?;
            let mut positions = BTreeMap::new();
            for at in partitions {
                let offset = match found.get(at).copied().flatten() {
                    Some(offset) => offset,
                    None => {
                        writeln!(
                            streams.out,
                            "Partition {} from topic {} is empty, without a committed record. Falling back to latest known offset.",
                            at.1, at.0
                        )?;
                        ends.get(at).map_or(0, |(_, end)| *end)
                    }
                };
                positions.insert(at.clone(), offset);
            }
            return Ok(positions);
        }
        if let Some(file) = options.value("from-file")? {
            return clamp_offsets(read_reset_plan(file)?, partitions, &ends, streams);
        }
        Ok(all(|(start, _)| *start))
    }

    async fn end_positions(
        &self,
        partitions: &[At],
        streams: &mut Streams<'_>,
    ) -> Result<BTreeMap<At, i64>, ActionError> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        writeln!(
            streams.out,
            "Following intermediate topics offsets will be reset to end (for consumer group {})",
            self.application
        )?;
        for (topic, _) in partitions {
            writeln!(streams.out, "Topic: {topic}")?;
        }
        let ends = streams_reset::ends(&self.cluster, partitions).await.map_err(|e| consumer_error(&e))?;
        Ok(ends.into_iter().map(|(at, (_, end))| (at, end)).to_map())
    }
}

/// Clamps the requested offsets to the range of each log. As in Kafka's tool, an offset equal to the log start offset
/// is reported as lower than it.
fn clamp_offsets(
    mut requested: Vec<(At, i64)>,
    partitions: &[At],
    ends: &Ends,
    streams: &mut Streams<'_>,
) -> Result<BTreeMap<At, i64>, ActionError> {
    let null = || failed("java.lang.NullPointerException", NULL_OFFSET_MESSAGE);
    partition_map_order_sized(&mut requested, |(at, _)| at);
    let mut positions = BTreeMap::new();
    for (at, target) in requested {
        let (start, end) = ends.get(&at).copied().ok_or_else(null)?;
        let (how, which, new) = if target >= end {
            ("higher", "latest", end)
        } else if target <= start {
            ("lower", "earliest", start)
        } else {
            positions.insert(at, target);
            continue;
        };
        writeln!(streams.out, "New offset ({target}) is {how} than {which} offset. Value will be set to {new}")?;
        positions.insert(at, new);
    }
    match partitions.iter().all(|at| positions.contains_key(at)) {
        true => Ok(positions),
        false => Err(null()),
    }
}

/// Parses a file of `topic,partition,offset` lines.
fn read_reset_plan(file: &str) -> Result<Vec<(At, i64)>, ActionError> {
    let text = read_text(file).map_err(|error| match how_to_save(&error) {
        Some(_) => failed("java.io.IOException", format!("{file}: {}", reason(&error))),
        None => failed("java.nio.file.NoSuchFileException", file),
    })?;
    if text.is_empty() {
        return Err(failed("java.text.ParseException", "Error parsing reset plan CSV file. It is empty,"));
    }
    let number = |text: &str| failed("java.lang.NumberFormatException", format!("For input string: \"{text}\""));
    let mut rows = OffsetRows::default();
    let shape = "Reset plan CSV file is not following the format `TOPIC,PARTITION,OFFSET`.";
    for row in csv::read(&text).map_err(|error| failed("java.text.ParseException", error.to_string()))? {
        if logbus_ops::groups::origin::is_origin_row(&row) {
            continue;
        }
        let [topic, partition, offset] = &row.fields[..] else {
            return Err(failed("java.text.ParseException", shape));
        };
        let at = partition.trim().parse().map_err(|_| number(partition))?;
        rows.insert(row.line, (topic.trim().to_owned(), at), offset.trim().parse().map_err(|_| number(offset))?);
    }
    Ok(last_offsets(file, rows).into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clamped(requested: &[(i32, i64)]) -> Result<(Vec<i64>, String), String> {
        let at = |partition| ("t".to_owned(), partition);
        let ends: Ends = [(at(0), (2, 9)), (at(1), (0, 4))].into();
        let mut out = Vec::new();
        let mut err = Vec::new();
        let requested = requested.iter().map(|(partition, offset)| (at(*partition), *offset)).collect();
        let done = clamp_offsets(requested, &[at(0), at(1)], &ends, &mut Streams { out: &mut out, err: &mut err });
        match done {
            Ok(positions) => Ok((positions.into_values().collect(), String::from_utf8(out).unwrap())),
            Err(ActionError::Failed(failure)) => Err(failure.to_string()),
            Err(ActionError::Stop(stop)) => panic!("{stop:?}"),
        }
    }

    #[test]
    fn clamps_offsets_and_prints_warnings() {
        assert_eq!(clamped(&[(0, 5), (1, 3)]).unwrap(), (vec![5, 3], String::new()));
        let (positions, output) = clamped(&[(0, 2), (1, 7)]).unwrap();
        assert_eq!(positions, [2, 4]);
        assert!(output.contains("New offset (2) is lower than earliest offset. Value will be set to 2\n"));
        assert!(output.contains("New offset (7) is higher than latest offset. Value will be set to 4\n"));
        assert!(
            clamped(&[(0, 5)]).unwrap_err().starts_with("java.lang.NullPointerException"),
            "missing offset for a partition"
        );
        assert!(
            clamped(&[(0, 5), (1, 1), (7, 1)]).unwrap_err().starts_with("java.lang.NullPointerException"),
            "unknown partition"
        );
    }

    #[test]
    fn offsets_file_needs_three_columns() {
        use std::io::Write as _;
        let read = |text: &str| {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            read_reset_plan(&file.path().display().to_string()).map_err(|error| match error {
                ActionError::Failed(failure) => failure.to_string(),
                ActionError::Stop(stop) => panic!("{stop:?}"),
            })
        };
        assert_eq!(read("a,0,5\na,1,7\n").unwrap(), [(("a".to_owned(), 0), 5), (("a".to_owned(), 1), 7)]);
        assert!(read("").unwrap_err().contains("It is empty,"));
        assert!(read("a,0\n").unwrap_err().contains("is not following the format"));
        assert_eq!(read("a,x,1").unwrap_err(), "java.lang.NumberFormatException: For input string: \"x\"");
    }
}
