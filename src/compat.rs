//! What only the released library needs: deprecated items, and paths that lead from one crate into another that it does
//! not depend on. A deprecated method has to stay in the `compat` module of its type's crate.

#![allow(missing_docs, deprecated)]

pub mod admin;
pub mod broker;
pub mod cli;
pub mod credentials;
pub mod log;
pub mod machine;
pub mod ops;
pub mod sim;
pub mod state;
pub mod tui;
pub mod watch;
