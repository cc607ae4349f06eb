//! The errors of this crate, and the reduction of Flink's stack traces to their cause.

use logbus_client::ClientError;
use logbus_sql::SqlError;

/// Maximum number of lines of a cause.
const MAX_LINES: usize = 8;
/// Maximum length of a line of a cause. Flink's messages can contain generated code.
const MAX_LINE_CHARS: usize = 500;

/// The result type of this crate.
pub type Result<T, E = FlinkError> = std::result::Result<T, E>;

/// The reason why a statement failed.
#[derive(Debug, thiserror::Error)]
pub enum FlinkError {
    /// The statement cannot run on Flink, or the gateway's response is unusable.
    #[error("{message}")]
    Invalid {
        /// The problem.
        message: String,
        /// The suggested fix.
        hint: String,
    },
    /// Flink rejected the statement, or its job failed.
    #[error("Flink: {message}")]
    Rejected {
        /// The first line of the root cause.
        message: String,
        /// Its other lines.
        details: Vec<String>,
    },
    /// The gateway did not respond.
    #[error("cannot reach the Flink SQL Gateway at {url}: {why}")]
    Unreachable {
        /// The gateway.
        url: String,
        /// The cause.
        why: String,
    },
    /// The user interrupted the statement.
    #[error("the statement was interrupted")]
    Interrupted,
    /// The cluster or the Schema Registry failed, or the profile forbids the statement.
    #[error(transparent)]
    Sql(#[from] SqlError),
}

const QUOTE_NAMES: &str = "Flink needs backticks around names with . or -, and around reserved words such as `value`";
/// Parts of Flink's messages, each with its advice.
const HINTS: [(&str, &str); 12] = [
    ("Encountered", QUOTE_NAMES),
    ("Incorrect syntax", QUOTE_NAMES),
    ("minimum required resources", "Flink has no free task slot; add a TaskManager, or see --flink-jobs"),
    ("Object '", "tables are generated for the topics that you may describe; their names are case-sensitive"),
    ("Cannot find table", "INSERT does not create its topic; `logbus topics create` does"),
    ("Column '", "DESCRIBE TOPIC or --flink-ddl shows the columns; their names are case-sensitive"),
    ("identifier 'kafka'", "add flink-sql-connector-kafka to the lib directory of Flink and of its gateway"),
    ("'avro-confluent'", "add flink-sql-avro-confluent-registry to the lib directory of Flink and of its gateway"),
    ("Connection refused", "check that the Flink cluster is running, and rest.address in the gateway's config"),
    ("Timed out waiting for a node", "if Flink reaches the brokers at another address, set --flink-bootstrap-server"),
    ("bootstrap.servers", "if Flink reaches the brokers at another address, set --flink-bootstrap-server"),
    ("[Source: ", "to skip invalid JSON, add /*+ OPTIONS('value.json.ignore-parse-errors'='true') */ after the topic"),
];

impl FlinkError {
    pub(crate) fn invalid(message: impl Into<String>, hint: impl Into<String>) -> FlinkError {
        FlinkError::Invalid { message: message.into(), hint: hint.into() }
    }

    /// Creates an error from the innermost exception of a Java stack trace that has a message.
    pub(crate) fn from_trace(trace: &str) -> FlinkError {
        let causes: Vec<Vec<&str>> = trace.split("\nCaused by: ").map(message_lines).collect();
        let has_message = |lines: &&Vec<&str>| lines.first().is_some_and(|line| !is_class_name(line));
        let root = causes.iter().rev().find(has_message).or(causes.last()).map_or(&[][..], Vec::as_slice);
        let mut lines = root.iter().take(MAX_LINES).map(|line| line.chars().take(MAX_LINE_CHARS).collect::<String>());
        let mut message = lines.next().unwrap_or_else(|| "the gateway gave no reason".to_owned());
        // Only the enclosing exception has the position of a validation error.
        let position = causes.iter().flatten().find_map(|line| line.strip_prefix("From line ")?.split_once(" to line"));
        if let Some((position, _)) = position.filter(|_| !message.contains("From line ")) {
            message = format!("{message} (line {position})");
        }
        FlinkError::Rejected { message, details: lines.collect() }
    }

    /// Returns whether Flink's message contains `text`.
    pub(crate) fn mentions(&self, text: &str) -> bool {
        matches!(self, FlinkError::Rejected { message, details }
            if details.iter().chain([message]).any(|line| line.contains(text)))
    }

    /// Applies a function to each line of Flink's message.
    pub(crate) fn map_lines(self, map: &dyn Fn(&str) -> String) -> FlinkError {
        let FlinkError::Rejected { message, details } = self else { return self };
        FlinkError::Rejected { message: map(&message), details: details.iter().map(|line| map(line)).collect() }
    }

    /// Corrects the positions in the message for a statement that was submitted with one more line at its start.
    pub(crate) fn without_first_line(self) -> FlinkError {
        let shift = |part: &str| {
            let (line, rest) = part.split_once(", column")?;
            Some(format!("{}, column{rest}", line.parse::<usize>().ok()?.checked_sub(1)?))
        };
        self.map_lines(&|text| {
            let parts = text.split("line ").map(|part| shift(part).unwrap_or_else(|| part.to_owned()));
            parts.collect::<Vec<_>>().join("line ")
        })
    }

    /// Returns advice for the user.
    pub fn hint(&self) -> Option<String> {
        match self {
            FlinkError::Invalid { hint, .. } => Some(hint.clone()),
            FlinkError::Rejected { .. } => {
                HINTS.iter().find(|(text, _)| self.mentions(text)).map(|(_, hint)| (*hint).to_owned())
            }
            FlinkError::Unreachable { .. } => {
                Some("check the URL; bin/sql-gateway.sh starts the gateway, by default on port 8083".to_owned())
            }
            FlinkError::Interrupted => None,
            FlinkError::Sql(error) => error.hint(),
        }
    }
}

impl From<ClientError> for FlinkError {
    fn from(error: ClientError) -> FlinkError {
        FlinkError::Sql(error.into())
    }
}

/// Returns the message of one exception, without class names, stack frames, and lists of keywords or options.
fn message_lines(exception: &str) -> Vec<&str> {
    let ends = ["\t", "Was expecting", "Supported options:", "Table options are:", "End of exception on server side"];
    let lines = exception.lines().take_while(|line| !ends.iter().any(|end| line.starts_with(end)));
    let lines = lines.map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("<Exception on server side"));
    lines.map(without_class_names).collect()
}

fn without_class_names(mut line: &str) -> &str {
    while let Some((_, message)) = line.split_once(": ").filter(|(class, _)| is_class_name(class)) {
        line = message;
    }
    line
}

fn is_class_name(text: &str) -> bool {
    text.contains('.') && !text.contains(' ') && (text.ends_with("Exception") || text.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stack_trace_is_reduced_to_the_innermost_message_and_its_position() {
        let trace = "<Exception on server side:\na.GatewayException: Failed to fetchResults.\n\tat a.B.c(B.java:1)\n\
            Caused by: a.ContextException: From line 2, column 8 to line 2, column 9: Column 'x' not found\n\tat a.C\n\
            Caused by: a.ValidatorException: Column 'x' not found\n\t... 9 more\n\
            Caused by: java.lang.NullPointerException\n\t... 3 more\n\nEnd of exception on server side>";
        let error = FlinkError::from_trace(trace);
        assert_eq!(error.to_string(), "Flink: Column 'x' not found (line 2, column 8)");
        assert!(error.hint().unwrap().contains("DESCRIBE"));
        assert!(error.without_first_line().to_string().ends_with("(line 1, column 8)"));
    }
}
