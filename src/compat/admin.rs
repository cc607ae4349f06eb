//! The admin daemon inside a broker. It reaches the broker without a socket, serves that node's metrics, and
//! authenticates callers like one of the broker's listeners.

pub use logbus_embedded_admin::*;

renamed!(type Names = AllowedHosts);

pub mod metrics {
    pub use logbus_embedded_admin::metrics::*;

    renamed!(use MetricsSource = logbus_embedded_admin::MetricsSource);
}
