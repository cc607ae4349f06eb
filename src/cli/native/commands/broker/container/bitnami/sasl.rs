//! Translates the variables for users and passwords into JAAS settings and SCRAM credentials
//! (`kafka_configure_server_jaas`).

use std::collections::BTreeMap;

use super::super::defaults::set_default;
use super::super::listeners::{self, NamedListener};
use super::super::variables::Variables;
use super::users::{CLIENT_USERS, DEFAULT_PASSWORD, NodeRole, User, Users};
use crate::error::CliError;
use logbus_model::Properties;

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// Fills in the mechanisms and the JAAS settings of the listeners that use SASL.
pub(super) fn apply(variables: &Variables, properties: &mut Properties) -> Result<(), CliError> {
    let listeners: Vec<_> = listeners::of(properties).into_iter().filter(NamedListener::has_sasl).collect();
    if listeners.is_empty() {
        return Ok(());
    }
    set_default(properties, MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");

    let given = properties.clone();
    let users = Users::of(variables, &given);
    let inter_broker = given.get("inter.broker.listener.name").or(given.get("security.inter.broker.protocol"));
    // The default user must not replace those of a JAAS file.
    let uses_jaas_file =
        variables.names_jaas_file() && (variables.first(&CLIENT_USERS).is_none() || names_mounted_jaas_file(variables));

    for listener in listeners {
        let is_named = |name: &str| name.eq_ignore_ascii_case(&listener.name);
        let own_mechanisms = listener.setting(MECHANISMS);
        let role = if listeners::entries(&given, "controller.listener.names").any(is_named) {
            if let Some(mechanism) = given.get(CONTROLLER_MECHANISM) {
                set_default(properties, &own_mechanisms, mechanism);
            }
            Some(NodeRole::Controller)
        } else {
            inter_broker.is_some_and(is_named).then_some(NodeRole::Broker)
        };
        if uses_jaas_file {
            continue;
        }

        // Only a user that ends up in a setting needs a password.
        let jaas_setting = |mechanism: &str| listener.setting(&format!("{mechanism}.sasl.jaas.config"));
        let setting = if properties.contains(&own_mechanisms) { own_mechanisms.as_str() } else { MECHANISMS };
        let mechanisms: Vec<String> = listeners::entries(properties, setting)
            .filter(|mechanism| login_module(mechanism).is_some() && !given.contains(&jaas_setting(mechanism)))
            .map(str::to_owned)
            .collect();
        if mechanisms.is_empty() {
            continue;
        }

        let login = role.map(|role| users.node(role)).transpose()?;
        let mut accepted = if role == Some(NodeRole::Controller) { Vec::new() } else { users.clients()? };
        if let Some(login) = &login {
            accepted.retain(|user| user.name != login.name);
            accepted.push(login.clone());
        }

        for mechanism in mechanisms {
            if let Some(config) = jaas_config(&mechanism, login.as_ref(), &accepted) {
                properties.set(&jaas_setting(&mechanism), &config);
            }
        }
    }
    Ok(())
}

fn login_module(mechanism: &str) -> Option<&'static str> {
    match mechanism {
        "PLAIN" => Some("plain.PlainLoginModule"),
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => Some("scram.ScramLoginModule"),
        _ => None,
    }
}

/// Returns whether the entry point found `kafka_jaas.conf`, which replaces the variables.
fn names_mounted_jaas_file(variables: &Variables) -> bool {
    variables.get("KAFKA_OPTS").is_some_and(|options| options.contains("/config/kafka_jaas.conf"))
}

/// Returns the JAAS setting that authenticates as `login` and, for PLAIN, accepts `users`.
pub(super) fn jaas_config(mechanism: &str, login: Option<&User>, users: &[User]) -> Option<String> {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let module = login_module(mechanism)?;

    let mut words = vec![format!("org.apache.kafka.common.security.{module} required")];
    if let Some(User { name, password }) = login {
        words.push(format!("username={} password={}", quote(name), quote(password)));
    }
    if mechanism == "PLAIN" {
        words.extend(users.iter().map(|user| format!("user_{}={}", user.name, quote(&user.password))));
    }
    Some(format!("{};", words.join(" ")))
}

