//! The config names of the Java clients, used to distinguish a typo from a plugin's own config.

use super::{ClientError, Guard, Properties, Result};
use logbus_config::is_provider_setting;
use logbus_config::table::nearest_of;
use logbus_model::Warning;

/// All config names in `AdminClientConfig`, `ProducerConfig` and `ConsumerConfig` of Apache Kafka 4.4.
#[rustfmt::skip] // as long as they fit
const JAVA_CONFIGS: &[&str] = &[
    "acks", "allow.auto.create.topics", "auto.commit.interval.ms", "auto.offset.reset", "batch.size",
    "bootstrap.controllers", "bootstrap.resolve.timeout.ms", "bootstrap.servers", "buffer.memory", "check.crcs", "client.dns.lookup", "client.id",
    "client.rack", "compression.gzip.level", "compression.lz4.level", "compression.type", "compression.zstd.level",
    "config.providers", "connections.max.idle.ms", "default.api.timeout.ms", "delivery.timeout.ms",
    "enable.auto.commit", "enable.idempotence", "enable.metrics.push", "exclude.internal.topics",
    "fetch.max.bytes", "fetch.max.wait.ms", "fetch.min.bytes", "group.id", "group.instance.id", "group.protocol",
    "group.remote.assignor", "heartbeat.interval.ms", "interceptor.classes",
    "internal.throw.on.fetch.stable.offset.unsupported", "isolation.level", "key.deserializer", "key.serializer",
    "linger.ms", "max.block.ms", "max.in.flight.requests.per.connection", "max.partition.fetch.bytes",
    "max.poll.interval.ms", "max.poll.records", "max.request.size", "metadata.max.age.ms", "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms", "metadata.recovery.strategy", "metric.reporters",
    "metrics.num.samples", "metrics.recording.level", "metrics.sample.window.ms", "partition.assignment.strategy",
    "partitioner.adaptive.partitioning.enable", "partitioner.availability.timeout.ms", "partitioner.class",
    "partitioner.ignore.keys", "receive.buffer.bytes", "reconnect.backoff.max.ms", "reconnect.backoff.ms",
    "request.timeout.ms", "retries", "retry.backoff.max.ms", "retry.backoff.ms",
    "sasl.client.callback.handler.class", "sasl.jaas.config", "sasl.kerberos.kinit.cmd",
    "sasl.kerberos.min.time.before.relogin", "sasl.kerberos.service.name", "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor", "sasl.login.callback.handler.class", "sasl.login.class",
    "sasl.login.connect.timeout.ms", "sasl.login.read.timeout.ms", "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds", "sasl.login.refresh.window.factor",
    "sasl.login.refresh.window.jitter", "sasl.login.retry.backoff.max.ms", "sasl.login.retry.backoff.ms",
    "sasl.mechanism", "sasl.oauthbearer.assertion.algorithm", "sasl.oauthbearer.assertion.claim.aud",
    "sasl.oauthbearer.assertion.claim.exp.seconds", "sasl.oauthbearer.assertion.claim.iss",
    "sasl.oauthbearer.assertion.claim.jti.include", "sasl.oauthbearer.assertion.claim.nbf.seconds",
    "sasl.oauthbearer.assertion.claim.sub", "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file", "sasl.oauthbearer.assertion.private.key.passphrase",
    "sasl.oauthbearer.assertion.template.file", "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.retriever.class", "sasl.oauthbearer.jwt.validator.class", "sasl.oauthbearer.scope",
    "sasl.oauthbearer.scope.claim.name", "sasl.oauthbearer.sub.claim.name", "sasl.oauthbearer.token.endpoint.url",
    "security.protocol", "security.providers", "send.buffer.bytes", "session.timeout.ms",
    "share.acknowledgement.mode", "share.acquire.mode", "socket.connection.setup.timeout.max.ms",
    "socket.connection.setup.timeout.ms", "ssl.cipher.suites", "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm", "ssl.engine.factory.class", "ssl.key.password",
    "ssl.keymanager.algorithm", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
    "ssl.keystore.password", "ssl.keystore.type", "ssl.protocol", "ssl.provider",
    "ssl.secure.random.implementation", "ssl.trustmanager.algorithm", "ssl.truststore.certificates",
    "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type", "transaction.timeout.ms",
    "transaction.two.phase.commit.enable", "transactional.id", "value.deserializer", "value.serializer",
];

