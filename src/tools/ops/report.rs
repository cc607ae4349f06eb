//! Cluster-wide reports: unused topics and groups, and disk and network capacity.

pub mod capacity;
pub mod stale;
