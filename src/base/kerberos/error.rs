//! Classifies Kerberos failures, so that each has a plain description and a hint. Does no I/O.

use std::fmt;

/// The library's code for Kerberos error 0. Codes below 128 are those of RFC 4120, section 7.5.9.
const FIRST_CODE: i32 = -1_765_328_384;
/// Maximum length of the library's message, in characters. It may quote a name that an unauthenticated client chose.
const MAX_DETAIL_CHARS: usize = 600;

/// The cause of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The Kerberos library is missing or incomplete.
    Library,
    /// `krb5.conf` is invalid, or does not describe the realm.
    Config,
    /// No KDC responded.
    KdcUnreachable,
    /// The ticket cache has no ticket for the principal.
    NoTicket,
    /// The ticket has expired.
    TicketExpired,
    /// The clocks of the client, the KDC and the broker differ too much.
    ClockSkew,
    /// The keytab cannot be read, or has no key for the principal.
    Keytab,
    /// A key differs from the one that the KDC has.
    WrongKey,
    /// The client's principal is unknown, locked or expired.
    UnknownClient,
    /// The KDC has no principal for the broker.
    UnknownService,
    /// The ticket was issued for another service than this broker.
    WrongService,
    /// The token has been used before.
    Replay,
    /// The broker rejected the ticket, and may not have said why.
    Rejected,
    /// Any other failure.
    Other,
}

impl Problem {
    /// All problems. The general ones are last, because their messages may quote a specific one.
    const ALL: [Problem; 14] = [
        Problem::Library,
        Problem::Config,
        Problem::KdcUnreachable,
        Problem::NoTicket,
        Problem::TicketExpired,
        Problem::ClockSkew,
        Problem::Keytab,
        Problem::WrongKey,
        Problem::UnknownClient,
        Problem::UnknownService,
        Problem::WrongService,
        Problem::Replay,
        Problem::Rejected,
        Problem::Other,
    ];

    /// Classifies the status of a GSS-API call.
    pub(crate) fn of_status(major: u32, minor: u32) -> Problem {
        const NO_CREDENTIAL: u32 = 7;
        const CREDENTIALS_EXPIRED: u32 = 11;
        match (minor.cast_signed().wrapping_sub(FIRST_CODE), (major >> 16) & 0xff) {
            // C_PRINCIPAL_UNKNOWN, CLIENT_REVOKED, KEY_EXPIRED
            (6 | 18 | 23, _) => Problem::UnknownClient,
            // S_PRINCIPAL_UNKNOWN
            (7, _) => Problem::UnknownService,
            // PREAUTH_FAILED, BAD_INTEGRITY, BADKEYVER, NOKEY
            (24 | 31 | 44 | 45, _) => Problem::WrongKey,
            // NEVER_VALID, TKT_NYV, SKEW, KDCREP_SKEW
            (11 | 33 | 37 | 148, _) => Problem::ClockSkew,
            // REPEAT
            (34, _) => Problem::Replay,
            // NOT_US
            (35, _) => Problem::WrongService,
            // SVC_UNAVAILABLE, KDC_UNREACH, REALM_CANT_RESOLVE
            (29 | 156 | 220, _) => Problem::KdcUnreachable,
            // CONFIG_BADFORMAT, REALM_UNKNOWN, CONFIG_NODEFREALM
            (136 | 154 | 224, _) => Problem::Config,
            // TKT_EXPIRED
            (32, _) | (_, CREDENTIALS_EXPIRED) => Problem::TicketExpired,
            // CC_NOTFOUND, FCC_NOFILE
            (141 | 195, _) | (_, NO_CREDENTIAL) => Problem::NoTicket,
            _ => Problem::Other,
        }
    }

    /// Finds the problem in the text of an [`Error`], which is all that a SASL failure carries.
    pub fn in_text(text: &str) -> Option<Problem> {
        Problem::ALL.into_iter().find(|problem| text.contains(problem.summary()))
    }

