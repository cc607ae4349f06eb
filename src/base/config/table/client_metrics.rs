//! Settings of a client metrics subscription (KIP-714).

use crate::setting::{Setting, int, list};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    int("interval.ms").default("300000").awaits("client metrics").doc("How often clients push their metrics, in milliseconds."),
    list("match").default("").awaits("client metrics").doc("Clients that the subscription applies to, as selector=pattern pairs. An empty list matches all clients."),
    list("metrics").default("").awaits("client metrics").doc("Name prefixes of the metrics to push. An empty list selects none, and `*` selects all."),
];
