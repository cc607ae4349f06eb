//! Terminal setup, restoration and key input.

use std::io::{self, IsTerminal as _};
use std::mem::ManuallyDrop;
use std::time::Duration;

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use tokio::sync::mpsc;

use super::options::TopError;
use super::update::Key;

/// Returns whether both stdin and stdout are terminals.
pub(super) fn is_interactive() -> bool {
    io::stdout().is_terminal() && io::stdin().is_terminal()
}

/// A terminal in raw mode on the alternate screen. Dropping it restores the terminal. On a panic, the hook of
/// `ratatui::try_init` restores it before the message is printed.
pub(super) struct TerminalGuard(pub(super) ManuallyDrop<DefaultTerminal>);

impl TerminalGuard {
    /// Takes over the terminal, or fails if there is none.
    pub(super) fn enter() -> Result<TerminalGuard, TopError> {
        if !is_interactive() {
            return Err(TopError::NotATerminal);
        }
        Ok(TerminalGuard(ManuallyDrop::new(ratatui::try_init()?)))
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        // `ratatui::restore` and the terminal's own drop print their errors, which panics once it has hung up.
        let _ = self.0.show_cursor();
        let _ = ratatui::try_restore();
    }
}

/// Something that the user did in the terminal.
pub(super) enum Input {
    Key(Key),
    Resize,
}

/// Reads the terminal until the receiver is dropped. It uses a thread, because those reads block.
pub(super) fn spawn_input_reader() -> mpsc::UnboundedReceiver<Input> {
    let (sender, inputs) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        while !sender.is_closed() {
            match read_input() {
                Ok(Some(input)) => _ = sender.send(input),
                Ok(None) => {}
                // The terminal is gone, so quit.
                Err(_) => {
                    let _ = sender.send(Input::Key(Key::Interrupt));
                    return;
                }
            }
        }
    });
    inputs
}

/// Waits briefly for an input that `top` uses.
fn read_input() -> io::Result<Option<Input>> {
    if !event::poll(Duration::from_millis(200))? {
        return Ok(None);
    }
    Ok(match event::read()? {
        Event::Key(key) if key.kind != KeyEventKind::Release => translate(key.code, key.modifiers).map(Input::Key),
        Event::Resize(..) => Some(Input::Resize),
        _ => None,
    })
}

fn translate(code: KeyCode, modifiers: KeyModifiers) -> Option<Key> {
    Some(match code {
        KeyCode::Char('c') if modifiers.contains(KeyModifiers::CONTROL) => Key::Interrupt,
        KeyCode::Char('u') if modifiers.contains(KeyModifiers::CONTROL) => Key::Char(super::dialog::CLEAR_INPUT),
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
