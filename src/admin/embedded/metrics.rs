//! The metrics of a broker. Names match what the usual JMX exporter rules produce from Kafka's MBeans.

pub use logbus_admin::metrics::broker_names::*;
pub use logbus_admin::metrics::{Kind, Metric, Page};
