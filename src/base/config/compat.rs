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
