//! Translates the variables for users and passwords into JAAS settings and SCRAM credentials
//! (`kafka_configure_server_jaas`).

use std::collections::BTreeMap;

use super::super::defaults::set_default;
use super::super::listeners::{self, NamedListener};
use super::super::variables::Variables;
use crate::error::CliError;
use logbus_model::Properties;

const DEFAULT_PASSWORD: &str = "bitnami";
const CLIENT_USERS: [&str; 2] = ["KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS"];
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";

/// Has no `Debug`, because of the password.
#[derive(Clone, Copy)]
pub(super) struct User<'a> {
    name: &'a str,
    password: &'a str,
}

pub(super) fn client_users(variables: &Variables) -> Result<Vec<User<'_>>, CliError> {
    let names = split(variables.first(&CLIENT_USERS).unwrap_or("user"));
    let passwords = variables.first(&["KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS"]);
    let passwords = split(passwords.unwrap_or(DEFAULT_PASSWORD));
    if names.len() != passwords.len() {
        return Err(CliError::failed("KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS differ in length")
            .with_hint("give one password for each user; commas, semicolons and spaces separate the entries"));
    }
    Ok(names.into_iter().zip(passwords).map(|(name, password)| User { name, password }).collect())
}

fn split(list: &str) -> Vec<&str> {
    list.split([',', ';']).flat_map(str::split_whitespace).collect()
}

fn inter_broker_user(variables: &Variables) -> User<'_> {
    User {
        name: variables.get("KAFKA_INTER_BROKER_USER").unwrap_or("user"),
        password: variables.get("KAFKA_INTER_BROKER_PASSWORD").unwrap_or(DEFAULT_PASSWORD),
    }
}

fn controller_user(variables: &Variables) -> User<'_> {
    User {
        name: variables.get("KAFKA_CONTROLLER_USER").unwrap_or("controller_user"),
        password: variables.get("KAFKA_CONTROLLER_PASSWORD").unwrap_or(DEFAULT_PASSWORD),
    }
}

/// Fills in the mechanisms and the JAAS settings of the listeners that use SASL.
pub(super) fn apply(variables: &Variables, properties: &mut Properties) -> Result<(), CliError> {
    let listeners: Vec<_> = listeners::of(properties).into_iter().filter(NamedListener::has_sasl).collect();
    if listeners.is_empty() {
        return Ok(());
    }
    set_default(properties, MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");

    let given = properties.clone();
    let clients = client_users(variables)?;
    let inter_broker = given.get("inter.broker.listener.name").or(given.get("security.inter.broker.protocol"));
    // The default user must not replace those of a JAAS file.
    let uses_jaas_file =
        variables.names_jaas_file() && (variables.first(&CLIENT_USERS).is_none() || names_mounted_jaas_file(variables));

    for listener in listeners {
        let is_named = |name: &str| name.eq_ignore_ascii_case(&listener.name);
        let own_mechanisms = listener.setting(MECHANISMS);
        let (login, mut accepted) = if listeners::entries(&given, "controller.listener.names").any(is_named) {
            if let Some(mechanism) = given.get(CONTROLLER_MECHANISM) {
                set_default(properties, &own_mechanisms, mechanism);
            }
            (Some(controller_user(variables)), Vec::new())
        } else if inter_broker.is_some_and(is_named) {
            (Some(inter_broker_user(variables)), clients.clone())
        } else {
            (None, clients.clone())
        };
        if uses_jaas_file {
            continue;
        }
        if let Some(login) = login {
            accepted.retain(|user| user.name != login.name);
            accepted.push(login);
        }

        let setting = if properties.contains(&own_mechanisms) { own_mechanisms.as_str() } else { MECHANISMS };
        let mechanisms: Vec<String> = listeners::entries(properties, setting).map(str::to_owned).collect();
        for mechanism in mechanisms {
            if let Some(config) = jaas_config(&mechanism, login, &accepted) {
                set_default(properties, &listener.setting(&format!("{mechanism}.sasl.jaas.config")), &config);
            }
        }
    }
    Ok(())
}

/// Returns whether the entry point found `kafka_jaas.conf`, which replaces the variables.
fn names_mounted_jaas_file(variables: &Variables) -> bool {
    variables.get("KAFKA_OPTS").is_some_and(|options| options.contains("/config/kafka_jaas.conf"))
}

/// Returns the JAAS setting that authenticates as `login` and, for PLAIN, accepts `users`.
pub(super) fn jaas_config(mechanism: &str, login: Option<User<'_>>, users: &[User<'_>]) -> Option<String> {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let module = match mechanism {
        "PLAIN" => "plain.PlainLoginModule",
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => "scram.ScramLoginModule",
        _ => return None,
    };

    let mut words = vec![format!("org.apache.kafka.common.security.{module} required")];
    if let Some(User { name, password }) = login {
        words.push(format!("username={} password={}", quote(name), quote(password)));
    }
    if mechanism == "PLAIN" {
        words.extend(users.iter().map(|user| format!("user_{}={}", user.name, quote(user.password))));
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

    let mut passwords = BTreeMap::new();
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let mut users = Vec::new();
        if properties.iter().any(|(name, value)| name.ends_with(MECHANISMS) && value.contains(mechanism)) {
            users = client_users(variables)?;
        }
        if properties.get(INTER_BROKER_MECHANISM) == Some(mechanism) {
            users.push(inter_broker_user(variables));
        }
        if properties.get(CONTROLLER_MECHANISM) == Some(mechanism) {
            users.push(controller_user(variables));
        }
        passwords.extend(users.into_iter().map(|user| ((mechanism, user.name), user.password)));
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

    #[test]
    fn each_listener_accepts_only_the_users_of_its_role() {
        let (_, properties) = completed(&USERS).unwrap();
        let options = |listener: &str| {
            let config = properties.get(&format!("listener.name.{listener}.plain.sasl.jaas.config")).unwrap();
            config.split_once("required ").unwrap().1
        };
        assert_eq!(options("out"), r#"user_ann="a\"1" user_bob="b";"#);
        assert_eq!(
            options("in"),
            r#"username="user" password="bitnami" user_ann="a\"1" user_bob="b" user_user="bitnami";"#
        );
        assert_eq!(options("c"), r#"username="controller_user" password="bitnami" user_controller_user="bitnami";"#);
        assert_eq!(properties.get("listener.name.c.sasl.enabled.mechanisms"), Some("PLAIN"));
        assert!(default_password_warning(&properties, &[]).is_some());
    }

    #[test]
    fn scram_credentials_cover_the_clients_and_the_brokers() {
        let (variables, properties) = completed(&USERS).unwrap();
        let credentials = scram_credentials(&variables, &properties).unwrap();
        assert_eq!(credentials.len(), 5);
        assert_eq!(credentials[4], r#"SCRAM-SHA-512=[name=user,password="bitnami"]"#);
    }

    #[test]
    fn a_jaas_file_replaces_the_default_user() {
        let (_, properties) = completed(&[("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas")]).unwrap();
        assert!(properties.iter().all(|(name, _)| !name.ends_with("jaas.config")));
    }

    #[test]
    fn a_user_without_a_password_stops_the_start() {
        assert!(completed(&USERS[..1]).err().unwrap().contains("differ in length"));
    }
}
