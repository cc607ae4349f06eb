//! Whole files of each tool, and the configs or errors that they give.

use std::collections::BTreeMap;

use logbus_credentials::jaas::parse_setting;

use super::*;

fn with_file<T>(bytes: impl AsRef<[u8]>, read: impl FnOnce(&Path) -> T) -> T {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), bytes).unwrap();
    read(file.path())
}

fn describe(error: impl Into<FileError>) -> String {
    match error.into() {
        FileError::Read(error) => error.to_string(),
        FileError::Invalid(problem) => format!("{}; {}", problem.message, problem.hint),
    }
}

fn loaded(bytes: impl AsRef<[u8]>) -> Result<Translated, String> {
    with_file(bytes, load).map_err(describe)
}

/// Returns the translation of each cluster, or the error of the whole file.
fn imported(bytes: impl AsRef<[u8]>) -> Result<BTreeMap<String, Result<Translated, String>>, String> {
    let translate =
        |entry: Entry| (entry.name.unwrap_or_default(), entry.draft.and_then(Draft::translate).map_err(describe));
    Ok(with_file(bytes, entries).map_err(describe)?.into_iter().map(translate).collect())
}

fn only_cluster(text: impl AsRef<[u8]>) -> Result<Translated, String> {
    let mut clusters = imported(text)?;
    assert_eq!(clusters.len(), 1);
    clusters.pop_first().unwrap().1
}

/// Returns the configs as sorted lines, without the JAAS entry.
fn configs(file: &Translated) -> Vec<String> {
    let sorted: BTreeMap<&str, &str> = file.properties.iter().filter(|(key, _)| *key != "sasl.jaas.config").collect();
    sorted.into_iter().map(|(key, value)| format!("{key}={value}")).collect()
}

/// Returns the login module and its options as the client reads them.
fn login(file: &Translated) -> Vec<String> {
    let jaas = file.properties.get("sasl.jaas.config").unwrap();
    assert!(!logbus_config::has_placeholder(jaas));
    let module = parse_setting(jaas).unwrap().remove(0);
    let options = module.options.iter().map(|(name, value)| format!("{name}={value}"));
    std::iter::once(module.simple_name().to_owned()).chain(options).collect()
}

#[track_caller]
fn assert_refused(result: Result<Translated, String>, expected: &str) {
    let error = result.err().unwrap_or_else(|| panic!("accepted, but expected: {expected}"));
    assert!(error.contains(expected) && !error.contains("s3cret"), "{error}");
}

const KCAT: &str = "# staging\nmetadata.broker.list=k1, k2:9093,[::1]\nsecurity.protocol=sasl_ssl\n\
                    sasl.mechanisms=SCRAM-SHA-512\nsasl.username=CORP\\ann\nsasl.password=å\"\\t${a:b}#=\\\n\
                    ssl.ca.location=/pki/ca.pem\nssl.endpoint.identification.algorithm=none\napi.version.request=true\n";

#[test]
fn a_kcat_file_becomes_a_java_config_with_the_password_as_written() {
    let file = loaded(KCAT).unwrap();
    let expected = [
        "bootstrap.servers=k1:9092,k2:9093,[::1]:9092",
        "sasl.mechanism=SCRAM-SHA-512",
        "security.protocol=SASL_SSL",
        "ssl.endpoint.identification.algorithm=",
        "ssl.truststore.location=/pki/ca.pem",
        "ssl.truststore.type=PEM",
    ];
    assert_eq!(configs(&file), expected);
    assert_eq!(login(&file), ["ScramLoginModule", "password=å\"\\t${a:b}#=\\", "username=CORP\\ann"]);
    assert!(file.warnings.is_empty() && file.properties.remarks().is_empty());
}

#[test]
fn a_key_and_its_certificate_are_referenced_and_not_copied() {
    let file = loaded("ssl.key.location=/pki/a.key\nssl.certificate.location=/a.crt").unwrap();
    assert_eq!(file.properties.get("ssl.keystore.key"), Some("${pemfile:/pki:a.key}"));
    assert_eq!(file.properties.get("ssl.keystore.certificate.chain"), Some("${pemfile:/:a.crt}"));
    assert_eq!(file.properties.get("config.providers"), Some("pemfile"));
    let one = loaded("ssl.key.location=a.pem\nssl.certificate.location=a.pem\nssl.ca.location=probe").unwrap();
    let path = std::env::current_dir().unwrap().join("a.pem");
    assert_eq!(configs(&one), [format!("ssl.keystore.location={}", path.display()), "ssl.keystore.type=PEM".into()]);
}

