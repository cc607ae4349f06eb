//! Sets up the broker's logging to stderr.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;

use super::LogFormat;
use logbus_cli_common::terminal::EscapingWriter;

/// Log filter used unless `LOGBUS_LOG` is set. openraft's verbose output is only useful to its developers.
const DEFAULT_FILTER: &str = "info,openraft=error";

/// Sends the log to stderr. `LOGBUS_LOG` takes a filter such as `debug` or `logbus::broker=debug`.
pub(crate) fn start(format: LogFormat) {
    let filter = EnvFilter::try_from_env("LOGBUS_LOG").unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| {
            let stderr = std::io::stderr();
            let is_terminal = stderr.is_terminal();
            EscapingWriter::log(stderr, is_terminal)
        })
        .with_target(false);
    // Initializing twice in one process has no effect, so the error is ignored.
    let _ = match format {
        LogFormat::Text => {
            let colour = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
            builder.with_ansi(colour).try_init()
        }
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
}
