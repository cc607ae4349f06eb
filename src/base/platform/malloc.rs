//! Configures the allocator of the C library. This module is the same on every system.

use std::num::NonZeroUsize;

/// Limits the number of glibc's arenas, unless `MALLOC_ARENA_MAX` does. Call it before the process starts a thread.
///
/// Each arena stays as large as it has ever been, and glibc creates up to eight per core. A server whose work moves
/// between threads would grow for hours.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code)]
pub fn limit_arenas(count: NonZeroUsize) {
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        // SAFETY: The call takes no pointer. If it fails, the process only uses more memory.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, count.get().try_into().unwrap_or(libc::c_int::MAX)) };
    }
}

/// Does nothing, because only glibc has arenas.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub const fn limit_arenas(_count: NonZeroUsize) {}
