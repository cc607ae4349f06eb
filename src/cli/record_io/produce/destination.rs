//! The topic that `produce` writes to, and the choice of its partitioner.

use super::{Encoders, Sender};
use logbus_actions::ActionError;
use logbus_client::{Cluster, LocalBoxFuture, Partitioner, Producer, ProducerConfig, ProducerRecord};
use logbus_transfer::keys::{KeySample, Mismatch};

/// A producer, with the encoders and the partitioner of its topic.
pub struct Destination {
    /// The producer.
    pub producer: Producer,
    /// The encoders.
    pub encoders: Encoders,
    pub(super) cluster: Cluster,
    pub(super) max_request_size: usize,
    configured: Option<Partitioner>,
    has_partitioner: bool,
}

impl Destination {
    /// Wraps a producer that was created for `cluster` with `config`.
    pub const fn new(producer: Producer, encoders: Encoders, cluster: Cluster, config: &ProducerConfig) -> Destination {
        Destination {
            producer,
            encoders,
            cluster,
            max_request_size: config.max_request_size,
            configured: config.partitioner,
            has_partitioner: false,
        }
    }

    /// Returns whether this is the first record whose key selects its partition. Other input costs no sample.
    #[inline]
    pub(super) const fn needs_partitioner(&self, record: &ProducerRecord<'_>) -> bool {
        !self.has_partitioner && record.key.is_some() && record.partition.is_none()
    }

    /// Makes the producer place keys as the topic's other producers do.
    pub(super) fn choose_partitioner<'f>(
        &'f mut self,
        sender: &'f Sender<'_>,
    ) -> LocalBoxFuture<'f, Result<(), ActionError>> {
        Box::pin(async move {
            let preferred = self.configured.unwrap_or_default();
            let chosen = match KeySample::take(&self.cluster, sender.topic).await.choose(self.configured) {
                Ok(chosen) => chosen,
                Err(_) if sender.force => preferred,
                Err(mismatch) => return Err(refusal(mismatch, sender.topic)),
            };
            if chosen != preferred {
                sender.inform(format_args!("using the partitioner {chosen}, which placed the topic's recent keys"));
            }

            self.producer.set_partitioner(chosen);
            self.has_partitioner = true;
            Ok(())
        })
    }
}

fn refusal(mismatch: Mismatch, topic: &str) -> ActionError {
    ActionError::failed(mismatch.fact(topic)).with_hint(match mismatch {
        Mismatch::Other { configured, used } => format!("pass -X partitioner={used}, or --force to use {configured}"),
        Mismatch::Unexplained => {
            format!("pass --partition N, or -X partitioner={} to hash keys as Java does", Partitioner::default())
        }
    })
}