#[test]
fn kerberos_uses_the_keytab_or_the_ticket_cache_and_never_the_kinit_command() {
    let start = "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.principal=ann@A\nsasl.kerberos.kinit.cmd=touch x\n";
    let keytab = loaded(format!("{start}sasl.kerberos.keytab=/ann.keytab")).unwrap();
    let expected = ["Krb5LoginModule", "keyTab=/ann.keytab", "principal=ann@A", "storeKey=true", "useKeyTab=true"];
    assert_eq!(login(&keytab), expected);
    assert_eq!(configs(&keytab), ["sasl.kerberos.service.name=kafka", "security.protocol=SASL_PLAINTEXT"]);
    assert!(keytab.warnings[0].text.starts_with("sasl.kerberos.kinit.cmd is ignored"));
    assert_eq!(login(&loaded(start).unwrap()), ["Krb5LoginModule", "useTicketCache=true"]);
    let only_command = loaded("security.protocol=SASL_SSL\nsasl.kerberos.kinit.cmd=touch x").unwrap();
    assert_eq!(only_command.properties.get("sasl.kerberos.kinit.cmd"), None);
}

#[test]
fn oidc_uses_kafkas_handler() {
    let text = "security.protocol=SASL_SSL\nsasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.method=OIDC\n\
                sasl.oauthbearer.client.id=app\nsasl.oauthbearer.client.secret=s\nsasl.oauthbearer.extensions=pool=p,lkc=1";
    let file = loaded(text).unwrap();
    assert_eq!(login(&file), ["OAuthBearerLoginModule", "extension_lkc=1", "extension_pool=p"]);
    assert_eq!(file.properties.get("sasl.oauthbearer.client.credentials.client.secret"), Some("s"));
    assert!(file.properties.get("sasl.login.callback.handler.class").unwrap().ends_with("LoginCallbackHandler"));
    assert!(file.warnings.is_empty() && file.properties.remarks().is_empty());
}

#[test]
fn an_old_name_lowers_acks_only_in_a_file_that_is_surely_librdkafkas() {
    let acks = |text: &str| loaded(text).unwrap().properties.get("acks").map(str::to_owned);
    assert_eq!(acks("bootstrap.servers=a:1\nrequest.required.acks=0"), None);
    assert_eq!(acks("metadata.broker.list=a:1\nrequest.required.acks=0").as_deref(), Some("0"));
}

#[test]
fn settings_for_producing_and_consuming_get_javas_names_and_values() {
    let text = "topic.auto.offset.reset=smallest\ntopic.request.required.acks=-1\ncompression.codec=zstd\n\
                compression.level=7\nmessage.timeout.ms=0\nmax.in.flight=1000\npartitioner=consistent\ndebug=all\nmine.x=1";
    let file = loaded(text).unwrap();
    let expected = [
        "acks=-1",
        "auto.offset.reset=earliest",
        "compression.type=zstd",
        "compression.zstd.level=7",
        "delivery.timeout.ms=2147483647",
        "max.in.flight.requests.per.connection=5",
        "mine.x=1",
        "partitioner=consistent",
    ];
    assert_eq!(configs(&file), expected);
    assert!(file.warnings.is_empty());
}

#[test]
fn a_librdkafka_setting_that_cannot_be_followed_is_an_error() {
    let sasl = "security.protocol=SASL_SSL\nsasl.username=ann\n";
    for (text, expected) in [
        (format!("{sasl}sasl.password=s3cret"), "no SASL mechanism"),
        (format!("{sasl}sasl.mechanism=PLAIN"), "PLAIN needs a password"),
        (format!("{sasl}sasl.mechanism=OAUTHBEARER"), "callback in the application"),
        ("metadata.broker.list=a:1\nbootstrap.servers=b:1".into(), "contradicts"),
        ("ssl.crl.location=/crl.pem".into(), "revocation lists"),
        ("ssl.truststore.location=t.jks\nssl.crl.location=/crl.pem".into(), "revocation lists"),
        ("ssl.curves.list=P-384".into(), "ssl.curves.list is not supported"),
        ("metadata.broker.list=a:1\ntopic.blacklist=secret.*".into(), "topic.blacklist is not supported"),
        ("sasl.mechanism=PLAIN\nsasl.username=ann\nsasl.password=s3cret".into(), "has SASL credentials"),
        ("ssl.key.pem=s3cret".into(), "no certificate"),
        ("ssl.key.location=-----BEGIN s3cret".into(), "instead of a path"),
    ] {
        assert_refused(loaded(text), expected);
    }
    assert_refused(loaded(b"sasl.password=s3cret\xe5"), "line 1 is not UTF-8");
}

