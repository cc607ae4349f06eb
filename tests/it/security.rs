//! Authentication, authorization and TLS.

mod acls;
mod admin;
mod anonymous;
mod audit;
mod clients;
mod doctor;
mod guide;
mod logins;
mod oauth;
mod providers;
mod rejections;
mod rolling;
mod secrets;
mod secured_node;
mod tls;
mod unauthenticated;
mod unsigned_tokens;
