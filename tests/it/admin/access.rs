//! Authentication, roles and the audit log.
