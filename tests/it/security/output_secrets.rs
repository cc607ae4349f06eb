//! No output format prints a secret that the table hides.

use logbus_client::scripted::{self, MockRequest};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_configs::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use serde_json::Value;

use super::secured_node::{ALICE, SecuredNode};
use crate::support::harness::{logbus, run_with_stdin, wait_until};

const FORMATS: [&str; 6] = ["table", "wide", "json", "yaml", "csv", "name"];

#[test]
fn the_hmac_of_a_token_is_printed_only_at_its_creation_or_on_request() {
    let node = SecuredNode::start(&["delegation.token.secret.key=signs-all-tokens"], &[]);
    let run = |words: &str| {
        let result = node.run_as(ALICE, words, "");
        assert_eq!(result.code, 0, "{words}: {result:?}");
        result.out
    };
    let created: Value = serde_json::from_str(&run("tokens create -o json")).unwrap();
    let [id, hmac] = ["token_id", "hmac"].map(|field| created["data"][0][field].as_str().unwrap());
    assert!(wait_until(|| run("tokens list").contains(id)));

    for format in FORMATS {
        let listed = run(&format!("tokens list -o {format}"));
        assert!(listed.contains(id) && !listed.contains(hmac), "{listed}");
    }
    for format in ["table", "json"] {
        assert!(run(&format!("tokens list --show-secrets -o {format}")).contains(hmac));
    }
    for change in ["renew --for 1h", "expire --dry-run", "expire --execute"] {
        let changed = run(&format!("tokens {change} {hmac} -o json"));
        assert!(changed.contains(id) && !changed.contains(hmac), "{changed}");
    }
}

#[test]
fn a_sensitive_config_stays_hidden_even_if_the_broker_returns_its_value() {
    let script = |request: &MockRequest| match request.key {
        ApiKey::ApiVersions => request.versions_of_kafka_2_8(),
        ApiKey::Metadata => request.metadata(&[scripted::topic("t", &[scripted::NODE])]),
        ApiKey::DescribeConfigs => {
            let name = "plugin.key".to_owned();
            let value = Some("opens-the-key".to_owned());
            let synonyms = vec![DescribeConfigsSynonym { name: name.clone(), value: value.clone(), source: 4 }];
            let config = DescribeConfigsResourceResult {
                name,
                value,
                synonyms,
                config_source: 1,
                is_sensitive: true,
                ..Default::default()
            };
            let result = DescribeConfigsResult {
                resource_type: 2,
                resource_name: "t".into(),
                configs: vec![config],
                ..Default::default()
            };
            request.answer(&DescribeConfigsResponse { results: vec![result], ..Default::default() })
        }
        _ => None,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let broker = runtime.block_on(scripted::cluster(script)).config().bootstrap[0].clone();

    for format in FORMATS {
        let result =
            run_with_stdin(&mut logbus(["configs", "describe", "--topic", "t", "-b", &broker, "-o", format]), "");
        assert!(result.out.contains("plugin.key") && !result.out.contains("opens-the-key"), "{result:?}");
    }
}
