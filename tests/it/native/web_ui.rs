//! The admin daemon's web UI at `/`, in a real browser.

use std::process::Command;

use serde_json::Value;

use crate::support::harness::{Broker, logbus, run_with_stdin, skip, wait_until};
use crate::support::http::{HttpResponse, exchange, send_to};
use crate::support::local_cluster::LocalCluster;

/// Returns the DOM at `address` after the page has loaded its data. Returns `None` and logs a skip if no browser is
/// installed.
fn render(address: &str) -> Option<String> {
    let profile = tempfile::tempdir().unwrap();
    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--dump-dom"]);
    browser.arg("--virtual-time-budget=10000").arg(format!("--user-data-dir={}", profile.path().display()));
    match browser.arg(address).output() {
        Ok(output) => Some(String::from_utf8_lossy(&output.stdout).into_owned()),
        Err(_) => {
            skip("the page", "no chromium");
            None
        }
    }
}

fn snapshot(admin: &str, cluster: &str) -> Value {
    let path = format!("/v3/clusters/{cluster}/picture");
    send_to(admin, "GET", &path, "", &format!("Host: {admin}\r\n"))
        .map(|answer: HttpResponse| answer.json())
        .unwrap_or_default()
}

#[test]
fn rest_the_web_ui_and_top_describe_an_incident_in_the_same_words() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks -p 3 --rf 3");
    let id = cluster.metadata().and_then(|metadata| metadata.cluster_id).expect("a cluster has an id");
    let admin = cluster.status()[0]["admin"].as_str().unwrap().to_owned();
    assert!(wait_until(|| snapshot(&admin, &id)["level"] == "ok"), "{}", snapshot(&admin, &id));

    cluster.run_ok("kill 3");
    let cause = || snapshot(&admin, &id)["findings"][0]["cause"].as_str().unwrap_or_default().to_owned();
    assert!(wait_until(|| cause().starts_with("broker 3 is fenced since")), "{}", cause());
    let incident = snapshot(&admin, &id);
    assert_eq!(incident["level"], "fail");
    assert_eq!(incident["findings"][0]["next"], "logbus brokers describe 3");
    assert!(incident["events"].to_string().contains("broker 3 is fenced"), "{incident}");
    let top = logbus(["top", "--once", "--size", "120x40", "-b", cluster.bootstrap()]).output().unwrap();
    let top = String::from_utf8_lossy(&top.stdout).into_owned();
    assert!(top.contains("broker 3 is fenced since"), "{top}");
    let Some(page) = render(&format!("http://{admin}/")) else { return };
    for words in ["1 problem", &cause(), "logbus brokers describe 3", "broker 3 fell out of the ISR"] {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[test]
fn names_are_escaped_and_a_link_shows_one_group() {
    let broker = Broker::start();
    for words in ["topics create t -p 2", "groups reset-offsets <b>&g --topic t --to-earliest --execute"] {
        let undo = tempfile::tempdir().unwrap();
        let command =
            logbus(words.split(' ')).env("LOGBUS_UNDO_DIR", undo.path()).args(["-b", &broker.bootstrap()]).output();
        assert!(command.unwrap().status.success(), "{words}");
    }
    let admin = broker.admin().trim_start_matches("http://").to_owned();
    let (head, _) = exchange(&admin, "GET", "/", "", &format!("Host: {admin}\r\n")).unwrap();
    let policy = head.to_lowercase();
    assert!(policy.contains("content-security-policy: default-src 'none'; script-src 'self'"), "{policy}");
    let Some(page) = render(&format!("{}/#/groups/%3Cb%3E%26g", broker.admin())) else { return };
    assert!(page.contains("&lt;b&gt;&amp;g") && !page.contains("<b>"), "{page}");
    assert!(page.contains("t-0") && page.contains("t-1"), "{page}");
}

#[test]
fn a_link_shows_the_records_of_a_partition() {
    let broker = Broker::start();
    let sent = run_with_stdin(
        &mut logbus(["produce", "t", "-k", ":", "-b", &broker.bootstrap()]),
        "first:one & only\nsecond:<i>two</i>\n",
    );
    assert_eq!(sent.code, 0, "{}", sent.err);
    let Some(page) = render(&format!("{}/#/topics/t/0?from=earliest", broker.admin())) else { return };
    for words in ["one &amp; only", "&lt;i&gt;two&lt;/i&gt;", "second"] {
        assert!(page.contains(words), "{words}: {page}");
    }
}
