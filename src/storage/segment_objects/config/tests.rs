use super::*;
use logbus_model::Properties;

const S3: &str = "remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
    rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage
    rsm.config.storage.s3.bucket.name=tier
    rsm.config.storage.s3.region=eu-west-1";
const S3_KEYS: &str = "rsm.config.storage.aws.access.key.id=id
    rsm.config.storage.aws.secret.access.key=hunter2
    rsm.config.storage.aws.session.token=hunter3";
const OWN_KEYS: &str = "logbus.remote.storage.access.key.id=own\nlogbus.remote.storage.secret.access.key=hunter4";
const OWN_URL: &str = "logbus.remote.storage.url=s3://tier/prod";

fn config(lines: &[&str]) -> BrokerConfig {
    let text = format!("remote.log.storage.system.enable=true\n{}", lines.join("\n"));
    BrokerConfig::from_properties(&Properties::parse_str(&text)).unwrap().0
}

/// Translates the settings, without creating a client.
fn setup(lines: &[&str]) -> StorageSetup {
    let setup = StorageSetup::parse(&config(lines)).unwrap();
    assert!(!format!("{setup:?}").contains("hunter"), "{setup:?}");
    setup
}

/// Returns the location and the sorted settings of the connection.
fn bucket(lines: &[&str]) -> (String, String) {
    let storage = setup(lines).storage.unwrap();
    let mut settings: Vec<_> = storage.options.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
    settings.sort();
    (storage.location(), settings.join(" "))
}

fn backend(class: &str) -> String {
    format!("rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.{class}")
}

#[test]
fn tiering_needs_the_switch_a_bucket_and_the_broker_role() {
    let off = setup(&[OWN_URL, "remote.log.storage.system.enable=false"]);
    assert!(!off.accepts_tiered_topics() && off.warnings[0].contains("has no effect"));
    let without_bucket = setup(&[]);
    assert!(!without_bucket.accepts_tiered_topics() && without_bucket.warnings[0].contains(URL));
    let controller = setup(&["process.roles=controller\nlisteners=CONTROLLER://:9093"]);
    assert!(controller.accepts_tiered_topics() && controller.storage.is_err() && controller.warnings.is_empty());

    let storage = setup(&[OWN_URL, "logbus.remote.storage.request.timeout.ms=5"]).storage.unwrap();
    assert_eq!((storage.location().as_str(), storage.options.request_timeout.as_millis()), ("s3://tier/prod/", 5));
}

#[test]
fn invalid_own_settings_are_errors() {
    for (lines, problem) in [
        (["logbus.remote.storage.url=tier/prod", "remote.log.storage.system.enable=false"], "invalid logbus.remote"),
        ([OWN_URL, "logbus.remote.storage.secret.access.key=hunter2"], "set both"),
        ([&format!("{OWN_URL}\n{OWN_KEYS}\n{REGION}=local"), "logbus.remote.storage.endpoint=127.0.0.1:1"], "https://"),
        (["logbus.remote.storage.url=file:///tier", OWN_KEYS], "access.key.id does not apply to file:///tier"),
        ([OWN_URL, "rsm.config.encryption.enabled=true"], "encrypted segments"),
        ([OWN_URL, "remote.log.storage.manager.class.name=a.Mine"], "is a.Mine"),
    ] {
        let error = StorageConfig::of_broker(&config(&lines)).unwrap_err();
        assert!(error.contains(problem) && !error.contains("hunter"), "{error}");
    }
}

