//! What `top` saw, kept in a file, and shown again.
//!
//! A recording is JSON lines in chapters, each a zstd frame of its own, so that `zstdcat FILE` prints them and reading can
//! begin at any chapter. The first line of a chapter is its head:
//!
//! `{"recording":"logbus top","version":1,"at":1763777347000,"interval_ms":1000}`
//!
//! Every other line is a look: `at` says when it was answered, in milliseconds since the epoch, `events` what happened, and
//! `change` is a JSON merge patch (RFC 7396) to the document of the line before. A chapter begins with an empty document, so
//! that its second line has all there is. The fields of the document are those of [`Snapshot`](super::samples::Snapshot), and
//! `seen`, which says when each part was answered. `parts` are those that the document tells anew, and `lost` is one that was
//! asked for in vain: rates are counted from them.
//!
//! What is written today is read for good: fields are added with a default, and only what an older version would
//! misunderstand raises [`VERSION`].

pub(super) mod keyed;
mod patch;
mod play;
mod read;
#[cfg(test)]
mod tests;
mod write;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::events::Incident;
use super::parts::Part;

pub use play::Player;
pub use read::{Recording, RecordingError};
pub use write::Recorder;

/// The version of the format.
pub const VERSION: u32 = 1;
/// What heads say that this is.
const NAME: &str = "logbus top";

/// The first line of a chapter.
#[derive(Debug, Serialize, Deserialize)]
struct Head {
    recording: String,
    version: u32,
    at: i64,
    interval_ms: u64,
}

/// A look.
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
