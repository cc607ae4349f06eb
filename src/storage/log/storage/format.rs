//! Formats the directories of a node, like `kafka-storage format --standalone`.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::checkpoint::{CheckpointName, CheckpointWriter, CommitCheckpoint};
use crate::LogError;
use crate::error::IoContext;
use crate::files::{META_PROPERTIES_FILE, MetaProperties, hand_over_from_root, sync_dir};
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_platform::permissions::create_shared_dirs;
use logbus_wire::batch::ControlRecordType;
use logbus_wire::records::control::KRaftVersionRecord;
use logbus_wire::records::voters::{Endpoint, KRaftVersionFeature, Voter, VotersRecord};
use logbus_wire::schema::Message as _;

/// The file in which releases before 4.4 store a cluster's bootstrap records, for its first controller to load.
pub const BOOTSTRAP_CHECKPOINT: &str = "bootstrap.checkpoint";
/// The directory of the metadata log, in `metadata.log.dir`.
pub const METADATA_DIR: &str = "__cluster_metadata-0";

/// The snapshot at offset 0. It holds the initial voters and, from 4.4 on, the bootstrap records (KIP-1170).
pub const FIRST_CHECKPOINT: CheckpointName = CheckpointName { end: Offset::ZERO, epoch: LeaderEpoch(0) };

/// The endpoint at which other controllers reach a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterEndpoint {
    /// Listener name.
    pub listener: String,
    /// Host.
    pub host: String,
    /// Port.
    pub port: u16,
}

/// An initial voter of a multi-node quorum (`--initial-controllers`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialVoter {
    /// The node ID.
    pub id: i32,
    /// The existing or new ID of its metadata directory.
    pub directory_id: Uuid,
    /// The voter's endpoint.
    pub endpoint: VoterEndpoint,
}

/// The parameters for formatting.
#[derive(Clone, Debug)]
pub struct FormatRequest<'a> {
    /// The cluster ID.
    pub cluster_id: &'a str,
    /// The node ID.
    pub node_id: BrokerId,
    /// Every log directory.
    pub log_dirs: &'a [PathBuf],
    /// The directory of the metadata log. It may be one of `log_dirs`.
    pub metadata_dir: &'a Path,
    /// The bootstrap records, encoded as values of the metadata log.
    pub bootstrap: &'a [Bytes],
    /// If set, the node is the only voter of a new quorum, with these endpoints. `None` for nodes that join a quorum or
    /// are observers.
    pub sole_voter: Option<&'a [VoterEndpoint]>,
    /// Whether to skip directories that are already formatted for this node and cluster, instead of failing.
    pub ignore_formatted: bool,
    /// The timestamp for the records that are written.
    pub now: TimestampMs,
}

/// The result of formatting.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct FormatReport {
    /// The newly formatted directories, with their IDs.
    pub formatted: Vec<(PathBuf, Uuid)>,
    /// The directories that were already formatted.
    pub already: Vec<PathBuf>,
}

/// An error that prevented some or all directories from being formatted.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A directory is already formatted, and `ignore_formatted` is not set.
    #[error("Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.", .0.display())]
    AlreadyFormatted(PathBuf),
    /// A directory belongs to another node or cluster.
    #[error("Log directory {} belongs to node {node_id} of cluster {cluster_id}; point log.dirs elsewhere or use that node's configuration", .dir.display())]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// The node that it belongs to.
        node_id: BrokerId,
        /// The cluster that it belongs to.
        cluster_id: String,
    },
    /// A storage error.
    #[error(transparent)]
    Log(#[from] LogError),
}

fn all_dirs<'a>(request: &'a FormatRequest<'_>) -> Vec<&'a Path> {
    let mut dirs: Vec<&Path> = request.log_dirs.iter().map(PathBuf::as_path).collect();
    if !dirs.contains(&request.metadata_dir) {
        dirs.push(request.metadata_dir);
    }
    dirs
}

/// Formats the directories that are not formatted yet. `meta.properties` is written last in each, and a directory
/// counts as empty until then, so an interrupted run can simply be repeated.
///
/// # Errors
/// [`FormatError`]. Directories before the failed one may have been formatted.
pub fn format_storage(
    request: &FormatRequest<'_>,
    new_id: &mut dyn FnMut() -> Uuid,
) -> Result<FormatReport, FormatError> {
    format_directories(request, &[], new_id)
}

