//! Dialogs that choose, confirm and report an operation. This module is pure. Nothing runs until the user confirms, and
//! then exactly the previewed plan runs.

use super::model::{Model, Notice};
use super::operations::{DemoStep, Operation, OperationResult, Preview};
use super::prompt::Prompt;
use super::update::{Effect, Key};
use logbus_watch::events::Incident;

/// Maximum length of typed text, which is longer than any topic name.
const MAX_INPUT_LEN: usize = 256;
/// The character of Ctrl-U, which clears the typed text as in a shell.
pub(super) const CLEAR_INPUT: char = '\u{15}';
/// Rows that a page key scrolls.
const PAGE: usize = 10;

/// The state of the open dialog.
#[derive(Clone, Debug)]
pub(crate) enum Dialog {
    /// A menu.
    Menu {
        /// The choices, each with its key.
        choices: Vec<(char, Choice)>,
        /// Index of the selected choice.
        selected: usize,
    },
    /// A question, with the text typed so far.
    Prompt(Prompt, String),
    /// The preview is loading.
    Loading(Operation),
    /// A preview that waits for confirmation.
    Confirm {
        /// The preview.
        preview: Box<Preview>,
        /// The part of the confirmation word typed so far.
        typed: String,
        /// Index of the selected row.
        selected: usize,
    },
    /// The operation is running.
    Running(Operation),
    /// The outcome of the operation.
    Outcome {
        /// The operation.
        operation: Operation,
        /// Whether it failed.
        has_failed: bool,
        /// The lines to show.
        lines: Vec<String>,
    },
}

/// A line of a menu.
#[derive(Clone, Debug)]
pub(crate) enum Choice {
    /// Previews an operation.
    Preview(Operation),
    /// Asks for the rest of an operation.
    Ask(Prompt),
    /// Causes an incident of the demo. That needs no preview.
    Incident(DemoStep),
}

impl Choice {
    pub(super) fn text(&self) -> String {
        match self {
            Choice::Preview(operation) => operation.text(),
            Choice::Ask(prompt) => prompt.text(),
            Choice::Incident(step) => step.title.clone(),
        }
    }
}

/// What follows from the answer to a prompt.
pub(super) enum Next {
    Preview(Operation),
    Ask(Prompt),
    Close(Effect),
}

/// The next state of the dialog, and the effect to run.
type Transition = (Option<Dialog>, Option<Effect>);

/// Handles a key press in a dialog.
pub(super) fn press(dialog: Dialog, key: Key) -> Transition {
    match (dialog, key) {
        (_, Key::Esc) => (None, None),
        (Dialog::Menu { choices, selected }, key) => choose(choices, selected, key),
        (Dialog::Prompt(prompt, text), Key::Enter) => match prompt.answer(&text) {
            Some(Next::Preview(operation)) => start_preview(operation),
            Some(Next::Ask(prompt)) => ask(prompt),
            Some(Next::Close(effect)) => (None, Some(effect)),
            None => (Some(Dialog::Prompt(prompt, text)), None),
        },
        (Dialog::Prompt(prompt, mut text), key) => {
            edit(&mut text, key);
            (Some(Dialog::Prompt(prompt, text)), None)
        }
        (Dialog::Confirm { preview, typed, selected }, key) => confirm(preview, typed, selected, key),
        // The user need not wait, because the outcome is also reported as an event.
        (Dialog::Running(_) | Dialog::Outcome { .. }, Key::Enter | Key::Char(_)) => (None, None),
        (dialog, _) => (Some(dialog), None),
    }
}

/// Applies a key press to a line of text.
pub(super) fn edit(text: &mut String, key: Key) {
    match key {
        Key::Backspace => drop(text.pop()),
        Key::Char(CLEAR_INPUT) => text.clear(),
        Key::Char(c) if !c.is_control() && text.len() < MAX_INPUT_LEN => text.push(c),
        _ => {}
    }
}

fn choose(choices: Vec<(char, Choice)>, selected: usize, key: Key) -> Transition {
    let chosen = match key {
        Key::Enter => choices.get(selected),
        Key::Char(c) => choices.iter().find(|(key, _)| *key == c),
        _ => None,
    };

    match chosen.map(|(_, choice)| choice.clone()) {
        Some(Choice::Preview(operation)) => start_preview(operation),
        Some(Choice::Ask(prompt)) => ask(prompt),
        Some(Choice::Incident(step)) => execute(Box::new(Preview::plain(Operation::DemoStep(step), Vec::new()))),
        None if key == Key::Char('q') => (None, None),
        None => {
            let selected = move_selection(selected, choices.len(), key);
            (Some(Dialog::Menu { choices, selected }), None)
        }
    }
}

