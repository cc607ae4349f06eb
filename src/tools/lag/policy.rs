//! An operator's choices about groups, from a profile or the admin daemon's config.

use logbus_grants::glob_matches;
use logbus_text::times::parse_duration;

/// The groups to ignore, and the lag limits of the others. The default has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    ignored: Vec<String>,
    /// Globs, each with a limit in milliseconds.
    limits: Vec<(String, i64)>,
}

impl Policy {
    /// The config with the globs of the groups to ignore.
    pub const IGNORE_CONFIG: &str = "logbus.groups.ignore";
    /// The config with the limits, each as `TIME` or `GLOB=TIME`.
    pub const MAX_TIME_CONFIG: &str = "logbus.lag.max.time";

    /// Reads both configs through `value`.
    ///
    /// # Errors
    /// Returns a message that names the invalid config.
    pub fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<Policy, String> {
        let items = |key| {
            value(key).into_iter().flat_map(|text| text.split(',')).map(str::trim).filter(|item| !item.is_empty())
        };
        let limit = |item: &str| {
            let (glob, time) = item.rsplit_once('=').unwrap_or(("*", item));
            let ms = i64::try_from(parse_duration(time.trim())?.as_millis()).unwrap_or(i64::MAX);
            match glob.trim() {
                "" => Err(format!("`{item}` has no group before the equals sign")),
                _ if ms == 0 => Err(format!("the limit in `{item}` is zero")),
                glob => Ok((glob.to_owned(), ms)),
            }
        };
        let limits = items(Policy::MAX_TIME_CONFIG).map(limit).collect::<Result<_, String>>();
        let hint = "write it as 10m, or as billing-*=1m,10m";
        let limits = limits.map_err(|cause| format!("invalid {}: {cause}; {hint}", Policy::MAX_TIME_CONFIG))?;
        Ok(Policy { ignored: items(Policy::IGNORE_CONFIG).map(str::to_owned).collect(), limits })
    }

    /// Returns whether a group gets no findings.
    pub fn ignores(&self, group: &str) -> bool {
        // Without `--group`, kafka-console-consumer makes up such a name, and never commits.
        let is_console = group.strip_prefix("console-consumer-").is_some_and(|number| number.parse::<u32>().is_ok());
        is_console || self.ignored.iter().any(|glob| glob_matches(glob, group))
    }

    /// Returns the maximum age of a group's unread records. The longest glob that matches decides.
    pub fn max_lag_ms(&self, group: &str) -> Option<i64> {
        let matching = self.limits.iter().filter(|(glob, _)| glob_matches(glob, group));
        matching.max_by_key(|(glob, _)| (glob == group, glob.len())).map(|(_, ms)| *ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(text: &'static str) -> Result<Policy, String> {
        Policy::read(|key| (key == Policy::MAX_TIME_CONFIG).then_some(text))
    }

    #[test]
    fn the_most_specific_limit_applies_in_any_order() {
        for text in ["10m, pay*=1m, pay=5s", "pay=5s,pay*=1m,*=10m,"] {
            let policy = limits(text).unwrap();
            assert_eq!(
                ["pay", "payroll", "hr"].map(|group| policy.max_lag_ms(group)),
                [5_000, 60_000, 600_000].map(Some)
            );
        }
        assert_eq!(limits("pay=1m").unwrap().max_lag_ms("hr"), None);
    }

    #[test]
    fn an_invalid_limit_names_its_config() {
        for text in ["soon", "=1m", "pay=", "0s"] {
            assert!(limits(text).unwrap_err().starts_with("invalid logbus.lag.max.time: "), "{text}");
        }
    }
}
