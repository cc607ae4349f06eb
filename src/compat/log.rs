//! An append-only log in Kafka's on-disk format. The crate is synchronous and independent of topics, replication and
//! tokio.

mod log_dir;

pub use log_dir::{Checkpoints, LogDir, LogDirError};
pub use logbus_log::*;

renamed!(fn keep_open_at_most(files: usize) = set_max_open_files);

pub mod files {
    pub use logbus_log::files::*;

    renamed!(fn make_room_to_start(dir: &std::path::Path) -> bool = free_space_for_startup);
}

pub mod producers {
    pub use logbus_log::producers::*;

    renamed!(use Judgement = AppendDecision);

    #[deprecated(note = "as in Kafka 4.4, an empty log accepts any first sequence")]
    pub use validate_first_sequence as judge_beginning;

    #[deprecated(note = "as in Kafka 4.4, an empty log accepts any first sequence")]
    pub fn validate_first_sequence(
        batch: &logbus_wire::batch::BatchHeader,
        end: logbus_model::Offset,
        origin: AppendOrigin,
    ) -> Result<(), ProducerRefusal> {
        let is_late = end == logbus_model::Offset::ZERO && batch.has_producer_id() && batch.base_sequence.0 > 0;
        if origin == AppendOrigin::Client && is_late {
            let producer_id = batch.producer_id;
            let got = batch.base_sequence;
            return Err(ProducerRefusal::OutOfOrderSequence { producer_id, expected: None, got });
        }
        Ok(())
    }
}