fn ask(prompt: Prompt) -> Transition {
    (Some(Dialog::Prompt(prompt, String::new())), None)
}

fn start_preview(operation: Operation) -> Transition {
    (Some(Dialog::Loading(operation.clone())), Some(Effect::Preview(operation)))
}

fn execute(preview: Box<Preview>) -> Transition {
    (Some(Dialog::Running(preview.operation.clone())), Some(Effect::Execute(preview)))
}

/// Asks for the input of a change, unless the change would be refused anyway.
pub(super) fn open_form(model: &mut Model, prompt: Prompt, text: String) {
    if model.offers.is_read_only {
        return super::replay::notify(model, "top is read-only, so it makes no changes".to_owned(), true);
    }
    model.dialog = Some(Dialog::Prompt(prompt, text));
}

/// Opens the preview of an operation.
pub(super) fn open_preview(model: &mut Model, operation: Operation) {
    let (dialog, effect) = start_preview(operation);
    model.dialog = dialog;
    model.effects.extend(effect);
    model.notice = None;
}

fn confirm(preview: Box<Preview>, mut typed: String, selected: usize, key: Key) -> Transition {
    let can_run = preview.plan.is_some();

    match (preview.word_to_type.as_deref().filter(|_| can_run), key) {
        (Some(word), Key::Enter) if typed == word => return execute(preview),
        // While a word is being typed, letters do not scroll.
        (Some(_), Key::Char(_) | Key::Backspace) => {
            edit(&mut typed, key);
            return (Some(Dialog::Confirm { preview, typed, selected }), None);
        }
        (None, Key::Char('y')) if can_run => return execute(preview),
        (None, Key::Char('n' | 'q')) => return (None, None),
        (None, Key::Enter) if !can_run => return (None, None),
        _ => {}
    }

    let selected = move_selection(selected, preview.sheet.rows.len(), key);
    (Some(Dialog::Confirm { preview, typed, selected }), None)
}

fn move_selection(selected: usize, rows: usize, key: Key) -> usize {
    let to = match key {
        Key::Up | Key::Char('k') => selected.saturating_sub(1),
        Key::Down | Key::Char('j') => selected + 1,
        Key::PageUp => selected.saturating_sub(PAGE),
        Key::PageDown => selected + PAGE,
        _ => selected,
    };
    to.min(rows.saturating_sub(1))
}

/// Shows a preview if the user is still waiting for it.
pub(super) fn show_preview(model: &mut Model, operation: Operation, result: OperationResult<Preview>) {
    if !matches!(&model.dialog, Some(Dialog::Loading(wanted)) if *wanted == operation) {
        return;
    }

    model.dialog = Some(match result {
        Ok(preview) => Dialog::Confirm { preview: Box::new(preview), typed: String::new(), selected: 0 },
        Err(lines) => Dialog::Outcome { operation, has_failed: true, lines },
    });
}

/// Converts the outcome of an operation to an event.
pub(super) fn outcome_event(operation: &Operation, at: i64, result: &OperationResult<Vec<String>>) -> Incident {
    let (Ok(lines) | Err(lines)) = result;
    let text = lines.first().cloned().unwrap_or_else(|| operation.text());
    Incident { at, text: format!("from top: {text}"), bad: result.is_err() }
}

/// Reports the outcome of an operation in the footer, and in the dialog if it is still open.
pub(super) fn show_outcome(model: &mut Model, operation: Operation, at: i64, result: OperationResult<Vec<String>>) {
    let has_failed = result.is_err();
    let (Ok(lines) | Err(lines)) = result;
    let text = lines.first().cloned().unwrap_or_else(|| operation.text());
    model.notice = Some(Notice { at, text, is_bad: has_failed });

    if matches!(&model.dialog, Some(Dialog::Running(started)) if *started == operation) {
        // A one-line success fits in the footer, so no dialog has to be dismissed.
        model.dialog = (has_failed || lines.len() > 1).then_some(Dialog::Outcome { operation, has_failed, lines });
    }
}

#[cfg(test)]
mod tests {
    use super::super::operations::{NewTopic, ResetTo};
    use super::super::update::{Event, update};
    use super::*;

    fn confirm_delete_topic(typed: &str) -> Model {
        let operation = Operation::DeleteTopic("clicks".into());
        let model = Model { dialog: Some(Dialog::Loading(operation.clone())), ..Model::default() };
        let preview = Preview { word_to_type: Some("clicks".into()), ..Preview::plain(operation.clone(), Vec::new()) };
        press(update(model, Event::Previewed(operation, Ok(preview))), typed)
    }

