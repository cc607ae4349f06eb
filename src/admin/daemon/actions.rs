//! The console's requests and responses for the actions of `logbus_actions`.

mod cordon;
pub(crate) mod editors;
mod fields;
mod fixes;
pub(crate) mod input;
pub(crate) mod limits;
mod lockout;
pub(crate) mod render;
pub(crate) mod request;
pub(crate) mod runner;
pub(crate) mod sentences;
mod undo;
mod users;

pub(crate) use fields::{AclBinding, Scalar};
pub(crate) use runner::{ActionContext, Column, Table};
