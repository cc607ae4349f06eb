//! Records of `__cluster_metadata`, with one file per type, and an enum of all types.

mod abort_transaction_record;
mod access_control_entry_record;
mod begin_transaction_record;
mod broker_registration_change_record;
mod clear_elr_record;
mod client_quota_record;
mod config_record;
mod delegation_token_record;
mod end_transaction_record;
mod feature_level_record;
mod fence_broker_record;
mod no_op_record;
mod partition_change_record;
mod partition_record;
mod producer_ids_record;
mod register_broker_record;
mod register_controller_record;
mod remove_access_control_entry_record;
mod remove_delegation_token_record;
mod remove_topic_record;
mod remove_user_scram_credential_record;
mod topic_record;
mod unfence_broker_record;
mod unregister_broker_record;
mod unregister_controller_record;
mod user_scram_credential_record;
mod zk_migration_record;

pub use abort_transaction_record::*;
pub use access_control_entry_record::*;
pub use begin_transaction_record::*;
pub use broker_registration_change_record::*;
pub use clear_elr_record::*;
pub use client_quota_record::*;
pub use config_record::*;
pub use delegation_token_record::*;
pub use end_transaction_record::*;
pub use feature_level_record::*;
pub use fence_broker_record::*;
pub use no_op_record::*;
pub use partition_change_record::*;
pub use partition_record::*;
pub use producer_ids_record::*;
pub use register_broker_record::*;
pub use register_controller_record::*;
pub use remove_access_control_entry_record::*;
pub use remove_delegation_token_record::*;
pub use remove_topic_record::*;
pub use remove_user_scram_credential_record::*;
pub use topic_record::*;
pub use unfence_broker_record::*;
pub use unregister_broker_record::*;
pub use unregister_controller_record::*;
pub use user_scram_credential_record::*;
pub use zk_migration_record::*;

use bytes::Bytes;

use crate::codec::{DecodeError, Put as _, Reader, Writer};
use crate::schema::Message as _;

/// The frame around every metadata record (`MetadataRecordSerde`): frame version 1, type, version, body.
const FRAME_VERSION: u32 = 1;

macro_rules! metadata_records {
    ($($ty:literal $variant:ident $name:literal;)*) => {
        /// A record of the metadata log.
        #[derive(Clone, Debug, PartialEq)]
        pub enum MetadataRecord { $($variant($variant)),* }

        $(impl From<$variant> for MetadataRecord {
            fn from(record: $variant) -> MetadataRecord {
                MetadataRecord::$variant(record)
            }
        })*

        impl MetadataRecord {
            /// Returns the record type id.
            pub const fn type_code(&self) -> u32 {
                match self { $(MetadataRecord::$variant(_) => $ty),* }
            }

            /// Returns the type name that Kafka's tools print.
            pub const fn type_name(&self) -> &'static str {
                match self { $(MetadataRecord::$variant(_) => $name),* }
            }

            /// Returns the latest version of the type's schema.
            pub fn newest_version(&self) -> i16 {
                match self { $(MetadataRecord::$variant(_) => *$variant::VERSIONS.end()),* }
            }

            fn write_body(&self, out: &mut Writer, version: i16) {
                match self { $(MetadataRecord::$variant(record) => record.write(out, version)),* }
            }

            /// Returns whether a value of the metadata log has a type that a later release of Kafka has added.
            pub fn has_unknown_type(value: Bytes) -> bool {
                let mut input = Reader::new(value);
                let is_record = input.uvarint().is_ok_and(|frame| frame == FRAME_VERSION);
                is_record && input.uvarint().is_ok_and(|ty| ![$($ty),*].contains(&ty))
            }

            fn read_body(ty: u32, version: i16, input: &mut Reader) -> Result<MetadataRecord, DecodeError> {
                match ty {
                    $($ty => $variant::read(input, version).map(MetadataRecord::$variant),)*
                    _ => Err(DecodeError::Unknown(format!("unknown metadata record type {ty}"))),
                }
            }

            /// Returns the body as Kafka's metadata decoder prints it.
            pub fn data_json(&self, version: i16) -> serde_json::Value {
                match self { $(MetadataRecord::$variant(record) => record.to_json(version)),* }
            }
        }
    };
}

