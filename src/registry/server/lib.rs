//! A Schema Registry.
