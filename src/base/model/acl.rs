//! ACL enums: resource types, pattern types, operations and permission types.

use serde::{Serialize, Serializer};

/// Defines a protocol enum. Each variant has a code, a Java enum name and a command-line name.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $code:literal $java:literal $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i8)]
        pub enum $name {
            $($(#[$variant_doc])* $variant = $code,)*
        }

        impl $name {
            /// All variants, ordered by code.
            pub const ALL: &'static [$name] = &[$($name::$variant,)*];

            /// Returns the variant for a wire code, or `Unknown`.
            pub fn from_code(code: i8) -> $name {
                match code { $($code => $name::$variant,)* _ => $name::Unknown }
            }

            /// Returns the wire code.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Returns the Java enum name, such as `TRANSACTIONAL_ID`.
            pub const fn name(self) -> &'static str {
                match self { $($name::$variant => $java,)* }
            }

            /// Returns the command-line name, such as `TransactionalId`.
            pub const fn word(self) -> &'static str {
                match self { $($name::$variant => $word,)* }
            }

            /// Parses a command-line name, ignoring case.
            pub fn from_word(word: &str) -> Option<$name> {
                let is_it = |v: &&$name| v.word().eq_ignore_ascii_case(word);
                $name::ALL.iter().find(is_it).copied().filter(|v| *v != $name::Unknown)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                out.serialize_str(self.name())
            }
        }
    };
}

words! {
    /// The type of resource that an ACL applies to.
    ResourceType {
        /// A code that this build does not know.
        Unknown = 0 "UNKNOWN" "Unknown",
        /// In filters, matches any resource type.
        Any = 1 "ANY" "Any",
        /// A topic.
        Topic = 2 "TOPIC" "Topic",
        /// A group.
        Group = 3 "GROUP" "Group",
        /// The cluster as a whole.
        Cluster = 4 "CLUSTER" "Cluster",
        /// A transactional id.
        TransactionalId = 5 "TRANSACTIONAL_ID" "TransactionalId",
        /// A delegation token.
        DelegationToken = 6 "DELEGATION_TOKEN" "DelegationToken",
        /// A user, on whose behalf others create delegation tokens.
        User = 7 "USER" "User",
    }
}

words! {
    /// The way in which a resource name is matched.
    PatternType {
        /// A code that this build does not know.
        Unknown = 0 "UNKNOWN" "Unknown",
        /// In filters, matches this exact name with any pattern type.
        Any = 1 "ANY" "Any",
        /// In filters, matches every pattern that applies to this name.
        Match = 2 "MATCH" "Match",
        /// An exact name.
        Literal = 3 "LITERAL" "Literal",
        /// A name prefix.
        Prefixed = 4 "PREFIXED" "Prefixed",
    }
}

words! {
    /// An operation that an ACL allows or denies.
    Operation {
        /// A code or name that this build does not know.
        Unknown = 0 "UNKNOWN" "Unknown",
        /// In filters, matches any operation.
        Any = 1 "ANY" "Any",
        /// All operations.
        All = 2 "ALL" "All",
        /// Read.
        Read = 3 "READ" "Read",
        /// Write.
        Write = 4 "WRITE" "Write",
        /// Create.
        Create = 5 "CREATE" "Create",
        /// Delete.
        Delete = 6 "DELETE" "Delete",
        /// Alter.
        Alter = 7 "ALTER" "Alter",
        /// Describe.
        Describe = 8 "DESCRIBE" "Describe",
        /// Inter-broker operations.
        ClusterAction = 9 "CLUSTER_ACTION" "ClusterAction",
        /// Read configs.
        DescribeConfigs = 10 "DESCRIBE_CONFIGS" "DescribeConfigs",
        /// Change configs.
        AlterConfigs = 11 "ALTER_CONFIGS" "AlterConfigs",
        /// Produce with idempotence, but without a transactional id.
        IdempotentWrite = 12 "IDEMPOTENT_WRITE" "IdempotentWrite",
        /// Create delegation tokens for a user.
        CreateTokens = 13 "CREATE_TOKENS" "CreateTokens",
        /// Describe a user's delegation tokens.
        DescribeTokens = 14 "DESCRIBE_TOKENS" "DescribeTokens",
        /// Take part in two-phase commit transactions.
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT" "TwoPhaseCommit",
    }
}

words! {
    /// The permission type of an ACL.
    Permission {
        /// A code that this build does not know.
        Unknown = 0 "UNKNOWN" "Unknown",
        /// In filters, matches both permission types.
        Any = 1 "ANY" "Any",
        /// Denies the operation, overriding any ACL that allows it.
        Deny = 2 "DENY" "Deny",
        /// Allows the operation.
        Allow = 3 "ALLOW" "Allow",
    }
}

impl ResourceType {
    /// Returns the operations that apply to this resource type, other than `All` (`AclEntry.supportedOperations`).
    pub const fn operations(self) -> &'static [Operation] {
        use Operation as O;
        match self {
            ResourceType::Topic => {
                &[O::Read, O::Write, O::Create, O::Describe, O::Delete, O::Alter, O::DescribeConfigs, O::AlterConfigs]
            }
            ResourceType::Group => &[O::Read, O::Describe, O::Delete, O::DescribeConfigs, O::AlterConfigs],
            ResourceType::Cluster => &[
                O::Create,
                O::ClusterAction,
                O::DescribeConfigs,
                O::AlterConfigs,
                O::IdempotentWrite,
                O::Alter,
                O::Describe,
            ],
            ResourceType::TransactionalId => &[O::Describe, O::Write, O::TwoPhaseCommit],
            ResourceType::DelegationToken => &[O::Describe],
            ResourceType::User => &[O::CreateTokens, O::DescribeTokens],
            ResourceType::Unknown | ResourceType::Any => &[],
        }
    }

    /// Returns the name for use in prose, such as `transactional id`.
    pub fn spoken(self) -> String {
        self.name().to_lowercase().replace('_', " ")
    }

    /// Checks that an operation applies to this resource type.
    ///
    /// # Errors
    /// A message that lists the supported operations.
    pub fn check(self, operation: Operation) -> Result<(), String> {
        if operation == Operation::All || self.operations().contains(&operation) {
            return Ok(());
        }
        let known: Vec<String> = self.operations().iter().map(|operation| operation.typed()).collect();
        Err(format!(
            "a {} does not support the operation {}; choose from all, {}",
            self.spoken(),
            operation.typed(),
            known.join(", ")
        ))
    }
}

impl Operation {
    /// Returns the name as typed in native commands, such as `describe-configs`.
    pub fn typed(self) -> String {
        self.name().to_lowercase().replace('_', "-")
    }

    /// Parses an operation name, with or without hyphens.
    ///
    /// # Errors
    /// A message that lists the valid operations.
    pub fn parse(text: &str) -> Result<Operation, String> {
        let known = Operation::from_word(&text.replace('-', "")).filter(|operation| *operation != Operation::Any);
        known.ok_or_else(|| {
            let known: Vec<String> = Operation::ALL.iter().skip(2).map(|operation| operation.typed()).collect();
            format!("unknown operation {text}; choose from {}", known.join(", "))
        })
    }
}

impl PatternType {
    /// Returns whether this pattern type is valid in an ACL binding, and not only in a filter.
    pub const fn is_specific(self) -> bool {
        matches!(self, PatternType::Literal | PatternType::Prefixed)
    }
}
