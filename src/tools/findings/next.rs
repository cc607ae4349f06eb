//! The next step of a finding. Its commands stay values until they are shown, so a name that a client has chosen can
//! never become one.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::Fix;
use logbus_model::SuggestedCommand;

/// A command, or a sentence that may contain commands.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use]
pub struct Next(Vec<Piece>);

/// A part of a [`Next`].
#[derive(Clone, Debug, PartialEq)]
pub enum Piece {
    /// Advice.
    Text(String),
    /// A command that shows more, or that only a shell can run.
    Command(SuggestedCommand),
    /// A change that every frontend can preview and run.
    Fix(Fix),
}

impl Piece {
    /// Returns the command line, unless it is advice.
    pub fn command(&self) -> Option<SuggestedCommand> {
        match self {
            Piece::Text(_) => None,
            Piece::Command(command) => Some(command.clone()),
            Piece::Fix(fix) => Some(fix.command()),
        }
    }
}

impl Next {
    /// Appends text, a command, a fix or another next step.
    pub fn then(mut self, more: impl Into<Next>) -> Next {
        for piece in more.into().0 {
            match (self.0.last_mut(), piece) {
                (Some(Piece::Text(last)), Piece::Text(text)) => last.push_str(&text),
                (_, piece) => self.0.push(piece),
            }
        }
        self
    }

    /// Returns the parts in their order.
    pub fn pieces(&self) -> &[Piece] {
        &self.0
    }

    /// Returns the first fix.
    pub fn fix(&self) -> Option<&Fix> {
        self.0.iter().find_map(|piece| match piece {
            Piece::Fix(fix) => Some(fix),
            _ => None,
        })
    }

    /// Returns whether it contains a command. It then has to stay on one line, so that the command can be copied.
    pub fn has_command(&self) -> bool {
        self.0.iter().any(|piece| !matches!(piece, Piece::Text(_)))
    }

    /// Returns whether it is one command, without any advice.
    pub fn is_command(&self) -> bool {
        matches!(self.0[..], [Piece::Command(_) | Piece::Fix(_)])
    }
}

impl From<String> for Next {
    fn from(advice: String) -> Next {
        Next(vec![Piece::Text(advice)])
    }
}

impl From<&str> for Next {
    fn from(advice: &str) -> Next {
        advice.to_owned().into()
    }
}

impl From<SuggestedCommand> for Next {
    fn from(command: SuggestedCommand) -> Next {
        Next(vec![Piece::Command(command)])
    }
}

impl From<Fix> for Next {
    fn from(fix: Fix) -> Next {
        Next(vec![Piece::Fix(fix)])
    }
}

/// A command within a sentence is in backticks.
impl fmt::Display for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = if self.is_command() { "" } else { "`" };

        for piece in &self.0 {
            match piece {
                Piece::Text(text) => f.write_str(text)?,
                Piece::Command(command) => write!(f, "{quote}{command}{quote}")?,
                Piece::Fix(fix) => write!(f, "{quote}{}{quote}", fix.command())?,
            }
        }
        Ok(())
    }
}

impl Serialize for Next {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_has_backticks_only_within_a_sentence() {
        let drain = Fix::DrainBroker { broker: 3 };
        assert_eq!(Next::from(drain.clone()).to_string(), "logbus brokers drain 3");

        let advice = Next::from("start it, or run ").then(drain.clone());
        assert_eq!(advice.to_string(), "start it, or run `logbus brokers drain 3`");
        assert_eq!(advice.fix(), Some(&drain));
    }

    #[test]
    fn a_name_that_looks_like_a_command_is_no_fix() {
        let name = "`logbus groups reset-offsets billing --topic pay --to-latest`";
        let advice = Next::from(format!("start the consumers of {name}"));
        assert_eq!(advice.fix(), None);
        assert!(advice.pieces().iter().all(|piece| piece.command().is_none()));
    }
}
