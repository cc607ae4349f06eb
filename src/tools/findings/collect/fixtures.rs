//! Evidence for unit tests.

use logbus_client::{Broker, Metadata, Partition, Topic};
use logbus_model::ErrorCode;
use logbus_ops::health::{Facts, Inspection};

/// Returns a healthy cluster with the brokers 1 to `brokers`, and topics whose partitions have these replicas.
pub(crate) fn inspection(brokers: i32, topics: &[(&str, &[&[i32]])]) -> Inspection {
    let broker = |id| (id, Broker { id, host: String::new(), port: 0, rack: None });
    let partition = |(index, replicas): (i32, &&[i32])| Partition {
        index,
        leader: replicas[0],
        leader_epoch: 0,
        replicas: replicas.to_vec(),
        isr: replicas.to_vec(),
        offline: Vec::new(),
        error: ErrorCode::None,
    };

    let mut metadata = Metadata { brokers: (1..=brokers).map(broker).collect(), ..Metadata::default() };
    for &(name, replicas) in topics {
        let partitions = (0..).zip(replicas).map(partition).collect();
        let topic = Topic {
            name: name.to_owned(),
            id: Default::default(),
            internal: false,
            error: ErrorCode::None,
            partitions,
        };
        metadata.topics.insert(name.to_owned(), topic);
    }

    let facts = Facts { live: (1..=brokers).collect(), ..Facts::default() };
    Inspection { facts, metadata, ..Inspection::default() }
}
