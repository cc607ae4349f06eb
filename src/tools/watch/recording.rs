//! The recording format of `top`.
//!
//! A recording consists of JSON lines, grouped in chapters. Each chapter is a separate zstd frame, so `zstdcat FILE`
//! prints the lines and reading can start at any chapter. The first line of a chapter is its header:
//!
//! `{"recording":"logbus top","version":2,"at":1763777347000,"interval_ms":1000}`
//!
//! Each further line is one poll. `at` is the time of the response in milliseconds since the epoch, `events` lists the
//! events, and `change` is a JSON merge patch (RFC 7396) to the document of the previous line. A chapter starts from an
//! empty document, so its second line holds the full state. The document has the fields of
//! [`Snapshot`](super::samples::Snapshot), plus `seen`, the poll status of each part, `forecasts`, `survey`,
//! `group_details`, and
//! `connect`, the [`ConnectState`](super::connect::ConnectState). `parts` lists the parts that the line updates, and
//! `lost` names a part whose poll failed. Rates are computed from these two.
//!
//! Recordings must stay readable forever. New fields have a default, and [`VERSION`] increases only if older lines need a
//! migration, or an older reader would misread the new ones.

pub(super) mod keyed;
mod patch;
mod play;
mod read;
pub(super) mod shortfalls;
#[cfg(test)]
mod tests;
mod version_1;
mod write;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::events::Incident;
use super::parts::Part;

pub use play::Player;
pub use read::{Recording, RecordingError};
pub use write::Recorder;

/// The version of the format.
const VERSION: u32 = 2;
/// The format name in each chapter header.
const NAME: &str = "logbus top";

/// The first line of a chapter.
#[derive(Debug, Serialize, Deserialize)]
struct ChapterHeader {
    recording: String,
    version: u32,
    at: i64,
    interval_ms: u64,
}

/// The line for one poll.
#[derive(Debug, Serialize, Deserialize)]
struct Line {
    at: i64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    parts: Vec<Part>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost: Option<Part>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    events: Vec<Incident>,
    #[serde(default)]
    change: Map<String, Value>,
}