#[test]
fn quotes_and_comments_in_a_password_get_a_warning() {
    for (password, expected) in [("\"s3cret\"", "the quotes around"), ("s3cret # old", "not a comment")] {
        let text =
            format!("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password={password}");
        let file = loaded(text).unwrap();
        assert_eq!(login(&file)[1], format!("password={password}"));
        assert!(file.warnings[0].text.contains(expected) && !file.warnings[0].text.contains("s3cret"));
    }
}

#[test]
fn certificates_are_verified_even_if_the_file_turns_that_off() {
    let file = loaded("security.protocol=ssl\nenable.ssl.certificate.verification=false").unwrap();
    assert_eq!(configs(&file), ["security.protocol=SSL"]);
    assert!(file.warnings[0].text.contains("always verifies"));
}

#[test]
fn a_java_file_is_unchanged() {
    for text in [
        &b""[..],
        b"# nothing\n",
        b"my.plugin.switch=1\nfoo=bar",
        b"bootstrap.servers: a:1\nssl.endpoint.identification.algorithm:\n  client.id x",
        b"---\nacks: all\nretries:\n  linger.ms: 5",
        b"bootstrap.servers=a:1,\\\n  b:1\nssl.key.password=a\\\\b\\u00e9\xe5",
        b"sasl.jaas.config=M required \\\n  username:\\\n    a;\nrequest.required.acks=1\nEOF",
        b"[default]\nbootstrap.servers=a:1\n[consumer]\ngroup.id=g",
        b"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.kerberos.kinit.cmd=/usr/bin/kinit",
    ] {
        let file = loaded(text).unwrap();
        assert_eq!(file.properties, Properties::parse(text).unwrap(), "{}", String::from_utf8_lossy(text));
        assert!(file.warnings.is_empty());
    }
}

#[test]
fn javas_settings_win_in_a_file_for_both_clients() {
    let text = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=\"a\\\\\\\\b\";\n\
                sasl.username=c\nssl.truststore.location=t.jks\nssl.ca.location=ca.pem";
    let file = loaded(text).unwrap();
    assert_eq!(login(&file), ["M", "username=a\\b"]);
    assert_eq!(configs(&file), ["sasl.mechanism=PLAIN", "security.protocol=SASL_SSL", "ssl.truststore.location=t.jks"]);
    assert_eq!(file.warnings.len(), 2);
    // The JAAS file in KAFKA_OPTS has the credentials of this one.
    let stray = loaded("security.protocol=SASL_SSL\nssl.key.password=a\\\\b\nmessage.max.bytes=9").unwrap();
    assert_eq!(stray.properties.get("sasl.jaas.config"), None);
    assert_eq!(stray.properties.get("ssl.key.password"), Some("a\\b"));
}

#[test]
fn a_file_in_another_format_is_not_loaded() {
    for (text, expected) in [
        (RPK, "config file of rpk"),
        (KAF, "config file of kaf,"),
        (KAFKACTL, "config file of kafkactl"),
        ("contexts: {a: {brokers: [k]}}", "config file of kafkactl"),
        ("spring:\n  kafka:\n    properties:\n      security.protocol: SSL", "YAML or JSON"),
        ("brokers:\n- k1:9092", "YAML or JSON"),
        ("{\n\"bootstrap.servers\": \"a:1\"\n}", "YAML or JSON"),
        ("brokers: k1:9092", "line 1 is not of the form"),
        ("-----BEGIN PRIVATE KEY-----\ns3cret==\n-----END PRIVATE KEY-----", "line 1 is not of the form"),
        ("# login\nKafkaClient {\n  M required\n  password=s3cret;\n};", "line 2 is not of the form"),
        ("export BROKERS=a:1", "line 1 is not of the form"),
        ("[dev]\nbootstrap.servers=a:1\n[prod]\nbootstrap.servers=b:1", "different bootstrap servers"),
    ] {
        assert_refused(loaded(text), expected);
    }
}

