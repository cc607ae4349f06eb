//! Serializes lists as JSON objects keyed by name, so that a merge patch contains only the items that changed.
//!
//! This module and `samples` depend on each other: the samples are serialized this way, and their keys are defined
//! here.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::samples::{BrokerSample, GroupOffset, GroupSample, PartitionSample, TopicSample};
use logbus_model::SortRows as _;

/// A list item with a unique key.
pub trait Keyed {
    /// Returns the sort key.
    fn place(&self) -> (&str, i32);

    /// Returns the key used in JSON.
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
    // A group ID may be empty.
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

/// Reads an object back into a sorted list.
pub fn deserialize<'de, T: Keyed + Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    let mut list: Vec<T> = BTreeMap::<String, T>::deserialize(from)?.into_values().collect();
    sort(&mut list);
    Ok(list)
}

/// Sorts a list by key.
pub(super) fn sort<T: Keyed>(list: &mut [T]) {
    list.sort_rows_by(|a, b| a.place().cmp(&b.place()));
}
