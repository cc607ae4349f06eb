//! The table of a directory's segments, from their manifests.

use std::io::Write;

use serde::Serialize;

use super::ShowError;
use super::find::Segment;
use crate::commands::dump_log::segments::signed;
use crate::display::or_empty;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_segment_objects::{ObjectError, ObjectKind, SegmentObjects};

#[derive(Serialize)]
struct Row {
    partition: String,
    topic_id: String,
    segment_id: String,
    url: String,
    base_offset: i64,
    last_offset: Option<i64>,
    /// The size of the original `.log` file.
    bytes: Option<u64>,
    last_timestamp_ms: Option<i64>,
    leader_epochs: Vec<i32>,
    broker: Option<i32>,
    compressed: Option<bool>,
    /// `complete`, `no_manifest`, `damaged`, `unsupported` or `unreadable`.
    state: &'static str,
    overlaps: bool,
    error: Option<String>,
}

impl Row {
    fn of(segment: &Segment) -> Row {
        let objects = segment.objects();
        let description = segment.description();
        let error = segment.objects.as_ref().and_then(|objects| objects.as_ref().err());
        Row {
            partition: segment.name.partition.to_string(),
            topic_id: segment.name.partition.topic_id.to_string(),
            segment_id: segment.name.id.to_string(),
            url: ObjectKind::Log.key(&segment.stem_url),
            base_offset: segment.name.start.0,
            last_offset: description.map(|description| description.end.0 - 1),
            bytes: objects.map(SegmentObjects::size),
            last_timestamp_ms: description.map(|description| description.max_timestamp.0).filter(|&at| at >= 0),
            leader_epochs: description.iter().flat_map(|found| &found.epochs).map(|(epoch, _)| epoch.0).collect(),
            broker: description.map(|description| description.broker.0),
            compressed: objects.map(|objects| objects.compressed_chunk_size().is_some()),
            state: match error {
                None if objects.is_some() => "complete",
                None => "no_manifest",
                Some(ObjectError::Damaged { .. }) => "damaged",
                Some(ObjectError::Unsupported { .. }) => "unsupported",
                Some(ObjectError::Bucket(_)) => "unreadable",
            },
            overlaps: segment.overlaps,
            error: error.map(ToString::to_string),
        }
    }
}

/// Prints one row for each segment.
pub(super) fn write(segments: &[&Segment], output: &Output, out: &mut dyn Write) -> Result<(), ShowError> {
    let rows: Vec<Row> = segments.iter().map(|segment| Row::of(segment)).collect();
    let names = || rows.iter().map(|row| row.url.clone()).collect();
    let text = output.render("remote-segments", &rows, names, |wide, style| table(&rows, wide, style))?;
    Ok(out.write_all(text.as_bytes())?)
}

fn table(rows: &[Row], wide: bool, style: Style) -> Table {
    let mut columns =
        vec!["PARTITION", ">FIRST OFFSET", ">LAST OFFSET", ">SIZE", "LAST", "EPOCHS", "SEGMENT ID", "STATE"];
    columns.extend(wide.then_some([">BROKER", "COMPRESSED", "URL"]).into_iter().flatten());
    let mut table = Table::new(&columns);
    for row in rows {
        let mut cells = vec![
            row.partition.clone(),
            style.grouped(row.base_offset),
            or_empty(row.last_offset, |offset| style.grouped(offset)),
            or_empty(row.bytes, |bytes| style.size(signed(bytes))),
            or_empty(row.last_timestamp_ms, |at| style.time(at)),
            row.leader_epochs.iter().map(i32::to_string).collect::<Vec<_>>().join(","),
            row.segment_id.clone(),
            row.state.replace('_', " ") + if row.overlaps { ", overlaps" } else { "" },
        ];
        if wide {
            let compressed = or_empty(row.compressed, |is| if is { "yes" } else { "no" }.to_owned());
            cells.extend([or_empty(row.broker, |id| id.to_string()), compressed, row.url.clone()]);
        }
        table.row(cells);
    }
    table
}
