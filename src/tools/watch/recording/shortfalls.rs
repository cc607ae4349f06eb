//! The form in which a recording stores what a poll lacks.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use logbus_client::shortfall::{Part, Shortfall};

#[derive(Serialize, Deserialize)]
struct Stored {
    broker: Option<i32>,
    text: String,
}

pub(crate) fn serialize<S: Serializer>(shortfalls: &[Shortfall], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(shortfalls.iter().map(|lack| Stored { broker: lack.broker, text: lack.fact.clone() }))
}

/// A replay needs neither the part nor a hint, because the shortfalls are stored under the part that was polled.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Shortfall>, D::Error> {
    let restore = |Stored { broker, text }| Shortfall { broker, ..Shortfall::new(Part::Nodes, text, "") };
    Ok(Vec::deserialize(deserializer)?.into_iter().map(restore).collect())
}
