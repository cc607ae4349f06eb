//! Makes the paths in client files absolute, so that a profile works in every directory.

use std::path::{Path, PathBuf};

use logbus_client::Properties;
use logbus_config::has_placeholder;

/// Makes the paths of key stores and trust stores absolute, including those of the services.
pub fn make_stores_absolute(properties: &mut Properties) {
    let stores = properties.iter().filter(|(key, path)| key.ends_with("store.location") && !path.trim().is_empty());
    let changed = Vec::from_iter(stores.map(|(key, path)| (key.to_owned(), absolute(path.trim(), None))));
    changed.into_iter().for_each(|(key, path)| properties.set(key, path));
}

/// Expands `~/`, and resolves a relative path against the current directory, or against `fallback` if it exists only there.
pub(crate) fn absolute(path: &str, fallback: Option<&Path>) -> String {
    if has_placeholder(path) {
        return path.to_owned();
    }
    let in_home = path.strip_prefix("~/").and_then(|rest| Some(PathBuf::from(std::env::var_os("HOME")?).join(rest)));
    let written = in_home.unwrap_or_else(|| PathBuf::from(path));
    let beside = fallback.map(|directory| directory.join(&written)).filter(|other| !written.exists() && other.exists());
    let chosen = beside.unwrap_or(written);
    std::path::absolute(&chosen).unwrap_or(chosen).display().to_string()
}
