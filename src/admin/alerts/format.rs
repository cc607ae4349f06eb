//! The request bodies for each type of receiver.
//!
//! Clients choose the names of groups and transactions, so those appear only in fields that a receiver shows literally.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::outbox::{Message, Notice};
use crate::problem::{Problem, StoredPiece, one_line};
use logbus_findings::connectors::health::without_brokers;
use logbus_findings::{FindingId, Severity, Subject};
use logbus_http_client::{Url, percent_encoded};
use logbus_model::{SortRows as _, format, plural};
use logbus_ops::times::rfc3339;

/// How long Alertmanager keeps an alert that is not repeated. A stopped daemon must not resolve its alerts.
const ALERTMANAGER_LIFETIME_MS: i64 = 86_400_000;
/// How long a test fires in Alertmanager, which must exceed its `group_wait`.
const TEST_LIFETIME_MS: i64 = 300_000;
/// Maximum length of the part of a link that names a resource. Slack rejects URLs above 3,000 bytes.
const MAX_LINK_PATH: usize = 2_000;
/// From this many waiting messages on, a chat gets one summary.
const MIN_BURST: usize = 4;
/// The limits of a summary, which keep it below the 28 kB that Teams accepts.
const MAX_SUMMARY_LINES: usize = 50;
const MAX_SUMMARY_LINE_BYTES: usize = 200;
/// The first effects of a finding about a group are its unread records on a topic, and its lag time.
const MAX_SUMMARY_EFFECTS: usize = 2;
const LINK_TEXT: &str = "Open in the console";

/// The type of a receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// logbus's own JSON.
    #[default]
    Webhook,
    /// An incoming webhook of Slack.
    Slack,
    /// A workflow of Microsoft Teams.
    Teams,
    /// Prometheus Alertmanager's API v2.
    Alertmanager,
}

/// The cluster that messages are about.
pub(crate) struct Origin<'a> {
    pub(crate) cluster: &'a str,
    /// The console's URL, without a final slash.
    pub(crate) console_url: &'a str,
    /// The options that select the cluster in a command.
    pub(crate) command_options: &'a str,
    /// The same for each Connect cluster.
    pub(crate) connect_options: &'a BTreeMap<String, String>,
}

impl Format {
    /// Returns the format for a URL. Slack and Teams reject logbus's own JSON, so their hosts get theirs.
    pub(crate) fn for_url(self, url: &Url) -> Format {
        let host = url.host_str().unwrap_or_default();
        let is_teams =
            [".logic.azure.com", ".powerplatform.com", ".webhook.office.com"].iter().any(|d| host.ends_with(d));
        match self {
            Format::Webhook if host == "hooks.slack.com" => Format::Slack,
            Format::Webhook if is_teams => Format::Teams,
            other => other,
        }
    }

    /// Returns whether people read each request, and the service limits their rate.
    pub(crate) const fn is_chat(self) -> bool {
        matches!(self, Format::Slack | Format::Teams)
    }

    /// Returns one body for all of `messages`, if they are a burst for a chat.
    pub(crate) fn summary(self, messages: &[Message], origin: &Origin<'_>) -> Option<Value> {
        let text = (self.is_chat() && messages.len() >= MIN_BURST).then(|| Text::summary(messages, origin))?;
        Some(if self == Format::Slack { slack(&text) } else { teams(&text) })
    }

    pub(crate) fn body(self, message: &Message, origin: &Origin<'_>, now: i64) -> Value {
        match self {
            Format::Webhook => webhook(message, origin),
            Format::Slack => slack(&Text::of(message, origin)),
            Format::Teams => teams(&Text::of(message, origin)),
            Format::Alertmanager => json!([alertmanager(message, origin, now)]),
        }
    }
}

/// A message as people read it.
struct Text {
    title: String,
    /// The effects of a start, the duration at the end, or the lines of a summary.
    details: Vec<String>,
    command: Option<String>,
    link: String,
    style: Style,
}

impl Text {
    fn of(message: &Message, origin: &Origin<'_>) -> Text {
        let cluster = origin.cluster;
        let link = origin.link(message.notice().map(|notice| &notice.problem.id));
        let Some(Notice { problem, started_at, ended_at }) = message.notice() else {
            let title = format!("Test for {cluster}: logbus can send alerts here");
            return Text { title, details: Vec::new(), command: None, link, style: ("🔵", "Accent") };
        };
        let (word, style) = heading(problem, ended_at.is_some());
        let duration = ended_at.map(|at| format!("{word} after {}", format::millis(at - started_at)));
        let detail = one_line(&Vec::from_iter(duration.iter().chain(&problem.effects).map(String::as_str)).join(", "));
        let details = Vec::from_iter(Some(detail).filter(|text| !text.is_empty()));
        let command = ended_at.is_none().then(|| origin.command(problem));
        Text { title: format!("{word} in {cluster}: {}", problem.cause), details, command, link, style }
    }

