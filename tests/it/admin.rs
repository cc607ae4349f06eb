//! The admin daemon and its web console.

mod access;
mod actions;
mod alerts;
mod clusters;
mod connect;
mod console;
mod findings;
mod forecasts;
mod memory;
mod metrics;
pub mod records;
mod rest;
mod tier_guards;
mod tiers;
