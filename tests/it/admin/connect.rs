//! Kafka Connect.
