//! Translates a [`Plan`] into MirrorMaker 2 connectors for Kafka Connect.
//!
//! [`MirrorMaker::connectors`] does no I/O. [`MirrorMaker::check`] compares the result with the topics that exist.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use logbus_client::Properties;
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_model::{CollectRows as _, Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::translated::STANDBY_GROUP;
use logbus_ops::topic_patterns::Rename;
use logbus_transfer::copy;

use crate::origins::Origins;
use crate::refusals::refuse_losses;
use crate::{Plan, Result, blocked};

const PACKAGE: &str = "org.apache.kafka.connect.mirror";
const BYTE_ARRAY_CONVERTER: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";
/// The prefixes of the clients that connect to the destination: MirrorMaker's own, and those that the worker creates.
/// Without the overrides, the worker would write the records to its own cluster.
const DESTINATION_CLIENTS: [&str; 4] = ["target.cluster", "producer.override", "consumer.override", "admin.override"];
/// The configs of the destination that are passed to the worker's producer.
const PRODUCER_CONFIGS: [&str; 5] =
    ["batch.size", "buffer.memory", "compression.type", "linger.ms", "max.request.size"];
/// Maximum number of topics that a warning names.
const MAX_LISTED: usize = 5;

/// One side of a copy.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// The cluster ID. It makes the names of the connectors unique.
    pub id: String,
    /// The bootstrap servers.
    pub bootstrap: Vec<String>,
    /// The client properties, with config provider placeholders unresolved.
    pub properties: Properties,
}

/// A continuous copy that MirrorMaker 2 is to run.
#[derive(Clone, Default)]
pub struct MirrorMaker {
    /// The name or pattern of the source topics.
    pub from: String,
    /// The name or pattern of their destinations.
    pub to: String,
    /// The names or patterns of source topics to leave out.
    pub exclude: Vec<String>,
    /// The source cluster.
    pub source: Endpoint,
    /// The destination cluster.
    pub destination: Endpoint,
    /// Whether to copy changes of topic configs.
    pub syncs_configs: bool,
    /// The patterns of the groups whose offsets are translated.
    pub groups: Option<Vec<String>>,
    /// Time between two syncs of topics, configs and offsets.
    pub interval: Duration,
    /// Maximum number of tasks that copy records.
    pub tasks: u32,
}

/// The config of a connector, including its name. It may contain secrets.
pub type ConnectorConfig = BTreeMap<String, String>;

/// The connectors of one copy.
pub struct Connectors {
    /// The `MirrorSourceConnector`, which copies the records.
    pub source: ConnectorConfig,
    /// The `MirrorCheckpointConnector`, if group offsets are translated.
    pub checkpoint: Option<ConnectorConfig>,
}

/// The renames that MirrorMaker's built-in replication policies can do.
#[derive(Debug, PartialEq, Eq)]
enum Policy<'a> {
    Identity,
    Prefix { alias: &'a str, separator: &'a str },
}

impl Endpoint {
    fn client_configs(&self) -> ConnectorConfig {
        // The protocol is always set, because the worker's own would apply otherwise.
        let mut configs = ConnectorConfig::new();
        configs.insert("security.protocol".to_owned(), "PLAINTEXT".to_owned());
        let is_security = |key: &str| key == "security.protocol" || key.starts_with("ssl.") || key.starts_with("sasl.");
        let security = self.properties.iter().filter(|(key, _)| is_security(key));
        configs.extend(security.map(|(key, value)| (key.to_owned(), value.trim().to_owned())));
        configs.insert("bootstrap.servers".to_owned(), self.bootstrap.join(","));
        configs
    }

