//! The memory that this process may use, and the defaults that depend on it.

use std::sync::LazyLock;

use crate::runtime::storage::page_cache::machine_memory;

/// Returns the machine's memory in bytes, or the limit of the process's cgroup if that is lower. It is read once.
pub(crate) fn available() -> u64 {
    static BYTES: LazyLock<u64> = LazyLock::new(|| {
        let limit = logbus_platform::system::memory_limit();
        let machine = machine_memory();
        let Some(bytes) = limit.filter(|limit| *limit < machine) else { return machine };
        tracing::info!(bytes, "sizing memory defaults for the cgroup's limit");
        bytes
    });
    *BYTES
}

/// Returns the memory for requests if `queued.max.request.bytes` is -1.
pub(crate) fn default_request_bytes(memory: u64) -> u64 {
    (memory / 4).min(256 << 20)
}

/// Returns the memory for the log cleaner's offset maps if `log.cleaner.dedupe.buffer.size` is not set.
pub(crate) fn default_dedupe_bytes(memory: u64) -> u64 {
    (memory / 8).min(128 << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_shrink_below_one_gibibyte() {
        let mebibytes =
            |memory: u64| (default_request_bytes(memory << 20) >> 20, default_dedupe_bytes(memory << 20) >> 20);
        assert_eq!([256, 1024, 65536].map(mebibytes), [(64, 32), (256, 128), (256, 128)]);
    }
}
