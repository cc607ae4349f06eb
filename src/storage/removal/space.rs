//! The usage of a file system, which limits what may be set aside on it.

use std::path::Path;

use crate::error::{FileError, IoContext as _};

/// The used and available bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes in use.
    pub used: u64,
    /// Bytes that an unprivileged process can still write.
    pub available: u64,
}

impl DiskUsage {
    /// The usage in percent above which records that were set aside for a routine cause are deleted. It is below the
    /// limit of the `disk-full` finding, so that moving replicas away always ends that finding.
    pub const ROUTINE_LIMIT: u8 = 80;

    /// The usage in percent above which the others are deleted too. They may have no other copy.
    pub const SET_ASIDE_LIMIT: u8 = 95;

    /// Queries the file system that contains `path`.
    pub fn of(path: &Path) -> Result<DiskUsage, FileError> {
        let stat = rustix::fs::statvfs(path).map_err(Into::into).at("stat the file system of", path)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(DiskUsage { used: bytes(stat.f_blocks.saturating_sub(stat.f_bfree)), available: bytes(stat.f_bavail) })
    }

    /// Returns the usage in percent, as `df` calculates it.
    pub fn percent(self) -> u8 {
        (u128::from(self.used) * 100).div_ceil(self.size().max(1)) as u8
    }

    /// Returns how many bytes must be freed to bring the usage down to `percent`.
    pub fn bytes_above(self, percent: u8) -> u64 {
        self.used.saturating_sub((self.size() * u128::from(percent) / 100) as u64)
    }

    fn size(self) -> u128 {
        u128::from(self.used) + u128::from(self.available)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_rounded_up_as_df_does() {
        let usage = DiskUsage { used: 901, available: 99 };
        assert_eq!((usage.percent(), usage.bytes_above(90), usage.bytes_above(95)), (91, 1, 0));
        assert_eq!(DiskUsage { used: 1401, available: 0 }.percent(), 100);
        assert_eq!(DiskUsage { used: 0, available: 0 }.percent(), 0);
    }
}
