//! `__remote_log_metadata` names every tiered topic. A caller must learn only about their own.

use super::{CONSOLE, Setup, basic};
use crate::support::harness::wait_until;
use crate::support::tiered_broker::TieredBroker;

#[test]
fn uploads_and_remote_sizes_of_hidden_topics_stay_hidden() {
    let tiered = TieredBroker::start();
    tiered.break_bucket();
    for topic in ["zqtopic", "mine"] {
        tiered.create(topic);
        tiered.produce(topic, 15);
        tiered.wait_for(topic, "/uploads/cause", "failing");
    }
    let setup = Setup::with(&format!(
        "clusters: [{{name: prod, bootstrap_servers: '{}'}}]
access:
  password_file: users.htpasswd
  users:
    admin: {{role: admin}}
    operator: [{{clusters: prod, topics: [mine]}}]
    reader: [{{clusters: prod, topics: [mine, __remote_log_metadata]}}]
",
        tiered.broker.bootstrap()
    ));
    let client = |user: &str| setup.client(&format!("{CONSOLE}{}", basic(user)));
    client("admin").wait_for_cluster();
    for (user, topic, partitions) in [("admin", "zqtopic", 2), ("operator", "mine", 1), ("reader", "mine", 1)] {
        let evidence = || {
            let picture = client(user).get("/v3/clusters/prod/picture").json();
            Some(
                picture["findings"].as_array()?.iter().find(|found| found["id"] == "uploads-failing")?["evidence"]
                    .clone(),
            )
        };
        assert!(wait_until(
            || evidence().is_some_and(|found| found["topic"] == topic && found["partitions"] == partitions)
        ));
    }
    for user in ["operator", "reader"] {
        for path in ["/v3/clusters/prod/picture", "/v3/clusters/prod/health", "/api/clusters/prod/status", "/metrics"] {
            let response = client(user).get(path);
            assert!(response.status == 200 && !response.body.contains("zqtopic"), "{user} {path}: {}", response.body);
        }
    }
}
