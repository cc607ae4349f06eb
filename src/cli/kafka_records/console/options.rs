//! Options shared by the console consumers.

use logbus_kafka_common::grammar::jopt::{Opt, Type};

pub(crate) const ENABLE_SYSTEST_EVENTS: Opt =
    Opt::flag("enable-systest-events", "Print an event when the consumer shuts down. Used by system tests.");
pub(crate) const COMMAND_CONFIG: Opt = Opt::required(
    "command-config",
    Type::String,
    "config file",
    "A properties file for the consumer; --command-property overrides it.",
);
pub(crate) const COMMAND_PROPERTY: Opt =
    Opt::required("command-property", Type::String, "consumer_prop", "A consumer setting, key=value; may be repeated.");
pub(crate) const CONSUMER_PROPERTY: Opt = Opt::required(
    "consumer-property",
    Type::String,
    "consumer_prop",
    "(DEPRECATED) The old name of --command-property.",
);
pub(crate) const CONSUMER_CONFIG: Opt =
    Opt::required("consumer.config", Type::String, "config file", "(DEPRECATED) The old name of --command-config.");
pub(crate) const FORMATTER: Opt = Opt::required(
    "formatter",
    Type::String,
    "class",
    "The class that formats records: DefaultMessageFormatter, LoggingMessageFormatter or NoOpMessageFormatter.",
)
.or("org.apache.kafka.tools.consumer.DefaultMessageFormatter");
pub(crate) const FORMATTER_CONFIG: Opt = Opt::required(
    "formatter-config",
    Type::String,
    "config file",
    "A properties file for the formatter; --formatter-property overrides it.",
);
pub(crate) const INCLUDE: Opt =
    Opt::required("include", Type::String, "Java regex (String)", "The topics to read, as a regular expression.");
pub(crate) const KEY_DESERIALIZER: Opt =
    Opt::required("key-deserializer", Type::String, "deserializer for keys", "The class that deserializes keys.");
pub(crate) const MAX_MESSAGES: Opt =
    Opt::required("max-messages", Type::Integer, "num_messages", "Exit after this many records.");
pub(crate) const PROPERTY: Opt =
    Opt::required("property", Type::String, "prop", "(DEPRECATED) The old name of --formatter-property.");
pub(crate) const TOPIC: Opt = Opt::required("topic", Type::String, "topic", "The topic to read.");
pub(crate) const VALUE_DESERIALIZER: Opt =
    Opt::required("value-deserializer", Type::String, "deserializer for values", "The class that deserializes values.");
