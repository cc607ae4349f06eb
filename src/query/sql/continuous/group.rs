//! Reads what earlier runs of a named query have stored in its group.

use super::checkpoint::{Checkpoint, Identity, stored_definition};
use super::definition::Definition;
use crate::execution::Execution;
use crate::snapshot::require_topic;
use crate::{Result, SqlError};
use logbus_client::{At, ClientError, CommittedOffset};
use logbus_model::{ErrorCode, shell_word};

/// The group of a named query. Its ID is also the transactional ID.
#[derive(Clone)]
pub(crate) struct Group {
    pub id: String,
}

impl Group {
    pub fn of(name: &str) -> Group {
        Group { id: format!("logbus-sql-{name}") }
    }

    /// Returns the definition, or `None` if the query has no offsets yet. An open transaction may still replace it.
    pub fn read_definition(&self, execution: &Execution) -> Result<Option<Definition>> {
        let offsets = self.offsets(execution.wait(execution.engine.cluster.committed(&self.id, None))??)?;
        let definition = stored_definition(&offsets).map_err(|change| self.changed(change))?;
        Ok((!offsets.is_empty()).then_some(definition))
    }

    /// Returns the checkpoint and its definition. With `is_stable`, it waits for an open transaction.
    pub fn read_checkpoint(
        &self,
        execution: &Execution,
        topic: &str,
        identity: &Identity,
        is_stable: bool,
    ) -> Result<(Checkpoint, Definition)> {
        let cluster = &execution.engine.cluster;
        let mut committed = execution.wait(cluster.committed(&self.id, None))??;
        // A restore or a copy under another name also gives the group offsets there.
        if !committed.is_empty() && committed.keys().all(|(other, _)| other != topic) {
            return Err(self.changed("read another topic"));
        }
        committed.retain(|(other, _), _| other == topic);
        if is_stable {
            let partitions = require_topic(execution, topic)?.partitions;
            let wanted: Vec<_> = partitions.iter().map(|partition| (topic.to_owned(), partition.index)).collect();
            committed = execution.wait(cluster.stable_committed(&self.id, &wanted))??;
        }
        let offsets = self.offsets(committed)?;
        let read = || Ok((Checkpoint::from_offsets(&offsets, identity)?, stored_definition(&offsets)?));
        read().map_err(|change| self.changed(change))
    }

    fn offsets(
        &self,
        committed: impl IntoIterator<Item = (At, Result<CommittedOffset, ErrorCode>)>,
    ) -> Result<Vec<(i32, CommittedOffset)>> {
        let failed = |code| ClientError::refused(format!("cannot read the offsets of group {}", self.id), code, None);
        committed.into_iter().map(|((_, partition), result)| Ok((partition, result.map_err(failed)?))).collect()
    }

    /// Returns the error for a statement that cannot continue the stored progress.
    pub fn changed(&self, change: &str) -> SqlError {
        let hint = format!("use another name, or start over after `logbus groups delete {}`", shell_word(&self.id));
        SqlError::invalid(format!("the last query of group {} {change}", self.id), hint)
    }
}
