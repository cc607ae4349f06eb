//! The performance tools. Their code is in `kafka_records`.

/// `kafka-consumer-perf-test`.
pub mod consumer {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::perf::consumer::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-consumer-perf-test",
        classes: &["org.apache.kafka.tools.ConsumerPerformance", "kafka.tools.ConsumerPerformance"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["consumer-perf"],
        lines: true,
        offline: false,
        run,
    };
}

/// `kafka-e2e-latency`.
pub mod e2e_latency {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::perf::e2e_latency::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-e2e-latency",
        classes: &["org.apache.kafka.tools.EndToEndLatency", "kafka.tools.EndToEndLatency"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["e2e-latency"],
        lines: false,
        offline: false,
        run,
    };
}

/// `kafka-producer-perf-test`.
pub mod producer {
    use crate::tool::{Grammar, Tool};
    use logbus_kafka_records::perf::producer::PARSER;
    pub use logbus_kafka_records::perf::producer::run;

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-producer-perf-test",
        classes: &["org.apache.kafka.tools.ProducerPerformance"],
        grammar: Grammar::Options(&PARSER),
        kinds: &["producer-perf"],
        lines: true,
        offline: false,
        run,
    };
}

/// `kafka-share-consumer-perf-test`.
pub mod share_consumer {
    use crate::tool::{Grammar, Tool};
    pub use logbus_kafka_records::perf::share_consumer::{OPTIONS, run};

    pub(crate) const TOOL: Tool = Tool {
        name: "kafka-share-consumer-perf-test",
        classes: &["org.apache.kafka.tools.ShareConsumerPerformance"],
        grammar: Grammar::Jopt(OPTIONS),
        kinds: &["share-consumer-perf"],
        lines: true,
        offline: false,
        run,
    };
}
