//! The part of a finding that alerts store and send.

use serde::{Deserialize, Serialize};

use logbus_findings::{Evidence, Finding, FindingId, Kind, Next, Piece, Severity, Since, Subject};
use logbus_model::{SuggestedCommand, plural, visible_line};

/// Maximum length of a text, in characters. A client can choose a group ID of 32 kB, which receivers would reject.
const MAX_CHARS: usize = 1_000;
/// The time for which the daemon must have polled a group before its verdict can end an alert.
const GROUP_WATCH_MS: i64 = 30_000;
/// The same for a retention forecast, which also needs rates and topic configs.
const BACKLOG_WATCH_MS: i64 = 120_000;

/// A finding, with texts that are safe to send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    #[serde(with = "StoredId")]
    pub(crate) id: FindingId,
    #[serde(with = "StoredSeverity")]
    pub(crate) severity: Severity,
    pub(crate) cause: String,
    pub(crate) effects: Vec<String>,
    pub(crate) next: String,
    /// The parts of `next`, unless it is only advice or only a command.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) pieces: Box<[StoredPiece]>,
    /// How long a restarted daemon must poll before it could find this problem again.
    pub(crate) min_watch_ms: i64,
    /// The topic and the partition in which a group has this problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<(String, i32)>,
    /// Whether the group is stuck there before its first commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_uncommitted: bool,
}

/// A part of the next step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoredPiece {
    Text(String),
    Command(String),
}

impl Problem {
    pub(crate) fn of(finding: &Finding) -> Problem {
        let (cause, effects) = match &finding.evidence {
            // The number of failed tasks says more in a message than the class of their exception.
            Evidence::Connector { tasks, failed_tasks } if finding.id.kind == Kind::ConnectorFailed => {
                let failed = format!("{} of {} failed", failed_tasks.len(), plural(*tasks, "task"));
                let effects = (!failed_tasks.is_empty()).then_some(failed);
                (format!("connector {} has failed", finding.id.subject), effects.into_iter().collect())
            }
            _ => (finding.cause.clone(), finding.effects.clone()),
        };
        let min_watch_ms = match (&finding.evidence, &finding.id.subject) {
            (Evidence::FillingDisk(disk), _) => disk.forecast.observed_ms.saturating_mul(3) / 2,
            (Evidence::ExpiringBacklog(_), _) => BACKLOG_WATCH_MS,
            (_, Subject::Group(_)) => GROUP_WATCH_MS,
            _ => 0,
        };
        // A truncated command would name another resource.
        let is_too_long = finding.next.to_string().len() > MAX_CHARS;
        let next = if is_too_long { SuggestedCommand::new("health").into() } else { finding.next.clone() };

        Problem {
            id: finding.id.clone(),
            severity: finding.severity,
            cause: one_line(&cause),
            effects: effects.iter().map(|effect| one_line(effect)).collect(),
            next: next.to_string(),
            pieces: stored_pieces(&next),
            min_watch_ms,
            is_uncommitted: finding.is_uncommitted(),
            partition: finding.partition().map(|(topic, index)| (topic.to_owned(), index)),
        }
    }

    /// Returns the parts of the next step.
    pub(crate) fn pieces(&self) -> Vec<StoredPiece> {
        match &self.pieces[..] {
            [] => vec![only_piece(&self.next)],
            pieces => pieces.to_vec(),
        }
    }

    /// Returns it as a finding that was first seen at `started_at`. Of its evidence, only the partition is left.
    pub(crate) fn finding(&self, started_at: i64) -> Finding {
        let evidence = self.partition.clone().map_or(Evidence::None, |(topic, partition)| Evidence::Group {
            lag: 0,
            topic,
            partition,
            partitions: 1,
            is_presumed: false,
            is_uncommitted: self.is_uncommitted,
            reason: None,
        });
        let FindingId { kind, subject } = self.id.clone();

        Finding {
            effects: self.effects.clone(),
            evidence,
            since: Some(Since { ms: started_at, or_earlier: true }),
            ..Finding::new(kind, subject, self.severity, self.cause.clone(), self.next.as_str())
        }
    }
}

fn stored_pieces(next: &Next) -> Box<[StoredPiece]> {
    let stored = |piece: &Piece| match piece {
        Piece::Text(text) => StoredPiece::Text(text.clone()),
        Piece::Command(command) => StoredPiece::Command(command.to_string()),
        Piece::Fix(fix) => StoredPiece::Command(fix.command().to_string()),
    };
    let pieces: Box<[StoredPiece]> = next.pieces().iter().map(stored).collect();
    if *pieces == [only_piece(&next.to_string())] { Box::default() } else { pieces }
}

