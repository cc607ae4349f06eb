//! Who gets in, and what they may do.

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