metadata_records! {
    0 RegisterBrokerRecord "REGISTER_BROKER_RECORD";
    1 UnregisterBrokerRecord "UNREGISTER_BROKER_RECORD";
    2 TopicRecord "TOPIC_RECORD";
    3 PartitionRecord "PARTITION_RECORD";
    4 ConfigRecord "CONFIG_RECORD";
    5 PartitionChangeRecord "PARTITION_CHANGE_RECORD";
    7 FenceBrokerRecord "FENCE_BROKER_RECORD";
    8 UnfenceBrokerRecord "UNFENCE_BROKER_RECORD";
    9 RemoveTopicRecord "REMOVE_TOPIC_RECORD";
    10 DelegationTokenRecord "DELEGATION_TOKEN_RECORD";
    11 UserScramCredentialRecord "USER_SCRAM_CREDENTIAL_RECORD";
    12 FeatureLevelRecord "FEATURE_LEVEL_RECORD";
    14 ClientQuotaRecord "CLIENT_QUOTA_RECORD";
    15 ProducerIdsRecord "PRODUCER_IDS_RECORD";
    17 BrokerRegistrationChangeRecord "BROKER_REGISTRATION_CHANGE_RECORD";
    18 AccessControlEntryRecord "ACCESS_CONTROL_ENTRY_RECORD";
    19 RemoveAccessControlEntryRecord "REMOVE_ACCESS_CONTROL_ENTRY_RECORD";
    20 NoOpRecord "NO_OP_RECORD";
    21 ZkMigrationStateRecord "ZK_MIGRATION_STATE_RECORD";
    22 RemoveUserScramCredentialRecord "REMOVE_USER_SCRAM_CREDENTIAL_RECORD";
    23 BeginTransactionRecord "BEGIN_TRANSACTION_RECORD";
    24 EndTransactionRecord "END_TRANSACTION_RECORD";
    25 AbortTransactionRecord "ABORT_TRANSACTION_RECORD";
    26 RemoveDelegationTokenRecord "REMOVE_DELEGATION_TOKEN_RECORD";
    27 RegisterControllerRecord "REGISTER_CONTROLLER_RECORD";
    28 ClearElrRecord "CLEAR_ELR_RECORD";
    29 UnregisterControllerRecord "UNREGISTER_CONTROLLER_RECORD";
}

impl MetadataRecord {
    /// Encodes the record as a value of the metadata log, in `version` of its schema.
    pub fn to_value(&self, version: i16) -> Bytes {
        let mut out = Writer::new();
        out.put_uvarint(FRAME_VERSION);
        out.put_uvarint(self.type_code());
        out.put_uvarint(version as u32);
        self.write_body(&mut out, version);
        out.into()
    }

    /// Decodes a value of the metadata log, and returns the record and its version.
    ///
    /// # Errors
    /// Fails if the frame version, type or version is unknown, or if the body is malformed.
    pub fn from_value(value: Bytes) -> Result<(MetadataRecord, i16), DecodeError> {
        let mut input = Reader::new(value);
        let frame = input.uvarint()?;
        if frame != FRAME_VERSION {
            return Err(DecodeError::Unknown(format!("unknown metadata frame version {frame}")));
        }
        let ty = input.uvarint()?;
        let version = input.uvarint()?;
        let version = i16::try_from(version)
            .map_err(|_| DecodeError::Unknown(format!("unknown version {version} of metadata record type {ty}")))?;
        Ok((Self::read_body(ty, version, &mut input)?, version))
    }

    /// Returns `{"type":…,"version":…,"data":…}`, as `kafka-dump-log.sh --cluster-metadata-decoder` prints it.
    pub fn to_json(&self, version: i16) -> serde_json::Value {
        serde_json::json!({"type": self.type_name(), "version": version, "data": self.data_json(version)})
    }
}
