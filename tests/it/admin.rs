//! The admin daemon as a process of its own: `logbus admin`.

mod access;
mod actions;
mod clusters;
mod connect;
mod metrics;
mod records;
mod rest;
