//! Notices records that need schemas, in a run that has no Schema Registry to save them from. No I/O.

use std::collections::BTreeMap;

use crate::fetch::Chunk;
use crate::transfer::FramingSample;
use logbus_client::shortfall::{Part, Shortfall};

/// The topics in which no schema ID has been found.
#[derive(Debug, Default)]
pub(super) struct MissingSchemas(BTreeMap<String, FramingSample>);

impl MissingSchemas {
    /// Starts to check a topic. Returns its shortfall instead if it is among the `earlier` ones, because a run does not
    /// read those records again.
    pub(super) fn watch(&mut self, topic: &str, earlier: &[Shortfall]) -> Option<Shortfall> {
        let shortfall = shortfall(topic);
        if earlier.iter().any(|each| each.fact == shortfall.fact) {
            return Some(shortfall);
        }
        self.0.insert(topic.to_owned(), FramingSample::default());
        None
    }

    /// Returns a shortfall for the first chunk of a topic that seems to have a schema ID.
    pub(super) fn check(&mut self, chunk: &Chunk) -> Option<Shortfall> {
        let topic = &chunk.at.0;
        let sample = self.0.get_mut(topic)?;
        // A backup stores batches as they are, so one that cannot be decoded does not stop it.
        if !chunk.batches.iter().any(|batch| sample.finds_schema_id(batch).unwrap_or(false)) {
            return None;
        }
        self.0.remove(topic);
        Some(shortfall(topic))
    }
}

/// Manifests store the fact, and later runs recognize it by its text.
fn shortfall(topic: &str) -> Shortfall {
    let fact = format!("the records of {topic} have schema IDs, but no Schema Registry is configured");
    Shortfall::new(Part::Schemas, fact, "pass --schema-registry URL, or --no-schemas").in_topic(topic)
}
