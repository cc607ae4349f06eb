use super::getters::call_every_getter;
use std::path::PathBuf;

use super::super::listener::ListenerError;
use super::*;
use crate::SecurityProtocol;
use logbus_model::BrokerId;

fn read(text: &str) -> Result<(BrokerConfig, Vec<Warning>), ConfigError> {
    BrokerConfig::from_properties(&Properties::parse_str(text))
}

fn config(text: &str) -> BrokerConfig {
    read(text).unwrap().0
}

#[test]
fn defaults_to_a_combined_node_on_loopback() {
    let config = BrokerConfig::standalone();
    assert_eq!(config.node_id(), BrokerId(1));
    assert_eq!(config.roles(), [Role::Broker, Role::Controller]);
    assert_eq!(config.log_dirs(), [PathBuf::from("./logbus-data")]);
    assert_eq!(config.metadata_log_dir(), PathBuf::from("./logbus-data"));
    assert_eq!(config.listeners()[0].to_string(), "PLAINTEXT://127.0.0.1:9092");
    assert_eq!(config.advertised_listeners(), config.listeners());
    assert_eq!(config.admin_listener(), Some(("127.0.0.1", 8082)));
    assert_eq!(config.offsets_topic_replication_factor(), 1);
}

#[test]
fn every_getter_matches_the_type_in_the_table() {
    assert!(call_every_getter(&BrokerConfig::standalone()) > 50);
}

#[test]
fn accepts_a_kafka_server_properties_unchanged() {
    let (config, warnings) = read(
        "process.roles=broker,controller\nnode.id=7\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://localhost:9092\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\n\
         num.network.threads=3\nlog.dirs=/data/a, /data/b\nlog.retention.hours=48\n",
    )
    .unwrap();
    assert_eq!(config.node_id(), BrokerId(7));
    assert_eq!(config.log_dirs(), [PathBuf::from("/data/a"), PathBuf::from("/data/b")]);
    assert_eq!(config.listeners().len(), 2);
    assert!(config.is_controller_listener("controller"));
    assert_eq!(config.log_retention_ms(), 48 * 3_600_000);
    assert_eq!(config.offsets_topic_replication_factor(), 3, "Kafka's own default");
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].to_string().starts_with("setting num.network.threads has no effect"), "{}", warnings[0]);
}

#[test]
fn unknown_names_warn_with_the_nearest_known_one() {
    let (_, warnings) = read("log.retenton.hours=1\nzookeeper.connect=z:2181\nmy.plugin=1\n").unwrap();
    let messages: Vec<String> = warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        messages,
        [
            "unknown setting log.retenton.hours: did you mean log.retention.hours?",
            "setting zookeeper.connect was removed in Kafka 4: it has no effect",
            "unknown setting my.plugin: it has no effect",
        ]
    );
}

#[test]
fn invalid_value_error_names_the_setting_and_the_rule() {
    assert_eq!(
        read("num.partitions=0").unwrap_err().to_string(),
        "Invalid value 0 for configuration num.partitions: Value must be at least 1"
    );
    assert!(matches!(read("node.id=1\nbroker.id=2"), Err(ConfigError::TwoIds { node: 1, broker: 2 })));
    assert!(matches!(read("logbus.admin.listener=8082"), Err(ConfigError::AdminListener(_))));
    assert!(read("logbus.admin.listener=OTHER://:8082").unwrap_err().to_string().contains("add OTHER:PROTOCOL"));
    let unmapped = read("listeners=SASL_SSL://:1\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT").unwrap_err();
    assert!(unmapped.to_string().contains("add SASL_SSL:SASL_SSL to"), "{unmapped}");
    assert!(matches!(read("broker.heartbeat.interval.ms=60000"), Err(ConfigError::Order { .. })));
    assert!(matches!(
        read("advertised.listeners=PLAINTEXT://0.0.0.0:9092"),
        Err(ConfigError::Listener(ListenerError::AdvertisedWildcard(_)))
    ));
}