/// Configs that logbus has, but the Java client lacks.
const LOGBUS_CONFIGS: [&str; 16] = [
    crate::Partitioner::CONFIG,
    logbus_route::PROXY_CONFIG,
    logbus_route::SSH_CONFIG,
    logbus_route::ADDRESS_MAP_CONFIG,
    Guard::PROFILE,
    Guard::READ_ONLY,
    Guard::PROTECT,
    "logbus.oauth.token.command",
    "logbus.color",
    "logbus.mask.fields",
    "logbus.groups.ignore",
    "logbus.groups.services",
    "logbus.groups.jobs",
    "logbus.lag.max.time",
    "logbus.key.formats",
    "logbus.value.formats",
];

/// Java's configs whose default silently weakens the security or changes the records.
const VITAL_CONFIGS: [&str; 7] = [
    "acks",
    "enable.idempotence",
    "isolation.level",
    "security.protocol",
    "ssl.keystore.location",
    "ssl.truststore.location",
    "transactional.id",
];

/// The configs for Kafka Connect. `ssl.*` configs are valid with the same prefix, and all of them with the prefix
/// `logbus.connect.clusters.NAME.`.
const CONNECT_CONFIGS: [&str; 3] = ["logbus.connect.url", "logbus.connect.username", "logbus.connect.password"];

/// The configs for a Schema Registry, which are also valid with the prefix `schema.registry.`, as `ssl.*` configs are.
const REGISTRY_CONFIGS: [&str; 11] = [
    "schema.registry.url",
    "basic.auth.credentials.source",
    "basic.auth.user.info",
    "bearer.auth.credentials.source",
    "bearer.auth.token",
    "bearer.auth.issuer.endpoint.url",
    "bearer.auth.client.id",
    "bearer.auth.client.secret",
    "bearer.auth.scope",
    "bearer.auth.logical.cluster",
    "bearer.auth.identity.pool.id",
];

fn is_service_config(name: &str) -> bool {
    let is_ssl = |name: &str| name.starts_with("ssl.") && JAVA_CONFIGS.contains(&name);
    let of_named_cluster = name.strip_prefix("logbus.connect.clusters.").and_then(|rest| rest.split_once('.'));
    CONNECT_CONFIGS.contains(&name)
        || of_named_cluster.is_some_and(|(_, key)| matches!(key, "url" | "username" | "password") || is_ssl(key))
        || REGISTRY_CONFIGS.contains(&name)
        || name.strip_prefix("logbus.connect.").is_some_and(is_ssl)
        || name.strip_prefix("schema.registry.").is_some_and(|name| is_ssl(name) || REGISTRY_CONFIGS.contains(&name))
}

/// Returns whether the Java client or logbus has a config of this name.
pub fn is_known_config(name: &str) -> bool {
    JAVA_CONFIGS.contains(&name)
        || LOGBUS_CONFIGS.contains(&name)
        || is_service_config(name)
        || is_provider_setting(name)
}

fn nearest_config(name: &str) -> Option<&'static str> {
    nearest_of(name, JAVA_CONFIGS.iter().copied().chain(CONNECT_CONFIGS).chain(REGISTRY_CONFIGS).chain(LOGBUS_CONFIGS))
}

