use super::*;
use crate::problem::Problem;
use logbus_findings::{Finding, Fix, Kind, Next};
use logbus_model::SuggestedCommand;

const ORIGIN: Origin<'_> = Origin {
    cluster: "prod",
    console_url: "https://ops.example/kafka",
    command_options: " -C prod",
    connect_options: &BTreeMap::new(),
};
const START: i64 = 1_790_000_000_000;
const HOSTILE: &str = "<!channel> @here *x* [a](https://evil.example) <at>Ann</at> {{DATE(2026-01-01T00:00:00Z)}}";

fn stalled(group: &str, ended_at: Option<i64>) -> Message {
    let cause = format!("group {group} is stalled");
    let next = SuggestedCommand::new("lag").arg(group);
    let finding = Finding::new(Kind::GroupStalled, Subject::Group(group.into()), Severity::Fail, cause, next);
    Message::Alert(Notice { problem: Problem::of(&finding), started_at: START, ended_at })
}

/// Returns the objects that have a field with this text in it.
fn containing<'a>(value: &'a Value, text: &str) -> Vec<&'a Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(|item| containing(item, text)).collect(),
        Value::Object(fields) => {
            let has_text = fields.values().filter_map(Value::as_str).any(|field| field.contains(text));
            fields.values().flat_map(|field| containing(field, text)).chain(has_text.then_some(value)).collect()
        }
        _ => Vec::new(),
    }
}

#[test]
fn a_webhook_gets_the_cause_a_link_and_the_next_command() {
    let expected = json!({
        "version": 1,
        "status": "firing",
        "cluster": "prod",
        "id": "group-stalled:a b",
        "kind": "group-stalled",
        "subject": "a b",
        "level": "fail",
        "summary": "Failure in prod: group a b is stalled",
        "cause": "group a b is stalled",
        "effects": [],
        "next": "logbus lag 'a b' -C prod",
        "url": "https://ops.example/kafka/#/c/prod/groups/a%20b",
        "started_at": "2026-09-21T14:13:20.000Z",
        "ended_at": null,
    });
    assert_eq!(Format::Webhook.body(&stalled("a b", None), &ORIGIN, START), expected);
}

#[test]
fn a_connector_of_a_named_connect_cluster_is_linked_through_the_list() {
    let id = FindingId { kind: Kind::ConnectorFailed, subject: Subject::Connector("etl/a&b".into()) };
    assert_eq!(ORIGIN.link(Some(&id)), "https://ops.example/kafka/#/c/prod/connectors?filter=a%26b");
}

#[test]
fn the_clusters_options_never_become_names() {
    let next = |group| command(SuggestedCommand::new("lag").arg(group));
    assert_eq!(next("--execute"), "logbus lag -C prod -- --execute");
    assert_eq!(next("a -- b"), "logbus lag 'a -- b' -C prod");
    assert_eq!(next("a' -- \\ -- b"), r"logbus lag 'a'\'' -- '\\' -- b' -C prod");
}

#[test]
fn a_command_within_advice_gets_the_options_and_a_name_that_looks_like_one_does_not() {
    let advice = Next::from("start `logbus lag g`, or run ").then(Fix::DrainBroker { broker: 3 });
    assert_eq!(command(advice), "start `logbus lag g`, or run `logbus brokers drain 3 -C prod`");
}

#[test]
fn slack_gets_a_name_only_as_literal_or_escaped_text() {
    let body = Format::Slack.body(&stalled(HOSTILE, None), &ORIGIN, START);
    for markup in ["<!channel>", "@here", "](", "//evil"] {
        let types: Vec<&Value> = containing(&body, markup).into_iter().map(|element| &element["type"]).collect();
        assert_eq!(types, ["text"; 2], "{markup}");
    }
    assert!(body["text"].as_str().unwrap().starts_with("Failure in prod: group &lt;!channel&gt; @\u{200b}here"));
    assert_eq!(body["mrkdwn"], false);
}

