//! Storage formatting, and the checkpoint files that hold records outside a log (metadata snapshots, and the
//! `bootstrap.checkpoint` of older releases).

mod checkpoint;
mod format;

pub use checkpoint::{
    CheckpointName, CheckpointRecord, CheckpointWriter, CommitCheckpoint, checkpoints_in, read_checkpoint,
};
pub use format::{
    BOOTSTRAP_CHECKPOINT, FIRST_CHECKPOINT, FormatError, FormatReport, FormatRequest, InitialVoter, METADATA_DIR,
    VoterEndpoint, format_storage, format_with_voters,
};
