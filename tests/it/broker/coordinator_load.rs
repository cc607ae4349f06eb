//! A coordinator that cannot read its log must not look healthy.

use crate::support::harness::{Broker, logbus, run_with_stdin, wait_until};

#[test]
fn health_and_migrate_status_report_a_coordinator_that_failed_to_load() {
    for (topic, coordinator) in
        [("__consumer_offsets", "group"), ("__transaction_state", "transaction"), ("__share_group_state", "share")]
    {
        let mut broker = Broker::start();
        // Only this client ID may write to an internal topic.
        let client = broker.data().with_file_name("client.properties");
        std::fs::write(&client, "client.id=__admin_client").unwrap();
        let run = |broker: &Broker, words: &[&str], input: &str| {
            run_with_stdin(logbus(words).args(["-b", &broker.bootstrap(), "--command-config"]).arg(&client), input)
        };
        for (words, input) in [(&["topics", "create", topic, "-p", "1"][..], ""), (&["produce", topic], "no key\n")] {
            let done = run(&broker, words, input);
            assert_eq!(done.code, 0, "{done:?}");
        }
        assert!(wait_until(|| run(&broker, &["migrate", "status"], "").code == 0));

        broker.terminate();
        broker.restart();
        broker.wait_for_log("the record at offset 0 has no key");
        let problem = format!("its {coordinator} coordinator is not available");
        for words in [&["migrate", "status"][..], &["health", "--sample", "0s", "-o", "json"]] {
            let done = run(&broker, words, "");
            assert!(done.code == 5 && done.out.contains(&problem), "{words:?}: {done:?}");
        }
    }
}