    /// Returns what the workers must have in order to connect.
    fn requirements(&self, side: &str) -> Vec<Warning> {
        let configs = self.client_configs();
        let keys = |matches: fn(&str, &str) -> bool| {
            let keys = configs.iter().filter(|(key, value)| matches(key, value)).map(|(key, _)| key.as_str());
            Some(keys.collect::<Vec<_>>().join(", ")).filter(|keys| !keys.is_empty())
        };
        let files = keys(|key, _| key.ends_with(".location") || key.ends_with(".file"))
            .map(|keys| format!("every worker needs the files that the {side} names in {keys}"));
        let providers = keys(|_, value| value.contains("${"))
            .map(|keys| format!("every worker needs the config providers that the {side} uses in {keys}"));
        let uses_sasl = configs["security.protocol"].to_ascii_uppercase().starts_with("SASL");
        let jaas = (uses_sasl && !configs.contains_key("sasl.jaas.config"))
            .then(|| format!("the {side} has no sasl.jaas.config, so the workers use their own credentials"));
        [files, providers, jaas].into_iter().flatten().map(Warning::observation).collect()
    }
}

impl MirrorMaker {
    /// Returns the name of the connector of a kind, `source` or `checkpoint`.
    pub fn connector_name(&self, kind: &str) -> String {
        format!("{}-{kind}", self.id())
    }

    /// Returns a name that depends only on the clusters and the topics. Connect stores a connector's position under
    /// its name, so this must stay the same in all releases.
    fn id(&self) -> String {
        let identity = [&self.source.id, &self.destination.id, &self.from, &self.to].map(String::as_str).join("\n");
        // FNV-1a.
        let hash =
            identity.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
        format!("logbus-{hash:08x}")
    }

