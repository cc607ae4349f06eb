//! Procedures of several steps that prove their result. This crate does not print.

pub mod hook;
pub mod restart;
pub mod runbook;
