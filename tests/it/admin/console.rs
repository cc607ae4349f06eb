//! The web console of a broker's own admin daemon. `tests/console` drives every view of it.

use serde_json::Value;

use crate::support::browser::Tab;
use crate::support::harness::{Broker, logbus, wait_until};
use crate::support::http::{HttpResponse, exchange, send_to};
use crate::support::local_cluster::LocalCluster;

fn snapshot(admin: &str, cluster: &str) -> Value {
    let path = format!("/v3/clusters/{cluster}/picture");
    send_to(admin, "GET", &path, "", &format!("Host: {admin}\r\n"))
        .map(|answer: HttpResponse| answer.json())
        .unwrap_or_default()
}

#[test]
fn rest_the_console_and_top_describe_an_incident_in_the_same_words() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks -p 3 --rf 3");
    let id = cluster.metadata().and_then(|metadata| metadata.cluster_id).expect("a cluster has an id");
    let admin = cluster.status()[0]["admin"].as_str().unwrap().to_owned();
    // The cluster's level also depends on how full this machine's disk is.
    assert!(wait_until(|| snapshot(&admin, &id)["topics"][0]["level"] == "ok"), "{}", snapshot(&admin, &id));

    cluster.run_ok("kill 3");
    let cause = || snapshot(&admin, &id)["findings"][0]["cause"].as_str().unwrap_or_default().to_owned();
    assert!(wait_until(|| cause().starts_with("broker 3 is fenced since")), "{}", cause());
    let incident = snapshot(&admin, &id);
    assert_eq!(incident["level"], "fail");
    assert_eq!(incident["findings"][0]["next"], "start broker 3");
    assert!(incident["events"].to_string().contains("broker 3 is fenced"), "{incident}");
    let top = logbus(["top", "--once", "--size", "120x40", "-b", cluster.bootstrap()]).output().unwrap();
    let top = String::from_utf8_lossy(&top.stdout).into_owned();
    assert!(top.contains("broker 3 is fenced since"), "{top}");
    let Some(mut tab) = Tab::open("the console", &format!("http://{admin}/")) else { return };
    for words in [&cause()[1..], "Start broker 3", "roker 3 fell out of the ISR"] {
        tab.wait_for_text(words);
    }
}

#[test]
fn the_console_has_a_strict_content_security_policy_and_is_revalidated() {
    let broker = Broker::start();
    let admin = broker.admin().trim_start_matches("http://").to_owned();
    let get = |path, headers: &str| exchange(&admin, "GET", path, "", &format!("Host: {admin}\r\n{headers}")).unwrap();
    let (head, _) = get("/", "");
    assert!(head.contains("content-security-policy: default-src 'none'; script-src 'self'"), "{head}");
    for path in ["/web/page.js", "/web/page.css"] {
        let (head, response) = get(path, "");
        let tag = head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap();
        assert_eq!((response.status, get(path, &format!("If-None-Match: {tag}\r\n")).1.status), (200, 304));
    }
}
