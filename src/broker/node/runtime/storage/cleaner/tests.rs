//! The cleaner together with replication, moves, checkpoints and restarts, on real files.

mod checkpoints;
mod model;
mod node;
mod replicas;
