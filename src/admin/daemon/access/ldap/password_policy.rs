//! The password policy control (draft-behera-ldap-password-policy, section 6).

use ldap3::asn1::{PL, StructureTag, parse_tag};
use ldap3::controls::{Control, RawControl};

pub(super) const OID: &str = "1.3.6.1.4.1.42.2.27.8.5.1";

/// The tags of the response's fields.
const WARNING: u64 = 0;
const ERROR: u64 = 1;
/// The tag of the warning `graceAuthNsRemaining`.
const GRACE_LOGINS: u64 = 1;

/// The values of the field `error`.
const PASSWORD_EXPIRED: u8 = 0;
const ACCOUNT_LOCKED: u8 = 1;
const CHANGE_AFTER_RESET: u8 = 2;

/// What the password policy reports about a bind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// The password has expired, and the bind has used one of a limited number of grace logins.
    GraceLogin,
    Expired,
    Locked,
    /// An administrator has set a temporary password. The bind succeeds, but only to change it.
    ChangeAfterReset,
}

/// Returns the request control. It is not critical, so a directory without a policy ignores it.
pub(super) fn request() -> RawControl {
    RawControl { ctype: OID.to_owned(), crit: false, val: None }
}

/// Returns the notice in the controls of a bind response.
pub(super) fn notice(controls: &[Control]) -> Option<Notice> {
    let Control(_, control) = controls.iter().find(|Control(_, control)| control.ctype == OID)?;
    let (_, response) = parse_tag(control.val.as_deref()?).ok()?;
    // An error follows a warning, and matters more.
    response.expect_constructed()?.iter().rev().find_map(parse_field)
}

fn parse_field(field: &StructureTag) -> Option<Notice> {
    match (field.id, &field.payload) {
        (WARNING, PL::C(warning)) if warning.first()?.id == GRACE_LOGINS => Some(Notice::GraceLogin),
        (ERROR, PL::P(error)) => match error[..] {
            [PASSWORD_EXPIRED] => Some(Notice::Expired),
            [ACCOUNT_LOCKED] => Some(Notice::Locked),
            [CHANGE_AFTER_RESET] => Some(Notice::ChangeAfterReset),
            _ => None,
        },
        _ => None,
    }
}
