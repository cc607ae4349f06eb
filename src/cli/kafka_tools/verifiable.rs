//! The clients of Kafka's system tests. Their code is in `kafka_records`.

/// `kafka-verifiable-consumer`.
pub mod consumer {
    use crate::tool::{Grammar, Tool};
    use logbus_kafka_records::verifiable::consumer::PARSER;
    pub use logbus_kafka_records::verifiable::consumer::run;

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-verifiable-consumer",
        classes: &["org.apache.kafka.tools.VerifiableConsumer"],
        grammar: Grammar::Options(&PARSER),
        kinds: &["event"],
        lines: true,
        offline: false,
        run,
    };
}

/// `kafka-verifiable-producer`.
pub mod producer {
    use crate::tool::{Grammar, Tool};
    use logbus_kafka_records::verifiable::producer::PARSER;
    pub use logbus_kafka_records::verifiable::producer::run;

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-verifiable-producer",
        classes: &["org.apache.kafka.tools.VerifiableProducer"],
        grammar: Grammar::Options(&PARSER),
        kinds: &["event"],
        lines: true,
        offline: false,
        run,
    };
}

/// `kafka-verifiable-share-consumer`.
pub mod share_consumer {
    use crate::tool::{Grammar, Tool};
    use logbus_kafka_records::verifiable::share_consumer::PARSER;
    pub use logbus_kafka_records::verifiable::share_consumer::run;

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-verifiable-share-consumer",
        classes: &["org.apache.kafka.tools.VerifiableShareConsumer"],
        grammar: Grammar::Options(&PARSER),
        kinds: &["event"],
        lines: true,
        offline: false,
        run,
    };
}
