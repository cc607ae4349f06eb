//! The page cache and the disk space of files. POSIX offers no control of the page cache that macOS implements.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::path::Path;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

/// Fails like a Linux file system without non-blocking reads, so that the caller uses a normal read.
pub fn read_cached(_file: &File, _out: &mut [u8], _position: u64) -> rustix::io::Result<usize> {
    Err(Errno::OPNOTSUPP)
}

/// Ignores the advice, as some Linux file systems do.
pub fn evict(_file: &File, _position: u64, _len: Option<NonZeroU64>) -> rustix::io::Result<()> {
    Ok(())
}

/// Fails like a Linux file system that cannot reserve space past the end of a file.
pub fn preallocate(_file: &File, _position: u64, _len: u64) -> rustix::io::Result<()> {
    Err(Errno::OPNOTSUPP)
}

/// Extends an empty file to `len` bytes that occupy disk space.
pub fn allocate(file: &File, len: u64) -> rustix::io::Result<()> {
    // The two codes are the same on Linux, but not on macOS.
    rustix::fs::fallocate(file, FallocateFlags::empty(), 0, len)
        .map_err(|errno| if errno == Errno::NOTSUP { Errno::OPNOTSUPP } else { errno })
}

/// Fails, which leaves writeback to the kernel.
pub fn write_back(_file: &File, _position: u64, _len: u64) -> io::Result<()> {
    Err(super::unsupported())
}

/// Fails, which leaves the writes to the file's next sync.
pub fn start_write_back(_file: &File) -> io::Result<()> {
    Err(super::unsupported())
}

/// Fails, so that the caller syncs each file.
pub fn sync_file_system(_file: &File) -> io::Result<()> {
    Err(super::unsupported())
}

/// Returns `None`, because nothing shows whether a file system was mounted again.
pub fn page_cache_identity(_dir: &Path) -> Option<String> {
    None
}