#[test]
fn wildcard_listener_requires_an_advertised_address() {
    for (listener, host) in [("0.0.0.0", "0.0.0.0"), ("[::]", "::"), ("[0:0::0]", "0:0::0")] {
        let refused = read(&format!("listeners=PLAINTEXT://{listener}:9092")).unwrap_err();
        let ConfigError::Listener(ListenerError::NothingToAdvertise(l)) = &refused else { panic!("{refused}") };
        assert_eq!(l.host, host);
        let message = refused.to_string();
        assert!(message.contains("advertised.listeners=PLAINTEXT://HOST:9092"), "{message}");
        assert!(message.contains("listeners=PLAINTEXT://:9092"), "{message}");
        let named = format!("listeners=PLAINTEXT://{listener}:9092\nadvertised.listeners=PLAINTEXT://web1:9092");
        assert_eq!(config(&named).advertised_listeners()[0].host, "web1");
    }
    assert_eq!(config("listeners=PLAINTEXT://:9092").advertised_listeners()[0].host, "");
    let controller = "process.roles=controller\nlisteners=CONTROLLER://0.0.0.0:9093";
    assert_eq!(config(controller).advertised_controller_listeners()[0].port, 9093);
}

#[test]
fn finer_time_unit_takes_precedence() {
    assert_eq!(config("").log_retention_ms(), 168 * 3_600_000);
    assert_eq!(config("log.retention.minutes=2").log_retention_ms(), 120_000);
    assert_eq!(config("log.retention.minutes=2\nlog.retention.ms=5").log_retention_ms(), 5);
    assert_eq!(config("log.retention.minutes=-1").log_retention_ms(), -1);
    assert_eq!(config("log.flush.scheduler.interval.ms=9").log_flush_interval_ms(), 9);
    assert_eq!(config("log.roll.jitter.hours=1").log_roll_jitter_ms(), 3_600_000);
}

#[test]
fn per_broker_config_overrides_cluster_default_and_file() {
    let file = config("log.cleaner.threads=2\nlog.retention.ms=7");
    let dynamic =
        file.with_dynamic([("log.cleaner.threads", "3"), ("log.retention.ms", "8")], [("log.cleaner.threads", "4")]);
    let dynamic = dynamic.unwrap();
    assert_eq!((file.log_cleaner_threads(), dynamic.log_cleaner_threads()), (2, 4));
    assert_eq!(dynamic.log_retention_ms(), 8);
    assert!(file.with_dynamic([("log.cleaner.threads", "x")], []).is_err());
}

#[test]
fn admin_daemon_uses_the_protocol_of_the_named_listener() {
    let of = |text: &str| {
        let config = config(&format!(
            "listeners=SSL://:9092\nlistener.security.protocol.map=SSL:SSL,ADMIN:SASL_SSL\n\
             security.inter.broker.protocol=SSL\nlogbus.admin.listener={text}"
        ));
        let listener = config.admin_security_listener().unwrap();
        (listener.protocol, config.admin_own_listener().is_some(), config.admin_listener().unwrap().1)
    };
    assert_eq!(of("ssl://[::1]:8082"), (SecurityProtocol::Ssl, false, 8082));
    assert_eq!(of("ADMIN://:8083"), (SecurityProtocol::SaslSsl, true, 8083));
    assert_eq!(of("localhost:8084"), (SecurityProtocol::Plaintext, true, 8084));
}

#[test]
fn broker_id_sets_node_id_and_empty_admin_listener_disables_the_daemon() {
    let config = config("broker.id=5\nlogbus.admin.listener=\n");
    assert_eq!(config.node_id(), BrokerId(5));
    assert_eq!(config.admin_listener(), None);
}

#[test]
fn secrets_do_not_show_in_debug_output() {
    let config = config("ssl.key.password=hunter2");
    assert!(!format!("{:?}", config.value("ssl.key.password")).contains("hunter2"));
    assert!(!format!("{config:?}").contains("hunter2"));
}

#[test]
fn authentication_settings_cause_no_warning() {
    let (_, warnings) = read(
        "listener.name.a.oauthbearer.sasl.server.callback.handler.class=a.B\n\
         listener.name.a.oauthbearer.sasl.login.callback.handler.class=a.B\n\
         listener.name.a.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=https://a/keys\n\
         listener.name.a.oauthbearer.sasl.oauthbearer.expected.audience=a\n\
         listener.name.a.plain.connections.max.reauth.ms=1\nsasl.oauthbearer.jwt.retriever.class=a.B\n",
    )
    .unwrap();
    assert_eq!(warnings, []);
    assert_eq!(read("listener.name.a.oauthbearer.sasl.typo=1\nconfig.providers.env.klass=a").unwrap().1.len(), 2);
}
