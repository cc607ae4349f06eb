//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `AllowedHosts`")]
    pub type Names = crate::AllowedHosts;
}

pub(crate) mod metrics {

    #[deprecated(note = "use `MetricsSource`")]
    pub use crate::MetricsSource;
}

impl crate::AdminState {
    #[deprecated(note = "use `with_allowed_hosts`")]
    pub fn with_names(self, names: crate::AllowedHosts) -> crate::AdminState {
        self.with_allowed_hosts(names)
    }

    #[deprecated(note = "use `for_broker`")]
    pub fn of_broker(broker: std::sync::Arc<logbus_broker::Broker>) -> crate::AdminState {
        Self::for_broker(broker)
    }
}
