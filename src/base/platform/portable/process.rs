//! This process and others: their identity, resource usage, limits and signals. `sysinfo` reads the process table.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use sysinfo::{Pid, Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

use crate::{DiskBytes, ProcessState, Program, Usage};

/// macOS reports an empty pipe after the reader has exited, whatever was in it.
pub const COUNTS_BYTES_OF_CLOSED_PIPE: bool = cfg!(target_os = "linux");

/// `OPEN_MAX` of macOS. Its hard limit is "unlimited", but it rejects or does not honor a soft limit that high.
const MAX_OPEN_FILES: u64 = 10_240;

/// Resolves the path, because macOS reports the link that the program was started by.
pub fn executable() -> io::Result<PathBuf> {
    fs::canonicalize(std::env::current_exe()?)
}

/// Returns a constant, because start times are seconds since the epoch.
pub fn start_clock() -> io::Result<String> {
    Ok("epoch".to_owned())
}

/// Returns the state of a process, or `None` if it has exited or is a zombie.
pub fn state(pid: u32) -> io::Result<Option<ProcessState>> {
    let system = process_table(Some(pid), ProcessRefreshKind::nothing().with_tasks())?;
    let running = system.process(Pid::from_u32(pid)).filter(|process| !has_exited(process));
    Ok(running.map(|process| ProcessState {
        is_paused: matches!(process.status(), ProcessStatus::Stop | ProcessStatus::Tracing),
        start: process.start_time(),
    }))
}

/// A zombie holds its files and their locks until its last thread has exited.
fn has_exited(process: &Process) -> bool {
    let has_threads = process.tasks().is_some_and(|tasks| tasks.iter().any(|task| *task != process.pid()));
    matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead) && !has_threads
}

/// Returns the time since a [`ProcessState::start`].
pub fn age(start: u64) -> Option<Duration> {
    SystemTime::UNIX_EPOCH.elapsed().ok()?.checked_sub(Duration::from_secs(start))
}

/// Checks the start time and then sends the signal. Unlike on Linux, the ID could be reused between the two steps.
pub fn signal(pid: u32, start: u64, signal: Signal) -> io::Result<()> {
    let Some(id) = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw) else { return Ok(()) };
    if state(pid)?.is_none_or(|found| found.start != start) {
        return Ok(());
    }
    match kill_process(id, signal) {
        Err(Errno::SRCH) => Ok(()),
        other => Ok(other?),
    }
}

/// Returns `None`, because only `sigaction` could tell, which has no safe interface.
pub fn ignores(_signal: Signal) -> Option<bool> {
    None
}

/// Returns the current user's processes whose executable has the file name `name`.
pub fn programs(name: &str) -> io::Result<Vec<Program>> {
    find_programs(name, None)
}

/// Returns a process if it is one of [`programs`].
pub fn program(name: &str, pid: i32) -> Option<Program> {
    find_programs(name, Some(pid.try_into().ok()?)).ok()?.into_iter().find(|program| program.pid == pid)
}

fn find_programs(name: &str, pid: Option<u32>) -> io::Result<Vec<Program>> {
    let always = UpdateKind::Always;
    let fields = ProcessRefreshKind::nothing().without_tasks().with_user(always);
    let system = process_table(pid, fields.with_exe(always).with_cmd(always).with_cwd(always))?;
    let user = rustix::process::geteuid().as_raw();
    let program = |process: &Process| {
        process.effective_user_id().filter(|owner| ***owner == user)?;
        let directory = process.cwd().map(PathBuf::from);
        // macOS reports the path as it was passed to `exec`, so it may be relative or a link.
        let path = directory.clone().unwrap_or_default().join(process.exe()?);
        fs::canonicalize(&path).unwrap_or(path).file_name().filter(|found| *found == name)?;
        let args = process.cmd().iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
        Some(Program { pid: process.pid().as_u32().try_into().ok()?, args, directory })
    };
    Ok(system.processes().values().filter_map(program).collect())
}

/// Returns the resource usage of a process, without its peak memory.
pub fn usage(pid: u32) -> io::Result<Usage> {
    let system = process_table(Some(pid), ProcessRefreshKind::nothing().without_tasks().with_cpu().with_memory())?;
    // `sysinfo` returns zeros for a process that this user may not inspect.
    let Some(process) = system.process(Pid::from_u32(pid)).filter(|process| process.memory() > 0) else {
        return Err(io::Error::other("it is not running, or belongs to another user"));
    };
    Ok(Usage {
        cpu_seconds: process.accumulated_cpu_time() as f64 / 1e3,
        virtual_bytes: process.virtual_memory(),
        resident_bytes: process.memory(),
        peak_resident_bytes: None,
    })
}

/// Returns the resource usage of this process, without its peak memory.
pub fn own_usage() -> io::Result<Usage> {
    usage(std::process::id())
}

/// Returns the start time of this process, in whole seconds since the epoch.
pub fn own_start_time() -> Option<f64> {
    Some(state(std::process::id()).ok()??.start).filter(|start| *start > 0).map(|start| start as f64)
}

/// Returns `None`, because `sysinfo` returns zeros if it fails.
pub fn own_disk_bytes() -> Option<DiskBytes> {
    None
}

/// Returns the soft limit on open files, if there is one.
pub fn file_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Returns the number of descriptors that this process has open.
pub fn open_files() -> Option<usize> {
    // Do not count the descriptor that reads the directory.
    Some(fs::read_dir("/dev/fd").ok()?.count().saturating_sub(1))
}

/// Fails, because there is no portable way to get the former name of an open file.
pub fn temporary_file_bytes(_prefix: &str) -> io::Result<u64> {
    Err(super::unsupported())
}

/// Raises the soft limit on open files to 10,240, or to the hard limit if that is lower. macOS starts with 256.
pub fn raise_file_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(MAX_OPEN_FILES);
    if current.is_some_and(|current| current < wanted) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })?;
    }
    Ok(())
}

/// Keeps the priority. In POSIX, and on macOS, `setpriority` would slow down the whole process.
pub fn lower_thread_priority() {}

/// Keeps the system's timer precision.
pub fn sleep_precisely() {}

/// Reads one process or all of them.
///
/// # Errors
/// If this process is missing too. `sysinfo` returns an empty table if it fails, which must not count as an exit.
fn process_table(pid: Option<u32>, fields: ProcessRefreshKind) -> io::Result<System> {
    let own = Pid::from_u32(std::process::id());
    let mut pids: Vec<Pid> = pid.map(Pid::from_u32).into_iter().chain([own]).collect();
    pids.dedup();
    let selection = if pid.is_some() { ProcessesToUpdate::Some(&pids) } else { ProcessesToUpdate::All };
    let mut system = System::new().map_err(|error| io::Error::other(error.to_string()))?;
    system.refresh_processes_specifics(selection, false, fields);
    if system.process(own).is_none() {
        return Err(io::Error::other("the system does not list its processes"));
    }
    Ok(system)
}
