//! What a user's entry shows about their account. Each directory has its own attributes for this.

use std::collections::BTreeSet;

use ldap3::SearchEntry;

use super::failure::{Failure, Step};
use logbus_model::TimestampMs;
use logbus_text::times::rfc3339;

/// The time of the last password change in OpenLDAP, Active Directory, FreeIPA and 389 Directory Server.
const PASSWORD_TIMES: [&str; 4] = ["pwdChangedTime", "pwdLastSet", "krbLastPwdChange", "pwdUpdateTime"];
const MODIFY_TIME: &str = "modifyTimestamp";

/// The attributes that can block an account.
const BLOCKS: [(&str, Blocks); 8] = [
    ("pwdAccountLockedTime", Blocks::IfPresent),
    ("pwdReset", Blocks::IfTrue),
    ("pwdEndTime", Blocks::AfterTime),
    ("nsAccountLock", Blocks::IfTrue),
    ("krbPrincipalExpiration", Blocks::AfterTime),
    // ACCOUNTDISABLE and LOCKOUT (MS-ADTS, section 2.2.16).
    ("userAccountControl", Blocks::IfFlag(0x2)),
    ("msDS-User-Account-Control-Computed", Blocks::IfFlag(0x10)),
    ("accountExpires", Blocks::AfterFileTime),
];

/// The Unix epoch in milliseconds since 1601, where a Windows file time starts.
const UNIX_EPOCH_MS: i64 = 11_644_473_600_000;
const FILE_TIME_TICKS_PER_MS: i64 = 10_000;

/// The values of an attribute that block an account.
#[derive(Clone, Copy)]
enum Blocks {
    IfPresent,
    IfTrue,
    IfFlag(i64),
    /// A generalized time in UTC (RFC 4517, section 3.3.13).
    AfterTime,
    /// A Windows file time, where 0 means never.
    AfterFileTime,
}

impl Blocks {
    fn applies(self, value: &str, now: TimestampMs) -> bool {
        match self {
            Blocks::IfPresent => true,
            Blocks::IfTrue => value.eq_ignore_ascii_case("true"),
            Blocks::IfFlag(flag) => value.parse::<i64>().is_ok_and(|flags| flags & flag != 0),
            Blocks::AfterTime => seconds_digits(value) <= seconds_digits(&rfc3339(now.0)),
            Blocks::AfterFileTime => value
                .parse::<i64>()
                .is_ok_and(|ticks| ticks > 0 && ticks / FILE_TIME_TICKS_PER_MS - UNIX_EPOCH_MS <= now.0),
        }
    }
}

/// Returns a time as `YYYYMMDDhhmmss`, which sorts as text.
fn seconds_digits(time: &str) -> String {
    time.chars().filter(char::is_ascii_digit).take(14).collect()
}

/// The entry of a user.
#[derive(Clone)]
pub(super) struct UserEntry {
    pub(super) dn: String,
    /// The name as the directory spells it. Directories ignore case and extra spaces in the name that was typed.
    pub(super) name: String,
    /// The times of the last password change. It is empty if the directory shows none.
    pub(super) password_times: Vec<String>,
    pub(super) modify_time: Option<String>,
    /// The attributes that block the account, each as `NAME: VALUE`. A lock that has expired may still be listed.
    pub(super) blocks: BTreeSet<String>,
}

impl UserEntry {
    /// Returns the attributes to request. Most are operational, which a directory returns only by name.
    pub(super) fn attributes(name_attribute: &str) -> Vec<&str> {
        let mut attributes = vec![name_attribute, MODIFY_TIME];
        attributes.extend(PASSWORD_TIMES);
        attributes.extend(BLOCKS.map(|(attribute, _)| attribute));
        attributes
    }

    pub(super) fn parse(entry: &SearchEntry, name_attribute: &str, now: TimestampMs) -> Result<UserEntry, Failure> {
        let name = match values(entry, name_attribute) {
            [name] if !name.is_empty() => name.clone(),
            _ => {
                let cause = format!("{} must have exactly one readable value of {name_attribute}", entry.dn);
                return Err(Failure::rejected(Step::UserSearch, cause));
            }
        };

        let mut blocks = BTreeSet::new();
        for (attribute, rule) in BLOCKS {
            let blocking = values(entry, attribute).iter().filter(|value| rule.applies(value, now));
            blocks.extend(blocking.map(|value| format!("{attribute}: {value}")));
        }

        Ok(UserEntry {
            dn: entry.dn.clone(),
            name,
            password_times: PASSWORD_TIMES.iter().flat_map(|attribute| values(entry, attribute)).cloned().collect(),
            modify_time: values(entry, MODIFY_TIME).first().cloned(),
            blocks,
        })
    }

    /// Returns whether the directory may now accept a password that it rejected for the `earlier` entry.
    pub(super) fn may_accept_since(&self, earlier: &UserEntry) -> bool {
        // `modify_time` is no evidence, because a failed bind can change it.
        self.dn != earlier.dn
            || self.password_times != earlier.password_times
            || !earlier.blocks.is_subset(&self.blocks)
    }
}

fn values<'a>(entry: &'a SearchEntry, attribute: &str) -> &'a [String] {
    let found = entry.attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    found.map(|(_, values)| values.as_slice()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_the_blocked_accounts_of_each_directory() {
        // 2023-11-14T22:13:20Z.
        let now = TimestampMs(1_700_000_000_000);
        for (attribute, blocked, usable) in [
            ("pwdReset", "TRUE", "FALSE"),
            ("nsAccountLock", "true", "false"),
            ("pwdEndTime", "20231114221319Z", "20231114221321Z"),
            ("krbPrincipalExpiration", "20221231000000.5Z", "20240101000000Z"),
            ("userAccountControl", "514", "512"),
            ("msDS-User-Account-Control-Computed", "16", "0"),
            ("accountExpires", "133444735990000000", "133444736010000000"),
            ("accountExpires", "1", "0"),
            ("accountExpires", "1", "9223372036854775807"),
        ] {
            let is_blocked = |value: &str| {
                let attrs = [("uid", "ann"), (attribute, value)];
                let attrs = attrs.map(|(name, value)| (name.to_lowercase(), vec![value.to_owned()]));
                let entry = SearchEntry { dn: "cn=ann".to_owned(), attrs: attrs.into(), bin_attrs: [].into() };
                !UserEntry::parse(&entry, "uid", now).ok().unwrap().blocks.is_empty()
            };
            assert_eq!([blocked, usable].map(is_blocked), [true, false], "{attribute}");
        }
    }
}
