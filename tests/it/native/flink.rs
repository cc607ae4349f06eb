//! `logbus sql --flink`, as far as it needs no Flink. `tests/suites/sql/flink.py` runs statements on a real one.

use std::net::TcpListener;

use crate::support::harness::{Broker, CommandResult, free_port, logbus, run_with_stdin};

/// Runs `logbus sql` with these client configs.
fn sql(broker: &Broker, configs: &str, arguments: &[&str]) -> CommandResult {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), configs).unwrap();
    let mut command = logbus(["sql", "-b", &broker.bootstrap(), "--command-config"]);
    run_with_stdin(command.arg(file.path()).args(arguments), "")
}

#[test]
fn flink_ddl_has_typed_columns_and_prints_secrets_only_on_request() {
    let broker = Broker::start();
    for (arguments, input) in
        [(&["topics", "create", "a-b"][..], ""), (&["produce", "a-b"], r#"{"id":1,"n":1,"l":[1.5]}"#)]
    {
        assert_eq!(run_with_stdin(logbus(arguments).args(["-b", &broker.bootstrap()]), input).code, 0);
    }
    let (configs, query) = ("ssl.key.password=it's", "WITH w AS (TABLE `a-b`) SELECT * FROM w");
    let hidden = sql(&broker, configs, &["--flink-ddl", "--flink-bootstrap-server", "kafka:1", query]);
    for expected in [
        "TABLE `a-b` (",
        "`id` BIGINT,\n  `n` DECIMAL(38, 18),\n  `l` ARRAY<DOUBLE>,",
        "servers' = 'kafka:1'",
        "= '[hidden]'",
    ] {
        assert!(hidden.out.contains(expected), "{hidden:?}");
    }
    assert_eq!(hidden.out.matches("CREATE").count(), 1);
    let shown = sql(&broker, configs, &["--flink-ddl", "--show-secrets", query]);
    assert!(shown.out.contains("'properties.ssl.key.password' = 'it''s'"), "{shown:?}");
}

#[test]
fn read_only_profiles_and_masks_are_enforced_before_flink_is_contacted() {
    let (broker, gateway) = (Broker::start(), TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("http://{}", gateway.local_addr().unwrap());
    for (configs, arguments, expected) in [
        ("logbus.read.only=true", &["SELECT 1; INSERT INTO a SELECT * FROM b"][..], "INSERT on Flink modifies"),
        ("logbus.read.only=true", &["--flink-cancel", &"a".repeat(32)], "cancelling a Flink job modifies"),
        ("logbus.mask.fields=pin", &["SELECT * FROM b"], "cannot hide the fields"),
    ] {
        let result = sql(&broker, configs, &[&["--flink", &url], arguments].concat());
        assert!(result.code == 1 && result.err.contains(expected), "{result:?}");
    }
    gateway.set_nonblocking(true).unwrap();
    assert!(gateway.accept().is_err());
}

#[test]
fn an_unreachable_flink_gateway_is_reported_without_its_password() {
    let url = format!("http://ann:s3cret@127.0.0.1:{}", free_port());
    let result = run_with_stdin(&mut logbus(["sql", "--flink", &url, "--flink-jobs"]), "");
    assert!(result.code == 3 && result.err.contains("cannot reach the Flink SQL Gateway"), "{result:?}");
    assert!(!result.err.contains("s3cret"));
}

#[test]
fn credentials_are_not_sent_to_a_remote_gateway_over_plain_http() {
    let broker = Broker::start();
    let gateway = TcpListener::bind("127.0.0.1:0").unwrap();
    // This address is not a loopback address, but a connection to it would reach the listener.
    let address = format!("0.0.0.0:{}", gateway.local_addr().unwrap().port());

    for (configs, login, arguments) in
        [("ssl.key.password=s3cret", "", "SELECT 1"), ("", "ann:s3cret@", "--flink-jobs")]
    {
        let result = sql(&broker, configs, &["--flink", &format!("http://{login}{address}"), arguments]);
        assert!(result.code == 1 && result.err.contains("refusing to send"), "{result:?}");
        assert!(!result.err.contains("s3cret"));
    }
    gateway.set_nonblocking(true).unwrap();
    assert!(gateway.accept().is_err());
}
