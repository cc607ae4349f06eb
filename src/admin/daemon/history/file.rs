//! The history file.
//!
//! It starts with the line `logbus-admin-history 1`, followed by a zstd frame with a checksum. The frame holds one line
//! of JSON ([`Header`]), and then the values of each series in the header's order, fine before coarse, as little-endian
//! 32-bit floats.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::series::{Series, Track};
use super::{History, MAX_SERIES, Measure, Subject};
use logbus_lag::SavedGroup;
use logbus_log::files::{FileClass, replace_file};
use logbus_model::CollectRows as _;
use logbus_watch::events::Incident;

const MAGIC: &str = "logbus-admin-history ";
const VERSION: &str = "1";
/// Maximum size of the header, far above that of a full history.
const MAX_HEADER_BYTES: u64 = 64 << 20;
/// Maximum number of values in a track. [`Track::restore`] checks the exact limit.
const MAX_TRACK_LEN: usize = 1_000;

/// The content of a history file.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Saved {
    /// The cluster that the history belongs to.
    pub(crate) cluster_id: Option<String>,
    pub(crate) groups: BTreeMap<String, SavedGroup>,
    pub(crate) history: History,
}

#[derive(Serialize, Deserialize)]
struct Header {
    cluster_id: Option<String>,
    commit_waits_ms: BTreeMap<String, Vec<i64>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    service_topics: BTreeMap<String, Vec<String>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    abandoned_topics: BTreeMap<String, Vec<String>>,
    events: VecDeque<Incident>,
    series: Vec<SeriesHeader>,
}

#[derive(Serialize, Deserialize)]
struct SeriesHeader {
    subject: Subject,
    measure: Measure,
    /// The last step and the number of values of the fine track.
    fine: (i64, usize),
    coarse: (i64, usize),
    samples: u8,
}

/// Encodes a history as the content of its file.
pub(crate) fn encode(
    history: &History,
    cluster_id: Option<String>,
    groups: &BTreeMap<String, SavedGroup>,
) -> io::Result<Vec<u8>> {
    let describe = |((subject, measure), series): (&(Subject, Measure), &Series)| SeriesHeader {
        subject: subject.clone(),
        measure: *measure,
        fine: (series.fine.last_step, series.fine.values.len()),
        coarse: (series.coarse.last_step, series.coarse.values.len()),
        samples: series.samples,
    };
    let series = history.series.iter().map(describe).collect();
    let by_group = |topics: fn(&SavedGroup) -> &Vec<String>| {
        let all = groups.iter().map(|(id, saved)| (id.clone(), topics(saved).clone()));
        all.filter(|(_, topics)| !topics.is_empty()).to_map()
    };
    let mut out = zstd::Encoder::new(format!("{MAGIC}{VERSION}\n").into_bytes(), 1)?;
    out.include_checksum(true)?;
    out.write_all(&serde_json::to_vec(&Header {
        cluster_id,
        commit_waits_ms: groups.iter().map(|(id, saved)| (id.clone(), saved.waits_ms.clone())).to_map(),
        service_topics: by_group(|saved| &saved.service_topics),
        abandoned_topics: by_group(|saved| &saved.abandoned_topics),
        events: history.events.clone(),
        series,
    })?)?;
    out.write_all(b"\n")?;
    for series in history.series.values() {
        let values = series.fine.values.iter().chain(&series.coarse.values);
        out.write_all(&values.flat_map(|value| value.to_le_bytes()).collect::<Vec<u8>>())?;
    }
    out.finish()
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}

fn decode(file: impl Read) -> io::Result<Saved> {
    let mut file = BufReader::new(file);
    let mut line = Vec::new();
    file.by_ref().take(100).read_until(b'\n', &mut line)?;
    match String::from_utf8_lossy(&line).trim_end().strip_prefix(MAGIC) {
        Some(VERSION) => {}
        Some(other) => return Err(invalid(format!("it has version {other}, and this logbus reads version {VERSION}"))),
        None => return Err(invalid("it is not a history file")),
    }
    let mut content = BufReader::new(zstd::Decoder::with_buffer(file)?);
    line.clear();
    content.by_ref().take(MAX_HEADER_BYTES).read_until(b'\n', &mut line)?;
    let header: Header = serde_json::from_slice(&line)?;
    if header.series.len() > MAX_SERIES {
        return Err(invalid("it has too many series"));
    }
    let mut history = History::default();
    header.events.iter().for_each(|event| history.add_event(event));
    for SeriesHeader { subject, measure, fine, coarse, samples } in header.series {
        let fine = read_track(&mut content, fine)?;
        let coarse = read_track(&mut content, coarse)?;
        history.series.insert((subject, measure), Series { fine, coarse, samples });
    }
    // The checksum is verified at the end of the frame.
    if content.read(&mut [0])? > 0 {
        return Err(invalid("it has data after the last series"));
    }
    let group = |(id, waits_ms): (String, Vec<i64>)| {
        let service_topics = header.service_topics.get(&id).cloned().unwrap_or_default();
        let abandoned_topics = header.abandoned_topics.get(&id).cloned().unwrap_or_default();
        (id, SavedGroup { waits_ms, service_topics, abandoned_topics })
    };
    Ok(Saved { cluster_id: header.cluster_id, groups: header.commit_waits_ms.into_iter().map(group).to_map(), history })
}

