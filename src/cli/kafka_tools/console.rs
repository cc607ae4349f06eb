//! The console producer and consumers. Their code is in `kafka_records`.

/// `kafka-console-consumer`.
pub mod consumer {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::console::consumer::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-console-consumer",
        classes: &["org.apache.kafka.tools.consumer.ConsoleConsumer", "kafka.tools.ConsoleConsumer"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["record"],
        lines: true,
        offline: false,
        run,
    };
}

/// `kafka-console-producer`.
pub mod producer {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::console::producer::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-console-producer",
        classes: &["org.apache.kafka.tools.ConsoleProducer", "kafka.tools.ConsoleProducer"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["actions"],
        lines: false,
        offline: false,
        run,
    };
}

/// `kafka-console-share-consumer`.
pub mod share_consumer {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::console::share_consumer::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-console-share-consumer",
        classes: &["org.apache.kafka.tools.consumer.ConsoleShareConsumer"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["record"],
        lines: true,
        offline: false,
        run,
    };
}

/// Confluent's console tools for records with schemas.
pub(super) mod schemas {
    use crate::tool::{Grammar, Tool};
    use logbus_kafka_records::console::{consumer, producer};
    use logbus_schema::SchemaType;

    macro_rules! tools {
        ($consumer:ident, $producer:ident, $name:literal, $kind:ident) => {
            pub(crate) const $consumer: Tool = Tool {
                name: concat!("kafka-", $name, "-console-consumer"),
                classes: &[],
                grammar: Grammar::Jopt(consumer::OPTIONS),
                kinds: &["record"],
                lines: true,
                offline: false,
                run: |args, streams| consumer::run_with(Some(SchemaType::$kind), args, streams),
            };
            pub(crate) const $producer: Tool = Tool {
                name: concat!("kafka-", $name, "-console-producer"),
                classes: &[],
                grammar: Grammar::Jopt(producer::OPTIONS),
                kinds: &["actions"],
                lines: false,
                offline: false,
                run: |args, streams| producer::run_with(Some(SchemaType::$kind), args, streams),
            };
        };
    }

    tools!(AVRO_CONSUMER, AVRO_PRODUCER, "avro", Avro);
    tools!(JSON_CONSUMER, JSON_PRODUCER, "json-schema", Json);
    tools!(PROTOBUF_CONSUMER, PROTOBUF_PRODUCER, "protobuf", Protobuf);
}
