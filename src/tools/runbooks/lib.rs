//! Procedures of several steps that prove their result. This crate does not print, and the library does not export it.

pub mod hook;
pub mod restart;
pub mod runbook;