/// Fails if an unknown `logbus.` setting is close to one of `configs`.
pub(crate) fn check_own_spelling(properties: &Properties, configs: &[&'static str]) -> Result<()> {
    for (key, _) in properties.iter() {
        let name = key.to_ascii_lowercase().replace("map.address", "address.map");
        let Some(word) = name.strip_prefix("logbus.").filter(|_| !is_known_config(key)) else { continue };
        if let Some(meant) = nearest_of(word, configs.iter().map(|config| config.trim_start_matches("logbus."))) {
            return Err(ClientError::Config(format!("unknown setting {key}: did you mean logbus.{meant}?")));
        }
    }
    Ok(())
}

/// Returns whether the name of a setting must not be shown. A password that was wrapped onto a line of its own is
/// parsed as a name, usually without a value.
pub fn may_be_part_of_value(name: &str, value: &str) -> bool {
    let is_dotted = name.contains('.')
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
    let is_variable = name.contains('_') && name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    let is_setting = (is_dotted || is_variable) && !value.trim().trim_matches('=').is_empty();
    !is_setting && !is_known_config(name) && nearest_config(name).is_none()
}

impl Properties {
    /// Returns an unknown name and the config that it seems to stand for, if a client must not run without that.
    pub fn misspelled_vital_config(&self) -> Option<(&str, &'static str)> {
        self.iter().filter(|(name, _)| !is_known_config(name)).find_map(|(name, _)| {
            let meant = nearest_config(name).filter(|meant| VITAL_CONFIGS.contains(meant))?;
            // A file that several clients share has prefixes, such as `admin.`.
            let has_prefix = name.strip_suffix(meant).is_some_and(|prefix| prefix.ends_with('.'));
            (self.get(meant).is_none() && !has_prefix).then_some((name, meant))
        })
    }

    /// Returns warnings about likely mistakes: one for each unknown config name, with the closest known name, and one
    /// for each value that Java would decode incorrectly.
    pub fn remarks(&self) -> Vec<Warning> {
        let unknown = self.iter().filter(|(name, _)| !is_known_config(name));
        let remark = |(name, value): (&str, &str)| match nearest_config(name) {
            Some(nearest) => format!("unknown setting {name}: did you mean {nearest}?"),
            None if may_be_part_of_value(name, value) => {
                "unknown setting that is not shown because it may be a part of a password: write each \
                 value on the line of its key"
                    .to_owned()
            }
            None => format!("unknown setting {name}: it has no effect"),
        };
        let shown = self.iter().filter(|(name, value)| !may_be_part_of_value(name, value));
        let misread = shown.filter(|(_, value)| is_misread(value)).map(|(name, _)| {
            format!(
                "{name} contains non-ASCII UTF-8 characters, which are read as ISO-8859-1, as in Java: write them as \
                 \\uXXXX"
            )
        });
        unknown.map(remark).map(Warning::unused).chain(misread.map(Warning::observation)).collect()
    }
}

/// Returns whether the value is UTF-8 that was decoded as one character per byte.
fn is_misread(value: &str) -> bool {
    let bytes: Option<Vec<u8>> = value.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect();
    !value.is_ascii() && bytes.is_some_and(|bytes| std::str::from_utf8(&bytes).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_the_closest_name_for_a_misspelled_config() {
        let properties = |text: &str| Properties::parse(text.as_bytes()).unwrap();
        assert_eq!(
            properties("securty.protocol=SASL_SSL\nclient.id=x\nlogbus.read.only=true\nmy.plugin.switch=1").remarks(),
            [
                "unknown setting securty.protocol: did you mean security.protocol?",
                "unknown setting my.plugin.switch: it has no effect"
            ]
            .map(Warning::unused)
        );
    }

    #[test]
    fn a_misspelled_config_is_vital_if_the_client_would_be_weaker_without_it() {
        let meant = |text: &str| Properties::parse(text.as_bytes()).unwrap().misspelled_vital_config().map(|it| it.1);
        assert_eq!(meant("securty.protocol=SSL"), Some("security.protocol"));
        assert_eq!(meant("isolation_level=read_committed"), Some("isolation.level"));
        for text in ["lingr.ms=5", "admin.security.protocol=SSL", "securty.protocol=SSL\nsecurity.protocol=SSL"] {
            assert_eq!(meant(text), None, "{text}");
        }
    }

    #[test]
    fn a_password_on_a_line_of_its_own_is_not_shown() {
        for line in ["s3cret", "s3cret==", "my.s3cret", "s3cret/x+y=z", "s3cret horse staple", "S3cret:blå"] {
            let remarks = Properties::parse(format!("ssl.key.password=\n{line}").as_bytes()).unwrap().remarks();
            assert!(remarks.len() == 1 && !remarks[0].text.contains("3cret"), "{line}: {remarks:?}");
        }
    }

    #[test]
    fn warns_about_a_misdecoded_password_without_showing_it() {
        let remarks = |bytes: &[u8]| Properties::parse(bytes).unwrap().remarks();
        let warnings = remarks("ssl.key.password=blå".as_bytes());
        assert!(
            warnings.len() == 1
                && warnings[0].text.starts_with("ssl.key.password contains non-ASCII")
                && !warnings[0].text.contains("bl")
        );
        assert!(
            remarks(b"ssl.key.password=bl\xe5").is_empty() && remarks("\u{feff}client.id=blå".as_bytes()).is_empty()
        );
    }
}