/// Returns the SCRAM credentials of a new cluster, as arguments of `--add-scram`.
pub(in super::super) fn scram_credentials(
    variables: &Variables,
    properties: &Properties,
) -> Result<Vec<String>, CliError> {
    // A dedicated controller stores the users even if only the brokers have a SASL listener.
    let has_sasl = listeners::of(properties).iter().any(NamedListener::has_sasl);
    if !has_sasl && variables.first(&CLIENT_USERS).is_none() {
        return Ok(Vec::new());
    }

    let users = Users::of(variables, properties);
    let mut passwords = BTreeMap::new();
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let mut stored = Vec::new();
        if properties.iter().any(|(name, value)| name.ends_with(MECHANISMS) && value.contains(mechanism)) {
            stored = users.clients()?;
        }
        for (setting, role) in
            [(INTER_BROKER_MECHANISM, NodeRole::Broker), (CONTROLLER_MECHANISM, NodeRole::Controller)]
        {
            if properties.get(setting) == Some(mechanism) {
                stored.extend(users.chosen_for_node(role)?);
            }
        }
        passwords.extend(stored.into_iter().map(|user| ((mechanism, user.name), user.password)));
    }
    let argument = |((mechanism, name), password)| format!("{mechanism}=[name={name},password=\"{password}\"]");
    Ok(passwords.into_iter().map(argument).collect())
}

