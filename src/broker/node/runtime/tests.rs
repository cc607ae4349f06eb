//! Tests of the replicas together with the cleaner, moves and checkpoints.

mod crash_states;
