//! Chooses the partitions of `--tombstone`. Compaction deletes a key only in the partition of its tombstone.

use super::Args;
use crate::display;
use crate::error::CliError;
use logbus_client::Cluster;
use logbus_record_io::produce::Encoders;
use logbus_transfer::keys::partitions_with_key;

impl Args {
    /// Returns the partitions that need a tombstone. It returns none if the key may select one.
    pub(super) async fn tombstone_partitions(&self, cluster: &Cluster, encoders: &Encoders) -> Result<Vec<i32>, CliError> {
        let topic = &self.topic;
        let count = cluster.topic(topic, false).await?.partitions.len() as i32;
        if self.partition.is_some() || count == 1 {
            return Ok(Vec::from_iter(self.partition));
        }

        let key = encoders.encode_key(self.key.as_deref().unwrap_or_default())?;
        let found = partitions_with_key(cluster, topic, &key).await.map_err(|error| {
            CliError::from(error).with_details(vec!["no tombstone was sent, because any partition may have the key".to_owned()])
        })?;

        let (partitions, finding) = match found.map(Vec::from_iter) {
            None => (Vec::from_iter(0..count), format!("ACLs deny reading {topic}, so each partition gets a tombstone")),
            Some(none) if none.is_empty() => (none, format!("no partition of {topic} has this key")),
            Some(found) => {
                let noun = if found.len() == 1 { "partition" } else { "partitions" };
                let finding = format!("the key is in {noun} {}", display::ids(&found));
                (found, finding)
            }
        };
        if !self.quiet {
            note!("note: {finding}");
        }
        Ok(partitions)
    }
}
