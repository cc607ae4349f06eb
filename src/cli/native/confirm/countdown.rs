//! Counts down on the terminal until a change goes ahead, unless the user stops it.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use rustix::process::{Signal, getpgrp, kill_current_process_group};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr};

const SECONDS: u64 = 10;
const SECOND: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The characters that stand for the end of the input, once the terminal has left canonical mode.
const END_OF_INPUT: [u8; 2] = [0x00, 0x04];

/// How a countdown has ended.
pub(super) enum End {
    /// The time is up.
    Expired,
    /// The user has pressed these keys.
    Stopped(String),
    /// The user has rejected the change.
    Cancelled,
}

/// Shows the countdown after `question`.
pub(super) fn run(question: &str) -> io::Result<End> {
    // A background job that reads the terminal or changes its mode is suspended.
    if !is_in_foreground() {
        note!("{question} Going ahead in {SECONDS}s, unless you resume this job with `fg`.");
        if !wait_until(Duration::from_secs(SECONDS), || Ok(is_in_foreground()))? {
            return Ok(End::Expired);
        }
    }

    let end = match input_bytes()? {
        0 => until_key(question)?,
        waiting_bytes => until_enter(question, waiting_bytes)?,
    };
    if let End::Expired = end {
        note!("{question} Going ahead.");
    }
    Ok(end)
}

fn until_key(question: &str) -> io::Result<End> {
    let terminal = SingleKeys::enable()?;
    let ctrl_c = terminal.usual.special_codes[SpecialCodeIndex::VINTR];
    let start = Instant::now();
    let mut keys = Vec::new();
    let is_stopped = count(question, "Press any key to stop.", || {
        keys = read_input()?;
        // `script` ends the input at once if it has none. Later, it is a user who presses Ctrl-D.
        keys.retain(|key| !END_OF_INPUT.contains(key) || start.elapsed() >= SECOND);
        Ok(!keys.is_empty())
    })?;
    drop(terminal);

    if !is_stopped {
        Ok(End::Expired)
    } else if keys.contains(&ctrl_c) {
        // The terminal would have sent this signal, which also stops the calling script.
        kill_current_process_group(Signal::INT)?;
        Ok(End::Cancelled)
    } else {
        Ok(End::Stopped(String::from_utf8_lossy(&keys).into_owned()))
    }
}

/// The waiting lines may be the rest of a script, so they are not read, and no answer after them can be. The terminal
/// stays in canonical mode, because leaving it would join them. It then reports only complete lines.
fn until_enter(question: &str, waiting_bytes: u64) -> io::Result<End> {
    let is_cancelled = count(question, "Press Enter to cancel.", || Ok(input_bytes()? > waiting_bytes))?;
    Ok(if is_cancelled { End::Cancelled } else { End::Expired })
}

/// Redraws the line every second, and clears it at the end. Returns whether `is_stopped` has ended the countdown.
fn count(question: &str, instruction: &str, mut is_stopped: impl FnMut() -> io::Result<bool>) -> io::Result<bool> {
    let line = |seconds: u64| format!("{question} Going ahead in {seconds}s. {instruction}");
    let width = line(SECONDS).len();
    let mut has_stopped = false;
    for seconds in (1..=SECONDS).rev() {
        io::stderr().write_all(format!("\r{:width$}", line(seconds)).as_bytes())?;
        has_stopped = wait_until(SECOND, &mut is_stopped)?;
        if has_stopped {
            break;
        }
    }
    io::stderr().write_all(format!("\r{:width$}\r", "").as_bytes())?;
    Ok(has_stopped)
}

/// Returns whether the condition holds before the timeout.
fn wait_until(timeout: Duration, mut condition: impl FnMut() -> io::Result<bool>) -> io::Result<bool> {
    let deadline = Instant::now() + timeout;
    while !condition()? {
        if Instant::now() >= deadline {
            return Ok(false);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(true)
}

/// A terminal that does not control this process has no foreground group for it.
fn is_in_foreground() -> bool {
    tcgetpgrp(io::stdin()).map_or(true, |group| group == getpgrp())
}

fn input_bytes() -> io::Result<u64> {
    Ok(rustix::io::ioctl_fionread(io::stdin())?)
}

/// Reads the waiting input without blocking.
fn read_input() -> io::Result<Vec<u8>> {
    let mut buffer = [0; 4096];
    let length = if input_bytes()? > 0 { rustix::io::read(io::stdin(), &mut buffer)? } else { 0 };
    Ok(buffer[..length].to_vec())
}

/// Makes the terminal pass on each key at once and without an echo, until it is dropped. That includes Ctrl-C, whose
/// signal would end the process before it has restored the terminal.
struct SingleKeys {
    usual: Termios,
}

impl SingleKeys {
    fn enable() -> io::Result<SingleKeys> {
        let usual = tcgetattr(io::stdin())?;
        let mut single = usual.clone();
        single.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
        single.special_codes[SpecialCodeIndex::VMIN] = 1;
        tcsetattr(io::stdin(), OptionalActions::Now, &single)?;
        Ok(SingleKeys { usual })
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.usual);
    }
}
