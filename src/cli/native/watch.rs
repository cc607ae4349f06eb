//! `--watch`, which reruns a command and redraws its output. The output is buffered into a frame and drawn at once to
//! avoid flicker.

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::display;
use super::error::{CliError, Exit};
use logbus_cli_common::terminal;
use logbus_model::TimestampMs;

/// The clap id of the option.
pub(crate) const OPTION: &str = "watch";

/// Minimum interval. With a shorter one, each run would start before the previous one's responses arrive.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Frame {
    out: String,
    err: String,
}

static FRAME: Mutex<Option<Frame>> = Mutex::new(None);
static IS_OUT_CLOSED: AtomicBool = AtomicBool::new(false);

/// Parses an interval, raising it to the minimum.
pub(crate) fn parse_interval(text: &str) -> Result<Duration, String> {
    display::parse_duration(text).map(|interval| interval.max(MIN_INTERVAL))
}

/// Returns whether output is being captured into a frame.
pub(crate) fn is_on() -> bool {
    FRAME.lock().is_some()
}

/// Appends stdout text to the current frame. Returns `false` if there is no frame.
pub(crate) fn capture_stdout(text: &str) -> bool {
    FRAME.lock().as_mut().map(|frame| frame.out.push_str(text)).is_some()
}

/// Appends a stderr line to the current frame. Returns `false` if there is no frame.
pub(crate) fn capture_stderr(line: &str) -> bool {
    FRAME.lock().as_mut().map(|frame| frame.err.push_str(line)).is_some()
}

/// Writes directly to stdout. After the reader has closed the pipe, as `head` does, the text is dropped. The command
/// goes on, so that it finishes its changes and has its usual exit code.
pub(crate) fn write_out(text: &str) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(e) if e.kind() == std::io::ErrorKind::BrokenPipe => {
            IS_OUT_CLOSED.store(true, Ordering::Relaxed);
            Ok(())
        }
        other => other,
    }
}

/// Returns whether text was dropped, which ends a command that would print forever.
pub(crate) fn is_out_closed() -> bool {
    IS_OUT_CLOSED.load(Ordering::Relaxed)
}

/// Runs a command repeatedly until Ctrl-C. An error in the first run is fatal. Later errors are shown and retried.
pub(crate) fn repeat(interval: Duration, title: &str, mut run: impl FnMut() -> Result<Exit, CliError>) -> ExitCode {
    exit_on_ctrl_c();
    let screen = terminal::can_draw();
    let mut first = true;
    loop {
        let started = Instant::now();
        *FRAME.lock() = Some(Frame::default());
        let result = run();
        let failed = match &result {
            Ok(_) => None,
            Err(e) if e.exit() == Exit::ConditionFails => None,
            Err(_) => Some(()),
        };
        if let Err(e) = &result
            && (!first || failed.is_none())
        {
            e.print();
        }
        let frame = FRAME.lock().take().unwrap_or_default();
        if let Err(e) = result
            && first
            && failed.is_some()
        {
            return e.report();
        }
        let drawn = if screen {
            render_for_terminal(&heading(interval, title), &frame, first)
        } else {
            render_for_pipe(&frame, first)
        };
        if let Err(e) = write_out(&drawn) {
            return CliError::from(e).report();
        }
        if is_out_closed() {
            return ExitCode::SUCCESS;
        }
        if !screen {
            let _ = std::io::stderr().write_all(frame.err.as_bytes());
        }
        first = false;
        std::thread::sleep(interval.saturating_sub(started.elapsed()));
    }
}

fn heading(interval: Duration, title: &str) -> String {
    format!(
        "every {}   {}   {}",
        display::duration(interval),
        terminal::cell(title),
        display::time(TimestampMs::now().0)
    )
}

/// Returns the text that overwrites the previous frame: move to the top left, clear the end of each line, then clear
/// the rest of the screen.
fn render_for_terminal(heading: &str, frame: &Frame, first: bool) -> String {
    let mut text = String::from(if first { "\x1b[2J\x1b[H" } else { "\x1b[H" });
    for line in std::iter::once(heading).chain([""]).chain(frame.out.lines()).chain(frame.err.lines()) {
        text.push_str(line);
        text.push_str("\x1b[K\r\n");
    }
    text.push_str("\x1b[J");
    text
}

/// Returns a frame for non-terminal output. Frames are separated by an empty line, except JSON and YAML documents.
fn render_for_pipe(frame: &Frame, first: bool) -> String {
    let is_document = frame.out.starts_with(['{', '[']) || frame.out.starts_with("---");
    let gap = if first || is_document { "" } else { "\n" };
    format!("{gap}{}", frame.out)
}

/// Exits with code 0 on Ctrl-C, which is the normal way to stop watching.
fn exit_on_ctrl_c() {
    std::thread::spawn(|| {
        let ended = super::connection::block_on(tokio::signal::ctrl_c());
        if ended.is_ok_and(|signal| signal.is_ok()) {
            std::process::exit(0);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_overwrites_the_previous_one() {
        let frame = Frame { out: "A\nB\n".into(), err: "note\n".into() };
        let drawn = render_for_terminal("every 2s", &frame, false);
        assert_eq!(drawn, "\x1b[Hevery 2s\x1b[K\r\n\x1b[K\r\nA\x1b[K\r\nB\x1b[K\r\nnote\x1b[K\r\n\x1b[J");
    }

    #[test]
    fn raises_short_intervals_to_the_minimum() {
        assert_eq!(parse_interval("0"), Ok(MIN_INTERVAL));
        assert_eq!(parse_interval("5s"), Ok(Duration::from_secs(5)));
    }
}