fn read_track<const STEP_MS: i64, const LEN: usize>(
    content: &mut impl Read,
    (last_step, len): (i64, usize),
) -> io::Result<Track<STEP_MS, LEN>> {
    let mut bytes = vec![0; len.min(MAX_TRACK_LEN) * 4];
    content.read_exact(&mut bytes)?;
    let values = bytes.as_chunks().0.iter().map(|value| f32::from_le_bytes(*value)).collect();
    Track::restore(last_step, values).ok_or_else(|| invalid("a series is invalid"))
}

/// Reads a history file. A missing file is an empty history.
pub(crate) fn read(path: &Path) -> io::Result<Saved> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Saved::default()),
        file => decode(file?),
    }
}

/// Replaces a history file atomically. Only its owner may read it, because it names every topic and group.
pub(crate) fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_file(path, content, FileClass::Private)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 1_790_000_000_000;

    fn example() -> Saved {
        let mut history = History::default();
        for step in [0, 1, 2, 40] {
            let sample = [(Subject::Cluster, Measure::RecordsIn), (Subject::Group("billing".into()), Measure::Lag)];
            history.record(
                &sample.map(|(subject, measure)| (subject, measure, step as f64)).into(),
                START + step * 15_000,
            );
        }
        history.add_event(&Incident { at: START, text: "broker 3 is fenced".into(), bad: true });
        let groups = [("billing".to_owned(), SavedGroup { waits_ms: vec![60_000; 3], ..SavedGroup::default() })].into();
        Saved { cluster_id: Some("MkU3OEVBNTcwNTJENDM2Qg".into()), groups, history }
    }

    fn encoded(saved: &Saved) -> Vec<u8> {
        encode(&saved.history, saved.cluster_id.clone(), &saved.groups).unwrap()
    }

    #[test]
    fn a_history_survives_its_file() {
        assert_eq!(decode(&encoded(&example())[..]).unwrap(), example());
    }

    #[test]
    fn a_stored_file_of_version_1_opens() {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/admin-history/version-1.history");
        assert_eq!(read(&path).unwrap(), example());
    }

    #[test]
    fn a_stored_file_with_the_period_of_a_job_opens() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/admin-history/job.history");
        let mut saved = example();
        let nightly = SavedGroup { abandoned_topics: vec!["refunds".into()], ..SavedGroup::default() };
        saved.groups.insert("nightly".into(), nightly);
        assert_eq!(read(&path).unwrap(), saved);
    }

    #[test]
    fn a_stored_file_with_a_service_opens() {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/admin-history/service.history");
        let mut saved = example();
        let service_topics = vec!["orders".into(), "refunds".into()];
        let abandoned_topics = vec!["refunds".into()];
        saved.groups.insert("shop".into(), SavedGroup { waits_ms: Vec::new(), service_topics, abandoned_topics });
        assert_eq!(read(&path).unwrap(), saved);
        assert_eq!(decode(&encoded(&saved)[..]).unwrap(), saved);
    }

    #[test]
    fn a_damaged_file_is_an_error_and_never_wrong_data() {
        let whole = encoded(&example());
        for at in 0..whole.len() {
            assert!(decode(&whole[..at]).is_err(), "truncated at {at}");
            let mut flipped = whole.clone();
            flipped[at] ^= 0x10;
            assert!(decode(&flipped[..]).map_or(true, |saved| saved == example()), "flipped at {at}");
        }
        let newer = decode(&b"logbus-admin-history 2\n"[..]).unwrap_err();
        assert_eq!(newer.to_string(), "it has version 2, and this logbus reads version 1");
    }
}
