//! Translates the metadata of a committed offset. That of a copy, a redrive or a named query has a topic ID, leader
//! epochs and further offsets, which all mean something else in a copy of the topic. Other metadata stays as it is.

use serde_json::Value;

use super::progress::CompletedOffsets;
use super::state::OffsetMetadata;
use crate::transfer::Position;

/// The length of a topic ID as text.
const ID_LEN: usize = 22;

enum Progress {
    Copy(Box<OffsetMetadata>),
    /// The JSON, and the offset up to which the query has read.
    Query(Value, i64),
}

fn parse(metadata: &str) -> Option<Progress> {
    let json: Value = serde_json::from_str(metadata).ok()?;
    if let (Some(read_to), true) = (json["read_to"].as_i64(), json["query"]["topic_id"].is_string()) {
        return Some(Progress::Query(json, read_to));
    }
    let note: OffsetMetadata = serde_json::from_str(metadata).ok()?;
    let is_ours = note.id.len() == ID_LEN || note.read.is_some() || note.translated;
    (is_ours && serde_json::to_value(&note).ok()? == json).then(|| Progress::Copy(Box::new(note)))
}

/// Returns the further offsets that [`translate`] looks up.
pub(crate) fn offsets(offset: i64, metadata: &str) -> Vec<i64> {
    match parse(metadata) {
        Some(Progress::Copy(note)) => CompletedOffsets::from_run_lengths(offset, &note.beyond)
            .ranges
            .into_iter()
            .flat_map(<[i64; 2]>::from)
            .collect(),
        Some(Progress::Query(_, read_to)) => vec![read_to],
        None => Vec::new(),
    }
}

/// Returns the metadata for the offset `new`. Where `look_up` has no new offset, records are repeated and not skipped.
pub(crate) fn translate(offset: i64, metadata: &str, new: i64, look_up: &dyn Fn(i64) -> Option<i64>) -> String {
    match parse(metadata) {
        Some(Progress::Copy(note)) => {
            let ranges = CompletedOffsets::from_run_lengths(offset, &note.beyond).ranges.into_iter();
            let ranges = ranges.filter_map(|(from, to)| Some((look_up(from)?.max(new), look_up(to)?)));
            let beyond =
                CompletedOffsets { next: new, ranges: ranges.filter(|(from, to)| from < to).collect() }.run_lengths();
            let (id, under_way, ends, read) = Default::default();
            OffsetMetadata { id, under_way, ends, read, beyond, translated: true, ..*note }.to_json()
        }
        Some(Progress::Query(mut json, read_to)) => {
            json["query"]["topic_id"] = "".into();
            json["read_to"] = look_up(read_to).map_or(new, |read_to| read_to.max(new)).into();
            json.to_string()
        }
        None => metadata.to_owned(),
    }
}

/// Returns whether the metadata is a result of [`translate`], which no run in its cluster has replaced since.
pub(crate) fn is_translated(metadata: &str) -> bool {
    parse(metadata).is_some_and(|progress| match progress {
        Progress::Copy(note) => note.translated,
        Progress::Query(json, _) => json["query"]["topic_id"] == "",
    })
}

/// Returns the position up to which a redrive or a named query has read, if it was saved in this log.
pub(crate) fn read_position(metadata: &str) -> Option<Position> {
    match parse(metadata).filter(|_| !is_translated(metadata))? {
        Progress::Copy(note) => note.read.filter(|_| note.destination.is_none()),
        Progress::Query(json, _) => serde_json::from_value(json["read"].clone()).ok(),
    }
}

/// Returns whether it belongs to a named query that writes to `topic`, or to a redrive, which may write anywhere.
pub(crate) fn may_write_to(metadata: &str, topic: &str) -> bool {
    parse(metadata).is_some_and(|progress| match progress {
        Progress::Copy(note) => note.destination.is_none(),
        Progress::Query(json, _) => json["query"]["target"] == topic,
    })
}

/// Returns whether it belongs to a redrive that has sent more records than its offset says.
pub(super) fn is_unfinished_redrive(metadata: &str) -> bool {
    matches!(parse(metadata), Some(Progress::Copy(note)) if note.under_way.is_some() && note.destination.is_none())
}

/// Returns the same for a copy.
pub(super) fn is_unfinished_copy(metadata: &str) -> bool {
    matches!(parse(metadata), Some(Progress::Copy(note)) if note.under_way.is_some() && note.destination.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_offset_in_our_metadata_is_translated_and_other_metadata_stays() {
        let translated = |metadata: &str| translate(10, metadata, 5, &|offset| (offset < 30).then_some(offset / 2));
        let redrive = r#"{"id":"AAAAAAAAAAAAAAAAAAAAAQ","beyond":[4,6,10,2],"read":{"offset":32,"leader_epoch":3}}"#;
        assert_eq!(offsets(10, redrive), [14, 20, 30, 32]);
        assert_eq!(translated(redrive), r#"{"beyond":[2,3],"translated":true}"#);
        let query = translated(r#"{"query":{"topic_id":"a"},"read_to":16}"#);
        assert!(query.contains(r#""read_to":8"#) && is_translated(&query) && !is_translated(redrive));
        for other in ["", "host-7", r#"{"id":"7"}"#, r#"{"id":"AAAAAAAAAAAAAAAAAAAAAQ","host":1}"#] {
            assert_eq!(translated(other), other);
        }
    }
}
