//! Terminal setup, restoration and key input.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event as Input, KeyCode, KeyEventKind, KeyModifiers};
use tokio::sync::mpsc;

use super::run::TopError;
use super::update::{Event, Key};

/// Returns whether both stdin and stdout are terminals.
pub(super) fn is_interactive() -> bool {
    io::stdout().is_terminal() && io::stdin().is_terminal()
}

/// A terminal in raw mode on the alternate screen. Dropping it restores the terminal. On a panic, the hook of
/// `ratatui::try_init` restores it before the message is printed.
pub(super) struct TerminalGuard(pub(super) DefaultTerminal);

impl TerminalGuard {
    /// Takes over the terminal, or fails if there is none.
    pub(super) fn enter() -> Result<TerminalGuard, TopError> {
        if !is_interactive() {
            return Err(TopError::NotATerminal);
        }
        Ok(TerminalGuard(ratatui::try_init()?))
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        ratatui::restore();
    }
}

/// Reads keys until the receiver is dropped. Runs on its own thread because terminal reads block.
pub(super) fn read_keys(events: &mpsc::UnboundedSender<Option<Event>>) {
    while !events.is_closed() {
        let input = match event::poll(Duration::from_millis(200)) {
            Ok(false) => continue,
            Ok(true) => event::read(),
            Err(e) => Err(e),
        };
        let sent = match input {
            Ok(Input::Key(key)) if key.kind != KeyEventKind::Release => match translate(key.code, key.modifiers) {
                Some(key) => events.send(Some(Event::Key(key))),
                None => Ok(()),
            },
            Ok(Input::Resize(..)) => events.send(None),
            Ok(_) => Ok(()),
            // The terminal is gone, so quit.
            Err(_) => {
                let _ = events.send(Some(Event::Key(Key::Interrupt)));
                return;
            }
        };
        if sent.is_err() {
            return;
        }
    }
}

fn translate(code: KeyCode, modifiers: KeyModifiers) -> Option<Key> {
    Some(match code {
        KeyCode::Char('c') if modifiers.contains(KeyModifiers::CONTROL) => Key::Interrupt,
        KeyCode::Char(_) if modifiers.intersects(KeyModifiers::CONTROL | KeyModifiers::ALT) => return None,
        KeyCode::Char(c) => Key::Char(c),
        KeyCode::Enter => Key::Enter,
        KeyCode::Esc => Key::Esc,
        KeyCode::Backspace => Key::Backspace,
        KeyCode::Tab => Key::Tab,
        KeyCode::BackTab => Key::BackTab,
        KeyCode::Up => Key::Up,
        KeyCode::Down => Key::Down,
        KeyCode::Left => Key::Left,
        KeyCode::Right => Key::Right,
        KeyCode::PageUp => Key::PageUp,
        KeyCode::PageDown => Key::PageDown,
        KeyCode::Home => Key::Home,
        KeyCode::End => Key::End,
        _ => return None,
    })
}

/// Resolves when the process receives a stop signal, so that the terminal can be restored before exit.
pub(super) async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let wait = |kind: SignalKind| async move {
        match signal(kind) {
            Ok(mut signals) => {
                signals.recv().await;
            }
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        () = wait(SignalKind::terminate()) => {}
        () = wait(SignalKind::interrupt()) => {}
        () = wait(SignalKind::hangup()) => {}
    }
}
