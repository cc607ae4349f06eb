//! The native commands and the admin daemon.

mod admin;
mod advice;
mod any_cluster;
mod bench;
mod boards;
mod commands;
mod copy;
mod doctor;
mod exit_codes;
mod explain_throttle;
mod group_offsets;
mod health;
mod in_trouble;
mod lag;
mod manifest;
mod memory;
mod metrics;
mod output_forms;
mod page;
mod profiles;
mod reports;
mod rest;
mod saved_texts;
mod security;
mod top;
mod transactional_producer;
