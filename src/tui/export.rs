//! Copies a record or a suggested command to the clipboard, and saves a record to a file.
//!
//! The clipboard is set through the terminal (OSC 52), which also works over SSH.

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};

use super::dialog::Dialog;
use super::keys::{Action, action};
use super::model::{Model, Open, Screen};
use super::operator::Operator;
use super::update::Key;
use super::{problems, rows};
use logbus_findings::{Finding, Piece};
use logbus_model::{SuggestedCommand, base64_encode, visible_line};
use logbus_watch::format;

/// The largest text for the clipboard. Several terminals silently drop a sequence of more than 100,000 bytes.
const MAX_CLIPBOARD_BYTES: usize = 72 << 10;

/// The topic, partition and offset of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecordId {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

/// What the user wants to take out of `top`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Export {
    CopyCommand(String),
    CopyRecord(RecordId),
    SaveRecord(RecordId),
}

/// A finished export: its message, and the text for the clipboard.
pub(super) struct Exported {
    pub(super) message: String,
    pub(super) clipboard: Option<String>,
}

/// Returns the export that a key requests, or the reason why there is nothing to export.
pub(super) fn requested(model: &Model, key: Key) -> Option<Result<Export, String>> {
    let wanted = action(key, false).filter(|_| !model.ui.editing_filter && !model.ui.help)?;
    let has_records = matches!(model.ui.open, Some(Open::Records(_) | Open::Record(..)));
    let record = || selected_record(model).ok_or_else(|| "no record is selected: m lists them".to_owned());
    Some(match (wanted, &model.dialog) {
        // While a name is typed, every letter belongs to it.
        (Action::Copy, Some(Dialog::Confirm { preview, .. })) if preview.word_to_type.is_none() => {
            Ok(Export::CopyCommand(preview.command.clone()?))
        }
        (Action::Copy, None) if has_records => record().map(Export::CopyRecord),
        (Action::Copy, None) => {
            suggested_command(model).map(Export::CopyCommand).ok_or_else(|| "no command is suggested here".to_owned())
        }
        (Action::Save, None) => record().map(Export::SaveRecord),
        _ => return None,
    })
}

/// Returns the record that is open or under the cursor.
pub(super) fn selected_record(model: &Model) -> Option<RecordId> {
    let (reading, key) = match model.ui.open.as_ref()? {
        Open::Records(reading) => (reading, rows::selected_key(model)?),
        Open::Record(reading, key) => (reading, key.clone()),
        _ => return None,
    };
    let (partition, offset) = key.split_once('/')?;
    Some(RecordId { topic: reading.topic.clone(), partition: partition.parse().ok()?, offset: offset.parse().ok()? })
}

/// Returns the command that explains the selected group or describes the selected broker. Elsewhere, it is the command
/// of the selected problem, or of the first one that has one.
fn suggested_command(model: &Model) -> Option<String> {
    let command = |words, name: String| Some(SuggestedCommand::new(words).arg(name).to_string());
    match (&model.ui.open, model.ui.screen) {
        (Some(Open::Group(id)), _) => command("explain group", id.clone()),
        (None, Screen::Groups) => command("explain group", rows::selected_key(model)?),
        (None, Screen::Brokers) => command("brokers describe", rows::selected_key(model)?),
        _ if problems::current_subject(model).is_some() => first_command(problems::current(model)?),
        _ => model.cluster.problems().iter().find_map(first_command),
    }
}

fn first_command(problem: &Finding) -> Option<String> {
    problem.next.pieces().iter().find_map(Piece::command).map(String::from)
}

impl Export {
    /// Reads the whole record, because the list has only the start of a large one, and saves it if that was requested.
    pub(super) async fn run(self, operator: &impl Operator) -> Result<Exported, String> {
        let read = async |id: &RecordId| operator.record_as_json(&id.topic, id.partition, id.offset).await;
        match self {
            Export::CopyCommand(command) => {
                let command = visible_line(&operator.with_connection_options(&command)).into_owned();
                Ok(Exported { message: format!("copied: {command}"), clipboard: Some(command) })
            }
            Export::CopyRecord(id) => {
                let json = without_controls(&read(&id).await?);
                let size = format::bytes(json.len() as u64);
                if json.len() > MAX_CLIPBOARD_BYTES {
                    return Err(format!("{size} is too much for the clipboard: w saves the record to a file"));
                }
                Ok(Exported { message: format!("copied offset {} as JSON ({size})", id.offset), clipboard: Some(json) })
            }
            Export::SaveRecord(id) => {
                let json = without_controls(&read(&id).await?) + "\n";
                let name = visible_line(&format!("{}-{}-{}.json", id.topic, id.partition, id.offset)).replace('/', "_");
                match save(&name, &json) {
                    Ok(()) => {
                        let message = format!("saved {name} ({})", format::bytes(json.len() as u64));
                        Ok(Exported { message, clipboard: None })
                    }
                    Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(format!("{name} already exists")),
                    Err(error) => Err(format!("cannot write {name} in the current directory: {error}")),
                }
            }
        }
    }
}

/// Escapes the control characters that JSON allows in a string, so that the text is safe to paste or print.
fn without_controls(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for character in json.chars() {
        match character {
            '\u{7f}'..='\u{9f}' => safe.push_str(&format!("\\u{:04x}", u32::from(character))),
            _ => safe.push(character),
        }
    }
    safe
}

/// Creates a file, and leaves none if that fails.
fn save(name: &str, text: &str) -> io::Result<()> {
    let mut file = File::create_new(name)?;
    file.write_all(text.as_bytes()).inspect_err(|_| drop(std::fs::remove_file(name)))
}

/// Sets the terminal's clipboard. The terminal does not confirm it.
pub(super) fn set_clipboard(text: &str) -> io::Result<()> {
    let mut terminal = io::stdout().lock();
    write!(terminal, "\x1b]52;c;{}\x07", base64_encode(text.as_bytes()))?;
    terminal.flush()
}

#[cfg(test)]
mod tests {
    use super::super::operations::{Operation, Preview};
    use super::*;

    #[test]
    fn copied_json_has_no_control_characters() {
        assert_eq!(without_controls("{\"value\":\"a\u{9b}2J\u{7f}é\"}"), r#"{"value":"a\u009b2J\u007fé"}"#);
    }

    #[test]
    fn the_copy_key_is_text_in_a_filter_and_in_a_name() {
        let confirming = |word_to_type| {
            let command = Some("logbus groups delete g".to_owned());
            let preview = Preview { command, word_to_type, ..Preview::plain(Operation::Undo, Vec::new()) };
            let dialog = Dialog::Confirm { preview: Box::new(preview), typed: String::new(), selected: 0 };
            requested(&Model { dialog: Some(dialog), ..Model::default() }, Key::Char('C'))
        };
        let copied = Export::CopyCommand("logbus groups delete g".into());
        assert_eq!(confirming(None), Some(Ok(copied)));
        assert_eq!(confirming(Some("Clicks".into())), None);
        let mut model = Model::default();
        model.ui.editing_filter = true;
        assert_eq!(requested(&model, Key::Char('C')), None);
    }
}
