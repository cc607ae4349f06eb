//! Reassignment plans.
