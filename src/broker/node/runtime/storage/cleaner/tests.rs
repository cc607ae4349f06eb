//! The cleaner together with replication, moves, checkpoints and restarts, on real files.

mod checkpoints;
mod model;
mod node;
mod replicas;

use super::Cleaner;
use logbus_model::{TopicName, TopicPartition, Uuid};

#[test]
fn forgets_the_uncleanable_marks_of_a_deleted_topic() {
    let cleaner = Cleaner::default();
    let name = TopicPartition::new(TopicName::new("t").unwrap(), 0);
    cleaner.uncleanable.lock().insert(name, ((Uuid(7), 0), 0));

    cleaner.forget_topic(Uuid(8));
    assert_eq!(cleaner.uncleanable.lock().len(), 1);
    cleaner.forget_topic(Uuid(7));
    assert!(cleaner.uncleanable.lock().is_empty());
}
