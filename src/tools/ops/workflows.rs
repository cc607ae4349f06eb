//! Changes that take several steps. The CLI, `top` and the REST API all call these, so they make the same checks in
//! the same order.

pub mod drain;
pub mod offset_reset;
pub mod topic_deletion;
