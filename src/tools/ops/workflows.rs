//! Changes that take several steps. The actions call these, so every frontend makes the same checks in the same order.

pub mod offset_reset;
pub mod topic_deletion;
