//! Records the file operations of this thread with strace, so the code under test needs no hook.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

const CALLS: &str = "trace=openat,close,lseek,write,pwrite64,pwritev,copy_file_range,ftruncate,fsync,fdatasync,?rename,\
                     ?renameat,renameat2,?unlink,unlinkat,?rmdir,?mkdir,mkdirat,linkat,setxattr,statfs";

/// The path of the call that marks the end of a step.
const STEP_END: &str = "logbus-end-of-step";

/// A system call that succeeded, or the end of a step.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) name: String,
    /// The text of the arguments, without their strings.
    pub(super) arguments: Vec<String>,
    pub(super) strings: Vec<Vec<u8>>,
    pub(super) result: usize,
}

impl Call {
    pub(super) const END_OF_STEP: &str = "end of step";

    /// Returns a numeric argument, or `None` for a constant such as `AT_FDCWD`.
    pub(super) fn number(&self, index: usize) -> Option<usize> {
        self.arguments[index].parse().ok()
    }

    pub(super) fn text(&self, index: usize) -> &str {
        str::from_utf8(&self.strings[index]).unwrap()
    }

    /// Parses a line such as `write(3, "\x41", 1) = 1`.
    fn parse(line: &str) -> Option<Call> {
        let (call, result) = line.rsplit_once(" = ")?;
        let (name, arguments) = call.trim_end().strip_suffix(')')?.split_once('(')?;
        let parts: Vec<&str> = arguments.split('"').collect();
        let strings: Vec<_> = parts.iter().skip(1).step_by(2).map(|hex| unescape(hex)).collect();
        let (name, result) = match strings.first() {
            Some(path) if path == STEP_END.as_bytes() => (Call::END_OF_STEP, 0),
            _ => (name, result.parse().ok()?),
        };
        let arguments = parts.iter().step_by(2).copied().collect::<String>().split(", ").map(str::to_owned).collect();
        Some(Call { name: name.to_owned(), arguments, strings, result })
    }
}

fn unescape(hex: &str) -> Vec<u8> {
    let digit = |byte: u8| if byte.is_ascii_digit() { byte - b'0' } else { byte - b'a' + 10 };
    hex.as_bytes().as_chunks::<4>().0.iter().map(|byte| digit(byte[2]) << 4 | digit(byte[3])).collect()
}

/// Marks the end of a step in the trace.
pub(super) fn end_step() {
    let _ = rustix::fs::statvfs(STEP_END);
}

struct Attached(Child);

impl Drop for Attached {
    fn drop(&mut self) {
        // On SIGTERM, strace detaches and flushes its output.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

/// Returns the calls that `work` makes.
pub(super) fn record(work: impl FnOnce() -> Result<(), String>) -> Result<Vec<Call>, String> {
    let thread = std::fs::read_link("/proc/thread-self").map_err(|_| "no strace")?;
    let output = tempfile::NamedTempFile::new().unwrap();
    let mut strace = Command::new("strace");
    strace.args(["-xx", "-s", "1000000", "-e", CALLS, "-o"]).arg(output.path());
    strace.arg("-p").arg(thread.file_name().unwrap()).stdin(Stdio::null()).stderr(Stdio::piped());
    let mut strace = Attached(strace.spawn().map_err(|_| "no strace")?);
    let mut messages = BufReader::new(strace.0.stderr.take().unwrap());
    let mut first = String::new();
    messages.read_line(&mut first).unwrap();
    let result =
        if first.contains("attached") { work() } else { Err(format!("strace cannot trace a process: {first}")) };
    drop(strace);
    result.map(|()| std::fs::read_to_string(output.path()).unwrap().lines().filter_map(Call::parse).collect())
}
