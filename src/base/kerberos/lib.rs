//! Kerberos authentication (SASL GSSAPI, RFC 4752) for both ends of a connection.
//!
//! The system's Kerberos library is loaded on first use (`library`), so logbus builds and starts without it. `gss` and
//! `krb5` wrap its functions, and only these three modules have unsafe code.
//!
//! A [`Login`] holds the options of a JAAS `Krb5LoginModule`. An [`Initiator`] gets and renews a client's tickets, and
//! an [`Acceptor`] verifies tickets with a broker's keytab. Each starts one side of the SASL `exchange`.
//!
//! Unless its documentation says otherwise, a function may read files or wait for the KDC, so async code must call it
//! on another thread.

mod acceptor;
mod error;
mod exchange;
mod gss;
mod initiator;
mod krb5;
mod library;
mod login;
mod renewal;

pub use acceptor::Acceptor;
pub use error::{Error, Problem};
pub use exchange::{ClientExchange, ServerExchange};
pub use initiator::{Initiator, Tickets};
pub use krb5::default_realm;
pub use login::{LOGIN_MODULE, Login};
pub use renewal::RenewalPolicy;
