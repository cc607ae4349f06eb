//! Tests of what a broker reports about the version of the platform crate that it was built with.

use crate::support::harness::Broker;
use crate::support::http::get;

const IS_PORTABLE: bool = cfg!(feature = "portable");

#[test]
fn only_the_portable_broker_warns_that_it_is_for_development() {
    let warning = "this broker is for development only";
    let log = Broker::start().wait_for_log(if IS_PORTABLE { warning } else { "INFO" });
    assert_eq!(log.contains(warning), IS_PORTABLE, "{log}");
}

#[test]
fn a_process_metric_is_omitted_if_it_is_unknown() {
    let page = get(&Broker::start(), "/metrics").body;
    let value = |name: &str| page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
    for name in ["resident_memory_bytes", "virtual_memory_bytes", "open_fds", "start_time_seconds"] {
        assert!(value(&format!("process_{name} ")) > Some(0.0), "{name}: {page}");
    }
    assert_eq!(value("kafka_server_kafkaserver_linux_disk_write_bytes ").is_none(), IS_PORTABLE, "{page}");
}
