//! The checks that a node makes of its config at startup, for tools that run them ahead of time. They open no log
//! directory and no listener.

use super::assignors::validate_assignors;
use super::authorizer::validate_authorizer;
use super::certificates::Certificates;
use crate::runtime::authentication::Authenticator;
use logbus_config::BrokerConfig;
use logbus_state::metadata::supported_feature;

/// The results of the checks. An error is the message with which the node would refuse to start.
#[derive(Debug)]
#[non_exhaustive]
pub struct Preflight {
    /// The authorizer and the assignors.
    pub plug_ins: Result<(), String>,
    /// The SASL mechanisms of the listeners.
    pub authentication: Result<(), String>,
    /// Each TLS listener, and when its certificate expires, in seconds since the Unix epoch.
    pub certificates: Result<Vec<(String, i64)>, String>,
}

/// Checks a config. Reads the keystores that it names, and fetches the keys of its identity providers.
pub async fn check(config: &BrokerConfig) -> Preflight {
    let expiries = |certificates: Certificates| {
        certificates.all().iter().map(|(name, tls)| (name.clone(), tls.load().certificate.not_after)).collect()
    };
    Preflight {
        plug_ins: validate_authorizer(config).and_then(|()| validate_assignors(config)).map_err(|e| e.to_string()),
        authentication: Authenticator::begin(config).await.map(drop),
        certificates: Certificates::open(config).map(expiries).map_err(|e| e.to_string()),
    }
}

/// Returns the highest level of a feature that this version supports.
pub fn max_feature_level(name: &str) -> i16 {
    supported_feature(name).map_or(0, |range| range.max)
}