#[test]
fn a_plugin_that_logbus_cannot_follow_leaves_tiering_off_with_a_warning() {
    for (line, problem) in [
        ("remote.log.storage.manager.class.name=a.Mine", "is a.Mine"),
        ("remote.log.metadata.manager.class.name=a.Mine", "topic-based"),
        ("rsm.config.encryption.enabled=TRUE", "encrypted"),
        ("rsm.config.segment.format=iceberg", "segment.format"),
        ("rsm.config.storage.backend.class=a.Mine", "backend a.Mine"),
        ("rsm.config.storage.s3.bucket.name=", "s3.bucket.name is not set"),
        ("rsm.config.key.prefix=/prod/", "key.prefix"),
        ("rsm.config.key.prefix=prod//", "key.prefix"),
        ("rsm.config.key.prefix=/", "key.prefix"),
        ("rsm.config.storage.proxy.host=127.0.0.1", "proxy"),
        ("rsm.config.storage.aws.secret.access.key=hunter2", "access.key.id is not set"),
        ("rsm.config.storage.aws.credentials.file=/keys", "credentials.file"),
        ("rsm.config.storage.aws.credentials.provider.class=a.Mine", "provider.class"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions=0", "num.partitions must be a number from 1"),
    ] {
        let setup = setup(&[S3, line]);
        assert!(matches!(&setup.storage, Err(NoStorage::Unusable(why)) if why.contains(problem)), "{setup:?}");
        assert!(setup.warnings[0].contains(problem), "{setup:?}");
    }
}

#[test]
fn plugin_settings_that_the_client_rejects_do_not_prevent_startup() {
    let with_endpoint = |url: &str| {
        let endpoint = format!("rsm.config.storage.s3.endpoint.url={url}");
        StorageSetup::of_broker(&config(&[S3, S3_KEYS, &endpoint])).unwrap()
    };
    assert!(with_endpoint("http://127.0.0.1:1").storage.is_ok());
    let rejected = with_endpoint("127.0.0.1:1");
    assert!(rejected.storage.is_err() && rejected.warnings[0].contains("endpoint"), "{rejected:?}");
}

#[test]
fn settings_that_logbus_does_not_apply_draw_a_warning() {
    assert_eq!(setup(&[S3, "rsm.config.chunk.size=4194304", "rsm.config.compression.enabled=false"]).warnings, [""; 0]);
    for name in ["compression.enabled", "upload.rate.limit.bytes.per.second", "storage.s3.storage.class"] {
        let setup = setup(&[S3, &format!("rsm.config.{name}=true")]);
        assert!(setup.storage.is_ok() && setup.warnings[0].contains(name), "{setup:?}");
    }
}

#[test]
fn key_prefix_splits_into_a_directory_and_the_start_of_names() {
    for (key_prefix, name_prefix) in [("", ""), ("prod/", ""), ("prod-", "prod-"), ("a/b/prod-", "prod-")] {
        let storage = setup(&[S3, &format!("rsm.config.key.prefix={key_prefix}")]).storage.unwrap();
        assert_eq!((storage.location(), &*storage.name_prefix), (format!("s3://tier/{key_prefix}"), name_prefix));
    }
}

#[tokio::test]
async fn the_file_backend_reads_the_plugins_directory_whatever_its_name() {
    let root = tempfile::tempdir().unwrap();
    for name in ["plain", "a b", "50%41"] {
        std::fs::create_dir(root.path().join(name)).unwrap();
        std::fs::write(root.path().join(name).join("object"), name).unwrap();
        let lines = format!("rsm.config.storage.root={}\nrsm.config.key.prefix={name}/", root.path().display());
        let storage = setup(&[&backend("filesystem.FileSystemStorage"), &lines]).storage.unwrap();
        let bucket = Bucket::open(&storage.url, &storage.options).unwrap();
        assert_eq!(bucket.get("object", 100).await.unwrap(), name);
    }
}

#[test]
fn own_settings_take_precedence_over_those_of_the_plugin() {
    let plugin = "access_key_id=id region=eu-west-1 secret_access_key=hunter2 session_token=hunter3";
    assert_eq!(bucket(&[S3, S3_KEYS]).1, plugin);
    let own = "access_key_id=own region=eu-west-1 secret_access_key=hunter4";
    assert_eq!(bucket(&[S3, S3_KEYS, OWN_KEYS]).1, own);
    assert_eq!(bucket(&[S3, "rsm.config.storage.aws.credentials.file=/keys", OWN_KEYS]).1, own);
    assert_eq!(bucket(&[S3, S3_KEYS, OWN_URL]), ("s3://tier/prod/".to_owned(), String::new()));
    assert_eq!(setup(&[S3, OWN_URL]).overridden_location.as_deref(), Some("s3://tier/"));
    assert_eq!(setup(&[S3, OWN_URL, "rsm.config.key.prefix=prod/"]).overridden_location, None);
}

#[test]
fn translates_gcs_and_azure() {
    let gcs = "rsm.config.storage.gcs.bucket.name=tier\nrsm.config.storage.gcs.credentials.path=/key.json";
    let expected = ("gs://tier/".to_owned(), "application_credentials=/key.json".to_owned());
    assert_eq!(bucket(&[&backend("gcs.GcsStorage"), gcs]), expected);
    let azure = backend("azure.AzureBlobStorage") + "\nrsm.config.storage.azure.container.name=tier";
    for (lines, settings) in [
        ("account.name=acme\nrsm.config.storage.azure.account.key=hunter2", "account_key=hunter2 account_name=acme"),
        (
            "connection.string=AccountName=acme;AccountKey=hunter2==;EndpointSuffix=example.invalid",
            "account_key=hunter2== account_name=acme endpoint=https://acme.blob.example.invalid",
        ),
        (
            "connection.string=BlobEndpoint=https://acme.blob.example.invalid;SharedAccessSignature=sig=hunter2",
            "account_name=acme endpoint=https://acme.blob.example.invalid sas_token=sig=hunter2",
        ),
    ] {
        let expected = ("az://tier/".to_owned(), settings.to_owned());
        assert_eq!(bucket(&[&azure, &format!("rsm.config.storage.azure.{lines}")]), expected);
    }
}

#[test]
fn plugin_settings_follow_a_custom_prefix_and_are_never_dynamic() {
    let renamed = S3.replace("rsm.config.", "mine.");
    assert_eq!(bucket(&[&renamed, "remote.log.storage.manager.impl.prefix=mine."]).0, "s3://tier/");
    let dynamic = config(&[S3]).with_dynamic([("rsm.config.storage.s3.bucket.name", "other")], []).unwrap();
    assert_eq!(StorageSetup::parse(&dynamic).unwrap().storage.unwrap().location(), "s3://tier/");
}

#[test]
fn the_metadata_topic_has_three_replicas_unless_the_cluster_has_one_voter() {
    let of = |lines: &[&str]| {
        let topic = MetadataTopicConfig::of_broker(&config(lines)).unwrap();
        (topic.partitions, topic.replication_factor, topic.min_isr, topic.retention_ms)
    };
    assert_eq!(of(&[]), (50, 1, 1, -1));
    let cluster = "process.roles=broker\nnode.id=4\ncontroller.quorum.voters=1@a:1,2@b:1,3@c:1";
    assert_eq!(of(&[cluster, "offsets.topic.replication.factor=1"]), (50, 3, 2, -1));
    let own = ["num.partitions=5", "replication.factor=4", "min.isr=3", "retention.ms=9"];
    assert_eq!(
        of(&[&own.map(|line| format!("rlmm.config.remote.log.metadata.topic.{line}")).join("\n")]),
        (5, 4, 3, 9)
    );
}

#[test]
fn kafka_needs_the_plugins_endpoint_to_be_that_of_logbus() {
    let kafka = "remote.log.storage.manager.class.path=/opt/tiers/*\nrsm.config.chunk.size=4194304
        remote.log.metadata.manager.listener.name=PLAINTEXT\nrsm.config.key.prefix=prod/";
    let location = |more: &str| StorageConfig::location_in_kafka(&config(&[S3, OWN_URL, kafka, more]));
    let own = "logbus.remote.storage.endpoint=http://127.0.0.1:1";
    assert_eq!(location("").as_deref(), Ok("s3://tier/prod/"));
    assert!(location(own).unwrap_err().contains("endpoint differ"));
    assert!(location(&format!("{own}\nrsm.config.storage.s3.endpoint.url=http://127.0.0.1:1/")).is_ok());
}