    fn policy(&self) -> Result<Policy<'_>> {
        let from = &self.from;
        let to = &self.to;
        Rename::new(from, to).map_err(OpsError::Invalid)?;
        if from == to {
            if self.source.id == self.destination.id {
                return Err(OpsError::Invalid(format!("cannot copy topic {from} into itself")).into());
            }
            return Ok(Policy::Identity);
        }
        match to.strip_suffix(from.as_str()).filter(|prefix| prefix.len() > 1 && prefix.ends_with(['.', '-', '_'])) {
            Some(prefix) => {
                let (alias, separator) = prefix.split_at(prefix.len() - 1);
                Ok(Policy::Prefix { alias, separator })
            }
            None => Err(OpsError::Invalid(format!(
                "MirrorMaker 2 cannot rename {from} to {to}: it keeps a name, or adds a prefix that ends in a dot, a \
                 hyphen or an underscore, as in '{from}' 'dr.{from}'"
            ))
            .into()),
        }
    }

    /// Returns the connectors.
    ///
    /// # Errors
    /// Fails if MirrorMaker cannot give the topics their new names.
    pub fn connectors(&self) -> Result<Connectors> {
        let shared = self.shared_config()?;
        let seconds = self.interval.as_millis().div_ceil(1000).max(1).to_string();
        let connector = |kind: &str, class: &str, own: &[(&str, &str)]| {
            let mut config = shared.clone();
            set(&mut config, &[("name", &self.connector_name(kind))]);
            set(&mut config, &[("connector.class", &format!("{PACKAGE}.{class}"))]);
            set(&mut config, own);
            config
        };
        let mut source = connector(
            "source",
            "MirrorSourceConnector",
            &[
                ("tasks.max", &self.tasks.to_string()),
                ("source.consumer.isolation.level", "read_committed"),
                // Connect's default allows one request at a time, and writes a retried batch twice.
                ("producer.override.enable.idempotence", "true"),
                ("producer.override.max.in.flight.requests.per.connection", "5"),
                ("replication.factor", "-1"),
                ("offset-syncs.topic.replication.factor", "-1"),
                ("refresh.topics.interval.seconds", &seconds),
                ("sync.topic.configs.enabled", &self.syncs_configs.to_string()),
                ("sync.topic.configs.interval.seconds", &seconds),
                ("sync.topic.acls.enabled", "false"),
                // Otherwise a topic named heartbeats is copied even if `topics` does not match it.
                ("heartbeats.replication.enabled", "false"),
            ],
        );
        for key in PRODUCER_CONFIGS {
            let value = self.destination.properties.get(key);
            source.extend(value.map(|value| (format!("producer.override.{key}"), value.to_owned())));
        }
        let checkpoint = self.groups.as_ref().map(|groups| {
            // Connect rejects a list with duplicates.
            let groups: BTreeSet<String> = groups.iter().map(|glob| glob_to_regex(glob)).to_set();
            connector(
                "checkpoint",
                "MirrorCheckpointConnector",
                &[
                    ("tasks.max", "1"),
                    ("groups", &Vec::from_iter(groups).join(",")),
                    ("groups.exclude", STANDBY_GROUP),
                    ("checkpoints.topic.replication.factor", "-1"),
                    ("refresh.groups.interval.seconds", &seconds),
                    ("emit.checkpoints.interval.seconds", &seconds),
                    ("sync.group.offsets.enabled", "true"),
                    ("sync.group.offsets.interval.seconds", &seconds),
                ],
            )
        });
        Ok(Connectors { source, checkpoint })
    }

    /// Returns the configs on which both connectors must agree.
    fn shared_config(&self) -> Result<ConnectorConfig> {
        let id = self.id();
        let mut config = ConnectorConfig::new();
        // This replaces MirrorMaker's default, which includes `_schemas` and leaves out `*.replica`.
        let mut excluded = vec!["__.*".to_owned()];
        excluded.extend((self.from != "_schemas").then(|| "_schemas".to_owned()));
        let own: BTreeSet<String> = self.exclude.iter().map(|glob| glob_to_regex(glob)).to_set();
        excluded.extend(Vec::from_iter(own.into_iter().filter(|regex| !excluded.contains(regex))));
        match self.policy()? {
            Policy::Identity => set(
                &mut config,
                &[
                    ("replication.policy.class", &format!("{PACKAGE}.IdentityReplicationPolicy")),
                    ("source.cluster.alias", &id),
                ],
            ),
            Policy::Prefix { alias, separator } => {
                set(
                    &mut config,
                    &[
                        ("replication.policy.class", &format!("{PACKAGE}.DefaultReplicationPolicy")),
                        ("replication.policy.separator", separator),
                        ("replication.policy.internal.topic.separator.enabled", "false"),
                        ("source.cluster.alias", alias),
                    ],
                );
                // Within one cluster, the pattern may also match the copies.
                let copies = Some(glob_to_regex(&self.to)).filter(|copies| !excluded.contains(copies));
                excluded.extend(copies.filter(|_| self.source.id == self.destination.id));
            }
        }
        set(
            &mut config,
            &[
                // MirrorMaker skips a topic that has this alias as a part of its name, so it must be unusual.
                ("target.cluster.alias", &format!("{id}-target")),
                ("topics", &glob_to_regex(&self.from)),
                ("topics.exclude", &excluded.join(",")),
                // Like `copy`, write nothing to the source.
                ("offset-syncs.topic.location", "target"),
                ("key.converter", BYTE_ARRAY_CONVERTER),
                ("value.converter", BYTE_ARRAY_CONVERTER),
                ("header.converter", BYTE_ARRAY_CONVERTER),
            ],
        );
        let clients = DESTINATION_CLIENTS.map(|prefix| (prefix, &self.destination));
        for (prefix, endpoint) in clients.into_iter().chain([("source.cluster", &self.source)]) {
            config.extend(endpoint.client_configs().into_iter().map(|(key, value)| (format!("{prefix}.{key}"), value)));
        }
        Ok(config)
    }

    /// Returns the ways in which the connectors will differ from a copy of these topics.
    fn differences(&self, topics: &[&str]) -> Result<Partial<Vec<Warning>>> {
        let (skipped, copied): (Vec<&str>, Vec<&str>) = topics.iter().partition(|topic| is_internal(topic));
        let skips = format!("MirrorMaker 2 does not copy {}, because it treats such names as internal", list(&skipped));
        if copied.is_empty() {
            return Err(blocked(skips, "remove --mirror-maker to copy with logbus"));
        }
        let hint = "leave such topics out with --exclude, and copy them with logbus";
        let shortfalls = Vec::from_iter((!skipped.is_empty()).then(|| Shortfall::new(Part::Topics, skips, hint)));

        let mut warnings = Vec::new();
        let renamed: Vec<&str> = copied.into_iter().filter(|topic| topic.ends_with("heartbeats")).collect();
        if !renamed.is_empty() && self.policy()? == Policy::Identity {
            let topics = list(&renamed);
            let id = self.id();
            let text = format!("MirrorMaker 2 adds the prefix {id}. to names that end in heartbeats: {topics}");
            warnings.push(Warning::effect(text));
        }
        if !self.syncs_configs {
            warnings.push(Warning::effect(
                "MirrorMaker 2 creates missing topics and partitions even without --create-topics",
            ));
        }
        if self.destination.properties.get("compression.type").is_none() {
            warnings.push(Warning::effect("MirrorMaker 2 does not keep the source's codec; add -z CODEC to compress"));
        }

        warnings.extend(self.source.requirements("source"));
        warnings.extend(self.destination.requirements("destination"));
        Ok(Partial::new(warnings, shortfalls))
    }

    /// Checks the topics that `plan` selects now, and returns warnings and what is left out. Changes nothing.
    ///
    /// # Errors
    /// Fails if a cluster does not respond, if MirrorMaker would copy none of the topics, if they are a standby of the
    /// destination, or if that would delete their records.
    pub async fn check(&self, plan: &Plan) -> Result<Partial<Vec<Warning>>> {
        let names = plan.topics().await?;
        let sources = Vec::from_iter(names.iter().map(|(from, _)| from.as_str()));
        let (mut warnings, shortfalls) = self.differences(&sources)?.into_parts();
        Origins::read(plan, &names).await?.refuse_loops()?;

        let mut losses = Vec::new();
        let pairs = copy::describe_pairs(&plan.template, &names).await?;
        for pair in pairs.iter().filter(|pair| pair.destination_partitions.is_some()) {
            for risk in pair.risks(&plan.template).await? {
                let text = risk.with_command(&pair.to);
                // With `syncs_configs`, the destination gets the source's configs.
                if risk.loses_records && !plan.options.allows_partial && !self.syncs_configs {
                    losses.push(text);
                } else {
                    warnings.push(Warning::observation(text));
                }
            }
        }
        refuse_losses(losses)?;
        Ok(Partial::new(warnings, shortfalls))
    }
}

