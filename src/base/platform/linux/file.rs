//! The page cache and the disk space of files.

use std::fs::{self, File};
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{Advice, AtFlags, CWD, FallocateFlags, StatxFlags, major, minor, statx};
use rustix::io::ReadWriteFlags;

/// Reads as much as the page cache has at `position`, without waiting for the disk.
///
/// # Errors
/// `AGAIN` if the first byte is not cached, and `OPNOTSUPP` if the file system has no such reads.
#[inline]
pub fn read_cached(file: &File, out: &mut [u8], position: u64) -> rustix::io::Result<usize> {
    rustix::io::preadv2(file, &mut [IoSliceMut::new(out)], position, ReadWriteFlags::NOWAIT)
}

/// Advises the kernel to evict the clean pages of a range, and to start writeback of the dirty ones. Without `len`, the
/// range ends with the file.
#[inline]
pub fn evict(file: &File, position: u64, len: Option<NonZeroU64>) -> rustix::io::Result<()> {
    rustix::fs::fadvise(file, position, len, Advice::DontNeed)
}

/// Reserves disk space for a range, without changing the file's size.
#[inline]
pub fn preallocate(file: &File, position: u64, len: u64) -> rustix::io::Result<()> {
    rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, position, len)
}

/// Extends an empty file to `len` bytes that occupy disk space.
///
/// # Errors
/// `OPNOTSUPP` if the file system cannot do that.
pub fn allocate(file: &File, len: u64) -> rustix::io::Result<()> {
    rustix::fs::fallocate(file, FallocateFlags::empty(), 0, len)
}

/// Writes the dirty pages of a range and waits for them. It writes no metadata and does not flush the disk's cache.
pub fn write_back(file: &File, position: u64, len: u64) -> io::Result<()> {
    sync_file_range(file, position, len, libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER)
}

/// Starts to write all dirty pages of a file. It does not wait, so the file's next sync still reports a failed write.
pub fn start_write_back(file: &File) -> io::Result<()> {
    sync_file_range(file, 0, 0, libc::SYNC_FILE_RANGE_WRITE)
}

#[allow(unsafe_code)]
fn sync_file_range(file: &File, position: u64, len: u64, flags: libc::c_uint) -> io::Result<()> {
    let position = position.try_into().map_err(io::Error::other)?;
    let len = len.try_into().map_err(io::Error::other)?;
    // Neither rustix nor nix wraps this call.
    // SAFETY: the call takes no pointers, and `file` keeps the descriptor open.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), position, len, flags) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Syncs the whole file system of `file`. It fails if any write to it has failed since `file` was opened.
///
/// # Errors
/// Also fails where the call could hide an error: before Linux 5.17, and on file systems other than ext4 and XFS.
pub fn sync_file_system(file: &File) -> io::Result<()> {
    const EXT4_AND_XFS: [rustix::fs::FsWord; 2] = [0xEF53, 0x5846_5342];
    let system = rustix::system::uname();
    let release = system.release().to_string_lossy();
    let version = Vec::from_iter(release.split(['.', '-']).take(2).map_while(|number| number.parse::<u32>().ok()));
    if version[..] < [5, 17][..] || !EXT4_AND_XFS.contains(&rustix::fs::fstatfs(file)?.f_type) {
        return Err(io::ErrorKind::Unsupported.into());
    }
    rustix::fs::syncfs(file)?;

    // Without a journal, ext4 writes the inodes only after it has flushed the disk's cache.
    file.sync_all()
}

/// Returns the boot ID, device and mount of a directory, which must be unchanged for its unsynced data to survive.
/// `None` if they are unavailable.
pub fn page_cache_identity(dir: &Path) -> Option<String> {
    let boot = super::system::boot_id().ok()?;
    let device = fs::metadata(dir).ok()?.dev();
    let mount = superblock_id(device).or_else(|| mount_id(dir))?;
    Some(format!("boot {boot} device {device} mount {mount}"))
}

/// Returns the inode of the sysfs directory that ext4 and XFS create when they mount a device. Unlike a mount ID, it is
/// the same in every mount namespace, so it survives the restart of a container or a systemd unit.
fn superblock_id(device: u64) -> Option<u64> {
    let link = fs::read_link(format!("/sys/dev/block/{}:{}", major(device), minor(device))).ok()?;
    let name = link.file_name()?;
    ["/sys/fs/ext4", "/sys/fs/xfs"].iter().find_map(|root| Some(fs::metadata(Path::new(root).join(name)).ok()?.ino()))
}

/// Returns the mount ID. Linux never reuses it from version 6.8 on.
fn mount_id(dir: &Path) -> Option<u64> {
    const MNT_ID_UNIQUE: StatxFlags = StatxFlags::from_bits_retain(0x4000);
    Some(statx(CWD, dir, AtFlags::empty(), StatxFlags::MNT_ID | MNT_ID_UNIQUE).ok()?.stx_mnt_id)
}