    #[test]
    fn the_form_for_a_topic_refuses_as_early_as_it_can() {
        let previewed = press(Model::default(), "nbad name\n").dialog;
        assert!(matches!(previewed, Some(Dialog::Loading(Operation::CreateTopic(topic))) if topic.name == "bad name"));

        let corrected = press(Model::default(), "nbad name\u{15}good\n").dialog;
        assert!(matches!(corrected, Some(Dialog::Prompt(Prompt::Partitions(topic), _)) if topic.name == "good"));

        let mut read_only = Model::default();
        read_only.offers.is_read_only = true;
        assert!(press(read_only, "n").dialog.is_none());
    }

    #[test]
    fn the_undo_key_works_while_an_outcome_is_shown() {
        let outcome = Dialog::Outcome { operation: Operation::ClearThrottles, has_failed: false, lines: Vec::new() };
        let model = Model { dialog: Some(outcome), ..Model::default() };

        assert!(matches!(press(model.clone(), "u").dialog, Some(Dialog::Loading(Operation::Undo))));
        assert!(press(model, "a").dialog.is_none());
    }

    fn press(model: Model, keys: &str) -> Model {
        keys.chars().fold(model, |m, c| update(m, Event::Key(if c == '\n' { Key::Enter } else { Key::Char(c) })))
    }

    #[test]
    fn deleting_a_topic_requires_typing_its_full_name() {
        for typed in ["\n", "y", "click\n", "clicksy\n", "clicks"] {
            assert!(confirm_delete_topic(typed).effects.is_empty(), "{typed:?}");
        }

        let model = confirm_delete_topic("clicks\n");
        let deletion = Operation::DeleteTopic("clicks".into());
        assert!(matches!(&model.effects[..], [Effect::Execute(preview)] if preview.operation == deletion));
    }

    #[test]
    fn escape_cancels_and_a_late_preview_is_ignored() {
        let model = update(confirm_delete_topic("clicks"), Event::Key(Key::Esc));
        assert!(model.dialog.is_none() && model.effects.is_empty());
        let late = update(model, Event::Previewed(Operation::DeleteTopic("clicks".into()), Err(vec!["gone".into()])));
        assert!(late.dialog.is_none());
    }

    #[test]
    fn outcome_is_reported_even_if_the_dialog_was_closed() {
        let operation = Operation::DeleteGroup("billing".into());
        let refused = vec!["cannot delete group billing: it has members".to_owned(), "hint: stop them".to_owned()];
        for dialog in [None, Some(Dialog::Running(operation.clone()))] {
            let waits = dialog.is_some();
            let model = Model { dialog, ..Model::default() };
            let model = update(model, Event::Executed(operation.clone(), 7, Err(refused.clone())));
            assert!(model.notice.is_some_and(|notice| notice.is_bad));
            let incident = outcome_event(&operation, 7, &Err(refused.clone()));
            assert_eq!((incident.at, incident.bad), (7, true));
            assert_eq!(incident.text, "from top: cannot delete group billing: it has members");
            assert_eq!(matches!(&model.dialog, Some(Dialog::Outcome { lines, .. }) if *lines == refused), waits);
        }

        let model = Model { dialog: Some(Dialog::Running(operation.clone())), ..Model::default() };
        let model = update(model, Event::Executed(operation, 7, Ok(vec!["deleted billing".into()])));
        assert!(model.dialog.is_none(), "the footer already shows the whole outcome");
    }

    #[test]
    fn prompts_for_the_time_before_previewing() {
        let choices = vec![('t', Choice::Ask(Prompt::ResetTime("g".into())))];
        let model = Model { dialog: Some(Dialog::Menu { choices, selected: 0 }), ..Model::default() };
        let model = press(model, "t\n");
        assert!(model.effects.is_empty());

        let model = press(model, "-2h\n");
        let wanted = Operation::ResetOffsets("g".into(), ResetTo::Time("-2h".into()));
        assert!(matches!(&model.effects[..], [Effect::Preview(operation)] if *operation == wanted));
    }

    #[test]
    fn a_new_topic_takes_the_defaults_for_empty_answers_and_no_invalid_number() {
        let previewed = |keys: &str| match press(Model::default(), keys).effects.pop() {
            Some(Effect::Preview(Operation::CreateTopic(NewTopic { partitions, replication_factor, .. }))) => {
                Some((partitions, replication_factor))
            }
            _ => None,
        };

        assert_eq!(previewed("norders\n\n\n"), Some((None, None)));
        assert_eq!(previewed("norders\n6\n3\n"), Some((Some(6), Some(3))));
        for keys in ["n\n\n\n", "norders\n0\n\n", "norders\nsix\n\n", "norders\n6\n40000\n"] {
            assert_eq!(previewed(keys), None, "{keys:?}");
        }
    }
}
