//! Authentication, authorization and TLS.

mod acls;
mod admin;
mod anonymous;
mod audit;
mod before_login;
mod clients;
mod doctor;
mod guarded;
mod logins;
mod oauth;
mod page;
mod providers;
mod refusals;
mod rolling;
mod secrets;
mod tls;
mod unsigned_tokens;
