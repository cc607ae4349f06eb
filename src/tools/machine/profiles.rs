//! Connection profiles: named client configs, stored in the user's own files.
//!
//! A profile is a `.properties` file in `$XDG_CONFIG_HOME/logbus/profiles`. The file `current` next to that directory
//! names the active profile. A profile's restrictions are configs too, which the client enforces
//! ([`logbus_client::Guard`]). The directory `cluster-ids` has the ID that each profile's servers last reported.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use logbus_client::{Guard, Properties, StoredProfile, StoredProfiles};
use logbus_log::files::{FileClass, replace_file};
use logbus_model::SortRows as _;

const BOOTSTRAP: &str = "bootstrap.servers";
const CLUSTER_ID: &str = "cluster.id";

/// An error from a profile operation.
#[derive(Debug, thiserror::Error)]
pub enum ProfileError {
    /// No profile has this name.
    #[error("profile {0} does not exist")]
    Unknown(String),
    /// A profile with this name already exists.
    #[error("profile {0} already exists")]
    Exists(String),
    /// The name is not a valid file name.
    #[error("invalid profile name `{0}`: use only letters, digits, `.`, `_` and `-`, and do not start with `.`")]
    Name(String),
    /// There is no directory for profiles.
    #[error("cannot locate the profiles directory: neither XDG_CONFIG_HOME nor HOME is set")]
    Homeless,
    /// An I/O error.
    #[error("cannot {action} {}: {source}", .path.display())]
    File {
        /// The attempted action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

/// The result type of this module.
pub type Result<T, E = ProfileError> = std::result::Result<T, E>;

/// The directory with a user's profiles.
#[derive(Clone, Debug)]
pub struct Profiles {
    home: PathBuf,
}

impl Profiles {
    /// Returns the current user's profiles.
    pub fn of_user() -> Result<Profiles> {
        let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let config = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
        config.map(|config| Profiles::in_folder(config.join("logbus"))).ok_or(ProfileError::Homeless)
    }

    /// Returns the profiles under a given directory.
    fn in_folder(home: PathBuf) -> Profiles {
        Profiles { home }
    }

    fn folder(&self) -> PathBuf {
        self.home.join("profiles")
    }

    fn path(&self, name: &str) -> Result<PathBuf> {
        let is_valid = !name.is_empty()
            && !name.starts_with('.')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
        if is_valid {
            Ok(self.folder().join(format!("{name}.properties")))
        } else {
            Err(ProfileError::Name(name.into()))
        }
    }

    /// Returns the profile names, sorted. A missing directory has none.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn names(&self) -> Result<Vec<String>> {
        let folder = self.folder();
        let failed = |source| ProfileError::File { action: "read", path: folder.clone(), source };
        let entries = match fs::read_dir(&folder) {
            Err(error) if is_absent(&error) => return Ok(Vec::new()),
            entries => entries.map_err(failed)?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            names.extend(name.strip_suffix(".properties").map(str::to_owned));
        }
        names.sort_rows();
        Ok(names)
    }

    /// Loads a profile's configs, and adds its name to them.
    ///
    /// # Errors
    /// [`ProfileError::Unknown`], or if it cannot be read.
    pub fn load(&self, name: &str) -> Result<Properties> {
        let path = self.path(name)?;
        let mut properties = match Properties::load(&path) {
            Err(error) if is_absent(&error) => return Err(ProfileError::Unknown(name.into())),
            properties => properties.map_err(|source| ProfileError::File { action: "read", path, source })?,
        };
        properties.set(Guard::PROFILE, name);
        Ok(properties)
    }

    /// Returns the current user's profiles that can be read. A command reports the error of the one that it selects.
    pub fn stored() -> StoredProfiles {
        let remember: fn(&str, &str) = |name, cluster_id| {
            // In a read-only home directory, the profile is still recognized by its addresses.
            let _ = Profiles::of_user().and_then(|profiles| profiles.remember(name, cluster_id));
        };
        let Ok(profiles) = Profiles::of_user() else { return StoredProfiles::default() };

        let all = profiles.names().unwrap_or_default().into_iter().filter_map(|name| {
            let properties = profiles.load(&name).ok()?;
            Some(StoredProfile { cluster_id: profiles.cluster_id(&name, &properties), name, properties })
        });
        StoredProfiles { all: all.collect(), current: profiles.current().unwrap_or_default(), remember: Some(remember) }
    }

    fn cluster_id_path(&self, name: &str) -> PathBuf {
        self.home.join("cluster-ids").join(format!("{name}.properties"))
    }

    /// Returns the cluster ID of a profile, unless its servers have changed since they reported it.
    fn cluster_id(&self, name: &str, profile: &Properties) -> Option<String> {
        let seen = Properties::load(&self.cluster_id_path(name)).ok()?;
        seen.get(CLUSTER_ID).filter(|_| seen.get(BOOTSTRAP) == profile.get(BOOTSTRAP)).map(str::to_owned)
    }

    fn remember(&self, name: &str, cluster_id: &str) -> Result<()> {
        let mut seen = Properties::default();
        seen.set(BOOTSTRAP, self.load(name)?.get(BOOTSTRAP).unwrap_or_default());
        seen.set(CLUSTER_ID, cluster_id);
        write(&self.cluster_id_path(name), &seen.to_text())
    }

    /// Saves a profile, readable only by its owner.
    ///
    /// # Errors
    /// [`ProfileError::Exists`] unless `replace` is set, or if it cannot be written.
    pub fn save(&self, name: &str, properties: &Properties, replace: bool) -> Result<()> {
        let path = self.path(name)?;
        if path.exists() && !replace {
            return Err(ProfileError::Exists(name.into()));
        }
        let mut kept = properties.clone();
        kept.remove(Guard::PROFILE);
        write(&path, &kept.to_text())
    }

    /// Deletes a profile. If it was the active one, no profile is active afterwards.
    ///
    /// # Errors
    /// [`ProfileError::Unknown`], or if it cannot be removed.
    pub fn delete(&self, name: &str) -> Result<()> {
        let path = self.path(name)?;
        match fs::remove_file(&path) {
            Err(error) if is_absent(&error) => return Err(ProfileError::Unknown(name.into())),
            removed => removed.map_err(|source| ProfileError::File { action: "remove", path, source })?,
        }

        // A file that stays behind is valid only for the same servers.
        let _ = fs::remove_file(self.cluster_id_path(name));
        if self.current()?.as_deref() == Some(name) { self.choose(None) } else { Ok(()) }
    }

    /// Returns the name of the active profile.
    ///
    /// # Errors
    /// If the file `current` cannot be read.
    pub fn current(&self) -> Result<Option<String>> {
        let path = self.home.join("current");
        match fs::read_to_string(&path) {
            Err(error) if is_absent(&error) => Ok(None),
            Err(source) => Err(ProfileError::File { action: "read", path, source }),
            Ok(text) => Ok(Some(text.trim().to_owned()).filter(|name| !name.is_empty())),
        }
    }

    /// Sets or clears the active profile.
    ///
    /// # Errors
    /// [`ProfileError::Unknown`], or if the file `current` cannot be written.
    pub fn choose(&self, name: Option<&str>) -> Result<()> {
        let path = self.home.join("current");
        match name {
            Some(name) => {
                self.load(name)?;
                write(&path, &format!("{name}\n"))
            }
            None => match fs::remove_file(&path) {
                Err(error) if is_absent(&error) => Ok(()),
                removed => removed.map_err(|source| ProfileError::File { action: "remove", path, source }),
            },
        }
    }
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Writes a file atomically, readable only by its owner.
fn write(path: &Path, text: &str) -> Result<()> {
    let failed = |source| ProfileError::File { action: "write", path: path.to_owned(), source };
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).map_err(failed)?;
    }
    replace_file(path, text.as_bytes(), FileClass::Private).map_err(failed)
}

