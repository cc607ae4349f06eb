//! The users that Bitnami's variables define.
//!
//! That image gives a well-known password to every user without one. Here it applies only while no password is chosen,
//! because it would defeat the chosen ones.

use super::super::defaults;
use super::super::listeners::{self, NamedListener};
use super::super::variables::Variables;
use crate::error::CliError;
use logbus_model::{Properties, Uuid};

pub(super) const DEFAULT_PASSWORD: &str = "bitnami";
const DEFAULT_USER: &str = "user";
const DEFAULT_CONTROLLER_USER: &str = "controller_user";
pub(super) const CLIENT_USERS: [&str; 2] = ["KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS"];
const CLIENT_PASSWORDS: [&str; 2] = ["KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS"];

/// Has no `Debug`, because of the password.
#[derive(Clone)]
pub(super) struct User {
    pub(super) name: String,
    pub(super) password: String,
}

impl User {
    fn new(name: &str, password: &str) -> User {
        User { name: name.to_owned(), password: password.to_owned() }
    }
}

/// The kind of node that a user authenticates to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeRole {
    Broker,
    Controller,
}

impl NodeRole {
    const ALL: [NodeRole; 2] = [NodeRole::Broker, NodeRole::Controller];

    fn user_name(self, variables: &Variables) -> &str {
        match self {
            NodeRole::Broker => variables.get("KAFKA_INTER_BROKER_USER").unwrap_or(DEFAULT_USER),
            NodeRole::Controller => variables.get("KAFKA_CONTROLLER_USER").unwrap_or(DEFAULT_CONTROLLER_USER),
        }
    }

    const fn password_variable(self) -> &'static str {
        match self {
            NodeRole::Broker => "KAFKA_INTER_BROKER_PASSWORD",
            NodeRole::Controller => "KAFKA_CONTROLLER_PASSWORD",
        }
    }
}

/// A user whose stored SCRAM credentials must not have the default password.
pub(in super::super) struct StoredPassword {
    pub(super) user: String,
    pub(super) replacement: Replacement,
}

/// What becomes of a stored credential that has the default password.
pub(super) enum Replacement {
    /// It gets the password of the variables.
    Password(String),
    /// The node does not start until this variable has a password, because clients may have no other user.
    Missing { variable: &'static str },
}

/// The users of one node.
pub(in super::super) struct Users<'a> {
    variables: &'a Variables,
    /// Whether a JAAS setting or file defines credentials.
    has_jaas_credentials: bool,
    has_sasl: bool,
    is_single_node: bool,
}

impl<'a> Users<'a> {
    pub(in super::super) fn of(variables: &'a Variables, properties: &Properties) -> Users<'a> {
        let has_credentials = |(name, value): (&str, &str)| {
            name.ends_with("sasl.jaas.config") && value.contains('=') && !value.contains(DEFAULT_PASSWORD)
        };
        let has_other_controllers = variables.get("KAFKA_INITIAL_CONTROLLERS").is_some_and(|list| list.contains(','));

        Users {
            variables,
            has_jaas_credentials: variables.names_jaas_file() || properties.iter().any(has_credentials),
            has_sasl: listeners::of(properties).iter().any(NamedListener::has_sasl),
            is_single_node: defaults::is_single_node(properties) && !has_other_controllers,
        }
    }

    fn has_chosen_password(&self) -> bool {
        let of_nodes = NodeRole::ALL.into_iter().filter_map(|role| self.variables.get(role.password_variable()));
        let mut passwords = self.entries(&CLIENT_PASSWORDS).into_iter().chain(of_nodes);
        self.has_jaas_credentials || passwords.any(|password| password != DEFAULT_PASSWORD)
    }

    /// Returns the entries of the first of these variables that is set.
    fn entries(&self, names: &[&str]) -> Vec<&'a str> {
        let list = self.variables.first(names).unwrap_or_default();
        list.split([',', ';']).flat_map(str::split_whitespace).collect()
    }

    /// Returns the users of clients. Beside a chosen password, there is no default user.
    pub(super) fn clients(&self) -> Result<Vec<User>, CliError> {
        let mut names = self.entries(&CLIENT_USERS);
        let mut passwords = self.entries(&CLIENT_PASSWORDS);
        if passwords.is_empty() && self.has_chosen_password() {
            return match names.first() {
                Some(name) => Err(default_password_error(name).with_hint("set KAFKA_CLIENT_PASSWORDS")),
                None => Ok(Vec::new()),
            };
        }

        if names.is_empty() {
            names.push(DEFAULT_USER);
        }
        if passwords.is_empty() {
            passwords.push(DEFAULT_PASSWORD);
        }
        if names.len() != passwords.len() {
            return Err(CliError::failed("KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS differ in length")
                .with_hint("give one password for each user; commas, semicolons and spaces separate the entries"));
        }
        Ok(names.into_iter().zip(passwords).map(|(name, password)| User::new(name, password)).collect())
    }

    /// Returns the user with which a node authenticates to others.
    pub(super) fn node(&self, role: NodeRole) -> Result<User, CliError> {
        let generate = || User::new(role.user_name(self.variables), &Uuid::random().to_string());
        Ok(self.chosen_for_node(role)?.unwrap_or_else(generate))
    }