/// Like [`format_storage`], for a quorum whose initial voters are `voters`. Every node must be given the same list. A
/// voter's metadata directory gets its ID from the list.
///
/// # Errors
/// See [`format_storage`].
pub fn format_with_voters(
    request: &FormatRequest<'_>,
    voters: &[InitialVoter],
    new_id: &mut dyn FnMut() -> Uuid,
) -> Result<FormatReport, FormatError> {
    format_directories(request, voters, new_id)
}

fn format_directories(
    request: &FormatRequest<'_>,
    voters: &[InitialVoter],
    new_id: &mut dyn FnMut() -> Uuid,
) -> Result<FormatReport, FormatError> {
    let mut report = FormatReport::default();
    let mut fresh = Vec::new();
    for dir in all_dirs(request) {
        match MetaProperties::read(dir)? {
            None => fresh.push(dir),
            Some(found) if found.cluster_id != request.cluster_id || found.node_id != request.node_id => {
                let node_id = found.node_id;
                let cluster_id = found.cluster_id;
                return Err(FormatError::Foreign { dir: dir.to_owned(), node_id, cluster_id });
            }
            Some(_) if request.ignore_formatted => report.already.push(dir.to_owned()),
            Some(_) => return Err(FormatError::AlreadyFormatted(dir.to_owned())),
        }
    }

    for dir in fresh {
        // If root formats for the broker's user, that user must still be able to reach the directory.
        dir.parent().map_or(Ok(()), create_shared_dirs).at("create", dir)?;
        fs::create_dir_all(dir).at("create", dir)?;

        let mut created = vec![dir.join(META_PROPERTIES_FILE)];
        let own = voters.iter().find(|voter| voter.id == request.node_id.get() && dir == request.metadata_dir);
        let id = own.map_or_else(&mut *new_id, |voter| voter.directory_id);
        if dir == request.metadata_dir {
            format_metadata(request, dir, id, voters)?;
            created.extend([dir.join(METADATA_DIR).join(FIRST_CHECKPOINT.file_name()), dir.join(METADATA_DIR)]);
        }

        let properties = MetaProperties {
            cluster_id: request.cluster_id.to_owned(),
            node_id: request.node_id,
            directory_id: Some(id),
            other: Vec::new(),
        };
        properties.write(dir)?;
        hand_over_from_root(dir, &created)?;
        report.formatted.push((dir.to_owned(), id));
    }
    Ok(report)
}

fn format_metadata(
    request: &FormatRequest<'_>,
    dir: &Path,
    directory_id: Uuid,
    initial: &[InitialVoter],
) -> Result<(), LogError> {
    let voter = |voter_id: i32, voter_directory_id: Uuid, endpoints: &[VoterEndpoint]| Voter {
        voter_id,
        voter_directory_id,
        endpoints: endpoints
            .iter()
            .map(|e| Endpoint { name: e.listener.clone(), host: e.host.clone(), port: e.port })
            .collect(),
        k_raft_version_feature: KRaftVersionFeature { min_supported_version: 0, max_supported_version: 1 },
    };
    let voters: Vec<Voter> = match request.sole_voter {
        Some(endpoints) => vec![voter(request.node_id.get(), directory_id, endpoints)],
        None => initial.iter().map(|v| voter(v.id, v.directory_id, std::slice::from_ref(&v.endpoint))).collect(),
    };
    let quorum_dir = dir.join(METADATA_DIR);
    fs::create_dir_all(&quorum_dir).at("create", &quorum_dir)?;
    let path = quorum_dir.join(FIRST_CHECKPOINT.file_name());
    let mut first = CheckpointWriter::create(&path, FIRST_CHECKPOINT.epoch, request.now, request.now)?;
    if !voters.is_empty() {
        let version = KRaftVersionRecord { version: 0, k_raft_version: 1 };
        first.control(ControlRecordType::KRaftVersion, &version.to_bytes(0))?;
        first.control(ControlRecordType::KRaftVoters, &VotersRecord { version: 0, voters }.to_bytes(0))?;
    }
    for value in request.bootstrap {
        first.record(value)?;
    }
    first.finish(CommitCheckpoint::Durable)?;
    sync_dir(dir)
}

#[cfg(test)]
mod tests {
    use super::super::checkpoint::{CheckpointRecord, read_checkpoint};
    use super::*;

