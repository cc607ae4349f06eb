//! What to do in place of a Java class that a config names. Refusals and warnings both take their advice from here.

/// The settings for Java classes that restrict clients. A node accepts only Kafka's own classes for them.
pub(crate) const SAFEGUARDS: [&str; 7] = [
    "principal.builder.class",
    "create.topic.policy.class.name",
    "alter.config.policy.class.name",
    "client.quota.callback.class",
    "sasl.oauthbearer.jwt.validator.class",
    "ssl.engine.factory.class",
    "security.providers",
];

/// The advice for the classes of one setting.
struct Replacements {
    /// The end of the name of the setting. The first match applies.
    setting: &'static str,
    /// A part of the class name, in lower case, and the advice for it. The first match applies.
    known: &'static [(&'static str, &'static str)],
    /// The advice for any other class.
    other: &'static str,
}

const TABLE: &[Replacements] = &[
    Replacements {
        setting: "authorizer.class.name",
        known: &[
            (
                "kafka.security.authorizer.aclauthorizer",
                "it stores ACLs in ZooKeeper. Its successor is org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            ),
            (
                "keycloak",
                "logbus cannot read permissions from Keycloak. Use \
                 org.apache.kafka.metadata.authorizer.StandardAuthorizer, and grant each user's permissions with \
                 `logbus acls add`",
            ),
            (
                "io.confluent.",
                "logbus has no role bindings or LDAP groups. Use \
                 org.apache.kafka.metadata.authorizer.StandardAuthorizer, and replace them with ACLs for each user",
            ),
            (
                ".ranger.",
                "logbus cannot read Ranger's policies. Use org.apache.kafka.metadata.authorizer.StandardAuthorizer, \
                 replace the policies with ACLs, and set logbus.audit.file for an audit log",
            ),
            (
                "opaauthorizer",
                "logbus cannot query Open Policy Agent. Use org.apache.kafka.metadata.authorizer.StandardAuthorizer, \
                 and replace the policies with ACLs",
            ),
        ],
        other: "custom authorizers need a JVM. Use org.apache.kafka.metadata.authorizer.StandardAuthorizer, or remove \
                the setting to run without ACLs",
    },
    Replacements {
        setting: "oauthbearer.sasl.server.callback.handler.class",
        known: &[
            (
                "io.strimzi.",
                "logbus verifies tokens itself. Replace the setting with sasl.oauthbearer.jwks.endpoint.url (for \
                 oauth.jwks.endpoint.uri), sasl.oauthbearer.expected.issuer (for oauth.valid.issuer.uri), \
                 sasl.oauthbearer.expected.audience and sasl.oauthbearer.sub.claim.name (for oauth.username.claim). \
                 Token introspection and custom claim checks have no equivalent",
            ),
            (
                "io.confluent.",
                "logbus has no Metadata Service to issue tokens. Replace the setting with \
                 sasl.oauthbearer.jwks.endpoint.url of your identity provider",
            ),
        ],
        other: "logbus verifies signed JWTs itself. Replace the setting with sasl.oauthbearer.jwks.endpoint.url of \
                your identity provider",
    },
    Replacements {
        setting: "sasl.server.callback.handler.class",
        known: &[
            (
                "oauthoverplain",
                "logbus does not accept OAuth credentials over PLAIN. Move the clients to OAUTHBEARER with \
                 sasl.oauthbearer.jwks.endpoint.url, or to SCRAM",
            ),
            (
                "ldap",
                "logbus cannot check passwords in LDAP. Move the clients to SCRAM with `logbus users`, or keep the \
                 directory and use GSSAPI or OAUTHBEARER",
            ),
        ],
        other: "logbus has only the built-in checks: PLAIN users in the JAAS config, SCRAM users from `logbus users`, \
                and Kerberos tickets. Move the users there, and remove the setting",
    },
    Replacements {
        setting: "config.providers",
        known: &[(
            "io.strimzi.kafka.kubernetes",
            "logbus does not read the Kubernetes API. Mount the Secret or ConfigMap as a volume, and use Kafka's \
             DirectoryConfigProvider",
        )],
        other: "use Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider",
    },
    Replacements {
        setting: ".reporters",
        known: &[
            (
                "cruisecontrol",
                "the reporter needs a JVM, so Cruise Control gets no metrics and stops working. Use \
                 `logbus brokers rebalance` and `logbus brokers drain` instead",
            ),
            (
                "io.confluent.",
                "the reporter needs a JVM, so Confluent's tools get no broker metrics. Scrape /metrics on \
                 logbus.admin.listener, which also serves a web console",
            ),
        ],
        other: "the reporter needs a JVM, so it sends no metrics. Scrape /metrics on logbus.admin.listener instead",
    },
    Replacements {
        setting: "principal.builder.class",
        known: &[(
            "oauthkafkaprincipalbuilder",
            "a token's principal is the claim in sasl.oauthbearer.sub.claim.name, without groups. Review the ACLs, \
             especially those that deny, and remove the setting",
        )],
        other: "ACLs and quotas match the SASL user or the certificate's name, which ssl.principal.mapping.rules can \
                rewrite. Review the ACLs, especially those that deny, and remove the setting",
    },
    Replacements {
        setting: "create.topic.policy.class.name",
        known: &[],
        other: "only ACLs restrict new topics. Restrict Create with ACLs, and remove the setting",
    },
    Replacements {
        setting: "alter.config.policy.class.name",
        known: &[],
        other: "only ACLs restrict config changes. Restrict AlterConfigs with ACLs, and remove the setting",
    },
    Replacements {
        setting: "client.quota.callback.class",
        known: &[],
        other: "only stored quotas apply. Set them with `logbus quotas`, and remove the setting",
    },
    Replacements {
        setting: "sasl.oauthbearer.jwt.validator.class",
        known: &[],
        other: "tokens get only the built-in checks. Review the other sasl.oauthbearer settings, and remove this one",
    },
    Replacements {
        setting: "ssl.engine.factory.class",
        known: &[],
        other: "certificates get only the built-in checks. Review the other ssl settings, and remove this one",
    },
    Replacements {
        setting: "security.providers",
        known: &[],
        other: "only the built-in algorithms exist. Check that they meet your requirements, and remove the setting",
    },
];

/// Returns what to do in place of `class`. The name of the setting may have a prefix, such as a SASL mechanism.
pub fn advice(setting: &str, class: &str) -> &'static str {
    let Some(row) = TABLE.iter().find(|row| setting.ends_with(row.setting)) else {
        return "the class needs a JVM. Remove the setting";
    };
    let class = class.to_ascii_lowercase();
    row.known.iter().find(|(part, _)| class.contains(part)).map_or(row.other, |(_, advice)| advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_classes_get_their_own_advice() {
        let authorizer = "authorizer.class.name";
        let bearer = "oauthbearer.sasl.server.callback.handler.class";
        let plain = "plain.sasl.server.callback.handler.class";
        for (setting, class, expected) in [
            (authorizer, "kafka.security.authorizer.AclAuthorizer", "ZooKeeper"),
            (authorizer, "io.strimzi.kafka.oauth.server.authorizer.KeycloakAuthorizer", "Keycloak"),
            (authorizer, "io.confluent.kafka.security.authorizer.ConfluentServerAuthorizer", "role bindings"),
            (authorizer, "org.apache.ranger.authorization.kafka.authorizer.RangerKafkaAuthorizer", "Ranger"),
            (authorizer, "org.openpolicyagent.kafka.OpaAuthorizer", "Open Policy Agent"),
            (bearer, "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler", "oauth.username.claim"),
            (bearer, "com.example.Handler", "sasl.oauthbearer.jwks.endpoint.url"),
            (plain, "io.strimzi.kafka.oauth.server.plain.JaasServerOauthOverPlainValidatorCallbackHandler", "PLAIN."),
            (plain, "io.confluent.security.auth.provider.ldap.LdapAuthenticateCallbackHandler", "LDAP"),
            ("config.providers", "io.strimzi.kafka.KubernetesSecretConfigProvider", "Mount the Secret"),
            ("principal.builder.class", "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder", "sub.claim.name"),
            ("metric.reporters", "com.linkedin.kafka.cruisecontrol.metricsreporter.Reporter", "brokers rebalance"),
            ("kafka.metrics.reporters", "com.example.Reporter", "/metrics"),
        ] {
            let advice = advice(setting, class);
            assert!(advice.contains(expected), "{class}: {advice}");
        }
    }
}
