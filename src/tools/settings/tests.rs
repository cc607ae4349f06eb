//! The rules, one by one. `tests/suites/commands/sources.py` combines them at random against two clusters.

use logbus_client::{Guard, Properties};

use super::*;

const FAR: &str = "bootstrap.servers=localhost:9092 logbus.ssh=bastion sasl.jaas.config=secret logbus.protect=keep*";

fn properties(pairs: &str) -> Properties {
    Properties::parse(pairs.replace(' ', "\n").as_bytes()).unwrap()
}

fn resolve(typed: &str, file: &str, choice: ProfileChoice, profile: &str) -> Settings {
    let layers = [(Source::CommandLine, typed), (Source::File("file".into()), file)];
    let inputs = Inputs {
        layers: layers.map(|(source, pairs)| Layer { source, properties: properties(pairs) }).into(),
        typed_profile: (choice == ProfileChoice::Typed).then(|| "p".into()),
        profile_variable: (choice == ProfileChoice::Variable).then(|| "p".into()),
        ..Inputs::default()
    };
    inputs.resolve(|_| Ok::<_, ()>(Some(("p".into(), properties(profile))))).unwrap()
}

#[test]
fn an_exported_profile_keeps_only_its_guards_for_another_address() {
    let settings = resolve("bootstrap.servers=other:1", "", ProfileChoice::Variable, FAR);
    assert_eq!(settings.properties, properties("logbus.protect=keep* bootstrap.servers=other:1"));
    assert_eq!((settings.warnings.len(), settings.cluster_notice()), (1, None));
}

#[test]
fn one_foreign_address_in_a_list_withholds_the_credentials() {
    assert!(resolve("bootstrap.servers=other:1,localhost:9092", "", ProfileChoice::Variable, FAR).is_other_cluster);
}

#[test]
fn a_typed_profile_follows_a_typed_address_but_not_that_of_a_file() {
    let secret = |typed, file| resolve(typed, file, ProfileChoice::Typed, FAR).source_of("sasl.jaas.config").clone();
    assert_eq!(secret("bootstrap.servers=other:1", ""), Source::Profile("p".into(), ProfileChoice::Typed));
    assert_eq!(secret("", "bootstrap.servers=other:1"), Source::Default);
}

#[test]
fn localhost_behind_an_exported_tunnel_can_be_read_but_not_changed() {
    let refuses = |typed, choice| resolve(typed, "", choice, FAR).properties.get(Guard::REFUSAL).is_some();
    assert!(refuses("bootstrap.servers=127.0.0.1:9092", ProfileChoice::Variable));
    assert!(
        !refuses("bootstrap.servers=localhost:9092", ProfileChoice::Typed) && !refuses("", ProfileChoice::Variable)
    );
    let notice = resolve("", "", ProfileChoice::Current, FAR).cluster_notice().unwrap();
    assert_eq!(notice, "cluster localhost:9092 through ssh bastion, from the current profile p");
}

#[test]
fn guards_add_up() {
    let file = "logbus.protect=audit*,keep* logbus.read.only=TRUE";
    let settings = resolve("logbus.read.only=false logbus.protect=", file, ProfileChoice::Typed, FAR);
    let guards = [Guard::READ_ONLY, Guard::PROTECT].map(|key| settings.properties.get(key));
    assert_eq!((guards, settings.warnings.len()), ([Some("TRUE"), Some("audit*,keep*")], 2));
}

#[test]
fn a_profile_without_servers_does_not_fall_back_to_the_default() {
    assert_eq!(resolve("", "", ProfileChoice::Typed, "bootstrap.server=typo:1").servers, None);
}
