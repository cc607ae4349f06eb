//! Small utilities that know nothing about Kafka.

pub(crate) mod join;
pub(crate) mod log_limit;
pub(crate) mod log_rate_limiter;
pub(crate) mod memory;
pub(crate) mod memory_pool;
pub(crate) mod request_timer;
pub(crate) mod response_cache;
pub mod workers;
