//! This process and others: their identity, resource usage, limits and signals.

use std::fs;
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Resource, Rlimit, Signal, getrlimit, pidfd_open, pidfd_send_signal, setrlimit};

use super::stat::Stat;
use super::system::read;
use crate::{DiskBytes, ProcessState, Program, Usage, procfs};

/// Whether the writer of a pipe can still count the unread bytes after the reader has exited.
pub const COUNTS_BYTES_OF_CLOSED_PIPE: bool = true;

const DESCRIPTORS: &str = "/proc/self/fd";
/// The niceness of background threads.
const NICENESS: i32 = 10;

/// Returns the path of this program's file, and not that of a link to it.
pub fn executable() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// Returns a word that names the clock of [`ProcessState::start`]. Start times on different clocks are not comparable.
pub fn start_clock() -> io::Result<String> {
    super::system::boot_id()
}

/// Returns the state of a process, or `None` if it has exited or is a zombie.
pub fn state(pid: u32) -> io::Result<Option<ProcessState>> {
    let stat = read(&format!("/proc/{pid}/stat")).ok().and_then(|text| Stat::parse(&text));
    let running = stat.filter(|stat| !stat.has_exited());
    Ok(running.map(|stat| ProcessState { is_paused: stat.is_paused(), start: stat.start_ticks }))
}

/// Returns the time since a [`ProcessState::start`].
pub fn age(start: u64) -> Option<Duration> {
    let up: f64 = read("/proc/uptime").ok()?.split_whitespace().next()?.parse().ok()?;
    Duration::try_from_secs_f64(up - seconds(start)).ok()
}

/// Sends a signal to the process with this ID and start time. Does nothing if it has exited.
pub fn signal(pid: u32, start: u64, signal: Signal) -> io::Result<()> {
    let Some(id) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return Ok(()) };
    let handle = match pidfd_open(id, PidfdFlags::empty()) {
        Err(Errno::SRCH) => return Ok(()),
        other => other?,
    };
    // A pidfd always refers to the same process, so checking the start time after opening it is free of races.
    if state(pid)?.is_none_or(|found| found.start != start) {
        return Ok(());
    }
    match pidfd_send_signal(&handle, signal) {
        Err(Errno::SRCH) => Ok(()),
        other => Ok(other?),
    }
}

/// Returns whether this process ignores a signal, as it does SIGHUP under `nohup`.
pub fn ignores(signal: Signal) -> Option<bool> {
    let status = read("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    Some(u128::from_str_radix(mask.trim(), 16).ok()? & (1 << (signal.as_raw() - 1)) != 0)
}

/// Returns the current user's processes whose executable has the file name `name`.
pub fn programs(name: &str) -> io::Result<Vec<Program>> {
    procfs::programs(Path::new(procfs::ROOT), name)
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", procfs::ROOT)))
}

/// Returns a process if it is one of [`programs`].
pub fn program(name: &str, pid: i32) -> Option<Program> {
    procfs::program(Path::new(procfs::ROOT), name, pid)
}

/// Returns the resource usage of a process.
pub fn usage(pid: u32) -> io::Result<Usage> {
    usage_in(&format!("/proc/{pid}"))
}

/// Returns the resource usage of this process.
pub fn own_usage() -> io::Result<Usage> {
    usage_in("/proc/self")
}

fn usage_in(dir: &str) -> io::Result<Usage> {
    let stat = read(&format!("{dir}/stat"))?;
    let status = read(&format!("{dir}/status"))?;
    let bytes = |name| Some(number(&status, name)? * 1024);
    let (Some(stat), Some(resident_bytes)) = (Stat::parse(&stat), bytes("VmRSS:")) else {
        return Err(io::Error::other(format!("{dir} reports no resource usage")));
    };
    Ok(Usage {
        cpu_seconds: seconds(stat.cpu_ticks),
        virtual_bytes: stat.virtual_bytes,
        resident_bytes,
        peak_resident_bytes: bytes("VmHWM:"),
    })
}

/// Returns the start time of this process, in seconds since the epoch.
pub fn own_start_time() -> Option<f64> {
    let boot = number(&read("/proc/stat").ok()?, "btime ")?;
    Some(boot as f64 + seconds(Stat::parse(&read("/proc/self/stat").ok()?)?.start_ticks))
}

/// Returns the disk traffic of this process.
pub fn own_disk_bytes() -> Option<DiskBytes> {
    let io = read("/proc/self/io").ok()?;
    Some(DiskBytes { read: number(&io, "read_bytes:")?, written: number(&io, "write_bytes:")? })
}

/// Returns the soft limit on open files, if there is one.
pub fn file_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Returns the number of descriptors that this process has open.
pub fn open_files() -> Option<usize> {
    // Do not count the descriptor that reads the directory.
    Some(fs::read_dir(DESCRIPTORS).ok()?.count().saturating_sub(1))
}

/// Returns the total size of the temporary files that this process has open: those that never had a name, and deleted
/// ones whose name started with `prefix`.
pub fn temporary_file_bytes(prefix: &str) -> io::Result<u64> {
    // Linux names a file that was opened with `O_TMPFILE` after its inode.
    let prefixes = ["#", prefix].map(str::as_bytes);
    // A descriptor may be closed at any time.
    let size = |entry: fs::DirEntry| {
        let target = fs::read_link(entry.path()).ok()?;
        target.file_name().filter(|name| prefixes.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix)))?;
        fs::metadata(entry.path()).ok().filter(|file| file.nlink() == 0).map(|file| file.len())
    };
    Ok(fs::read_dir(DESCRIPTORS)?.flatten().filter_map(size).sum())
}

/// Raises the soft limit on open files to the hard limit, as the JVM does (`MaxFDLimit`).
pub fn raise_file_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum { Ok(()) } else { Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?) }
}

/// Lowers the CPU priority of the calling thread alone. This is best effort.
pub fn lower_thread_priority() {
    let _ = rustix::process::setpriority_process(None, NICENESS);
}

/// Makes the calling thread's sleeps end within microseconds of their deadline. This is best effort.
pub fn sleep_precisely() {
    let _ = rustix::thread::set_current_timer_slack(NonZeroU64::new(1));
}

/// Returns the first number on the line that starts with `name`.
fn number(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_ascii_whitespace().next()?.parse().ok()
}

fn seconds(ticks: u64) -> f64 {
    ticks as f64 / rustix::param::clock_ticks_per_second() as f64
}
