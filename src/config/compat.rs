//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `ConfigValidationError`")]
    pub use crate::ConfigValidationError as ConfigRefusal;
}

impl crate::BrokerConfig {
    #[deprecated(note = "use `admin_security_listener`")]
    pub fn admin_door(&self) -> Option<&crate::Listener> {
        self.admin_security_listener()
    }

    #[deprecated(note = "use `admin_requires_authentication`")]
    pub fn admin_asks_for_logins(&self) -> bool {
        self.admin_requires_authentication()
    }

    #[deprecated(note = "use `listener_value`")]
    pub fn of_listener(&self, listener: &str, name: &str) -> Option<&str> {
        self.listener_value(listener, name)
    }

    #[deprecated(note = "use `non_default_u32`")]
    pub fn chosen(&self, name: &str) -> Option<u32> {
        self.non_default_u32(name)
    }
}

impl crate::ConfigError {
    #[deprecated(note = "use `kafka_message`")]
    pub fn as_kafka_says(&self) -> String {
        self.kafka_message()
    }
}

impl crate::Listener {
    #[deprecated(note = "use `is_wildcard`")]
    pub fn is_on_every_address(&self) -> bool {
        self.is_wildcard()
    }
}
