//! The REST API as Confluent's clients use it.