fn only_piece(next: &str) -> StoredPiece {
    if next.starts_with("logbus ") { StoredPiece::Command(next.to_owned()) } else { StoredPiece::Text(next.to_owned()) }
}

/// Escapes control characters, and truncates a long text.
pub(crate) fn one_line(text: &str) -> String {
    let text = visible_line(text);
    text.char_indices().nth(MAX_CHARS).map_or_else(|| text.to_string(), |(end, _)| format!("{}…", &text[..end]))
}

/// The form of an ID in the state file. Its text form does not say what type the subject has.
#[derive(Serialize, Deserialize)]
#[serde(remote = "FindingId")]
struct StoredId {
    #[serde(with = "kind_name")]
    kind: Kind,
    subject: Subject,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Severity", rename_all = "snake_case")]
enum StoredSeverity {
    Fail,
    Warn,
}

mod kind_name {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use logbus_findings::Kind;

    pub(super) fn serialize<S: Serializer>(kind: &Kind, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(kind.name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Kind, D::Error> {
        let name = String::deserialize(deserializer)?;
        let kind = Kind::ALL.iter().copied().find(|kind| kind.name() == name);
        kind.ok_or_else(|| D::Error::custom(format!("unknown kind of finding {name}")))
    }
}

#[cfg(test)]
mod tests {
    use logbus_connect::{Connector, State, Task};

    use super::*;

    #[test]
    fn a_stored_file_with_topics_and_clients_opens_and_is_written_unchanged() {
        let stored = include_bytes!("../../../tests/data/fixtures/admin-alerts/topics-and-clients.alerts");
        let policy = crate::state::Policy { delay_ms: 0, routes: vec![("hook".to_owned(), crate::Route::default())] };
        let state = crate::state::State::decode(stored, &policy).unwrap();

        let ids = Vec::from_iter(state.tracker.firing.iter().map(|alert| alert.problem.id.to_string()));
        assert_eq!(ids, ["producer-refused:checkout", "retention-overdue:orders"]);
        assert_eq!(state.encode().unwrap(), stored);
    }

    #[test]
    fn a_stored_problem_opens_with_or_without_the_parts_of_its_next_step() {
        let pieces = |next: &str| {
            let stored = format!(
                r#"{{"id":{{"kind":"broker-down","subject":{{"broker":3}}}},"severity":"fail","cause":"","effects":[],
                {next},"min_watch_ms":0}}"#
            );
            serde_json::from_str::<Problem>(&stored).unwrap().pieces()
        };
        let drain = StoredPiece::Command("logbus brokers drain 3".to_owned());

        let new =
            r#""next":"run `logbus brokers drain 3`","pieces":[{"text":"run "},{"command":"logbus brokers drain 3"}]"#;
        assert_eq!(pieces(new), [StoredPiece::Text("run ".to_owned()), drain.clone()]);
        assert_eq!(pieces(r#""next":"logbus brokers drain 3""#), [drain]);
    }

    #[test]
    fn a_connectors_exception_is_left_out() {
        let tasks = vec![Task::default(), Task { id: 1, state: State::Failed, ..Task::default() }];
        let cause = Some("NumberFormatException: 4111-1111".to_owned());
        let connector = Connector { name: "sink".into(), state: State::Running, tasks, cause, ..Connector::default() };
        let problem = Problem::of(&logbus_findings::connectors::finding(connector.in_cluster(None)).unwrap());
        assert_eq!(problem.cause, "connector sink has failed");
        assert_eq!(problem.effects, ["1 of 2 tasks failed"]);
    }

    #[test]
    fn a_name_cannot_add_lines_or_make_a_message_too_long() {
        let name = format!("a\nb{}", "é".repeat(30_000));
        let cause = format!("group {name}");
        let next = SuggestedCommand::new("lag").arg(&name);
        let problem = Problem::of(&Finding::new(Kind::GroupStalled, Subject::Group(name), Severity::Fail, cause, next));
        assert!(problem.cause.starts_with("group a\\nbé") && problem.cause.chars().count() == MAX_CHARS + 1);
        assert_eq!(problem.next, "logbus health");
    }
}
