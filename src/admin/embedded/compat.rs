//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::AdminState {
    renamed!(fn with_names(self: Self, names: crate::AllowedHosts) -> crate::AdminState = Self::with_allowed_hosts);
    renamed!(fn of_broker(broker: std::sync::Arc<logbus_broker::Broker>) -> crate::AdminState = Self::for_broker);
}
