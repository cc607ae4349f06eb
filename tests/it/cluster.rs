//! Multi-node clusters, including node failures.

mod chaos;
mod cluster_commands;
mod crash_of_all_nodes;
mod default_replication;
mod dynamic_quorum;
mod failed_disks;
mod failover;
mod full_disks;
mod hung_disks;
mod networks;
mod no_controller;
mod old_formats;
mod outage_tools;
mod power_cut_warning;
mod readiness;
mod replace_a_node;
mod replication;
mod restored_voters;
mod rolling_restart;
mod share_state;
mod sim;
mod slow_disk;
mod stalled_writes;
mod startup;
mod throttle;
mod worst_hour;