/// The parts of a config's name that mark its value as a secret.
const SECRET_PARTS: [&str; 8] =
    ["password", "passphrase", "secret", "jaas", "token", "keystore.key", "key.pem", "user.info"];

/// Returns whether a config's value is a secret that must not be displayed.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    SECRET_PARTS.iter().any(|part| key.contains(part)) && !key.ends_with("endpoint.url")
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn profiles_are_saved_privately_selected_and_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let profiles = Profiles::in_folder(folder.path().join("logbus"));
        assert!(profiles.names().unwrap().is_empty() && profiles.current().unwrap().is_none());
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", "a:9092");
        profiles.save("prod", &properties, false).unwrap();
        assert!(matches!(profiles.save("prod", &properties, false), Err(ProfileError::Exists(_))));
        profiles.save("prod", &properties, true).unwrap();
        let mode = fs::metadata(profiles.path("prod").unwrap()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        profiles.choose(Some("prod")).unwrap();
        assert_eq!(profiles.current().unwrap().as_deref(), Some("prod"));
        assert_eq!(profiles.load("prod").unwrap().get(Guard::PROFILE), Some("prod"));
        assert!(matches!(profiles.choose(Some("test")), Err(ProfileError::Unknown(_))));
        profiles.delete("prod").unwrap();
        assert!(profiles.names().unwrap().is_empty() && profiles.current().unwrap().is_none());
        for bad in ["", "../x", "a/b", ".x"] {
            assert!(matches!(profiles.load(bad), Err(ProfileError::Name(_))), "{bad}");
        }
    }

    #[test]
    fn a_cluster_id_is_kept_until_the_servers_change() {
        let folder = tempfile::tempdir().unwrap();
        let profiles = Profiles::in_folder(folder.path().join("logbus"));
        let at = |servers: &str| Properties::parse(format!("bootstrap.servers={servers}").as_bytes()).unwrap();
        profiles.save("prod", &at("a:9092"), false).unwrap();

        profiles.remember("prod", "abc").unwrap();
        assert_eq!(profiles.cluster_id("prod", &at("a:9092")).as_deref(), Some("abc"));
        assert_eq!(profiles.cluster_id("prod", &at("b:9092")), None);

        // The file as 0.9.0 writes it.
        let stored = "bootstrap.servers=a:9092\ncluster.id=xyz\n";
        fs::write(folder.path().join("logbus/cluster-ids/prod.properties"), stored).unwrap();
        assert_eq!(profiles.cluster_id("prod", &at("a:9092")).as_deref(), Some("xyz"));
    }

    #[test]
    fn secrets_are_detected_by_key() {
        for key in ["sasl.jaas.config", "ssl.key.password", "ssl.keystore.key", "ssl.key.pem", "private.key.passphrase"]
        {
            assert!(is_secret(key), "{key}");
        }
        assert!(!is_secret("bootstrap.servers") && !is_secret("ssl.keystore.location"));
    }
}
