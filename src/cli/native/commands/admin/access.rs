//! The options for authentication and roles.

use std::path::PathBuf;

use logbus_config_file::file::{AccessSection, KafkaSection};
use logbus_config_file::grants::{Entry, RoleName};

/// The options for authentication and roles.
#[derive(Debug, clap::Args)]
pub(super) struct AccessArgs {
    /// Authenticate users with this htpasswd file of bcrypt hashes, which is reloaded when it changes
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    password_file: Option<PathBuf>,
    /// Authenticate users with their own Kafka user name and password, so that ACLs also apply
    #[arg(long, help_heading = "Access")]
    kafka_login: bool,
    /// Accept the read-only tokens in this file at /mcp; see `logbus admin create-mcp-token`
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    mcp_token_file: Option<PathBuf>,
    /// Role of authenticated users that the config file does not list [default: viewer; none for OIDC and LDAP]
    #[arg(long, value_name = "ROLE", help_heading = "Access")]
    default_role: Option<RoleName>,
    /// Let those users read records
    #[arg(long, help_heading = "Access")]
    default_read_records: bool,
    /// Give this role to everyone who can reach the daemon, without authentication
    #[arg(long, value_name = "ROLE", help_heading = "Access")]
    anonymous_role: Option<RoleName>,
    /// Let anonymous users read records
    #[arg(long, requires = "anonymous_role", help_heading = "Access")]
    anonymous_read_records: bool,
    /// Serve /metrics without authentication
    #[arg(long, help_heading = "Access")]
    public_metrics: bool,
}

impl AccessArgs {
    /// Returns the section of the config file with these options applied.
    pub(super) fn apply_to(self, file: AccessSection) -> AccessSection {
        AccessSection {
            password_file: self.password_file.or(file.password_file),
            mcp_token_file: self.mcp_token_file.or(file.mcp_token_file),
            kafka: file.kafka.or(self.kafka_login.then(KafkaSection::default)),
            default: Entry::with_options(file.default, self.default_role, self.default_read_records),
            anonymous: Entry::with_options(file.anonymous, self.anonymous_role, self.anonymous_read_records),
            public_metrics: self.public_metrics || file.public_metrics,
            ..file
        }
    }
}
