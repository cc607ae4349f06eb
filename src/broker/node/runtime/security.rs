//! Authentication, authorization, quotas and the audit log.

pub mod access;
pub mod audit;
pub mod authentication;
pub mod origin;
pub mod quotas;
