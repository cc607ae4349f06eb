//! Identifies a record by its content.

use sha2::{Digest, Sha256};

use logbus_wire::batch::Record;

/// A hash of a record's content.
pub type Fingerprint = [u8; 16];

/// Returns the fingerprint of a record. The timestamp is optional, because the destination may overwrite it.
pub fn fingerprint(record: &Record<'_>, with_time: bool) -> Fingerprint {
    let mut hash = Sha256::new();
    let mut part = |bytes: Option<&[u8]>| {
        hash.update(bytes.map_or(-1, |b| b.len() as i64).to_be_bytes());
        hash.update(bytes.unwrap_or_default());
    };
    if with_time {
        part(Some(&record.timestamp.0.to_be_bytes()));
    }
    part(record.key);
    part(record.value);
    for header in record.headers {
        part(Some(header.key));
        part(header.value);
    }
    let hash: [u8; 32] = hash.finalize().into();
    std::array::from_fn(|index| hash[index])
}
