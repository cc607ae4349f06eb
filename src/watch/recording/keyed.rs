//! Lists that stand in JSON as objects, each thing under its name: a merge patch then names what changed alone.
//!
//! It and `samples` name each other: those are written this way, and what names each of them stands here.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::samples::{BrokerSample, GroupOffset, GroupSample, PartitionSample, TopicSample};
use logbus_model::SortRows as _;

/// Something that has one place in its list.
pub trait Keyed {
    /// Where it stands among the others.
    fn place(&self) -> (&str, i32);

    /// Its name in JSON.
    fn key(&self) -> String {
        match self.place() {
            ("", number) => number.to_string(),
            (name, _) => name.to_owned(),
        }
    }
}

impl Keyed for BrokerSample {
    fn place(&self) -> (&str, i32) {
        ("", self.id)
    }
}

impl Keyed for TopicSample {
    fn place(&self) -> (&str, i32) {
        (&self.name, 0)
    }
}

impl Keyed for PartitionSample {
    fn place(&self) -> (&str, i32) {
        ("", self.index)
    }
}

impl Keyed for GroupSample {
    fn place(&self) -> (&str, i32) {
        (&self.id, 0)
    }
    // A group may have the empty name.
    fn key(&self) -> String {
        self.id.clone()
    }
}

impl Keyed for GroupOffset {
    fn place(&self) -> (&str, i32) {
        (&self.topic, self.partition)
    }
    fn key(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
}

/// Writes a list as an object.
pub fn serialize<T: Keyed + Serialize, S: Serializer>(list: &[T], out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(list.iter().map(|item| (item.key(), item)))
}

/// Reads it back, in order.
pub fn deserialize<'de, T: Keyed + Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    let mut list: Vec<T> = BTreeMap::<String, T>::deserialize(from)?.into_values().collect();
    sort(&mut list);
    Ok(list)
}

/// Puts a list in order.
pub(super) fn sort<T: Keyed>(list: &mut [T]) {
    list.sort_rows_by(|a, b| a.place().cmp(&b.place()));
}