/// Returns a warning if a JAAS setting or a SCRAM credential has the image's well-known password.
pub(in super::super) fn default_password_warning(properties: &Properties, scram: &[String]) -> Option<&'static str> {
    let option = format!("=\"{DEFAULT_PASSWORD}\"");
    let values = properties.iter().map(|(_, value)| value);
    values.chain(scram.iter().map(String::as_str)).any(|value| value.contains(&option)).then_some(
        "a SASL user has the default password of Bitnami's image: set KAFKA_CLIENT_PASSWORDS, \
         KAFKA_INTER_BROKER_PASSWORD and KAFKA_CONTROLLER_PASSWORD",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: [(&str, &str); 6] = [
        ("KAFKA_CFG_LISTENERS", "OUT://:1,IN://:2,C://:3"),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "OUT:SASL_SSL,IN:SASL_PLAINTEXT,C:SASL_PLAINTEXT"),
        ("KAFKA_CFG_INTER_BROKER_LISTENER_NAME", "IN"),
        ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "C"),
        ("KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL", "PLAIN"),
        ("KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "SCRAM-SHA-512"),
    ];
    const USERS: [(&str, &str); 2] = [("KAFKA_CLIENT_USERS", "ann;bob"), ("KAFKA_CLIENT_PASSWORDS", "a\"1, b")];

    fn completed(more: &[(&str, &str)]) -> Result<(Variables, Properties), String> {
        let variables = Variables::of(&[&NODE[..], more].concat());
        let mut properties = variables.settings();
        apply(&variables, &mut properties).map_err(|error| error.lines().join("\n"))?;
        Ok((variables, properties))
    }

    const NODE_PASSWORDS: [(&str, &str); 2] =
        [("KAFKA_INTER_BROKER_PASSWORD", "i"), ("KAFKA_CONTROLLER_PASSWORD", "c")];
    const TWO_VOTERS: (&str, &str) = ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "1@a:3,2@b:3");

    fn plain_options<'a>(properties: &'a Properties, listener: &str) -> &'a str {
        let config = properties.get(&format!("listener.name.{listener}.plain.sasl.jaas.config")).unwrap();
        config.split_once("required ").unwrap().1
    }

    fn has_default_password(more: &[(&str, &str)]) -> bool {
        let (variables, properties) = completed(more).unwrap();
        default_password_warning(&properties, &scram_credentials(&variables, &properties).unwrap()).is_some()
    }

    #[test]
    fn each_listener_accepts_only_the_users_of_its_role() {
        let (_, properties) = completed(&[USERS, NODE_PASSWORDS].concat()).unwrap();
        let options = |listener| plain_options(&properties, listener);
        assert_eq!(options("out"), r#"user_ann="a\"1" user_bob="b";"#);
        assert_eq!(options("in"), r#"username="user" password="i" user_ann="a\"1" user_bob="b" user_user="i";"#);
        assert_eq!(options("c"), r#"username="controller_user" password="c" user_controller_user="c";"#);
        assert_eq!(properties.get("listener.name.c.sasl.enabled.mechanisms"), Some("PLAIN"));
    }

    #[test]
    fn scram_credentials_cover_the_clients_and_the_brokers() {
        let (variables, properties) = completed(&[USERS, NODE_PASSWORDS].concat()).unwrap();
        let credentials = scram_credentials(&variables, &properties).unwrap();
        assert_eq!(credentials.len(), 5);
        assert_eq!(credentials[4], r#"SCRAM-SHA-512=[name=user,password="i"]"#);
    }

    #[test]
    fn the_default_password_applies_only_if_none_is_chosen() {
        assert!(has_default_password(&[]) && has_default_password(&[TWO_VOTERS]));
        assert!(has_default_password(&[TWO_VOTERS, ("KAFKA_CLIENT_PASSWORDS", "bitnami")]));

        let own_jaas = ("KAFKA_CFG_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG", "PlainLoginModule required user_a=b;");
        let jaas_file = ("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas");
        for chosen in [&USERS[..], &NODE_PASSWORDS[..1], &NODE_PASSWORDS[1..], &[own_jaas], &[jaas_file]] {
            assert!(!has_default_password(chosen), "{chosen:?}");
        }
    }

    #[test]
    fn a_single_node_generates_its_own_passwords() {
        let controller = || plain_options(&completed(&USERS).unwrap().1, "c").to_owned();
        assert_ne!(controller(), controller());
    }

    #[test]
    fn a_client_with_the_name_of_the_inter_broker_user_keeps_its_password() {
        let (_, properties) = completed(&[("KAFKA_CLIENT_PASSWORDS", "mine")]).unwrap();
        assert_eq!(plain_options(&properties, "in"), r#"username="user" password="mine" user_user="mine";"#);
    }

    #[test]
    fn a_node_of_a_cluster_needs_each_password_that_it_uses() {
        let error = |more: &[(&str, &str)]| completed(&[&USERS[..], &[TWO_VOTERS], more].concat()).err();
        assert!(error(&[]).unwrap().contains("set KAFKA_INTER_BROKER_PASSWORD"));
        assert!(error(&NODE_PASSWORDS[..1]).unwrap().contains("set KAFKA_CONTROLLER_PASSWORD"));
        assert_eq!(error(&[NODE_PASSWORDS[0], ("KAFKA_CONTROLLER_PASSWORD", "bitnami")]), None);

        let open_controller = "OUT:SASL_SSL,IN:SASL_PLAINTEXT,C:PLAINTEXT";
        assert_eq!(error(&[NODE_PASSWORDS[0], ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", open_controller)]), None);
    }

    #[test]
    fn a_jaas_file_replaces_the_default_user() {
        let (_, properties) = completed(&[("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas")]).unwrap();
        assert!(properties.iter().all(|(name, _)| !name.ends_with("jaas.config")));
    }

    #[test]
    fn a_user_without_a_password_stops_the_start() {
        assert!(completed(&USERS[..1]).err().unwrap().contains("differ in length"));

        let error = completed(&[("KAFKA_CLIENT_USERS", "ann"), NODE_PASSWORDS[0]]).err().unwrap();
        assert!(error.contains("set KAFKA_CLIENT_PASSWORDS"), "{error}");
    }
}