    fn summary(messages: &[Message], origin: &Origin<'_>) -> Text {
        let mut notices: Vec<&Notice> = messages.iter().filter_map(Message::notice).collect();
        let rank = |notice: &Notice| (notice.ended_at.is_some(), notice.problem.severity);
        let count = |wanted: &dyn Fn((bool, Severity)) -> bool, noun: &str| {
            Some(notices.iter().filter(|notice| wanted(rank(notice))).count())
                .filter(|n| *n > 0)
                .map(|n| plural(n, noun))
        };
        let counts = [
            count(&|rank| rank == (false, Severity::Fail), "failure"),
            count(&|rank| rank == (false, Severity::Warn), "warning"),
            count(&|(is_end, _)| is_end, "ended alert"),
        ];
        let worst = notices.iter().min_by_key(|notice| rank(notice));
        let style = worst.map_or(ENDED, |notice| heading(&notice.problem, notice.ended_at.is_some()).1);
        // A group's start stays before its end, and brokers stay visible among many groups.
        notices
            .sort_rows_by_key(|notice| matches!(notice.problem.id.subject, Subject::Group(_) | Subject::Connector(_)));
        let more =
            Some(notices.len().saturating_sub(MAX_SUMMARY_LINES)).filter(|n| *n > 0).map(|n| format!("and {n} more"));
        let details = notices.iter().take(MAX_SUMMARY_LINES).copied().map(summary_line).chain(more).collect();
        let title = format!("In {}: {}", origin.cluster, Vec::from_iter(counts.into_iter().flatten()).join(", "));
        Text { title, details, command: None, link: origin.link(None), style }
    }
}

fn summary_line(notice: &Notice) -> String {
    let problem = &notice.problem;
    let (word, _) = heading(problem, notice.ended_at.is_some());
    let mut line = format!("{word}: {}", problem.cause);
    for effect in problem.effects.iter().take(MAX_SUMMARY_EFFECTS) {
        line.push_str(", ");
        line.push_str(effect);
    }

    let end = line.floor_char_boundary(MAX_SUMMARY_LINE_BYTES);
    if end < line.len() { format!("{}…", &line[..end]) } else { line }
}

/// An emoji, and the colour's name in an Adaptive Card.
type Style = (&'static str, &'static str);

const ENDED: Style = ("⚪", "Default");

/// Returns the first word of a message. An end has effects only if something remains.
fn heading(problem: &Problem, is_end: bool) -> (&'static str, Style) {
    match (is_end, problem.severity) {
        (true, _) if !problem.effects.is_empty() => ("Ended", ENDED),
        (true, _) => ("Resolved", ("🟢", "Good")),
        (false, Severity::Fail) => ("Failure", ("🔴", "Attention")),
        (false, Severity::Warn) => ("Warning", ("🟡", "Warning")),
    }
}

impl Origin<'_> {
    /// Returns the link to the view that shows a finding, or to the alerts.
    fn link(&self, id: Option<&FindingId>) -> String {
        let path = id.map(|id| match &id.subject {
            Subject::Cluster => String::new(),
            Subject::Broker(id) => format!("/brokers/{id}"),
            Subject::Group(name) => format!("/groups/{}", percent_encoded(name)),
            Subject::Topic(name) => format!("/topics/{}", percent_encoded(name)),
            Subject::Client(_) => "/clients".to_owned(),
            // The part before a slash is either the Connect cluster or a part of the name. The list finds both.
            Subject::Connector(id) => match id.split_once('/') {
                Some((_, rest)) => format!("/connectors?filter={}", percent_encoded(rest)),
                None => format!("/connectors/{}", percent_encoded(id)),
            },
            Subject::ConnectCluster(_) => "/connectors".to_owned(),
            Subject::Partition(..) | Subject::Transaction(_) => "/transactions".to_owned(),
        });
        let path = path.filter(|path| path.len() <= MAX_LINK_PATH);
        format!("{}/#/c/{}{}", self.console_url, self.cluster, path.as_deref().unwrap_or("/alerts"))
    }

    /// Returns a problem's next step, with the cluster's options in each command.
    fn command(&self, problem: &Problem) -> String {
        let pieces = problem.pieces();
        let quote = if pieces.len() == 1 { "" } else { "`" };
        let show = |piece: &StoredPiece| match piece {
            StoredPiece::Text(text) => one_line(text),
            StoredPiece::Command(line) => format!("{quote}{}{quote}", self.with_options(line, &problem.id.subject)),
        };
        pieces.iter().map(show).collect()
    }

    /// Adds the cluster's options before any `--` outside a quoted name.
    fn with_options(&self, command: &str, subject: &Subject) -> String {
        let mut is_quoted = false;
        let mut is_escaped = false;
        let separator = command.char_indices().find(|&(at, c)| {
            is_quoted ^= c == '\'' && !is_escaped;
            is_escaped = c == '\\' && !is_quoted && !is_escaped;
            !is_quoted && command[at..].starts_with(" -- ")
        });
        let (before, after) = command.split_at(separator.map_or(command.len(), |(at, _)| at));
        let options = match command.starts_with("logbus connect ") {
            true => self.connect_options_of(subject),
            false => self.command_options,
        };
        format!("{before}{options}{after}")
    }

    fn connect_options_of(&self, subject: &Subject) -> &str {
        let name = match subject {
            Subject::ConnectCluster(name) => name,
            Subject::Connector(id) => id.split_once('/').map_or("", |(name, _)| name),
            _ => "",
        };
        let known = self.connect_options.get(name).or_else(|| self.connect_options.get(""));
        known.map_or_else(|| without_brokers(self.command_options), String::as_str)
    }
}

