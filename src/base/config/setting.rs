//! A row of the config table, and the builder methods that define one.

/// The type of a setting's value. The discriminant is the `ConfigType` id in DescribeConfigs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Type {
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    List = 7,
    Class = 8,
    Password = 9,
}

impl Type {
    /// Returns the name used in Kafka's error messages.
    pub const fn name(self) -> &'static str {
        match self {
            Type::Boolean => "BOOLEAN",
            Type::String => "STRING",
            Type::Int => "INT",
            Type::Short => "SHORT",
            Type::Long => "LONG",
            Type::Double => "DOUBLE",
            Type::List => "LIST",
            Type::Class => "CLASS",
            Type::Password => "PASSWORD",
        }
    }
}

/// The importance of a setting, as in Kafka's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    High,
    Medium,
    Low,
}

/// The resource type that a setting belongs to. Names are unique only within a scope: `min.insync.replicas` is both a
/// broker and a topic setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A node.
    Broker,
    /// A topic.
    Topic,
    /// A group of any protocol.
    Group,
    /// A subscription to client metrics (KIP-714).
    ClientMetrics,
}

/// Kafka's dynamic update mode of a broker setting (`dynamicConfigUpdateModes`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// Requires a restart.
    ReadOnly,
    /// Can be updated for a single broker.
    PerBroker,
    /// Can be updated for a single broker or as a cluster-wide default.
    ClusterWide,
}

/// The valid values of a setting, within its type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Valid {
    /// Every value of the type.
    Any,
    /// Integers with this minimum.
    AtLeast(i64),
    /// Integers in an inclusive range.
    Range(i64, i64),
    /// Numbers in an inclusive range.
    Fraction(f64, f64),
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// One of these strings, ignoring case.
    OneOfIgnoringCase(&'static [&'static str]),
    /// A list of these strings. An empty slice allows any string.
    Items(&'static [&'static str]),
    /// A non-empty string or list, whose items are restricted as in [`Valid::Items`].
    NonEmpty(&'static [&'static str]),
    /// A gzip level: 1 to 9, or -1.
    GzipLevel,
    /// `*`, or `partition:broker` pairs.
    ThrottledReplicas,
    /// `earliest`, `latest`, or `by_duration:` and an ISO 8601 duration that is not negative.
    OffsetReset,
}

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name, as in `server.properties`.
    pub name: &'static str,
    /// The type of the value.
    pub kind: Type,
    /// Kafka's default as text; `None` is Java's null.
    pub default: Option<&'static str>,
    /// Whether Kafka requires a value. The standalone defaults of logbus provide one.
    pub required: bool,
    /// The valid values.
    pub valid: Valid,
    /// The importance.
    pub importance: Importance,
    /// The dynamic update mode, for a broker setting.
    pub update: Update,
    /// Hidden from DescribeConfigs unless set.
    pub internal: bool,
    /// The broker setting that this topic or group setting falls back to.
    pub synonym: Option<&'static str>,
    /// Whether the setting is accepted and described but has no effect, because it concerns the JVM or a feature that
    /// logbus omits.
    pub ignored: bool,
    /// The feature that logbus must support before the setting has an effect.
    pub awaits: Option<&'static str>,
    /// The description.
    pub doc: &'static str,
}

impl Setting {
    /// Whether values must never be shown.
    pub const fn is_sensitive(&self) -> bool {
        matches!(self.kind, Type::Password)
    }

    /// Returns whether Kafka's update mode for this broker setting is read-only.
    pub(crate) const fn is_read_only(&self) -> bool {
        matches!(self.update, Update::ReadOnly)
    }
}

const fn setting(kind: Type, name: &'static str) -> Setting {
    Setting {
        name,
        kind,
        default: None,
        required: false,
        valid: Valid::Any,
        importance: Importance::Medium,
        update: Update::ReadOnly,
        internal: false,
        synonym: None,
        ignored: false,
        awaits: None,
        doc: "",
    }
}

macro_rules! types {
    ($($word:ident => $kind:ident),* $(,)?) => {
        $(pub(super) const fn $word(name: &'static str) -> Setting {
            setting(Type::$kind, name)
        })*
    };
}

types! {
    boolean => Boolean, string => String, int => Int, short => Short, long => Long, double => Double, list => List,
    class => Class, password => Password,
}

/// Builder methods. A setting starts with no default, any value, medium importance and the read-only update mode.
impl Setting {
    pub(super) const fn default(mut self, text: &'static str) -> Setting {
        self.default = Some(text);
        self
    }

    pub(super) const fn required(mut self) -> Setting {
        self.required = true;
        self
    }

    pub(super) const fn at_least(mut self, min: i64) -> Setting {
        self.valid = Valid::AtLeast(min);
        self
    }

    pub(super) const fn range(mut self, min: i64, max: i64) -> Setting {
        self.valid = Valid::Range(min, max);
        self
    }

    pub(super) const fn fraction(mut self, min: f64, max: f64) -> Setting {
        self.valid = Valid::Fraction(min, max);
        self
    }

    pub(super) const fn one_of(mut self, words: &'static [&'static str]) -> Setting {
        self.valid = Valid::OneOf(words);
        self
    }

    pub(super) const fn one_of_ignoring_case(mut self, words: &'static [&'static str]) -> Setting {
        self.valid = Valid::OneOfIgnoringCase(words);
        self
    }

    pub(super) const fn items(mut self, words: &'static [&'static str]) -> Setting {
        self.valid = Valid::Items(words);
        self
    }

    pub(super) const fn non_empty(mut self) -> Setting {
        self.valid = match self.valid {
            Valid::Items(words) => Valid::NonEmpty(words),
            _ => Valid::NonEmpty(&[]),
        };
        self
    }

    pub(super) const fn gzip_level(mut self) -> Setting {
        self.valid = Valid::GzipLevel;
        self
    }

    pub(super) const fn throttled_replicas(mut self) -> Setting {
        self.valid = Valid::ThrottledReplicas;
        self
    }

    pub(super) const fn offset_reset(mut self) -> Setting {
        self.valid = Valid::OffsetReset;
        self
    }

    pub(super) const fn high(mut self) -> Setting {
        self.importance = Importance::High;
        self
    }

    pub(super) const fn low(mut self) -> Setting {
        self.importance = Importance::Low;
        self
    }

    pub(super) const fn per_broker(mut self) -> Setting {
        self.update = Update::PerBroker;
        self
    }

    pub(super) const fn cluster_wide(mut self) -> Setting {
        self.update = Update::ClusterWide;
        self
    }

    pub(super) const fn internal(mut self) -> Setting {
        self.internal = true;
        self
    }

    pub(super) const fn synonym(mut self, name: &'static str) -> Setting {
        self.synonym = Some(name);
        self
    }

    pub(super) const fn awaits(mut self, feature: &'static str) -> Setting {
        self.awaits = Some(feature);
        self
    }

    pub(super) const fn ignored(mut self) -> Setting {
        self.ignored = true;
        self
    }

    pub(super) const fn doc(mut self, description: &'static str) -> Setting {
        self.doc = description;
        self
    }
}
