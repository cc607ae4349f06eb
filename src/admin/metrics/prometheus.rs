//! The Prometheus text exposition format, version 0.0.4.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use logbus_model::durations::DurationsSnapshot;

/// A source of metrics.
pub trait MetricsSource: Send + Sync {
    /// Adds the current values to the page.
    fn collect(&self, page: &mut Page);

    /// Returns the groups that this node coordinates. Each group's lag is reported only by its coordinator's daemon.
    fn groups(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the `node.id` of the local broker.
    fn broker_id(&self) -> Option<i32> {
        None
    }

    /// Returns the exporters whose metric names are also reported (`logbus.metrics.exporters`).
    fn exporters(&self) -> &[String] {
        &[]
    }
}

/// Lets a closure act as a source.
impl<F: Fn(&mut Page) + Send + Sync> MetricsSource for F {
    fn collect(&self, page: &mut Page) {
        self(page);
    }
}

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases until the process restarts.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// Quantiles over the last one to two minutes, with the sum and count since startup.
    Summary,
    /// Bucket counts since startup.
    Histogram,
    /// A gauge whose established name has a suffix that Prometheus reserves for histograms.
    Untyped,
}

/// The definition of a metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// The metric name.
    pub name: &'static str,
    /// The one-line HELP text.
    pub help: &'static str,
    /// The metric type.
    pub kind: Kind,
}

/// Defines a constant for each metric, and `ALL`. `Metric` and `Kind` must be in scope.
macro_rules! metrics {
    ($($id:ident $kind:ident $name:literal $help:literal;)*) => {
        $(#[doc = $help] pub const $id: Metric =
            Metric { name: $name, help: $help, kind: Kind::$kind };)*

        /// All metrics of this module, in output order.
        pub const ALL: &[Metric] = &[$($id),*];
    };
}
pub(super) use metrics;

/// The quantiles that Kafka's metrics report.
const QUANTILES: [(&str, f64); 6] =
    [("0.5", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// The samples collected for one scrape.
#[derive(Debug, Default)]
pub struct Page {
    samples: BTreeMap<&'static str, String>,
}

impl Page {
    /// Adds a sample of `metric` with the given labels. Values above 2^53 lose precision, as they do in Prometheus.
    pub fn add(&mut self, metric: &Metric, labels: &[(&str, &str)], value: f64) {
        self.sample(metric, "", labels, value);
    }

    /// Adds a [`Kind::Summary`] in milliseconds: the quantiles of recent values, and the sum and count of all values.
    pub fn summary(
        &mut self,
        metric: &Metric,
        labels: &[(&str, &str)],
        recent: &DurationsSnapshot,
        all: &DurationsSnapshot,
    ) {
        let ms = |duration: Duration| duration.as_micros() as f64 / 1e3;
        for (text, quantile) in QUANTILES {
            if let Some(found) = recent.quantile(quantile) {
                self.sample(metric, "", &[labels, &[("quantile", text)]].concat(), ms(found));
            }
        }
        self.sample(metric, "_sum", labels, ms(all.sum()));
        self.sample(metric, "_count", labels, all.count() as f64);
    }

    /// Adds a [`Kind::Histogram`] in seconds.
    pub fn histogram(&mut self, metric: &Metric, labels: &[(&str, &str)], all: &DurationsSnapshot) {
        for (limit, count) in all.by_limit() {
            let limit = seconds(limit).to_string();
            self.sample(metric, "_bucket", &[labels, &[("le", limit.as_str())]].concat(), count as f64);
        }
        self.sample(metric, "_bucket", &[labels, &[("le", "+Inf")]].concat(), all.count() as f64);
        self.sample(metric, "_sum", labels, seconds(all.sum()));
        self.sample(metric, "_count", labels, all.count() as f64);
    }

    fn sample(&mut self, metric: &Metric, suffix: &str, labels: &[(&str, &str)], value: f64) {
        let line = self.samples.entry(metric.name).or_default();
        line.push_str(metric.name);
        line.push_str(suffix);
        for (i, (name, value)) in labels.iter().enumerate() {
            line.push(if i == 0 { '{' } else { ',' });
            line.push_str(name);
            line.push_str("=\"");
            escape(value, line);
            line.push('"');
        }
        line.push_str(if labels.is_empty() { " " } else { "} " });
        // There may be hundreds of thousands of samples, nearly all integers, and formatting a float is several times
        // slower.
        let integer = value as i64;
        let _ = if integer as f64 == value { writeln!(line, "{integer}") } else { writeln!(line, "{value}") };
    }

    /// Renders every metric in `tables` that has samples, in order, with its HELP and TYPE lines.
    pub fn text(&self, tables: &[&[Metric]]) -> String {
        let mut out = String::new();
        for metric in tables.iter().copied().flatten() {
            let Some(samples) = self.samples.get(metric.name) else { continue };
            let kind = match metric.kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Summary => "summary",
                Kind::Histogram => "histogram",
                Kind::Untyped => "untyped",
            };
            let _ = writeln!(out, "# HELP {} {}\n# TYPE {} {kind}", metric.name, metric.help, metric.name);
            out.push_str(samples);
        }
        out
    }
}

/// Converts to seconds in one division, because a second one would add rounding noise.
fn seconds(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1e6
}

/// Appends an escaped label value.
fn escape(value: &str, line: &mut String) {
    if !value.contains(['\\', '"', '\n']) {
        return line.push_str(value);
    }
    line.push_str(&value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: Metric = Metric { name: "bytes_total", help: "Bytes received from producers.", kind: Kind::Counter };

    #[test]
    fn samples_follow_their_help_and_type_lines() {
        let mut page = Page::default();
        page.add(&BYTES, &[], 12.0);
        page.add(&BYTES, &[("topic", "a\"b")], 3.5);
        assert_eq!(
            page.text(&[&[BYTES]]),
            "# HELP bytes_total Bytes received from producers.\n\
             # TYPE bytes_total counter\n\
             bytes_total 12\n\
             bytes_total{topic=\"a\\\"b\"} 3.5\n"
        );
    }
}
