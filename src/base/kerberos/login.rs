//! The options of a JAAS `Krb5LoginModule`. Does no I/O.

use std::collections::BTreeMap;

/// The class name of the login module, without its package.
pub const LOGIN_MODULE: &str = "Krb5LoginModule";

/// A keytab or a ticket cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// The one that the Kerberos library selects from its environment variables and `krb5.conf`.
    Default,
    Named(String),
}

impl Location {
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Location::Default => None,
            Location::Named(name) => Some(name),
        }
    }
}

/// The source of a principal's credentials. It has a keytab, a ticket cache or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub(crate) principal: Option<String>,
    pub(crate) keytab: Option<Location>,
    pub(crate) ticket_cache: Option<Location>,
}

impl Login {
    /// Reads `principal`, `useKeyTab`, `keyTab`, `useTicketCache` and `ticketCache`. The other options concern the JVM.
    ///
    /// # Errors
    /// A message if the options name no credentials, or contradict each other.
    pub fn from_options(options: &BTreeMap<String, String>) -> Result<Login, String> {
        let option = |name: &str| options.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let location = |switch: &str, name: &str| {
            let is_on = option(switch).is_some_and(|value| value.eq_ignore_ascii_case("true"));
            // Java also takes a `file:` URL.
            let path = |value: &str| Location::Named(value.strip_prefix("file:").unwrap_or(value).to_owned());
            is_on.then(|| option(name).map_or(Location::Default, path))
        };
        let login = Login {
            principal: option("principal").map(str::to_owned),
            keytab: location("useKeyTab", "keyTab"),
            ticket_cache: location("useTicketCache", "ticketCache"),
        };
        match (&login.keytab, &login.ticket_cache) {
            (None, None) => Err(format!(
                "{LOGIN_MODULE} has no credentials: set useTicketCache=true to use the ticket from kinit, or \
                 useKeyTab=true with keyTab and principal"
            )),
            (_, None) if option("ticketCache").is_some() => {
                Err(format!("{LOGIN_MODULE} has ticketCache without useTicketCache=true"))
            }
            (Some(_), _) if login.principal.is_none() => Err(format!("{LOGIN_MODULE} has useKeyTab without principal")),
            _ => Ok(login),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn login(options: &str) -> Result<Login, String> {
        let pairs = options.split_whitespace().filter_map(|option| option.split_once('='));
        Login::from_options(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn a_keytab_or_a_cache_is_used_only_if_it_is_switched_on() {
        let keytab = login("useKeyTab=TRUE keyTab=file:/a.keytab principal=a storeKey=true").unwrap();
        assert_eq!((keytab.keytab, keytab.ticket_cache), (Some(Location::Named("/a.keytab".into())), None));
        let cache = login("useKeyTab=false keyTab=/a.keytab useTicketCache=true").unwrap();
        assert_eq!((cache.keytab, cache.ticket_cache), (None, Some(Location::Default)));
    }

    #[test]
    fn incomplete_options_are_rejected() {
        for (options, expected) in [
            ("", "has no credentials"),
            ("keyTab=/a principal=a", "has no credentials"),
            ("useKeyTab=true keyTab=/a", "useKeyTab without principal"),
            ("useKeyTab=true principal=a ticketCache=/b", "ticketCache without useTicketCache"),
        ] {
            assert!(login(options).unwrap_err().contains(expected), "{options}");
        }
    }
}
