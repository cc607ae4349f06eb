//! The options and errors of every way to run `top`.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::model::{Model, Screen, Ui};
use super::view::Theme;
use logbus_findings::Thresholds;
use logbus_watch::ClusterSnapshot;

/// Options of `top`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The bootstrap servers, shown until the first response arrives.
    pub bootstrap: String,
    /// The poll interval.
    pub interval: Duration,
    /// The initial tab.
    pub screen: Screen,
    /// Whether to print one frame as text and exit. This polls twice, one interval apart, so that rates can be
    /// computed.
    pub once: bool,
    /// Width and height of that frame. Defaults to the terminal size, or 80×24 without a terminal.
    pub size: Option<(u16, u16)>,
    /// Whether to use colour. See [`colour_from_env`].
    pub colour: bool,
    /// The file to record to. Without a terminal, `top` only records.
    pub record: Option<PathBuf>,
    /// The thresholds of the findings.
    pub thresholds: Thresholds,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            bootstrap: String::new(),
            interval: Duration::from_secs(1),
            screen: Screen::Overview,
            once: false,
            size: None,
            colour: colour_from_env(),
            record: None,
            thresholds: Thresholds::default(),
        }
    }
}

impl Options {
    pub(super) fn theme(&self) -> Theme {
        let theme = if self.colour { Theme::coloured() } else { Theme::plain() };
        if has_unicode(|name| std::env::var(name).ok()) { theme } else { theme.in_ascii() }
    }

    pub(super) fn initial_model(&self) -> Model {
        let mut cluster = ClusterSnapshot { interval: self.interval, ..ClusterSnapshot::default() };
        cluster.set_thresholds(self.thresholds);

        Model {
            cluster: cluster.into(),
            ui: Ui { screen: self.screen, ..Ui::default() },
            bootstrap: self.bootstrap.clone(),
            ..Model::default()
        }
    }
}

/// Returns whether the environment allows colour. A non-empty `NO_COLOR` or `TERM=dumb` disables it.
pub fn colour_from_env() -> bool {
    let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    !set("NO_COLOR") && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Returns whether the terminal can draw boxes and charts. Containers often set no locale, although their terminal can.
fn has_unicode(variable: impl Fn(&str) -> Option<String>) -> bool {
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().filter_map(&variable).find(|value| !value.is_empty());
    let is_utf8 = locale.is_none_or(|locale| locale.to_lowercase().replace('-', "").contains("utf8"));

    // The fonts of these consoles have no braille patterns.
    let is_console = variable("TERM").is_some_and(|term| term == "linux" || term.starts_with("vt"));
    is_utf8 && !is_console
}

/// An error that prevents `top` from running.
#[derive(Debug, thiserror::Error)]
pub enum TopError {
    /// The output is a pipe or a file.
    #[error("top needs a terminal: use `--once` to print one frame to a pipe or file")]
    NotATerminal,
    /// A terminal operation failed.
    #[error("cannot use the terminal: {0}")]
    Terminal(#[from] io::Error),
    /// No broker responded to a single-frame run.
    #[error("{0}")]
    Unanswered(String),
    /// The recording cannot be written.
    #[error("cannot record to {}: {source}", path.display())]
    Unrecorded {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicode_is_used_unless_the_locale_or_the_terminal_rules_it_out() {
        let with = |variables: &[(&str, &str)]| {
            has_unicode(|name| variables.iter().find(|(each, _)| *each == name).map(|(_, value)| (*value).to_owned()))
        };

        assert!(with(&[]) && with(&[("LANG", "de_DE.UTF-8")]) && with(&[("LC_ALL", ""), ("LANG", "C.utf8")]));
        assert!(!with(&[("LC_ALL", "C"), ("LANG", "C.UTF-8")]) && !with(&[("LANG", "en_US.ISO-8859-1")]));
        assert!(!with(&[("TERM", "linux")]) && !with(&[("TERM", "vt220")]));
    }
}