    /// Returns the description with which the error message starts.
    pub const fn summary(self) -> &'static str {
        match self {
            Problem::Library => "cannot use the Kerberos library",
            Problem::Config => "krb5.conf is invalid or incomplete",
            Problem::KdcUnreachable => "cannot reach the KDC",
            Problem::NoTicket => "there is no Kerberos ticket",
            Problem::TicketExpired => "the Kerberos ticket has expired",
            Problem::ClockSkew => "the clock skew is too large for Kerberos",
            Problem::Keytab => "cannot use the keytab",
            Problem::WrongKey => "the keytab has a wrong or outdated key",
            Problem::UnknownClient => "the KDC does not accept the client principal",
            Problem::UnknownService => "the KDC does not know the service principal",
            Problem::WrongService => "the Kerberos ticket is for another service",
            Problem::Replay => "the Kerberos token is a replay",
            Problem::Rejected => "the broker rejected the Kerberos ticket",
            Problem::Other => "Kerberos error",
        }
    }

    /// Returns a hint on what the operator can do.
    pub const fn hint(self) -> &'static str {
        match self {
            Problem::Library => {
                "install MIT Kerberos (libgssapi-krb5-2 on Debian and Ubuntu, krb5-libs on RHEL, krb5 from Homebrew), \
                 or set LOGBUS_GSSAPI_LIBRARY to the path of its libgssapi_krb5"
            }
            Problem::Config => {
                "check default_realm and the realm's kdc in /etc/krb5.conf, or in the file that KRB5_CONFIG names"
            }
            Problem::KdcUnreachable => {
                "check that the realm's kdc in krb5.conf is running and reachable from here; connections to the KDC \
                 do not use --proxy or --ssh"
            }
            Problem::NoTicket => "run `kinit`, or set useKeyTab=true, keyTab and principal in sasl.jaas.config",
            Problem::TicketExpired => {
                "run `kinit` to get a new ticket; a long-running process should use a keytab (useKeyTab=true)"
            }
            Problem::ClockSkew => {
                "the clocks of the client, the KDC and the broker may differ by at most clockskew in krb5.conf, 5 \
                 minutes by default; `timedatectl` shows whether a clock is synchronized"
            }
            Problem::Keytab => {
                "check keyTab and principal in the JAAS config; `klist -k KEYTAB` lists the principals in a keytab"
            }
            Problem::WrongKey => {
                "export the keytab again; the key version in `klist -k KEYTAB` must be the one that the KDC has"
            }
            Problem::UnknownClient => {
                "check principal in the JAAS config, and that the account is neither locked nor expired"
            }
            Problem::UnknownService | Problem::WrongService => {
                "the broker's principal must be SERVICE/HOST@REALM: check sasl.kerberos.service.name, and use the host \
                 name of that principal in the bootstrap servers and in advertised.listeners, not an alias or an IP \
                 address"
            }
            Problem::Replay => "try again; if this repeats, something on the network is resending requests",
            Problem::Rejected => {
                "the broker's log has the reason; the usual ones are clock skew on the broker, a wrong \
                 sasl.kerberos.service.name, an outdated keytab on the broker, and a client principal that \
                 sasl.kerberos.principal.to.local.rules does not map"
            }
            Problem::Other => "set KRB5_TRACE=/dev/stderr to see the steps of the Kerberos library",
        }
    }
}

/// A Kerberos failure. It contains no keys or tickets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The cause.
    pub problem: Problem,
    subject: Option<String>,
    detail: String,
}

impl Error {
    /// Creates an error. `detail` may be empty.
    pub fn new(problem: Problem, detail: impl AsRef<str>) -> Error {
        let printable = detail.as_ref().chars().map(|c| if c.is_control() { ' ' } else { c });
        Error { problem, subject: None, detail: printable.take(MAX_DETAIL_CHARS).collect() }
    }

    /// Names the principal or the file that the error is about.
    #[must_use]
    pub fn about(self, subject: impl Into<String>) -> Error {
        Error { subject: Some(subject.into()), ..self }
    }

    /// Adds a further fact to the message.
    pub(crate) fn and(self, fact: &str) -> Error {
        let separator = if self.detail.is_empty() { "" } else { "; " };
        Error { subject: self.subject, ..Error::new(self.problem, format!("{}{separator}{fact}", self.detail)) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.problem.summary())?;
        if let Some(subject) = &self.subject {
            write!(f, " ({subject})")?;
        }
        if self.detail.is_empty() { Ok(()) } else { write!(f, ": {}", self.detail) }
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kerberos_code_takes_precedence_over_the_general_status() {
        let no_credential = 7 << 16;
        let expired = 11 << 16;
        let failure = 13 << 16;
        for (major, minor, expected) in [
            (failure, -1_765_328_347, Problem::ClockSkew),
            (failure, -1_765_328_377, Problem::UnknownService),
            (failure, -1_765_328_350, Problem::Replay),
            (no_credential, -1_765_328_360, Problem::WrongKey),
            (no_credential, -1_765_328_228, Problem::KdcUnreachable),
            (no_credential, 2, Problem::NoTicket),
            (expired, 0, Problem::TicketExpired),
            (failure, i32::MAX, Problem::Other),
        ] {
            assert_eq!(Problem::of_status(major, i32::cast_unsigned(minor)), expected, "{minor}");
        }
    }

    #[test]
    fn a_problem_is_found_in_its_message_and_in_a_rejection_that_quotes_it() {
        for problem in Problem::ALL {
            assert_eq!(Problem::in_text(&Error::new(problem, "x").about("a@B").to_string()), Some(problem));
        }
        let rejection = Error::new(Problem::Rejected, Problem::ClockSkew.summary());
        assert_eq!(Problem::in_text(&rejection.to_string()), Some(Problem::ClockSkew));
        assert_eq!(Problem::in_text("Authentication failed: Invalid username or password"), None);
    }

    #[test]
    fn text_from_a_peer_cannot_forge_or_flood_log_lines() {
        let message = Error::new(Problem::Other, "a\n\u{1b}[2J".repeat(10_000)).to_string();
        assert!(!message.contains(char::is_control) && message.len() < 2 * MAX_DETAIL_CHARS);
    }
}