    fn request<'a>(dirs: &'a [PathBuf], bootstrap: &'a [Bytes]) -> FormatRequest<'a> {
        FormatRequest {
            cluster_id: "MkU3OEVBNTcwNTJENDM2Qg",
            node_id: BrokerId(1),
            log_dirs: dirs,
            metadata_dir: &dirs[0],
            bootstrap,
            sole_voter: Some(&[]),
            ignore_formatted: false,
            now: TimestampMs(1_000),
        }
    }

    fn ids() -> impl FnMut() -> Uuid {
        let mut next = 1_000;
        move || {
            next += 1;
            Uuid(next)
        }
    }

    #[test]
    fn every_directory_gets_its_own_id_and_the_first_the_metadata() {
        let tmp = tempfile::tempdir().unwrap();
        let dirs = [tmp.path().join("a"), tmp.path().join("b")];
        let values = [Bytes::from_static(b"first")];
        let report = format_storage(&request(&dirs, &values), &mut ids()).unwrap();
        assert_eq!(report.formatted.iter().map(|(_, id)| *id).collect::<Vec<_>>(), [Uuid(1001), Uuid(1002)]);
        for (dir, id) in dirs.iter().zip([Uuid(1001), Uuid(1002)]) {
            let stored = MetaProperties::read(dir).unwrap().unwrap();
            assert_eq!((stored.cluster_id.as_str(), stored.directory_id), ("MkU3OEVBNTcwNTJENDM2Qg", Some(id)));
        }

        let mut kinds = Vec::new();
        let mut seen = Vec::new();
        let first = dirs[0].join(METADATA_DIR).join("00000000000000000000-0000000000.checkpoint");
        read_checkpoint::<LogError>(&first, |record| {
            match record {
                CheckpointRecord::Control(kind, _) => kinds.push(kind),
                CheckpointRecord::Data(value) => seen.push(value.to_vec()),
            }
            Ok(())
        })
        .unwrap();
        assert_eq!(kinds, [ControlRecordType::KRaftVersion, ControlRecordType::KRaftVoters]);
        assert_eq!(seen, [b"first"]);
        assert!(!dirs[1].join(METADATA_DIR).exists());
    }

    #[test]
    fn an_initial_voter_gets_its_directory_id_from_the_list() {
        let tmp = tempfile::tempdir().unwrap();
        let dirs = [tmp.path().join("a"), tmp.path().join("b")];
        let voter = |id| InitialVoter {
            id,
            directory_id: Uuid(5_000 + id as u128),
            endpoint: VoterEndpoint { listener: "CONTROLLER".into(), host: "h".into(), port: 9093 },
        };
        let request = FormatRequest { sole_voter: None, ..request(&dirs, &[]) };
        let report = format_with_voters(&request, &[voter(1), voter(2)], &mut ids()).unwrap();
        assert_eq!(report.formatted.iter().map(|(_, id)| *id).collect::<Vec<_>>(), [Uuid(5_001), Uuid(1_001)]);
        let mut voters = Vec::new();
        let first = dirs[0].join(METADATA_DIR).join("00000000000000000000-0000000000.checkpoint");
        read_checkpoint::<LogError>(&first, |record| {
            if let CheckpointRecord::Control(ControlRecordType::KRaftVoters, value) = record {
                let mut input = logbus_wire::codec::Reader::new(Bytes::copy_from_slice(value));
                voters = VotersRecord::read(&mut input, 0).unwrap().voters.iter().map(|v| v.voter_id).collect();
            }
            Ok(())
        })
        .unwrap();
        assert_eq!(voters, [1, 2]);
    }

    #[test]
    fn formatted_directories_are_not_overwritten() {
        let tmp = tempfile::tempdir().unwrap();
        let dirs = [tmp.path().join("a")];
        format_storage(&request(&dirs, &[]), &mut ids()).unwrap();
        assert!(matches!(format_storage(&request(&dirs, &[]), &mut ids()), Err(FormatError::AlreadyFormatted(_))));
        let again = FormatRequest { ignore_formatted: true, ..request(&dirs, &[]) };
        assert_eq!(format_storage(&again, &mut ids()).unwrap().already, dirs);
        let other = FormatRequest { cluster_id: "other", ..again };
        assert!(matches!(format_storage(&other, &mut ids()), Err(FormatError::Foreign { .. })));
    }
}
