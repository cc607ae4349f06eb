//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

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
    renamed!(
        fn may_follow(self: &Self, before: &crate::ListenerTls, allow_dn_changes: bool, allow_san_changes: bool)
            -> Result<(), crate::store::StoreError> = Self::ensure_compatible
    );
}

impl crate::ScramCredential {
    renamed!(
        fn made_up(mechanism: logbus_model::ScramMechanism, secret: &[u8], name: &str, like: Option<(&[u8], i32)>)
            -> crate::ScramCredential = Self::for_unknown_user
    );
}
