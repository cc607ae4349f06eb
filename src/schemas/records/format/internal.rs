//! The records of Kafka's internal topics, as the JSON that Kafka's message formatters print.

use logbus_offline::dump::{CoordinatorRecord, CoordinatorTopic, GROUP_METADATA, Unreadable};
use serde_json::{Value, json};

/// The record type of a committed offset.
const OFFSET_COMMIT: i16 = 1;
/// A bound on the record types of all coordinators.
const MAX_TYPE: i16 = 64;

pub(crate) fn key(topic: CoordinatorTopic, data: &[u8]) -> Result<Value, String> {
    let record = CoordinatorRecord::read(topic, data, None, true).map_err(reason)?;
    Ok(json!({"type": record.ty, "data": record.key}))
}

/// Decodes a value. Its type is in the key; without one, the value must fit a single type.
pub(crate) fn value(topic: CoordinatorTopic, key: Option<&[u8]>, data: &[u8]) -> Result<Value, String> {
    let read = |ty| CoordinatorRecord::read_value(topic, ty, data, true);
    let (version, fields, _) = match key {
        Some(key) => {
            CoordinatorRecord::read(topic, key, None, true).and_then(|record| read(record.ty)).map_err(reason)?
        }
        None => {
            let fit = |ty| read(ty).ok().filter(|(_, _, rest)| *rest == 0);
            let only_fit = || {
                let mut fits = (0..MAX_TYPE).filter_map(fit);
                fits.next().filter(|first| fits.all(|other| other == *first))
            };
            // Nearly all records have one of these types, whose layouts are unlike the others.
            let common = [OFFSET_COMMIT, GROUP_METADATA].into_iter().filter(|_| topic == CoordinatorTopic::Offsets);
            common.into_iter().find_map(fit).or_else(only_fit).ok_or("its record type is unknown without its key")?
        }
    };
    Ok(json!({"version": version, "data": fields}))
}

fn reason(error: Unreadable) -> String {
    match error {
        Unreadable::UnknownType(ty) => format!("the record type {ty} is unknown"),
        Unreadable::Broken(reason) => reason,
    }
}
