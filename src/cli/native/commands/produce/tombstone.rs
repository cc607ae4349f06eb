//! Chooses the partitions of `--tombstone`. Compaction deletes a key only in the partition of its tombstone.

use super::Args;
use crate::display;
use crate::error::CliError;
use logbus_client::Cluster;
use logbus_record_io::produce::Encoders;
use logbus_transfer::keys::{KeyPlaces, partitions_with_key};

impl Args {
    /// Returns the partitions that need a tombstone. It returns none if the key may select one.
    pub(super) async fn tombstone_partitions(
        &self,
        cluster: &Cluster,
        encoders: &Encoders,
    ) -> Result<Vec<i32>, CliError> {
        let topic = &self.topic;
        let key = encoders.encode_key(self.key.as_deref().unwrap_or_default())?;
        let found = partitions_with_key(cluster, topic, &key).await.map_err(|error| {
            CliError::from(error)
                .with_details(vec!["no tombstone was sent, because any partition may have the key".to_owned()])
        })?;
        if let Some(found) = found.as_ref().filter(|_| !self.force) {
            self.check_deletes_key(found)?;
        }

        let (partitions, finding) = match (self.partition, found) {
            (Some(partition), _) => return Ok(vec![partition]),
            (None, None) => {
                let count = cluster.topic(topic, false).await?.partitions.len() as i32;
                (Vec::from_iter(0..count), format!("ACLs deny reading {topic}, so each partition gets a tombstone"))
            }
            (None, Some(found)) => (Vec::from_iter(found.partitions.clone()), describe(topic, &found)),
        };
        if !self.quiet {
            note!("note: {finding}");
        }
        Ok(partitions)
    }

    /// Refuses a tombstone that would leave the key's value in place.
    fn check_deletes_key(&self, found: &KeyPlaces) -> Result<(), CliError> {
        let (problem, advice) = if let Some(id) = found.other_schemas.first() {
            let problem = format!("{} has this key under the schema {id}, which makes it another key", self.topic);
            (problem, "add --force, then repeat this with that schema in --key-schema-file".to_owned())
        } else if found.partitions.is_empty() {
            (
                describe(&self.topic, found),
                "check the key and its format, or add --force to send a tombstone anyway".to_owned(),
            )
        } else if let Some(partition) = self.partition.filter(|partition| !found.partitions.contains(partition)) {
            (format!("{}, not in {partition}", describe(&self.topic, found)), "leave out --partition".to_owned())
        } else {
            return Ok(());
        };

        Err(CliError::failed(format!("{problem}, so no tombstone was sent")).with_hint(advice))
    }
}

fn describe(topic: &str, found: &KeyPlaces) -> String {
    let partitions = Vec::from_iter(found.partitions.iter().copied());
    match partitions.len() {
        0 => format!("no partition of {topic} has this key"),
        1 => format!("the key is in partition {}", partitions[0]),
        _ => format!("the key is in partitions {}", display::ids(&partitions)),
    }
}