#[test]
fn teams_gets_a_name_only_in_text_runs() {
    let body = Format::Teams.body(&stalled(HOSTILE, None), &ORIGIN, START);
    let types: Vec<&Value> = containing(&body, "[a](").into_iter().map(|element| &element["type"]).collect();
    assert_eq!(types, ["TextRun"; 2]);
    assert!(containing(&body, "{{DATE").is_empty());
}

#[test]
fn alertmanager_gets_the_same_labels_at_the_start_and_the_end() {
    let [start, end] = [None, Some(START + 1_000)].map(|at| alertmanager(&stalled("g", at), &ORIGIN, START));
    let labels = json!({"alertname": "group-stalled", "cluster": "prod", "severity": "critical", "subject": "g"});
    assert_eq!([&start["labels"], &end["labels"]], [&labels; 2]);
    assert_eq!([&start["endsAt"], &end["endsAt"]], ["2026-09-22T14:13:20.000Z", "2026-09-21T14:13:21.000Z"]);
}

#[test]
fn a_plain_webhook_on_a_known_host_gets_that_hosts_format() {
    let format = |url: &str| Format::Webhook.for_url(&url.parse().unwrap());
    assert_eq!(format("https://hooks.slack.com/services/x"), Format::Slack);
    assert_eq!(format("https://prod-1.westeurope.logic.azure.com:443/workflows/x?sig=y"), Format::Teams);
    assert_eq!(format("https://hooks.slack.com.example/x"), Format::Webhook);
}

fn command(next: impl Into<Next>) -> String {
    ORIGIN.command(&Problem::of(&Finding::new(
        Kind::NoController,
        Subject::Cluster,
        Severity::Fail,
        String::new(),
        next,
    )))
}

#[test]
fn the_command_of_a_connector_selects_its_connect_cluster() {
    let connect_options = &[("cdc".to_owned(), " --connect-url http://cdc:8083".to_owned())].into();
    let next = SuggestedCommand::new("connect describe").option("--connect-cluster", "cdc").arg("sink");
    let finding = Finding::new(
        Kind::ConnectorFailed,
        Subject::Connector("cdc/sink".into()),
        Severity::Fail,
        String::new(),
        next.clone(),
    );
    assert_eq!(
        Origin { connect_options, ..ORIGIN }.command(&Problem::of(&finding)),
        format!("{next} --connect-url http://cdc:8083")
    );
}

#[test]
fn a_chat_gets_one_summary_of_a_burst_that_fits_its_limit() {
    let burst = |count: usize, name: &str| {
        Vec::from_iter((0..count).map(|n| stalled(&format!("{name}{n}"), (n == 0).then_some(START))))
    };
    assert!(
        Format::Slack.summary(&burst(3, "g"), &ORIGIN).is_none()
            && Format::Webhook.summary(&burst(40, "g"), &ORIGIN).is_none()
    );
    let text = Text::summary(&burst(60, "g"), &ORIGIN);
    assert_eq!(text.title, "In prod: 59 failures, 1 ended alert");
    assert_eq!([&text.details[0], &text.details[50]], ["Resolved: group g0 is stalled", "and 10 more"]);
    assert!(Format::Teams.summary(&burst(500, &"é\"".repeat(900)), &ORIGIN).unwrap().to_string().len() < 28_000);
}

#[test]
fn a_summary_names_the_topic_and_the_lag_of_each_group() {
    let Message::Alert(mut notice) = stalled("billing", None) else { unreachable!() };
    notice.problem.effects = ["1,200 unread records on orders", "lag time 17m", "limit 15m"].map(str::to_owned).into();
    let text = Text::summary(&[Message::Alert(notice)], &ORIGIN);
    assert_eq!(text.details, ["Failure: group billing is stalled, 1,200 unread records on orders, lag time 17m"]);
}

#[test]
fn the_end_of_a_loss_is_not_called_resolved() {
    let Message::Alert(mut notice) = stalled("g", Some(START + 60_000)) else { unreachable!() };
    notice.problem.effects = vec!["the records remain lost".to_owned()];
    let text = Text::of(&Message::Alert(notice), &ORIGIN);
    assert!(text.title.starts_with("Ended in prod"));
    assert_eq!(text.details, ["Ended after 1m, the records remain lost"]);
}