    /// Like [`Users::node`], but returns `None` in place of a generated password. A single node never connects to itself,
    /// so it stores no such user, and the password may differ at each start.
    pub(super) fn chosen_for_node(&self, role: NodeRole) -> Result<Option<User>, CliError> {
        let name = role.user_name(self.variables);
        let variable = role.password_variable();
        if let Some(password) = self.variables.get(variable) {
            return Ok(Some(User::new(name, password)));
        }
        if !self.has_chosen_password() {
            return Ok(Some(User::new(name, DEFAULT_PASSWORD)));
        }

        if !self.is_single_node {
            return Err(default_password_error(name).with_hint(format!(
                "set {variable} to the same password on every node; in a cluster that already runs, that is \
                 {DEFAULT_PASSWORD} until you change it on all nodes"
            )));
        }
        Ok(self.clients()?.into_iter().find(|client| client.name == name))
    }

    /// Returns the users that an earlier start may have stored with the default password, and that have it no longer.
    pub(in super::super) fn stored_passwords(&self) -> Vec<StoredPassword> {
        if !self.has_chosen_password() {
            return Vec::new();
        }

        let mut clients = self.entries(&CLIENT_USERS);
        if clients.is_empty() {
            clients.push(DEFAULT_USER);
        }
        let of_node = |role: NodeRole| (role.user_name(self.variables), self.variables.get(role.password_variable()));
        let mut users = Vec::from(NodeRole::ALL.map(of_node));
        let passwords = self.entries(&CLIENT_PASSWORDS).into_iter().map(Some).chain(std::iter::repeat(None));
        users.extend(clients.into_iter().zip(passwords));
        // The variables may have named these users when the volume was formatted.
        users.extend([(DEFAULT_USER, None), (DEFAULT_CONTROLLER_USER, None)]);

        let mut stored: Vec<StoredPassword> = Vec::new();
        for (name, _) in &users {
            let passwords: Vec<&str> =
                users.iter().filter(|(other, _)| other == name).filter_map(|(_, password)| *password).collect();
            if !passwords.contains(&DEFAULT_PASSWORD) && stored.iter().all(|known| known.user != *name) {
                let replacement = match passwords.first() {
                    Some(password) => Replacement::Password((*password).to_owned()),
                    None => Replacement::Missing { variable: self.password_variable(name) },
                };
                stored.push(StoredPassword { user: (*name).to_owned(), replacement });
            }
        }
        stored
    }

    /// Returns the variable that would give a user its password.
    fn password_variable(&self, user: &str) -> &'static str {
        let is_client = self.entries(&CLIENT_USERS).is_empty() && user == DEFAULT_USER;
        match NodeRole::ALL.into_iter().find(|role| !is_client && role.user_name(self.variables) == user) {
            Some(role) => role.password_variable(),
            None if is_client => "KAFKA_CLIENT_PASSWORDS",
            None => "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS",
        }
    }

    /// Returns a warning if clients may expect the default user, which does not exist.
    pub(in super::super) fn missing_clients_warning(&self) -> Option<&'static str> {
        let has_no_clients = self.clients().is_ok_and(|clients| clients.is_empty());
        (self.has_sasl && has_no_clients && !self.variables.names_jaas_file()).then_some(
            "the default user of Bitnami's image is not created, because other passwords are chosen: if clients need \
             it, set KAFKA_CLIENT_PASSWORDS",
        )
    }
}

pub(super) fn default_password_error(user: &str) -> CliError {
    CliError::failed(format!(
        "SASL user {user} would have the default password of Bitnami's image, although other passwords are chosen"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(pairs: &[(&str, &str)]) -> Vec<String> {
        let variables = Variables::of(pairs);
        let stored = Users::of(&variables, &Properties::new()).stored_passwords();
        let describe = |StoredPassword { user, replacement }| match replacement {
            Replacement::Password(password) => format!("{user}={password}"),
            Replacement::Missing { variable } => format!("{user} needs {variable}"),
        };
        stored.into_iter().map(describe).collect()
    }

    #[test]
    fn a_stored_default_password_stays_only_if_none_is_chosen_or_a_variable_has_it() {
        let ann = [("KAFKA_CLIENT_USERS", "ann"), ("KAFKA_CLIENT_PASSWORDS", "a")];

        assert_eq!(stored(&[]), [""; 0]);
        let controller = "controller_user needs KAFKA_CONTROLLER_PASSWORD";
        assert_eq!(stored(&ann), ["user needs KAFKA_INTER_BROKER_PASSWORD", controller, "ann=a"]);
        assert_eq!(stored(&ann[1..]), ["user=a", controller]);
        assert_eq!(stored(&[ann[1], ("KAFKA_INTER_BROKER_PASSWORD", "bitnami")]), [controller]);

        let renamed = stored(&[ann[0], ann[1], ("KAFKA_INTER_BROKER_USER", "node")]);
        assert_eq!(renamed.last().unwrap(), "user needs KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS");

        let only_controller = stored(&[("KAFKA_CONTROLLER_PASSWORD", "c")]);
        assert_eq!(only_controller, ["user needs KAFKA_CLIENT_PASSWORDS", "controller_user=c"]);
    }
}
