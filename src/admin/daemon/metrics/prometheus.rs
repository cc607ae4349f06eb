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

    /// Returns why the local broker cannot serve clients well, although it responds.
    fn unready_reason(&self) -> Option<String> {
        None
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

impl Metric {
    /// Appends the HELP and TYPE lines.
    pub(super) fn write_header(&self, text: &mut String) {
        let kind = match self.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Summary => "summary",
            Kind::Histogram => "histogram",
            Kind::Untyped => "untyped",
        };
        let _ = writeln!(text, "# HELP {} {}\n# TYPE {} {kind}", self.name, self.help, self.name);
    }
}

/// Defines a constant for each metric, and `ALL`. `Metric` and `Kind` must be in scope.
macro_rules! metrics {
    ($($(#[$attribute:meta])* $id:ident $kind:ident $name:literal $help:literal;)*) => {
        $(#[doc = $help] $(#[$attribute])* pub const $id: Metric =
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
        self.samples(metric).add(labels, value);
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
        let mut samples = self.samples(metric);
        for (text, quantile) in QUANTILES {
            if let Some(found) = recent.quantile(quantile) {
                samples.add(&[labels, &[("quantile", text)]].concat(), ms(found));
            }
        }
        samples.write("_sum", labels, ms(all.sum()));
        samples.write("_count", labels, all.count() as f64);
    }

    /// Adds a [`Kind::Histogram`] in seconds.
    pub fn histogram(&mut self, metric: &Metric, labels: &[(&str, &str)], all: &DurationsSnapshot) {
        self.samples(metric).histogram(labels, all);
    }

    /// Repeats the samples of a counter or a gauge under another name.
    pub(super) fn alias(&mut self, metric: &Metric, alias: &Metric) {
        let Some(samples) = self.samples.get(metric.name) else { return };
        let mut copy = String::with_capacity(samples.len());
        for rest in samples.split_inclusive('\n').filter_map(|line| line.strip_prefix(metric.name)) {
            copy.push_str(alias.name);
            copy.push_str(rest);
        }
        self.samples.insert(alias.name, copy);
    }

    pub(super) fn samples(&mut self, metric: &Metric) -> Samples<'_> {
        Samples { text: self.samples.entry(metric.name).or_default(), name: metric.name, cluster: None }
    }

    /// Renders every metric in `tables` that has samples, in order, with its HELP and TYPE lines.
    pub fn text(&self, tables: &[&[Metric]]) -> String {
        let mut text = String::new();
        for metric in tables.iter().copied().flatten() {
            let Some(samples) = self.samples.get(metric.name).filter(|samples| !samples.is_empty()) else { continue };
            metric.write_header(&mut text);
            text.push_str(samples);
        }
        text
    }

    /// Returns the same text in pieces, without copying the samples.
    pub(super) fn into_chunks(mut self, tables: &[&[Metric]]) -> Vec<String> {
        let mut chunks = Vec::new();
        for metric in tables.iter().copied().flatten() {
            let Some(samples) =
                self.samples.get_mut(metric.name).map(std::mem::take).filter(|samples| !samples.is_empty())
            else {
                continue;
            };
            let mut header = String::new();
            metric.write_header(&mut header);
            chunks.extend([header, samples]);
        }
        chunks
    }
}

/// Labels that are rendered once for several metrics. Those of partitions are most of a large broker's scrape.
#[derive(Debug)]
pub struct RenderedLabels(String);

impl RenderedLabels {
    /// Renders the labels.
    pub fn new(labels: &[(&str, &str)]) -> RenderedLabels {
        let mut text = String::with_capacity(64);
        Samples { text: &mut text, name: "", cluster: None }.write_series("", labels);
        RenderedLabels(text)
    }

    /// Adds a sample with these labels to the page.
    pub fn add(&self, page: &mut Page, metric: &Metric, value: f64) {
        let mut samples = page.samples(metric);
        samples.text.push_str(metric.name);
        samples.text.push_str(&self.0);
        samples.write_value(value);
    }
}

/// Appends the samples of one metric to a text.
pub(super) struct Samples<'a> {
    pub(super) text: &'a mut String,
    pub(super) name: &'static str,
    /// The value of the label `cluster`, if the samples have it.
    pub(super) cluster: Option<&'a str>,
}

impl Samples<'_> {
    pub(super) fn add(&mut self, labels: &[(&str, &str)], value: f64) {
        self.write("", labels, value);
    }

    /// Adds a sample unless its value is unknown.
    pub(super) fn add_known(&mut self, labels: &[(&str, &str)], value: Option<f64>) {
        value.into_iter().for_each(|value| self.add(labels, value));
    }

    /// Adds one sample for each possible state: 1 for the current one and 0 for the others.
    pub(super) fn add_state(&mut self, labels: &[(&str, &str)], label: &str, states: &[&str], current: &str) {
        for state in states {
            self.add(&[labels, &[(label, state)]].concat(), flag(*state == current));
        }
    }

    /// Adds a sample for each known value, with its index as one more label. This renders most lines of a large cluster,
    /// so the text before the index is rendered only once.
    pub(super) fn add_indexed(
        &mut self,
        labels: &[(&str, &str)],
        index_label: &str,
        values: &mut dyn Iterator<Item = (i32, Option<f64>)>,
    ) {
        let start = self.text.len();
        self.write_series("", &[labels, &[(index_label, "")]].concat());
        let prefix = self.text.split_off(start);
        let prefix = prefix.strip_suffix("\"} ").unwrap_or(&prefix);
        for (index, value) in values {
            let Some(value) = value else { continue };
            self.text.push_str(prefix);
            let _ = write!(self.text, "{index}\"}} ");
            self.write_value(value);
        }
    }

    pub(super) fn histogram(&mut self, labels: &[(&str, &str)], all: &DurationsSnapshot) {
        for (limit, count) in all.by_limit() {
            let limit = seconds(limit).to_string();
            self.write("_bucket", &[labels, &[("le", limit.as_str())]].concat(), count as f64);
        }
        self.write("_bucket", &[labels, &[("le", "+Inf")]].concat(), all.count() as f64);
        self.write("_sum", labels, seconds(all.sum()));
        self.write("_count", labels, all.count() as f64);
    }

    fn write(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        self.write_series(suffix, labels);
        self.write_value(value);
    }

    fn write_series(&mut self, suffix: &str, labels: &[(&str, &str)]) {
        let line = &mut *self.text;
        line.push_str(self.name);
        line.push_str(suffix);
        let mut separator = '{';
        for (name, value) in self.cluster.map(|name| ("cluster", name)).iter().chain(labels) {
            line.push(std::mem::replace(&mut separator, ','));
            line.push_str(name);
            line.push_str("=\"");
            escape(value, line);
            line.push('"');
        }
        line.push_str(if separator == '{' { " " } else { "} " });
    }

    fn write_value(&mut self, value: f64) {
        let line = &mut *self.text;
        // There may be hundreds of thousands of samples, nearly all integers, and formatting a float is several times
        // slower.
        let integer = value as i64;
        let _ = if integer as f64 == value { writeln!(line, "{integer}") } else { writeln!(line, "{value}") };
    }
}

/// Returns the value of a metric that is true or false.
pub(super) fn flag(is_true: bool) -> f64 {
    f64::from(u8::from(is_true))
}

/// Converts to seconds in one division, because a second one would add rounding noise.
fn seconds(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1e6
}

/// Appends an escaped label value.
fn escape(value: &str, line: &mut String) {
    if !value.bytes().any(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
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
        assert_eq!(page.text(&[&[BYTES]]), page.into_chunks(&[&[BYTES]]).concat());
    }
}
