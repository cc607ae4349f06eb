//! Authentication, authorization and TLS.

mod acls;
mod admin;
mod anonymous;
mod audit;
mod client_files;
mod clients;
mod default_access;
mod doctor;
mod guide;
mod logins;
pub mod oauth;
mod output_secrets;
mod providers;
mod reauthentication;
mod refused_configs;
mod rejections;
mod rolling;
mod secrets;
pub mod secured_node;
mod tls;
mod unauthenticated;
mod unsigned_tokens;
