//! An operator's choices about groups, from a profile or the admin daemon's config.

use serde::{Deserialize, Serialize};

use logbus_grants::glob_matches;
use logbus_text::times::parse_duration;

/// The default limit. It is well above the ten minutes between the checkpoints of many Flink jobs.
const DEFAULT_LIMIT_MS: i64 = 15 * 60_000;

/// What an operator has declared a group to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// It need not run, however long its runs are.
    Job,
    /// It should always be running.
    Service,
}

/// What is expected of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expectation {
    /// How long a record may wait.
    pub limit_ms: i64,
    /// Without a role, the length of the group's runs decides.
    pub role: Option<Role>,
    /// Whether the operator has set the limit. It then holds even while the backlog drains.
    pub is_explicit: bool,
}

impl Default for Expectation {
    fn default() -> Expectation {
        Expectation { limit_ms: DEFAULT_LIMIT_MS, role: None, is_explicit: false }
    }
}

impl Expectation {
    /// Returns the time over which polls show whether a backlog shrinks, and whether a group commits at all.
    pub(crate) const fn window_ms(self) -> i64 {
        self.limit_ms / 3
    }
}

/// The groups to ignore, the services and jobs, and the lag limits. The default names no group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    ignored: Vec<String>,
    roles: Vec<(String, Role)>,
    /// Globs, each with a limit in milliseconds.
    limits: Vec<(String, i64)>,
}

impl Policy {
    /// The policy that names no group.
    pub const DEFAULT: &Policy = &Policy { ignored: Vec::new(), roles: Vec::new(), limits: Vec::new() };
    /// The config with the globs of the groups to ignore.
    pub const IGNORE_CONFIG: &str = "logbus.groups.ignore";
    /// The config with the limits, each as `TIME` or `GLOB=TIME`.
    pub const MAX_TIME_CONFIG: &str = "logbus.lag.max.time";
    /// The config with the globs of the services.
    pub const SERVICES_CONFIG: &str = "logbus.groups.services";
    /// The config with the globs of the jobs.
    pub const JOBS_CONFIG: &str = "logbus.groups.jobs";

    /// Reads the configs through `value`.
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
        let declared = |key, role| items(key).map(move |glob| (glob.to_owned(), role));
        let roles = declared(Policy::JOBS_CONFIG, Role::Job).chain(declared(Policy::SERVICES_CONFIG, Role::Service));
        Ok(Policy {
            ignored: items(Policy::IGNORE_CONFIG).map(str::to_owned).collect(),
            roles: roles.collect(),
            limits,
        })
    }

    /// Returns whether a group gets no findings.
    pub fn ignores(&self, group: &str) -> bool {
        // Without `--group`, kafka-console-consumer makes up such a name, and never commits.
        let is_console = group.strip_prefix("console-consumer-").is_some_and(|number| number.parse::<u32>().is_ok());
        is_console || self.ignored.iter().any(|glob| glob_matches(glob, group))
    }

    /// Returns the globs of the declared services that match none of `groups`.
    pub fn unmatched_services<'a>(&self, groups: impl Iterator<Item = &'a str> + Clone) -> Vec<&str> {
        let services = self.roles.iter().filter(|(_, role)| *role == Role::Service).map(|(glob, _)| glob.as_str());
        services.filter(|glob| !groups.clone().any(|group| glob_matches(glob, group))).collect()
    }

    /// Returns whether a limit in time was set for a group.
    pub fn has_limit(&self, group: &str) -> bool {
        best_match(&self.limits, group).is_some()
    }

    /// Returns what is expected of a group. A limit that names it applies even while it is not running.
    pub fn expectation(&self, group: &str) -> Expectation {
        let limit = best_match(&self.limits, group);
        let implied = limit.filter(|(glob, _)| glob != "*").map(|_| Role::Service);
        Expectation {
            limit_ms: limit.map_or(DEFAULT_LIMIT_MS, |(_, ms)| *ms),
            role: best_match(&self.roles, group).map(|(_, role)| *role).or(implied),
            is_explicit: limit.is_some(),
        }
    }
}

/// Returns the entry with the longest glob that matches a group. Of equal ones, the last counts.
fn best_match<'a, T>(entries: &'a [(String, T)], group: &str) -> Option<&'a (String, T)> {
    let matching = entries.iter().filter(|(glob, _)| glob_matches(glob, group));
    matching.max_by_key(|(glob, _)| (glob == group, glob.len()))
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
                ["pay", "payroll", "hr"].map(|group| policy.expectation(group).limit_ms),
                [5_000, 60_000, 600_000]
            );
        }
        assert_eq!(limits("pay=1m").unwrap().expectation("hr"), Expectation::default());
    }

    #[test]
    fn a_group_with_its_own_limit_is_a_service_unless_it_is_declared_a_job() {
        let policy = Policy::read(|key| match key {
            Policy::MAX_TIME_CONFIG => Some("10m, pay*=1m"),
            Policy::SERVICES_CONFIG => Some("shop-*"),
            Policy::JOBS_CONFIG => Some("payroll, shop-report"),
            _ => None,
        })
        .unwrap();
        assert_eq!(
            ["payments", "payroll", "shop-cart", "shop-report", "hr"].map(|group| policy.expectation(group).role),
            [Some(Role::Service), Some(Role::Job), Some(Role::Service), Some(Role::Job), None]
        );
    }

    #[test]
    fn an_invalid_limit_names_its_config() {
        for text in ["soon", "=1m", "pay=", "0s"] {
            assert!(limits(text).unwrap_err().starts_with("invalid logbus.lag.max.time: "), "{text}");
        }
    }
}
