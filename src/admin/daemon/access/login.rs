//! An accepted password, which sessions and streams keep in place of the password itself.

use std::sync::Arc;

use super::ldap::LdapBind;
use super::password_file::FileUser;

/// Evidence that a password was accepted, which [`super::Authenticator::resume`] verifies. Once a login has ended,
/// nothing makes it valid again.
#[derive(Clone)]
pub struct Login(pub(super) Source);

#[derive(Clone)]
pub(super) enum Source {
    PasswordFile(Arc<FileUser>),
    Ldap(Arc<LdapBind>),
}

/// How a caller presents credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Via {
    /// Once, to start a session.
    Form,
    /// With every request.
    Header,
}