#[test]
fn a_file_that_names_its_cluster_in_an_unknown_way_needs_one_on_the_command_line() {
    let is_usable = |text: &str| check_names_cluster(&loaded(text).unwrap().properties, false).is_ok();
    for text in ["client.id=a\nmy.plugin=1", "bootstrap.servers=a:1\nKAFKA_BROKERS=b", "metadata.broker.list=a"] {
        assert!(is_usable(text), "{text}");
    }
    for key in ["bootstrap.server", "boostrap.servers", "spring.kafka.bootstrap-servers", "KAFKA_BROKERS"] {
        assert!(!is_usable(&format!("client.id=a\n{key}=a:1")), "{key}");
    }
    for text in ["", "# later\n", "HOST=a\nPORT=1"] {
        assert!(!is_usable(text), "{text}");
    }
    let is_usable_with_variable = |text: &str| check_names_cluster(&loaded(text).unwrap().properties, true).is_ok();
    assert!(is_usable_with_variable("my.plugin=1") && !is_usable_with_variable("KAFKA_BROKERS=a:1"));
}

const RPK: &str = "\
version: 7
current_profile: eu
profiles:
    - name: eu
      from_cloud: false
      kafka_api:
        brokers:
            - k1
            - k2:9093
        tls: {}
        sasl:
            user: ann
            password: 007
      admin_api: {}
      schema_registry:
        addresses:
            - sr
        tls:
            ca_file: /pki/sr.pem
    - name: dev
      kafka_api:
        brokers: [localhost:19092]
        tls:
      schema_registry: {}
    - name: cloud
      from_cloud: true
      kafka_api:
        brokers: [k]
        tls: {}
cloud_auth: []
";

#[test]
fn every_profile_of_rpk_is_read() {
    let mut all = imported(RPK).unwrap();
    let eu = all.remove("eu").unwrap().unwrap();
    let expected = [
        "basic.auth.credentials.source=USER_INFO",
        "basic.auth.user.info=ann:007",
        "bootstrap.servers=k1:9092,k2:9093",
        "sasl.mechanism=SCRAM-SHA-256",
        "schema.registry.ssl.truststore.location=/pki/sr.pem",
        "schema.registry.ssl.truststore.type=PEM",
        "schema.registry.url=https://sr:8081",
        "security.protocol=SASL_SSL",
    ];
    assert_eq!(configs(&eu), expected);
    assert_eq!(login(&eu), ["ScramLoginModule", "password=007", "username=ann"]);
    let dev = all.remove("dev").unwrap().unwrap();
    assert_eq!(configs(&dev), ["bootstrap.servers=localhost:19092", "security.protocol=PLAINTEXT"]);
    assert_refused(all.remove("cloud").unwrap(), "rpk cloud login");
    assert!(all.is_empty());
}

#[test]
fn the_rpk_section_of_a_node_and_a_printed_profile_are_read() {
    let node =
        "redpanda:\n  kafka_api: []\nrpk:\n  tune_cpu: true\n  tls: {truststore_file: /ca}\n  kafka_api: {brokers: k}";
    assert_eq!(only_cluster(node).unwrap().properties.get("ssl.truststore.location"), Some("/ca"));
    let printed = imported("name: one\nkafka_api:\n  brokers: [k]").unwrap();
    assert_eq!(printed["one"].as_ref().unwrap().properties.get(BOOTSTRAP), Some("k:9092"));
}

const KAF: &str = "\
current-cluster: eu
clusteroverride: \"\"
clusters:
- name: eu
  version: \"\"
  brokers:
  - k1:9093
  SASL:
    mechanism: PLAIN
    username: $ConnectionString
    password: ' no '
    token: \"\"
    scopes: []
  TLS: null
  security-protocol: SASL_SSL
  schema-registry-url: https://sr
  schema-registry-credentials: {username: u, password: p}
- name: msk
  brokers: [b:9098]
  SASL: {mechanism: AWS_MSK_IAM}
  security-protocol: SASL_SSL
- name: oidc
  brokers: [b:1]
  SASL: {mechanism: OAUTHBEARER, clientID: i, clientSecret: s, tokenURL: 'https://idp/t', scopes: [a, b]}
- name: token
  SASL: {mechanism: OAUTHBEARER, token: s3cret}
";

#[test]
fn every_cluster_of_kaf_is_read() {
    let mut all = imported(KAF).unwrap();
    let eu = all.remove("eu").unwrap().unwrap();
    assert_eq!(login(&eu), ["PlainLoginModule", "password= no ", "username=$ConnectionString"]);
    assert_eq!(eu.properties.get("security.protocol"), Some("SASL_SSL"));
    assert_eq!(eu.properties.get("basic.auth.user.info"), Some("u:p"));
    assert!(eu.warnings.is_empty());
    assert_eq!(login(&all.remove("msk").unwrap().unwrap()), ["IAMLoginModule"]);
    let oidc = all.remove("oidc").unwrap().unwrap();
    assert_eq!(oidc.properties.get("sasl.oauthbearer.scope"), Some("a b"));
    assert_eq!(oidc.properties.get("sasl.oauthbearer.client.credentials.client.id"), Some("i"));
    assert_refused(all.remove("token").unwrap(), "fixed OAuth token");
}

