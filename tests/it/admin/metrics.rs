//! Metrics of whole clusters.
