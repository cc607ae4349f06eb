//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `format_time`")]
    pub fn moment(seconds: i64) -> String {
        crate::format_time(seconds)
    }
}

pub(crate) mod aws {
    #[deprecated(note = "use `CredentialSource`")]
    pub use crate::aws::CredentialSource as Found;

    #[deprecated(note = "use `parse_process_output`")]
    pub fn of_process(output: &[u8]) -> Result<(crate::aws::AwsKey, Option<logbus_model::TimestampMs>), String> {
        crate::aws::parse_process_output(output)
    }
}

pub(crate) mod oauth {
    #[deprecated(note = "use `KeyRefreshSchedule`")]
    pub type KeyKeeper = crate::oauth::KeyRefreshSchedule;

    #[deprecated(note = "use `JwtParseError`")]
    pub use crate::oauth::JwtParseError as Unreadable;
}

impl crate::aws::Sources<'_> {
    #[deprecated(note = "finds only credentials that need no request to AWS")]
    pub fn find(&self, option: impl Fn(&str) -> Option<String>) -> Result<crate::aws::CredentialSource, String> {
        match self.identity(&option)? {
            crate::aws::Identity::Local(source) => Ok(source),
            _ => Err("no local AWS credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".into()),
        }
    }
}

impl crate::ListenerTls {
    #[deprecated(note = "use `ensure_compatible`")]
    pub fn may_follow(
        &self,
        before: &crate::ListenerTls,
        allow_dn_changes: bool,
        allow_san_changes: bool,
    ) -> Result<(), crate::store::StoreError> {
        self.ensure_compatible(before, allow_dn_changes, allow_san_changes)
    }
}

impl crate::ScramCredential {
    #[deprecated(note = "use `for_unknown_user`")]
    pub fn made_up(
        mechanism: logbus_model::ScramMechanism,
        secret: &[u8],
        name: &str,
        like: Option<(&[u8], i32)>,
    ) -> crate::ScramCredential {
        Self::for_unknown_user(mechanism, secret, name, like)
    }
}
