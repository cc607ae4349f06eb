//! The settings that restrict a client. They add up: no source can lift those of another.

use logbus_client::{Guard, Properties};
use logbus_records::MASK_CONFIG;

/// The guards whose value is a list.
const LISTS: [&str; 2] = [Guard::PROTECT, MASK_CONFIG];

/// All guards.
pub(crate) const CONFIGS: [&str; 3] = [Guard::READ_ONLY, Guard::PROTECT, MASK_CONFIG];

/// Returns a guard's value, unless it restricts nothing.
pub(crate) fn restriction<'a>(properties: &'a Properties, key: &str) -> Option<&'a str> {
    let is_off = |value: &str| key == Guard::READ_ONLY && value.eq_ignore_ascii_case("false");
    properties.get(key).filter(|value| !value.is_empty() && !is_off(value))
}

/// Adds the guards of `other` to `properties`. Returns the names of those that changed.
pub fn add_guards(properties: &mut Properties, other: &Properties) -> Vec<&'static str> {
    let mut changed = Vec::new();
    for key in CONFIGS {
        let Some(added) = restriction(other, key) else { continue };
        let sum = match restriction(properties, key) {
            Some(own) if LISTS.contains(&key) => {
                let is_new = |item: &&str| own.split(',').all(|known| known.trim() != item.trim());
                [own].into_iter().chain(added.split(',').filter(is_new)).collect::<Vec<_>>().join(",")
            }
            // The other value may be a placeholder that turns out to be false.
            Some(own) if !added.eq_ignore_ascii_case("true") => own.to_owned(),
            _ => added.to_owned(),
        };
        if properties.get(key).is_none_or(|own| !own.eq_ignore_ascii_case(&sum)) {
            properties.set(key, sum);
            changed.push(key);
        }
    }
    changed
}
