//! JSON merge patches (RFC 7396). A null field is treated as absent.

use std::cmp::Ordering;
use std::collections::HashMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::keyed::{Keyed, sort};

/// Returns the patch that turns `old` into `new`, or `None` if they are equal.
pub(super) fn diff(old: &Value, new: &Value) -> Option<Value> {
    let (Value::Object(old), Value::Object(new)) = (old, new) else {
        return (old != new).then(|| strip_nulls(new.clone()));
    };
    let mut patch = Map::new();
    for (name, new) in new.iter().filter(|(_, new)| !new.is_null()) {
        match old.get(name).filter(|old| !old.is_null()) {
            Some(old) => patch.extend(diff(old, new).map(|change| (name.clone(), change))),
            None => drop(patch.insert(name.clone(), strip_nulls(new.clone()))),
        }
    }
    let is_gone = |name: &String| new.get(name).is_none_or(Value::is_null);
    let gone = old.iter().filter(|(name, old)| !old.is_null() && is_gone(name));
    patch.extend(gone.map(|(name, _)| (name.clone(), Value::Null)));
    (!patch.is_empty()).then_some(Value::Object(patch))
}

/// Removes null fields recursively.
fn strip_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().filter(|(_, v)| !v.is_null()).map(|(name, v)| (name, strip_nulls(v))).collect()
        }
        value => value,
    }
}

/// Applies a patch to a document.
pub(super) fn apply(to: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *to = patch;
        return;
    };
    if !to.is_object() {
        *to = Value::Object(Map::new());
    }
    let Value::Object(to) = to else { return };
    for (name, change) in patch {
        if change.is_null() {
            to.shift_remove(&name);
        } else {
            apply(to.entry(name).or_insert(Value::Null), change);
        }
    }
}

/// Returns the patch that turns one sorted list into another. Lists may have tens of thousands of items, so only the
/// items that differ are serialized.
pub(super) fn diff_lists<T: Keyed + PartialEq + Serialize>(old: &[T], new: &[T]) -> serde_json::Result<Option<Value>> {
    let mut patch = Map::new();
    let mut old = old.iter().peekable();
    for item in new {
        while let Some(gone) = old.next_if(|old| old.place() < item.place()) {
            patch.insert(gone.key(), Value::Null);
        }
        match old.next_if(|old| old.place().cmp(&item.place()) == Ordering::Equal) {
            Some(old) if old == item => {}
            Some(old) => {
                let change = diff(&serde_json::to_value(old)?, &serde_json::to_value(item)?);
                patch.extend(change.map(|change| (item.key(), change)));
            }
            None => drop(patch.insert(item.key(), strip_nulls(serde_json::to_value(item)?))),
        }
    }
    patch.extend(old.map(|gone| (gone.key(), Value::Null)));
    Ok((!patch.is_empty()).then_some(Value::Object(patch)))
}

/// Applies a patch to a list.
pub(super) fn apply_to_list<T: Keyed + Serialize + DeserializeOwned>(
    list: &mut Vec<T>,
    patch: Value,
) -> serde_json::Result<()> {
    let Value::Object(patch) = patch else {
        list.clear();
        return Ok(());
    };
    let mut places: HashMap<String, usize> = list.iter().enumerate().map(|(at, item)| (item.key(), at)).collect();
    let (mut gone, mut is_longer) = (vec![false; list.len()], false);
    for (name, change) in patch {
        match (places.remove(&name), change) {
            (Some(at), Value::Null) => gone[at] = true,
            (None, Value::Null) => {}
            (Some(at), change) => {
                let mut value = serde_json::to_value(&list[at])?;
                apply(&mut value, change);
                list[at] = serde_json::from_value(value)?;
            }
            (None, change) => {
                list.push(serde_json::from_value(change)?);
                is_longer = true;
            }
        }
    }
    if gone.contains(&true) {
        let mut gone = gone.into_iter();
        list.retain(|_| !gone.next().unwrap_or(false));
    }
    if is_longer {
        sort(list);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn patch_is_minimal_and_round_trips() {
        let documents = [
            json!({}),
            json!({"a": 1, "b": {"c": [1, 2], "d": "x"}}),
            json!({"a": 1, "b": {"c": [2], "e": null}}),
            json!({"b": 7}),
        ];
        for old in &documents {
            for new in &documents {
                let mut now = old.clone();
                if let Some(patch) = diff(old, new) {
                    apply(&mut now, patch);
                }
                assert_eq!(diff(&now, new), None, "{old} to {new}: {now}");
            }
        }
        assert_eq!(diff(&documents[1], &documents[2]), Some(json!({"b": {"c": [2], "d": null}})));
    }
}