fn set(config: &mut ConnectorConfig, entries: &[(&str, &str)]) {
    config.extend(entries.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())));
}

fn list(topics: &[&str]) -> String {
    match topics.split_at_checked(MAX_LISTED) {
        Some((first, rest @ [_, ..])) => format!("{} and {}", first.join(", "), plural(rest.len(), "other topic")),
        _ => topics.join(", "),
    }
}

/// Mirrors `ReplicationPolicy.isInternalTopic`, which no config overrides.
fn is_internal(topic: &str) -> bool {
    topic.starts_with("__")
        || topic.starts_with('.')
        || topic.ends_with(".checkpoints.internal")
        || (topic.starts_with("mm2") && topic.ends_with(".internal"))
}

/// Returns a Java regular expression that matches the same names, and that is safe as an item of a list config.
fn glob_to_regex(glob: &str) -> String {
    let translate = |c: char| match c {
        '*' => ".*".to_owned(),
        '?' => ".".to_owned(),
        '-' | '_' => c.to_string(),
        // Connect splits a list at commas and trims its items.
        _ if c == ',' || c <= ' ' => format!("\\x{:02x}", u32::from(c)),
        _ if c.is_ascii_punctuation() => format!("\\{c}"),
        _ => c.to_string(),
    };
    glob.chars().map(translate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mirror(from: &str, to: &str) -> MirrorMaker {
        let endpoint =
            |id: &str| Endpoint { id: id.to_owned(), bootstrap: vec![format!("{id}:9092")], ..Endpoint::default() };
        let from = from.to_owned();
        let to = to.to_owned();
        MirrorMaker { from, to, source: endpoint("a"), destination: endpoint("b"), ..MirrorMaker::default() }
    }

    #[test]
    fn a_glob_becomes_one_list_item() {
        assert_eq!(glob_to_regex("prod.*-v?"), r"prod\..*-v.");
        assert_eq!(glob_to_regex(" a,b|${c}é"), r"\x20a\x2cb\|\$\{c\}é");
    }

    #[test]
    fn only_a_prefix_can_be_added() {
        let prefix = |alias, separator| Policy::Prefix { alias, separator };
        assert_eq!(mirror("o?d*s*", "o?d*s*").policy().unwrap(), Policy::Identity);
        assert_eq!(mirror("*", "dr.*").policy().unwrap(), prefix("dr", "."));
        assert_eq!(mirror("prod.*", "eu.dr-prod.*").policy().unwrap(), prefix("eu.dr", "-"));
        assert_eq!(mirror("orders", "dr_orders").policy().unwrap(), prefix("dr", "_"));
        for (from, to) in [("prod.*", "staging.*"), ("*", "*-old"), ("*", "dr*"), ("*", ".*"), ("a", "*.a"), ("a", "b")]
        {
            assert!(mirror(from, to).connectors().is_err(), "{from} {to}");
        }
    }

    #[test]
    fn copies_within_a_cluster_are_not_copied_again() {
        let within = |from, to| MirrorMaker { destination: mirror(from, to).source, ..mirror(from, to) }.connectors();
        let excluded = |connectors: Result<Connectors>| connectors.unwrap().source["topics.exclude"].clone();
        assert_eq!(excluded(within("*", "dr.*")), r"__.*,_schemas,dr\..*");
        assert_eq!(excluded(mirror("*", "dr.*").connectors()), "__.*,_schemas");
        assert_eq!(excluded(mirror("_schemas", "_schemas").connectors()), "__.*");
        assert!(within("*", "*").is_err());
    }

    #[test]
    fn names_depend_only_on_clusters_and_topics() {
        let mut changed = MirrorMaker { tasks: 9, ..mirror("*", "*") };
        changed.source.bootstrap.push("c:9092".to_owned());
        assert_eq!(changed.connector_name("source"), "logbus-0cc02d08-source");
        changed.destination.id = "c".to_owned();
        assert_ne!(changed.id(), mirror("*", "*").id());
    }

    #[test]
    fn each_client_gets_the_security_configs_of_its_own_cluster() {
        let mut mirror = MirrorMaker { groups: Some(vec!["*".to_owned()]), ..mirror("*", "*") };
        let text = b"security.protocol=SSL\nssl.truststore.location=/ca\nlinger.ms=50\nlogbus.connect.password=p\n";
        mirror.destination.properties = Properties::parse(text).unwrap();
        let Connectors { source, checkpoint } = mirror.connectors().unwrap();
        assert_eq!(source["producer.override.linger.ms"], "50");
        for config in [source, checkpoint.unwrap()] {
            for prefix in DESTINATION_CLIENTS {
                assert_eq!(config[&format!("{prefix}.bootstrap.servers")], "b:9092");
                assert_eq!(config[&format!("{prefix}.ssl.truststore.location")], "/ca");
            }
            assert_eq!(config["source.cluster.security.protocol"], "PLAINTEXT");
            assert!(!config.keys().any(|key| key.starts_with("source.cluster.ssl") || key.contains("logbus")));
        }
    }

    #[test]
    fn topics_that_mirror_maker_skips_or_renames_are_named() {
        let differences = mirror("*", "*").differences(&["__own", "a.replica", "node-heartbeats"]).unwrap();
        let (warnings, shortfalls) = differences.into_parts();
        assert!(shortfalls[0].fact.contains("does not copy __own, because"), "{shortfalls:?}");
        assert!(warnings[0].text.ends_with(": node-heartbeats"), "{warnings:?}");
        assert!(mirror("__own", "__own").differences(&["__own"]).is_err());
    }
}
