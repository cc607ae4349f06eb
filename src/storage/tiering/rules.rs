//! The topic configs that tiered storage follows.

/// A limit by age and by size. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Milliseconds.
    pub ms: Option<i64>,
    /// Bytes.
    pub bytes: Option<u64>,
}

/// A topic's rules for tiered storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// `remote.storage.enable`, unless the topic is compacted.
    pub is_enabled: bool,
    /// The opposite of `remote.log.copy.disable`.
    pub copies: bool,
    /// `remote.log.delete.on.disable`.
    pub deletes_on_disable: bool,
    /// `retention.ms` and `retention.bytes`, for both tiers together.
    pub retention: Limits,
    /// `local.retention.ms` and `local.retention.bytes`.
    pub local_retention: Limits,
    /// `remote.copy.lag.ms` and `remote.copy.lag.bytes`. A segment is copied when it reaches either (KIP-1241).
    pub copy_lag: Limits,
}

impl Rules {
    /// Resolves a topic's effective configs, which `config` returns by name. A missing one has Kafka's default.
    pub fn from_configs(config: impl Fn(&str) -> Option<String>) -> Rules {
        let flag = |name| config(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let number = |name, default| config(name).and_then(|value| value.trim().parse::<i64>().ok()).unwrap_or(default);
        let inherit = |name, default, inherits, parent| match number(name, default) {
            value if value == inherits => parent,
            value => value,
        };
        let limits = |ms: i64, bytes: i64| Limits { ms: (ms >= 0).then_some(ms), bytes: u64::try_from(bytes).ok() };
        let ms = number("retention.ms", 7 * 24 * 3_600_000);
        let bytes = number("retention.bytes", -1);
        let local_ms = inherit("local.retention.ms", -2, -2, ms);
        let local_bytes = inherit("local.retention.bytes", -2, -2, bytes);
        let lag_ms = inherit("remote.copy.lag.ms", 0, -1, local_ms);
        let lag_bytes = inherit("remote.copy.lag.bytes", -1, -1, local_bytes);
        let policy = config("cleanup.policy").unwrap_or_else(|| "delete".to_owned());
        let has_policy = |name| policy.split(',').any(|one| one.trim() == name);
        Rules {
            is_enabled: flag("remote.storage.enable") && !has_policy("compact"),
            copies: !flag("remote.log.copy.disable"),
            deletes_on_disable: flag("remote.log.delete.on.disable"),
            retention: if has_policy("delete") { limits(ms, bytes) } else { Limits::default() },
            local_retention: limits(local_ms, local_bytes),
            copy_lag: limits(lag_ms, lag_bytes),
        }
    }
}
