//! The formats of keys and values, and their names.

pub(crate) mod internal;
pub(crate) mod msgpack;
mod rules;
pub(crate) mod scalar;
pub(crate) mod window;

use std::fmt;
use std::str::FromStr;

use logbus_offline::dump::CoordinatorTopic;
use logbus_schema::DataType;

pub use self::rules::{FORMAT_CONFIGS, FormatRules};
use self::scalar::Scalar;
use self::window::Window;

/// The way in which keys or values are serialized, such as `long` or `time-windowed:text`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Format {
    pub(crate) window: Option<Window>,
    pub(crate) base: Base,
}

/// A format without a window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Base {
    #[default]
    Auto,
    Text,
    Scalar(Scalar),
    MessagePack,
    /// Avro without a schema ID.
    Avro,
    /// Protobuf without a schema ID.
    Protobuf,
    Confluent,
    Apicurio,
    Glue,
    ConsumerOffsets,
    TransactionState,
    ShareGroupState,
}

const NAMES: [(&str, Base); 18] = [
    ("auto", Base::Auto),
    ("text", Base::Text),
    ("hex", Base::Scalar(Scalar::Hex)),
    ("short", Base::Scalar(Scalar::Short)),
    ("integer", Base::Scalar(Scalar::Integer)),
    ("long", Base::Scalar(Scalar::Long)),
    ("float", Base::Scalar(Scalar::Float)),
    ("double", Base::Scalar(Scalar::Double)),
    ("uuid", Base::Scalar(Scalar::Uuid)),
    ("msgpack", Base::MessagePack),
    ("avro", Base::Avro),
    ("protobuf", Base::Protobuf),
    ("confluent", Base::Confluent),
    ("apicurio", Base::Apicurio),
    ("glue", Base::Glue),
    ("consumer-offsets", Base::ConsumerOffsets),
    ("transaction-state", Base::TransactionState),
    ("share-group-state", Base::ShareGroupState),
];

impl Base {
    pub(crate) const fn coordinator(self) -> Option<CoordinatorTopic> {
        match self {
            Base::ConsumerOffsets => Some(CoordinatorTopic::Offsets),
            Base::TransactionState => Some(CoordinatorTopic::Transactions),
            Base::ShareGroupState => Some(CoordinatorTopic::ShareState),
            _ => None,
        }
    }

    pub(crate) const fn alone(self) -> Format {
        Format { window: None, base: self }
    }
}

impl Format {
    /// Returns the format of one of Kafka's internal topics.
    pub fn of_internal_topic(topic: &str) -> Option<Format> {
        match topic {
            "__consumer_offsets" => Some(Base::ConsumerOffsets.alone()),
            "__transaction_state" => Some(Base::TransactionState.alone()),
            "__share_group_state" => Some(Base::ShareGroupState.alone()),
            _ => None,
        }
    }

    /// Returns whether the data cannot be read or written without a schema.
    pub const fn needs_schema(self) -> bool {
        self.is_bare() || matches!(self.base, Base::Confluent | Base::Apicurio | Base::Glue)
    }

    /// Returns whether the data may have a schema.
    pub const fn allows_schema(self) -> bool {
        self.needs_schema() || matches!(self.base, Base::Auto)
    }

    /// Returns whether the data has a schema, but does not name it.
    pub const fn is_bare(self) -> bool {
        matches!(self.base, Base::Avro | Base::Protobuf)
    }

    /// Returns whether writing the data needs the ID of a registered schema.
    pub const fn needs_id(self) -> bool {
        matches!(self.base, Base::Confluent | Base::Apicurio)
    }

    /// Returns whether the data cannot be written from JSON.
    pub const fn is_read_only(self) -> bool {
        matches!(self.base, Base::Glue) || self.base.coordinator().is_some()
    }

    /// Returns whether the bytes are the text.
    pub const fn is_text(self) -> bool {
        self.window.is_none() && matches!(self.base, Base::Text)
    }

    /// Returns whether reading in this format can give data for which [`crate::SchemaInfo::format`] is `found`.
    pub fn includes(self, found: Format) -> bool {
        self.window == found.window
            && (self.base == found.base
                || self.base == Base::Auto
                || (self.base, found.base) == (Base::Confluent, Base::Auto))
    }

    /// Returns whether the JSON is always a string, which people read and type without quotes.
    pub const fn is_string(self) -> bool {
        self.window.is_none() && matches!(self.base, Base::Text | Base::Scalar(Scalar::Hex | Scalar::Uuid))
    }

    /// Returns the type of the data, if that is a number.
    pub const fn number_type(self) -> Option<DataType> {
        match (self.window, self.base) {
            (None, Base::Scalar(Scalar::Short | Scalar::Integer | Scalar::Long)) => Some(DataType::Long),
            (None, Base::Scalar(Scalar::Float | Scalar::Double)) => Some(DataType::Double),
            _ => None,
        }
    }

    /// Returns whether a schema, if there is one, describes the whole JSON.
    pub const fn has_type_of_schema(self) -> bool {
        self.window.is_none() && self.allows_schema()
    }
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Format, String> {
        let (first, inner) = text.split_once(':').unwrap_or((text, "auto"));
        let window = Window::ALL.into_iter().find(|window| window.name() == first);
        let name = if window.is_some() { inner } else { text };
        let (_, base) = NAMES.into_iter().find(|(known, _)| *known == name).ok_or_else(|| {
            let names = NAMES.map(|(name, _)| name).join(", ");
            format!("unknown format `{text}`: expected {names}, time-windowed:FORMAT or session-windowed:FORMAT")
        })?;
        Ok(Format { window, base })
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(window) = self.window {
            write!(f, "{}:", window.name())?;
        }
        NAMES.iter().find(|(_, base)| *base == self.base).map_or(Ok(()), |(name, _)| f.write_str(name))
    }
}
