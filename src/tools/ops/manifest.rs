//! Manifests: files that declare a cluster's topics, configs, quotas, users and ACLs.
//!
//! `state` reads a cluster into the form of a manifest, `diff` compares the two without I/O, and `apply` makes the
//! changes. Resources that are not in the manifest are left alone unless pruning is enabled.

mod acls;
mod apply;
mod diff;
mod document;
mod names;
mod ownership;
mod quotas;
mod spec;
mod state;
mod users;
mod validate;
mod yaml;

pub use acls::{DeclaredAcl, DeclaredAcls};
pub use apply::{ChangeResult, apply};
pub use diff::{Action, Change, Kind};
pub use diff::{Comparison, Step, compare};
pub use document::{DeclaredSubject, Manifest};
pub use names::Unknown;
pub use spec::{Declared, DeclaredConfigs, DeclaredQuota, DeclaredTopic, DeclaredUser, Quota, Scalar};
pub use state::{Kinds, Read, read};
pub use validate::{Rejection, Validation, preview, validate};
pub use yaml::{MAX_BYTES, describe_yaml_error};
