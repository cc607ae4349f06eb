//! Reads a whole file, or all of stdin, as the value of one record.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::error::CliError;

/// The amount by which the input may exceed `max.request.size`, because a schema may encode it in fewer bytes.
const ALLOWANCE_BYTES: u64 = 16 << 20;

/// Returns the unchanged bytes of the input.
pub(super) fn read(source: File, name: &Path, max_request_size: usize) -> Result<Vec<u8>, CliError> {
    let limit = max_request_size as u64 + ALLOWANCE_BYTES;
    let mut value = Vec::new();
    source.take(limit + 1).read_to_end(&mut value).map_err(|error| CliError::file("read", name, &error))?;

    if value.len() as u64 > limit {
        let message = format!("{} is larger than max.request.size={max_request_size}", name.display());
        return Err(CliError::failed(message).with_hint("raise the limit with -X max.request.size=BYTES"));
    }
    Ok(value)
}
