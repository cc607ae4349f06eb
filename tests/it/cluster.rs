//! Several nodes, and the hours in which some are gone.

mod chaos;
mod cluster_commands;
mod dynamic_quorum;
mod failover;
mod no_controller;
mod sim;
mod slow_disk;
mod throttle;
mod worst_hour;
