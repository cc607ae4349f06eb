//! The checks that a node makes of its config at startup, for tools that run them ahead of time. They open no log
//! directory and no listener.

use super::assignors::validate_assignors;
use super::authorizer::validate_authorizer;
use super::certificates::Certificates;
use crate::runtime::cluster::peers::security::PeerKind;
use crate::runtime::security::authentication::{Authenticator, unsigned_tokens};
use logbus_config::BrokerConfig;
use logbus_segment_objects::StorageSetup;
use logbus_state::metadata::supported_feature;

/// The results of the checks. An error is the message with which the node would refuse to start.
#[derive(Debug)]
pub struct Preflight {
    /// The authorizer and the assignors.
    pub plug_ins: Result<(), String>,
    /// The SASL mechanisms of the listeners.
    pub authentication: Result<(), String>,
    /// Each TLS listener, and when its certificate expires, in seconds since the Unix epoch.
    pub certificates: Result<Vec<(String, i64)>, String>,
    /// Each listener that enables GSSAPI, if `authentication` succeeded.
    pub kerberos: Vec<KerberosListener>,
    /// The settings of tiered storage.
    pub tiered_storage: Result<StorageSetup, String>,
}

/// A listener that enables GSSAPI.
#[derive(Debug)]
pub struct KerberosListener {
    /// The listener's name.
    pub name: String,
    /// The principal in its JAAS config.
    pub principal: String,
    /// Whether this machine has the Kerberos library and the principal's key.
    pub keytab: Result<(), logbus_kerberos::Error>,
}

/// Checks a config. Reads the keystores and keytabs that it names, and fetches the keys of its identity providers.
pub async fn check(config: &BrokerConfig) -> Preflight {
    let expiries = |certificates: Certificates| {
        certificates.all().iter().map(|(name, tls)| (name.clone(), tls.load().certificate.not_after)).collect()
    };
    let authenticator = Authenticator::from_config(config).await;
    let mut kerberos = Vec::new();
    for (name, rules) in authenticator.as_ref().map(Authenticator::kerberos_listeners).unwrap_or_default() {
        let principal = rules.principal().to_owned();
        kerberos.push(KerberosListener { name, principal, keytab: rules.check_keytab().await });
    }
    Preflight {
        plug_ins: validate_authorizer(config).and_then(|()| validate_assignors(config)).map_err(|e| e.to_string()),
        authentication: authenticator.map(drop),
        kerberos,
        tiered_storage: StorageSetup::of_broker(config),
        certificates: Certificates::open(config).map(expiries).map_err(|e| e.to_string()),
    }
}

/// Returns the warnings about security settings that a node logs at startup.
pub fn security_warnings(config: &BrokerConfig) -> Vec<String> {
    let mut warnings = config.security_warnings();
    warnings.extend(unsigned_tokens::warnings(config));
    warnings.extend(PeerKind::all(config).filter_map(|kind| kind.authentication_warning(config)));
    warnings
}

/// Returns the highest level of a feature that this version supports.
pub fn max_feature_level(name: &str) -> i16 {
    supported_feature(name).map_or(0, |range| range.max)
}
