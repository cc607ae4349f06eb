//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

pub(crate) mod root {
    #[deprecated(note = "use `ConfigValidationError`")]
    pub use crate::ConfigValidationError as ConfigRefusal;
}

impl crate::BrokerConfig {
    renamed!(fn admin_door(self: &Self) -> Option<&crate::Listener> = Self::admin_security_listener);
    renamed!(fn admin_asks_for_logins(self: &Self) -> bool = Self::admin_requires_authentication);
    renamed!(fn of_listener(self: &Self, listener: &str, name: &str) -> Option<&str> = Self::listener_value);
    renamed!(fn chosen(self: &Self, name: &str) -> Option<u32> = Self::non_default_u32);

    #[deprecated(note = "use `value(\"num.recovery.threads.per.data.dir\")`")]
    pub fn num_recovery_threads_per_data_dir(&self) -> i32 {
        self.int("num.recovery.threads.per.data.dir")
    }

    #[deprecated(note = "use `value(\"queued.max.requests\")`")]
    pub fn queued_max_requests(&self) -> i32 {
        self.int("queued.max.requests")
    }

    #[deprecated(note = "use `value(\"socket.listen.backlog.size\")`")]
    pub fn socket_listen_backlog(&self) -> i32 {
        self.int("socket.listen.backlog.size")
    }

    #[deprecated(note = "use `value(\"socket.receive.buffer.bytes\")`")]
    pub fn socket_receive_buffer_bytes(&self) -> i32 {
        self.int("socket.receive.buffer.bytes")
    }

    #[deprecated(note = "use `value(\"socket.send.buffer.bytes\")`")]
    pub fn socket_send_buffer_bytes(&self) -> i32 {
        self.int("socket.send.buffer.bytes")
    }

    #[deprecated(note = "use the `protocol` of a listener")]
    pub fn protocol_of(&self, listener: &str) -> Option<crate::SecurityProtocol> {
        self.protocol_map().iter().find(|(name, _)| name.eq_ignore_ascii_case(listener)).map(|(_, protocol)| *protocol)
    }
}

impl crate::ConfigError {
    renamed!(fn as_kafka_says(self: &Self) -> String = Self::kafka_message);
}

impl crate::Listener {
    renamed!(fn is_on_every_address(self: &Self) -> bool = Self::is_wildcard);
}
