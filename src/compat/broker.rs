//! The broker: its tasks and files (`runtime`), request handlers (`api`) and sockets (`net`). `server` starts one.

pub use logbus_broker::{Broker, api, format, net, server};

/// Tasks, timers and file I/O that drive the state machines.
// The crate keeps these modules in folders by subject. The library was released with all of them side by side.
pub mod runtime {
    pub use logbus_broker::runtime::broker;
    pub use logbus_broker::runtime::cluster::{
        config_rules, controller, controller_link, lifecycle, metadata, peers, quorum,
    };
    pub use logbus_broker::runtime::coordinators::{
        coordinator, groups, internal_topics, producer_ids, share_fetch, transactions,
    };
    pub use logbus_broker::runtime::monitoring::{activity, durations, metrics, request_times};
    pub use logbus_broker::runtime::partitions::partition::flusher;
    pub use logbus_broker::runtime::partitions::{partition, replicas, replication, session_changes, waiters};
    pub use logbus_broker::runtime::security::{access, audit, authentication, origin, quotas};
    pub use logbus_broker::runtime::storage::{
        cleaner, directory_reports, housekeeping, log_dirs, moves, offset_checkpoints, page_cache, pending_maintenance,
    };
    pub use logbus_broker::runtime::support::{response_cache, workers};

    #[deprecated(note = "use `runtime::response_cache`")]
    pub mod answers {
        pub use super::response_cache::*;
    }

    #[deprecated(note = "use `runtime::offset_checkpoints`")]
    pub mod books {
        pub use super::offset_checkpoints::*;
    }

    #[deprecated(note = "use `runtime::pending_maintenance`")]
    pub mod chores {
        pub use super::pending_maintenance::*;
    }

    #[deprecated(note = "use `runtime::directory_reports`")]
    pub mod directories {
        pub use super::directory_reports::*;
    }

    #[deprecated(note = "use `runtime::session_changes`")]
    pub mod inbox {
        pub use super::session_changes::*;
    }

    #[deprecated(note = "use `runtime::authentication`")]
    pub mod logins {
        pub use super::authentication::*;
    }
}

#[deprecated(note = "use `state`")]
pub mod state {
    pub use logbus_state::*;
}
