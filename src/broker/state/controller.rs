//! Controller logic as pure functions.
//!
//! Each function takes the latest metadata image (including uncommitted records), a request, and any external inputs
//! (IDs, seeds, time, config rules). It returns the records to append and a response to send once they are committed.
//! Nothing here writes: state changes only when the records are applied.

mod absence;
mod acls;
mod alter_partition;
mod broker_epoch;
mod brokers;
mod client_quotas;
mod configs;
mod decision;
mod default_replication;
mod demotion;
mod directories;
mod edits;
mod elections;
mod features;
mod handover;
mod leaders;
mod min_isr;
mod partitions;
mod placement;
mod producer_ids;
mod reassignments;
mod scram;
mod sessions;
mod tokens;
mod topics;
mod unclean_recovery;

pub use absence::{Absence, Moment, Notice, Span};
pub use acls::{create_acls, delete_acls};
pub use alter_partition::alter_partition;
pub use brokers::{
    HeartbeatReply, broker_heartbeat, fence_broker, fence_silent_broker, register_broker, register_controller,
    unregister_broker, unregister_controller,
};
pub use client_quotas::alter_client_quotas;
pub use configs::{AlterConfigs, ConfigEdit, ConfigOp, alter_configs};
pub use decision::{ConfigRules, Context, Decision, Defaults, Refusal, offsets_taken};
pub use default_replication::{
    CLUSTER_MIN_ISR, FULL_REPLICATION, MIN_ISR, TOPIC_MIN_ISR, adapt_min_isr, default_min_isr,
    default_replication_factor, hides_cluster_min_isr, reassigned_topics,
};
pub use demotion::{DemotionChange, DemotionManager, has_lasting_delay};
pub use directories::assign_replicas_to_dirs;
pub use features::changes_metadata_format;
pub use features::{QuorumFacts, update_features};
pub use leaders::{ElectionScan, no_elections};
#[cfg(test)]
pub(crate) use leaders::{balance_leaders, elect_leaders, elect_unclean_leaders};
pub use partitions::create_partitions;
pub use producer_ids::{ProducerIdBlock, allocate_producer_ids};
pub use reassignments::{alter_partition_reassignments, list_partition_reassignments};
pub use scram::alter_scram_credentials;
pub use sessions::BrokerSessions;
pub use tokens::{create_token, expire_token, remove_expired_tokens, renew_token};
pub use topics::{create_topics, delete_topics};
pub use unclean_recovery::{UncleanRecoveryManager, log_info, logs_to_supersede, needs_log_info};

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
