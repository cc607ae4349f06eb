//! The identity of a client.

use std::fmt;

/// An authenticated name and its type, displayed as `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    /// The principal type: `User`, unless a principal builder sets another.
    pub kind: String,
    /// The name.
    pub name: String,
}

impl Principal {
    /// Returns the principal of unauthenticated clients (`KafkaPrincipal.ANONYMOUS`).
    pub fn anonymous() -> Principal {
        Principal { kind: "User".to_owned(), name: "ANONYMOUS".to_owned() }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}