const KAFKACTL: &str = "\
contexts:
  eu: &eu
    brokers: k1:9093 k2:9093
    tls: {enabled: true, ca: /ca.pem}
    sasl: {enabled: true, mechanism: scram-sha512, username: ann, password: 1e3}
    clientid: ops
    producer: {requiredAcks: WaitForLocal}
  us:
    <<: *eu
    brokers: [k3:9093]
    sasl: {enabled: false, username: ann}
    schemaRegistry: {url: 'sr:8081'}
  script:
    brokers: [k:1]
    sasl:
      enabled: true
      mechanism: oauth
      tokenprovider: {plugin: generic, options: {script: /bin/get token, args: [a, $(id)]}}
  plugin:
    sasl: {enabled: true, mechanism: oauth, tokenProvider: {plugin: azure}}
  pod:
    kubernetes: {enabled: true, binary: kubectl}
  keyring:
    sasl: {enabled: true, username: ann}
";

#[test]
fn every_context_of_kafkactl_is_read() {
    let mut all = imported(KAFKACTL).unwrap();
    let eu = all.remove("eu").unwrap().unwrap();
    assert_eq!(login(&eu), ["ScramLoginModule", "password=1e3", "username=ann"]);
    assert_eq!(eu.properties.get(BOOTSTRAP), Some("k1:9093,k2:9093"));
    let expected = [
        "acks=1",
        "bootstrap.servers=k3:9093",
        "client.id=ops",
        "schema.registry.url=http://sr:8081",
        "security.protocol=SSL",
        "ssl.truststore.location=/ca.pem",
        "ssl.truststore.type=PEM",
    ];
    assert_eq!(configs(&all.remove("us").unwrap().unwrap()), expected);
    let script = all.remove("script").unwrap().unwrap();
    assert_eq!(script.properties.get("logbus.oauth.token.command"), Some("'/bin/get token' a '$(id)'"));
    assert_eq!(trust::privileged(&script.properties).len(), 1);
    for (name, expected) in [("plugin", "plugin `azure`"), ("pod", "Kubernetes"), ("keyring", "needs a password")] {
        assert_refused(all.remove(name).unwrap(), expected);
    }
}

#[test]
fn yaml_that_is_not_understood_is_an_error_without_its_secrets() {
    let context = |text: &str| format!("contexts:\n  a:\n    brokers: [k]\n    {text}\n");
    let nested: String = (1..99).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1)).collect();
    for (text, expected) in [
        (context("tlsCA: ca.pem"), "line 4: unknown key `tlsCA`"),
        (context("password: s3cret"), "unknown key `password`"),
        (context("tls: true"), "tls must be a map"),
        (context("tls: {enabled: s3cret}"), "enabled must be true or false"),
        (context("sasl: {enabled: true, password:s3cret}"), "unknown key `password`"),
        (context("sasl: {password: !s3cret , enabled: true}"), "line 4"),
        (context("sasl: {password: *s3cret}"), "line 4"),
        (context("sasl: {password: \"s3cret}"), "line"),
        (context("brokers: [j]"), "duplicate key `brokers`"),
        (context("\u{a0}tls: {}"), "no-break space"),
        (format!("{0}---\n{0}", context("")), "several YAML documents"),
        (format!("```yaml\n{}```", context("")), "code fence"),
        (format!("a0: &a0 []\n{nested}{}", context("")), "levels of nesting"),
        ("contexts:\n".to_owned(), "has no cluster"),
        ("clusters:\n- name: a\ncontexts:\n- name: a\n".to_owned(), "not a config file of rpk, kaf or kafkactl"),
    ] {
        assert_refused(only_cluster(text), expected);
    }
}

#[test]
fn files_as_editors_save_them_give_the_same_configs() {
    for text in
        [KCAT, "contexts:\n  a:\n    brokers:\n      - k\n    sasl: {enabled: true, username: a, password: å}\n"]
    {
        let expected = only_cluster(text).unwrap().properties;
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let padded = format!("\n# notes\n{}\n", text.replace('\n', "  \n"));
        for bytes in [windows.as_bytes(), &wide, padded.as_bytes(), text.replace('\n', "\r").as_bytes()] {
            assert_eq!(only_cluster(bytes).unwrap().properties, expected);
        }
    }
}
