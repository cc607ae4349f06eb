//! The results of the latency probe as metrics: by broker, and by partition under KMinion's names.

use std::collections::BTreeMap;

use super::Source::Cluster;
use super::view::View;
use super::{Family, Source, family, gauge};
use crate::clusters::probe::{Counts, Target};
use crate::metrics::prometheus::{Kind, Metric, Samples, flag};
use logbus_model::durations::{Durations, DurationsSnapshot};

/// A label, and the function that returns its value.
type By = (&'static str, fn(&Target) -> i32);

const BROKER: By = ("broker", |target| target.broker);
const PARTITION: By = ("partition_id", |target| target.partition);

const PRODUCE_HELP: &str = "Time from sending a probe record with acks=all until its acknowledgement.";
const END_TO_END_HELP: &str = "Time from sending a probe record until a fetch returns it.";
const SENT_HELP: &str = "Probe records that were sent, whether or not they were acknowledged.";
const FAILED_HELP: &str = "Probe records that were not acknowledged.";
const LOST_HELP: &str = "Probe records that were acknowledged, but could not be consumed within 30 seconds.";

pub(super) const FAMILIES: &[Family] = &[
    gauge("logbus_probe_up", "1 if the probe's topic is set up, otherwise 0.", Cluster(up)),
    gauge(
        "logbus_probe_error_info",
        "Always 1, for each current error of the probe, with its detail as a label.",
        Cluster(errors),
    ),
    gauge(
        "logbus_probe_broker_covered",
        "1 if a broker leads a partition of the probe's topic, otherwise 0.",
        Cluster(coverage),
    ),
    counter("logbus_probe_records_total", SENT_HELP, Cluster(|view, out| count(view, out, BROKER, |c| c.sent))),
    counter(
        "logbus_probe_records_failed_total",
        FAILED_HELP,
        Cluster(|view, out| count(view, out, BROKER, |c| c.failed)),
    ),
    counter("logbus_probe_records_lost_total", LOST_HELP, Cluster(|view, out| count(view, out, BROKER, |c| c.lost))),
    histogram(
        "logbus_probe_produce_latency_seconds",
        PRODUCE_HELP,
        Cluster(|view, out| times(view, out, BROKER, |c| &c.produce)),
    ),
    histogram(
        "logbus_probe_end_to_end_latency_seconds",
        END_TO_END_HELP,
        Cluster(|view, out| times(view, out, BROKER, |c| &c.end_to_end)),
    ),
];

pub(super) const KMINION_FAMILIES: &[Family] = &[
    counter(
        "kminion_end_to_end_messages_produced_total",
        SENT_HELP,
        Cluster(|view, out| count(view, out, PARTITION, |c| c.sent)),
    ),
    gauge(
        "kminion_end_to_end_messages_produced_in_flight",
        "Probe records that are waiting for their acknowledgement.",
        Cluster(|view, out| count(view, out, PARTITION, |c| c.in_flight)),
    ),
    counter(
        "kminion_end_to_end_messages_produced_failed_total",
        FAILED_HELP,
        Cluster(|view, out| count(view, out, PARTITION, |c| c.failed)),
    ),
    counter(
        "kminion_end_to_end_messages_received_total",
        "Probe records that were consumed.",
        Cluster(|view, out| count(view, out, PARTITION, |c| c.consumed)),
    ),
    counter(
        "kminion_end_to_end_messages_lost_total",
        LOST_HELP,
        Cluster(|view, out| count(view, out, PARTITION, |c| c.lost)),
    ),
    histogram(
        "kminion_end_to_end_produce_latency_seconds",
        PRODUCE_HELP,
        Cluster(|view, out| times(view, out, PARTITION, |c| &c.produce)),
    ),
    histogram(
        "kminion_end_to_end_roundtrip_latency_seconds",
        END_TO_END_HELP,
        Cluster(|view, out| times(view, out, PARTITION, |c| &c.end_to_end)),
    ),
];

const fn counter(name: &'static str, help: &'static str, source: Source) -> Family {
    family(Metric { name, help, kind: Kind::Counter }, source)
}

const fn histogram(name: &'static str, help: &'static str, source: Source) -> Family {
    family(Metric { name, help, kind: Kind::Histogram }, source)
}

fn up(view: &View<'_>, out: &mut Samples<'_>) {
    view.probe.read(|state| out.add(&[], flag(state.topic_error.is_none() && !state.targets.is_empty())));
}

fn errors(view: &View<'_>, out: &mut Samples<'_>) {
    view.probe.read(|state| {
        state.topic_error.iter().for_each(|detail| out.add(&[("detail", detail)], 1.0));
        for (broker, detail) in &state.broker_errors {
            out.add(&[("broker", &broker.to_string()), ("detail", detail)], 1.0);
        }
    });
}

fn coverage(view: &View<'_>, out: &mut Samples<'_>) {
    view.probe.read(|state| {
        for broker in view.brokers() {
            let is_covered = state.targets.get(&broker.id).is_some_and(|target| target.is_led);
            out.add(&[("broker", &broker.id.to_string())], flag(is_covered));
        }
    });
}

fn count(view: &View<'_>, out: &mut Samples<'_>, (label, key): By, value: fn(&Counts) -> u64) {
    let mut sums: BTreeMap<i32, u64> = BTreeMap::new();
    view.probe
        .read(|state| state.counts.iter().for_each(|(at, counts)| *sums.entry(key(at)).or_default() += value(counts)));
    sums.into_iter().for_each(|(id, sum)| out.add(&[(label, &id.to_string())], sum as f64));
}

fn times(view: &View<'_>, out: &mut Samples<'_>, (label, key): By, value: fn(&Counts) -> &Durations) {
    let mut sums: BTreeMap<i32, DurationsSnapshot> = BTreeMap::new();
    view.probe.read(|state| {
        state.counts.iter().for_each(|(at, counts)| sums.entry(key(at)).or_default().read(value(counts)))
    });
    sums.iter().for_each(|(id, sum)| out.histogram(&[(label, &id.to_string())], sum));
}