fn webhook(message: &Message, origin: &Origin<'_>) -> Value {
    let text = Text::of(message, origin);
    let notice = message.notice();
    let problem = notice.map(|notice| &notice.problem);
    json!({
        "version": 1,
        "status": message.status(),
        "cluster": origin.cluster,
        "id": problem.map(|problem| &problem.id),
        "kind": problem.map(|problem| problem.id.kind.name()),
        "subject": problem.map(|problem| problem.id.subject.to_string()).filter(|subject| !subject.is_empty()),
        "level": problem.map(|problem| problem.severity),
        "summary": text.title,
        "cause": problem.map(|problem| &problem.cause),
        "effects": problem.map_or(&[][..], |problem| problem.effects.as_slice()),
        "next": text.command,
        "url": text.link,
        "started_at": notice.map(|notice| rfc3339(notice.started_at)),
        "ended_at": notice.and_then(|notice| notice.ended_at).map(rfc3339),
    })
}

/// Uses rich text, whose `text` elements Slack does not parse.
fn slack(text: &Text) -> Value {
    let plain = |text: &str| json!({"type": "text", "text": text});
    let mut lines = vec![
        plain(&format!("{} ", text.style.0)),
        json!({"type": "text", "text": text.title, "style": {"bold": true}}),
    ];
    lines.extend(text.details.iter().map(|detail| plain(&format!("\n{detail}"))));
    lines.extend([plain("\n"), json!({"type": "link", "url": text.link, "text": LINK_TEXT})]);
    let mut parts = vec![json!({"type": "rich_text_section", "elements": lines})];
    parts.extend(text.command.iter().map(|code| json!({"type": "rich_text_preformatted", "elements": [plain(code)]})));
    json!({
        "text": slack_escaped(&text.title),
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
        "blocks": [{"type": "rich_text", "elements": parts}],
    })
}

/// Escapes the text of Slack's notifications. A zero-width space keeps mentions and addresses from being recognized.
fn slack_escaped(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '@' | '#' | '.' | '/' | ']' => escaped.extend([c, '\u{200b}']),
            c => escaped.push(c),
        }
    }
    escaped
}

/// Uses text runs. Unlike a text block, a run is not parsed as Markdown, and a card without entities has no mentions.
fn teams(text: &Text) -> Value {
    let block = |run: Value| json!({"type": "RichTextBlock", "inlines": [run]});
    // Even a run expands `{{DATE(…)}}` and `{{TIME(…)}}`.
    let literal = |text: &str| text.replace("{{DATE", "{\u{200b}{DATE").replace("{{TIME", "{\u{200b}{TIME");
    let title = json!({"type": "TextRun", "text": literal(&text.title), "weight": "Bolder", "color": text.style.1});
    let detail = text.details.iter().map(|detail| json!({"type": "TextRun", "text": literal(detail)}));
    let command =
        text.command.iter().map(|code| json!({"type": "TextRun", "text": literal(code), "fontType": "Monospace"}));
    let body: Vec<Value> = [title].into_iter().chain(detail).chain(command).map(block).collect();
    let card = json!({
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": body,
        "actions": [{"type": "Action.OpenUrl", "title": LINK_TEXT, "url": text.link}],
    });
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}]})
}

/// Returns one alert. Its labels are its identity, so everything that can change is an annotation.
pub(crate) fn alertmanager(message: &Message, origin: &Origin<'_>, now: i64) -> Value {
    let text = Text::of(message, origin);
    let Some(Notice { problem, started_at, ended_at }) = message.notice() else {
        return json!({
            "labels": {"alertname": "logbus-test", "cluster": origin.cluster, "severity": "info"},
            "annotations": {"summary": text.title},
            "startsAt": rfc3339(now),
            "endsAt": rfc3339(now + TEST_LIFETIME_MS),
            "generatorURL": text.link,
        });
    };
    let severity = match problem.severity {
        Severity::Fail => "critical",
        Severity::Warn => "warning",
    };
    let mut labels = json!({"alertname": problem.id.kind.name(), "cluster": origin.cluster, "severity": severity});
    if problem.id.subject != Subject::Cluster {
        labels["subject"] = problem.id.subject.to_string().into();
    }
    json!({
        "labels": labels,
        "annotations": {
            "summary": problem.cause,
            "description": problem.effects.join(", "),
            "next": origin.command(problem),
        },
        "startsAt": rfc3339(*started_at),
        // Alertmanager rejects an end before the start, which a clock change could cause.
        "endsAt": rfc3339(ended_at.unwrap_or(now + ALERTMANAGER_LIFETIME_MS).max(*started_at)),
        "generatorURL": text.link,
    })
}
