//! What only the released library needs: deprecated items, and paths that lead from one crate into another that it does
//! not depend on. A deprecated method has to stay in the `compat` module of its type's crate.

#![allow(missing_docs, deprecated)]

pub mod broker;
pub mod ops;
