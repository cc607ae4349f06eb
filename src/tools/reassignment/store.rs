//! Where a plan is kept: in a topic, or else in a file that only this machine sees. Both offer a conditional write.

pub(crate) mod file;
pub(crate) mod topic;

use std::path::PathBuf;
use std::sync::Arc;

use crate::{Job, Record};
use logbus_client::Cluster;
use logbus_ops::Result;
use logbus_ops::cluster_identity::ClusterIdentity;

/// The version of the stored formats. Version 1 had only the file.
const VERSION: u32 = 2;

#[derive(Clone, Debug)]
pub(crate) enum Store {
    Topic,
    File(ClusterIdentity),
}

/// The result of a read.
pub(crate) struct Stored {
    pub record: Option<Record>,
    position: Position,
}

/// What a write needs in order to fail if another has come first.
enum Position {
    Topic(Option<topic::End>),
    File(file::Found),
}

impl Store {
    /// Reads the record. `known` saves reading a job again.
    pub(crate) async fn read(&self, cluster: &Cluster, known: Option<&Arc<Job>>) -> Result<Stored> {
        Ok(match self {
            Store::Topic => {
                let (record, end) = topic::read(cluster, known).await?;
                Stored { record, position: Position::Topic(end) }
            }
            Store::File(identity) => {
                let (record, found) = file::read(&local_dir(), identity)?;
                Stored { record, position: Position::File(found) }
            }
        })
    }
}

impl Stored {
    /// Writes a record, unless there has been another write since this read. Only the next read shows which happened.
    pub(crate) async fn replace(&self, record: &Record) -> Result<()> {
        match &self.position {
            Position::Topic(end) => {
                let has_job = self.record.as_ref().is_some_and(|old| Arc::ptr_eq(&old.job, &record.job));
                topic::append(end.as_ref(), record, has_job).await
            }
            Position::File(found) => file::replace(&local_dir(), found, record),
        }
    }

    /// Removes the record. Only the holder of its lock may do that.
    pub(crate) async fn remove(&self, cluster: &Cluster) -> Result<()> {
        match &self.position {
            Position::Topic(_) => topic::remove(cluster).await,
            Position::File(found) => file::remove(&local_dir(), found),
        }
    }
}

/// Returns the directory for this machine's files. It may be a log directory, where Kafka tolerates no unknown
/// subdirectory.
pub(crate) fn local_dir() -> PathBuf {
    logbus_ops::undo::changes_dir().unwrap_or_else(|| PathBuf::from("."))
}
