//! The config file of `logbus admin`, and the parts of the daemon that are built from it. `docs/admin/access.md`
//! describes the keys. A broker's daemon takes the broker's configs instead.

pub mod alerts;
pub mod authenticator;
pub mod exposure;
pub mod file;
pub mod grants;
pub mod ldap;
pub mod listen;
pub mod secret;
