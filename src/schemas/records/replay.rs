//! What a JSON line carries beside a decoded key or value, so that a replay is exact or reports that it is not.

use logbus_schema::Fidelity;
use serde::{Deserialize, Serialize};

use crate::format::scalar::{parse_hex, write_hex};
use crate::{Format, SchemaInfo};

/// Returns the CRC-32C of a key, a value or its JSON.
pub fn checksum(bytes: &[u8]) -> u32 {
    logbus_wire::batch::crc32c(bytes)
}

/// The bytes of a key or value whose JSON does not determine them.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Original {
    hex: String,
    /// The checksum of the JSON, which shows whether it was edited.
    json_crc: u32,
}

impl Original {
    /// Keeps the bytes if encoding the JSON is known not to restore them. Encoding with a schema is too slow to try for
    /// every record, so a replay detects its other differences, such as the order of fields, by a checksum.
    pub fn if_needed(data: &[u8], json: &[u8], info: &SchemaInfo, fidelity: Fidelity) -> Option<Original> {
        let differs = |format: Format| !format.allows_schema() && format.encode(json, None).as_deref() != Ok(data);
        (fidelity == Fidelity::Lossy || info.format.is_some_and(differs)).then(|| {
            let mut hex = Vec::new();
            write_hex(data, &mut hex);
            Original { hex: String::from_utf8(hex).unwrap_or_default(), json_crc: checksum(json) }
        })
    }

    /// Returns the bytes, or `None` if they are not hexadecimal.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        parse_hex(&self.hex)
    }

    /// Returns whether this is the JSON that the bytes were decoded to.
    pub fn is_source_of(&self, json: &str) -> bool {
        checksum(json.as_bytes()) == self.json_crc
    }
}
