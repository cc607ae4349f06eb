//! Listings send their requests in batches, so that a slow link does not multiply their time.
//! `benches/run round-trips` counts the round trips themselves.

use crate::support::harness::{Broker, logbus, run_with_stdin};
use crate::support::http::get;

const COUNT: usize = 12;

/// Starts a broker on which each group `g-N` has an offset in the topic `t-N`.
fn broker_with_groups() -> Broker {
    let broker = Broker::with(&["offsets.topic.num.partitions=2"]);
    for n in 0..COUNT {
        run(&broker, &format!("topics create t-{n:02} -c retention.ms=99999{n} @B"));
        run(&broker, &format!("groups reset-offsets g-{n:02} --topic t-{n:02} --to-earliest --create --execute @B"));
    }
    broker
}

#[track_caller]
fn run(broker: &Broker, line: &str) -> String {
    let line = line.replace("@B", &format!("--bootstrap-server {}", broker.bootstrap()));
    let ran = run_with_stdin(&mut logbus(line.split(' ')), "");
    assert_eq!(ran.code, 0, "{line}\n{}{}", ran.out, ran.err);
    ran.out
}

fn requests_so_far(broker: &Broker, api: &str) -> usize {
    let series = format!("kafka_network_requestmetrics_requests_total{{request=\"{api}\"}} ");
    let page = get(broker, "/metrics").body;
    page.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap_or(0)
}

#[test]
fn a_listing_prints_what_single_requests_print_and_sends_no_request_for_each() {
    let broker = broker_with_groups();

    for option in ["--offsets", "--state", "--members"] {
        let describe = |groups: &str| run(&broker, &format!("kafka-consumer-groups @B --describe {groups} {option}"));
        let one_by_one = String::from_iter((0..COUNT).map(|n| describe(&format!("--group g-{n:02}"))));

        let before = requests_so_far(&broker, "FindCoordinator");
        assert_eq!(describe("--all-groups"), one_by_one);
        assert!(before >= COUNT && requests_so_far(&broker, "FindCoordinator") - before < COUNT / 2, "{option}");
    }

    let describe = "kafka-configs @B --describe --entity-type topics";
    let all = run(&broker, describe);
    for n in 0..COUNT {
        assert!(all.contains(&run(&broker, &format!("{describe} --entity-name t-{n:02}"))), "{all}");
    }
}
