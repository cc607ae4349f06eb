//! The rules, one by one. `tests/suites/commands/sources.py` combines them at random against two clusters.

use logbus_client::{Guard, Properties, StoredProfile, StoredProfiles};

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

fn resolve_registry(typed: Option<&str>, variable: Option<&str>, typed_profile: Option<&str>) -> Settings {
    let typed = typed.map(str::to_owned);
    let variable = variable.map(str::to_owned);
    let inputs = Inputs {
        service: Some(ServiceInput { service: Service::Registry, typed, variable }),
        typed_profile: typed_profile.map(str::to_owned),
        ..Inputs::default()
    };
    let profile = properties(&format!("{FAR} schema.registry.url=http://ann:secret@localhost:8082"));
    inputs.resolve(|_| Ok::<_, ()>(Some(("p".into(), profile)))).unwrap()
}

#[test]
fn a_local_url_behind_the_tunnel_of_the_current_profile_can_be_read_but_not_changed() {
    let refuses = |settings: Settings| settings.properties.get(Guard::REFUSAL).is_some();
    assert!(refuses(resolve_registry(Some("http://localhost:8082"), None, None)));
    assert!(refuses(resolve_registry(None, Some("https://u:p@[::1]/path"), None)));
    assert!(!refuses(resolve_registry(Some("http://localhost:8082"), None, Some("p"))));
    assert!(!refuses(resolve_registry(Some("http://registry:8082"), None, None)));
    let notice = resolve_registry(None, None, None).service_notice(Service::Registry).unwrap();
    assert_eq!(notice, "registry localhost:8082 through ssh bastion, from the current profile p");
}

#[test]
fn a_typed_profile_and_a_file_with_other_servers_can_be_read_but_not_changed() {
    let refuses =
        |typed, file| resolve(typed, file, ProfileChoice::Typed, FAR).properties.get(Guard::REFUSAL).is_some();
    assert!(refuses("", "bootstrap.servers=other:1"));
    assert!(
        !refuses("", "bootstrap.servers=localhost:9092") && !refuses("bootstrap.servers=b:1", "bootstrap.servers=a:1")
    );
}

#[test]
fn a_typed_profile_and_a_file_with_another_registry_can_be_read_but_not_changed() {
    let refuses = |url: &str| {
        let file =
            Layer { source: Source::File("f".into()), properties: properties(&format!("schema.registry.url={url}")) };
        let service = Some(ServiceInput { service: Service::Registry, typed: None, variable: None });
        let inputs = Inputs { layers: vec![file], service, typed_profile: Some("p".into()), ..Inputs::default() };
        let settings =
            inputs.resolve(|_| Ok::<_, ()>(Some(("p".into(), properties("schema.registry.url=http://a:1")))));
        settings.unwrap().properties.get(Guard::REFUSAL).is_some()
    };
    assert!(refuses("http://b:1") && !refuses("http://a:1/"));
}

#[test]
fn other_servers_get_the_credentials_of_the_current_profile_only_if_they_are_its_own() {
    let credentials = |servers: &str, are_other_servers_confirmed| {
        let inputs = Inputs { other_servers: Some(servers.into()), are_other_servers_confirmed, ..Inputs::default() };
        let settings = inputs.resolve(|_| Ok::<_, ()>(Some(("p".into(), properties(FAR))))).unwrap();
        settings.properties.get("sasl.jaas.config").is_some()
    };
    assert!(!credentials("other:9093", false));
    assert!(credentials("other:9093", true) && credentials("localhost:9092", false));
}

#[test]
fn a_typed_profile_and_a_file_that_share_a_server_name_one_cluster() {
    let refuses = |servers: &str| {
        let file = format!("bootstrap.servers={servers}");
        let settings = resolve("", &file, ProfileChoice::Typed, "bootstrap.servers=k1:9092,localhost:9092");
        settings.properties.get(Guard::REFUSAL).is_some()
    };
    assert!(!refuses("k1:9092,k2:9092") && !refuses("K1:9093"));
    assert!(refuses("k2:9092") && refuses("localhost:9093"));
}

#[test]
fn the_notice_names_one_server_and_leaves_out_the_local_default() {
    let notice = |variable: Option<&str>| {
        let inputs = Inputs { bootstrap_variable: variable.map(str::to_owned), ..Inputs::default() };
        inputs.resolve(|_| Ok::<_, ()>(None)).unwrap().cluster_notice()
    };
    assert_eq!(notice(Some("k1:9092,k2:9092")).unwrap(), "cluster k1:9092,…, from LOGBUS_BOOTSTRAP_SERVER");
    assert_eq!(notice(None), None);
}

/// Resolves the settings of a user who has three profiles, and returns whether they forbid changes.
fn is_read_only(inputs: Inputs, current: Option<&str>) -> bool {
    let all = [
        ("prod", "bootstrap.servers=k1:9092 schema.registry.url=http://r1:8081 logbus.read.only=true"),
        ("admin", "bootstrap.servers=k1:9092"),
        ("far", "bootstrap.servers=localhost:9092 logbus.ssh=bastion logbus.read.only=true"),
    ];
    let all =
        all.map(|(name, pairs)| StoredProfile { name: name.into(), properties: properties(pairs), cluster_id: None });
    let load = |name: Option<&str>| {
        let profile = all.iter().find(|profile| Some(profile.name.as_str()) == name.or(current));
        Ok::<_, ()>(profile.map(|profile| (profile.name.clone(), profile.properties.clone())))
    };

    let stored = StoredProfiles { all: all.to_vec(), current: current.map(str::to_owned), remember: None };
    Inputs { stored, ..inputs }.resolve(load).unwrap().properties.get(Guard::READ_ONLY).is_some()
}

#[test]
fn guards_follow_the_addresses_of_a_profile_unless_another_one_of_its_cluster_is_chosen() {
    let at = |servers: &str| Inputs { bootstrap_variable: Some(servers.into()), ..Inputs::default() };
    assert!(is_read_only(at("K1:9092"), None) && is_read_only(at("k2:9092,k1:9092"), Some("far")));
    assert!(!is_read_only(at("k1:9093"), Some("prod")) && !is_read_only(at("localhost:9092"), None));
    assert!(!is_read_only(at("k1:9092"), Some("admin")));
    assert!(!is_read_only(Inputs { typed_profile: Some("admin".into()), ..Inputs::default() }, Some("prod")));

    let registry = |url: &str| {
        let service = ServiceInput { service: Service::Registry, typed: Some(url.into()), variable: None };
        Inputs { service: Some(service), ..Inputs::default() }
    };
    assert!(is_read_only(registry("http://r1:8081/"), None) && !is_read_only(registry("http://r2:8081"), None));
}
