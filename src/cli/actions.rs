//! What a command changes, or would change: sentences for a person, and for programs the document `actions`, whose
//! fields are those of the Kafka-named tools.

use serde::Serialize;

use super::error::{CliError, Exit};
use super::output::{Output, say};
use super::table::Table;
use logbus_cli_common::terminal::cell;

/// What became of one thing.
#[derive(Debug, Serialize)]
struct Action {
    action: String,
    resource: &'static str,
    name: String,
    done: bool,
    /// Of a token, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Further fields of one kind of action.
    #[serde(flatten)]
    details: serde_json::Map<String, serde_json::Value>,
}

/// Tells one after the other, and sums up.
#[derive(Debug)]
pub struct Actions<'a> {
    output: &'a Output,
    /// `delete`.
    action: String,
    /// `topic`.
    resource: &'static str,
    dry_run: bool,
    told: Vec<Action>,
}

impl<'a> Actions<'a> {
    /// Before anything is changed: it refuses a form that could not tell. A dry run is one that changes nothing.
    pub fn new(
        output: &'a Output,
        action: &str,
        resource: &'static str,
        dry_run: bool,
    ) -> Result<Actions<'a>, CliError> {
        output.validate(&[(); 0], |_, _| table(&[]))?;
        let action = if dry_run { format!("{action} (dry run)") } else { action.to_owned() };
        Ok(Actions { output, action, resource, dry_run, told: Vec::new() })
    }

    fn is_for_a_person(&self) -> bool {
        self.output.is_table() && !self.output.is_arranged()
    }

    fn tell(&mut self, name: &str, expires_ms: Option<i64>, error: Option<String>) {
        let (action, resource, name) = (self.action.clone(), self.resource, name.to_owned());
        self.told.push(Action {
            action,
            resource,
            name,
            done: error.is_none(),
            expires_ms,
            error,
            details: Default::default(),
        });
    }

    /// Says something to a person.
    pub fn say(&self, sentence: &str) -> Result<(), CliError> {
        if self.is_for_a_person() { say(&format!("{}\n", cell(sentence))) } else { Ok(()) }
    }

    /// It is done, or would be, as the sentence says.
    pub fn did(&mut self, name: &str, sentence: &str) -> Result<(), CliError> {
        self.tell(name, None, None);
        self.say(sentence)
    }

    /// Adds a field to the last action in the document.
    pub fn detail(&mut self, name: &str, value: serde_json::Value) {
        if let Some(action) = self.told.last_mut() {
            action.details.insert(name.to_owned(), value);
        }
    }

    /// It is done, and holds until then.
    pub fn did_until(&mut self, name: &str, expires_ms: i64, sentence: &str) -> Result<(), CliError> {
        self.tell(name, Some(expires_ms), None);
        self.say(sentence)
    }

    /// All of these are done, or would be, as one sentence says.
    pub fn did_all(&mut self, resource: &'static str, names: impl IntoIterator<Item = String>) {
        let usual = std::mem::replace(&mut self.resource, resource);
        names.into_iter().for_each(|name| self.tell(&name, None, None));
        self.resource = usual;
    }

    /// What is told was begun, and goes on by itself.
    pub fn only_begun(&mut self) {
        self.action = format!("begin to {}", self.action);
    }

    /// It is refused, or would be.
    pub fn refused(&mut self, name: &str, error: &CliError) {
        self.tell(name, None, Some(error.to_string()));
        error.print();
    }

    /// Ends the answer; `way` is how a dry run becomes a real one, `add --yes to delete`.
    pub fn finish(self, way: &str) -> Result<Exit, CliError> {
        let refused = self.told.iter().filter(|told| !told.done).count();
        let exit = match refused {
            0 => Exit::Done,
            n if n == self.told.len() => Exit::Failed,
            _ => Exit::Partly,
        };
        if !self.is_for_a_person() {
            let done = self.told.iter().filter(|told| told.done);
            self.output.show(
                "actions",
                &self.told,
                || done.map(|told| told.name.clone()).collect(),
                |_, _| table(&self.told),
            )?;
        } else if self.dry_run && exit != Exit::Failed {
            say(&format!("Nothing was changed: {way}.\n"))?;
        }
        Ok(exit)
    }
}

fn table(told: &[Action]) -> Table {
    let mut table = Table::new(&["ACTION", "RESOURCE", "NAME", "DONE", "ERROR"]);
    for told in told {
        let done = if told.done { "yes" } else { "no" };
        let error = told.error.clone().unwrap_or_default();
        table.row([told.action.clone(), told.resource.to_owned(), told.name.clone(), done.to_owned(), error]);
    }
    table
}
