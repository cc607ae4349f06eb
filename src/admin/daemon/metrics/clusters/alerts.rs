//! The alerts that the daemon sends, and their deliveries. A cluster without receivers has none of these series.

use super::Source::Cluster;
use super::view::View;
use super::{Family, family, gauge};
use crate::metrics::prometheus::{Kind, Metric, Samples, flag};
use logbus_alerts::{Phase, ReceiverRow};

pub(super) const FAMILIES: &[Family] = &[
    gauge("logbus_alerts", "Open alerts, by state.", Cluster(alerts)),
    family(
        counter("logbus_alert_deliveries_total", "Messages that were delivered, have failed or were dropped."),
        Cluster(deliveries),
    ),
    family(
        counter("logbus_alert_request_failures_total", "Failed requests to a receiver, including retried ones."),
        Cluster(|view, out| by_receiver(view, out, |receiver| Some(receiver.counts.failed_requests as f64))),
    ),
    gauge(
        "logbus_alert_queued_messages",
        "Messages that are waiting for a receiver.",
        Cluster(|view, out| by_receiver(view, out, |receiver| Some(receiver.queued as f64))),
    ),
    gauge(
        "logbus_alert_receiver_up",
        "1 if the last request to a receiver succeeded, otherwise 0. Absent before the first request.",
        Cluster(|view, out| by_receiver(view, out, |each| each.requested_at.map(|_| flag(each.error.is_none())))),
    ),
    gauge(
        "logbus_alert_state_saved",
        "1 if the state of the alerts would survive a restart, otherwise 0.",
        Cluster(|view, out| out.add_known(&[], view.alerter.map(|alerter| flag(alerter.state_error().is_none())))),
    ),
];

const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric { name, help, kind: Kind::Counter }
}

fn alerts(view: &View<'_>, out: &mut Samples<'_>) {
    for (phase, name) in Phase::ALL {
        out.add_known(&[("state", name)], view.alerter.map(|alerter| alerter.count(phase) as f64));
    }
}

fn deliveries(view: &View<'_>, out: &mut Samples<'_>) {
    for ReceiverRow { name, counts, .. } in view.alerter.iter().flat_map(|alerter| alerter.receivers()) {
        for (outcome, count) in
            [("delivered", counts.delivered), ("failed", counts.failed), ("dropped", counts.dropped)]
        {
            out.add(&[("receiver", &name), ("outcome", outcome)], count as f64);
        }
    }
}

fn by_receiver(view: &View<'_>, out: &mut Samples<'_>, value: fn(&ReceiverRow) -> Option<f64>) {
    for receiver in view.alerter.iter().flat_map(|alerter| alerter.receivers()) {
        out.add_known(&[("receiver", &receiver.name)], value(&receiver));
    }
}
