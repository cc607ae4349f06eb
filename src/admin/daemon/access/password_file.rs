//! Users in an htpasswd file with bcrypt hashes.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use bcrypt::HashParts;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::credentials::SecretKey;
use super::unavailable;
use crate::file_version::FileVersion;
use crate::{ApiResult, Problem};
use logbus_client::text_file::{read_text, reason};

/// Maximum number of concurrent checks. Each occupies a core for up to seconds.
const MAX_CONCURRENT_CHECKS: usize = 2;
/// How long a check may wait for its turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// The bcrypt costs that `htpasswd` accepts. The highest takes several seconds.
const COSTS: std::ops::RangeInclusive<u32> = 4..=17;
const MAX_FILE_BYTES: u64 = 16 << 20;
/// How often the file is checked between requests, so that a removal also ends idle sessions.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A password file, which is reloaded when it changes.
pub struct PasswordFile {
    file: Arc<File>,
    polling: Once,
    checks: Arc<Semaphore>,
    key: SecretKey,
}

struct File {
    path: PathBuf,
    /// The users, or `None` while the file is unusable.
    loaded: Mutex<(FileVersion, Option<Arc<Users>>)>,
}

struct Users {
    by_name: HashMap<String, Arc<FileUser>>,
    /// The hash with the highest cost. Checking it makes an unknown user take as long as a wrong password.
    decoy: String,
}

/// One line of the file. It outlasts a reload only if it is unchanged, so a line that is added again is another user.
pub(super) struct FileUser {
    pub(super) name: String,
    hash: String,
    /// A keyed digest of the password, once it is verified. Scripts send the password with every request.
    verified: Mutex<Option<String>>,
}

impl PasswordFile {
    /// Reads a password file.
    ///
    /// # Errors
    /// Returns a message if the file cannot be read, has no users, or has a line without a bcrypt hash.
    pub fn open(path: &Path) -> Result<PasswordFile, String> {
        let loaded = Mutex::new((FileVersion::of(path), Some(load(path, None)?)));
        let file = Arc::new(File { path: path.to_owned(), loaded });
        let checks = Arc::new(Semaphore::new(MAX_CONCURRENT_CHECKS));
        Ok(PasswordFile { file, polling: Once::new(), checks, key: SecretKey::generate()? })
    }

    fn users(&self) -> ApiResult<Arc<Users>> {
        self.file.reload().ok_or_else(|| unavailable("the password file is unusable; see the log of logbus admin"))
    }

    /// Returns whether the file has a line for this name.
    ///
    /// # Errors
    /// Fails while the file is unusable.
    pub fn has_user(&self, user: &str) -> ApiResult<bool> {
        Ok(self.users()?.by_name.contains_key(user))
    }

    /// Returns whether the user's line has been in the file, unchanged, ever since it was verified.
    pub(super) fn still_has(&self, user: &Arc<FileUser>) -> ApiResult<bool> {
        Ok(self.users()?.by_name.get(&user.name).is_some_and(|current| Arc::ptr_eq(current, user)))
    }

    /// Returns the user, if they exist and have this password.
    pub(super) async fn verify(&self, user: &str, password: &str) -> ApiResult<Option<Arc<FileUser>>> {
        self.polling.call_once(|| {
            logbus_tasks::spawn(poll(Arc::downgrade(&self.file)));
        });

        let users = self.users()?;
        let known = users.by_name.get(user);
        let digest = self.key.digest(&[user, password]);
        let is_cached = || known.is_some_and(|user| user.verified.lock().as_ref() == Some(&digest));
        if is_cached() {
            return Ok(known.cloned());
        }

        let permit = tokio::time::timeout(QUEUE_TIMEOUT, Arc::clone(&self.checks).acquire_owned()).await;
        let permit = permit.map_err(|_| unavailable("too many passwords are waiting to be checked; try again"))?;
        if is_cached() {
            return Ok(known.cloned());
        }

        let hash = known.map_or(&users.decoy, |user| &user.hash).clone();
        let password = password.to_owned();
        // The thread owns the permit, because it keeps running if the client disconnects.
        let check = logbus_tasks::spawn_blocking(move || {
            let _permit = permit;
            bcrypt::verify(password, &hash).unwrap_or(false)
        });
        let matches = check.await.map_err(|_| Problem::internal("the password could not be verified"))?;

        let Some(user) = known.filter(|_| matches) else { return Ok(None) };
        *user.verified.lock() = Some(digest);
        Ok(Some(Arc::clone(user)))
    }
}

impl File {
    /// Returns the current users, or `None` if the file is unusable.
    fn reload(&self) -> Option<Arc<Users>> {
        let mut loaded = self.loaded.lock();
        let version = FileVersion::of(&self.path);
        if loaded.0 != version {
            // After an error, the previous users are not kept, because the edit may have been meant to remove one.
            let users = load(&self.path, loaded.1.as_deref())
                .inspect(|_| tracing::info!("reloaded the password file {}", self.path.display()))
                .inspect_err(|error| tracing::error!("{error}; no password is accepted until this is fixed"));
            *loaded = (version, users.ok());
        }
        loaded.1.clone()
    }
}

/// Reloads the file for as long as it is in use.
async fn poll(file: Weak<File>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(file) = file.upgrade() else { return };
        file.reload();
    }
}

fn load(path: &Path, previous: Option<&Users>) -> Result<Arc<Users>, String> {
    let file = path.display();
    if path.metadata().is_ok_and(|metadata| metadata.len() > MAX_FILE_BYTES) {
        return Err(format!("the password file {file} exceeds the limit of {} MiB", MAX_FILE_BYTES >> 20));
    }
    let text = read_text(path).map_err(|error| format!("cannot read the password file {file}: {}", reason(&error)))?;
    parse(&text, previous).map(Arc::new).map_err(|error| format!("password file {file}: {error}"))
}

/// Parses the lines of the file. Errors quote none of them, because a line may hold a password in plain text.
fn parse(text: &str, previous: Option<&Users>) -> Result<Users, String> {
    let mut by_name = HashMap::new();
    let mut decoy = None;
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        // Apache allows a comment as a third field.
        let mut fields = line.split(':').map(str::trim);
        let (Some(user), Some(hash)) = (fields.next().filter(|user| !user.is_empty()), fields.next()) else {
            return Err(format!("line {number} is not USER:HASH"));
        };
        let cost = hash.parse::<HashParts>().map(|parts| parts.get_cost());
        let cost = cost.map_err(|_| format!("line {number} has no bcrypt hash; create one with `htpasswd -B`"))?;
        if !COSTS.contains(&cost) {
            return Err(format!("line {number} has bcrypt cost {cost}; use {} to {}", COSTS.start(), COSTS.end()));
        }

        let unchanged = previous.and_then(|users| users.by_name.get(user)).filter(|earlier| earlier.hash == hash);
        let entry = unchanged.cloned().unwrap_or_else(|| {
            Arc::new(FileUser { name: user.to_owned(), hash: hash.to_owned(), verified: Mutex::default() })
        });
        if by_name.insert(user.to_owned(), entry).is_some() {
            return Err(format!("line {number} repeats the user of an earlier line"));
        }
        decoy = decoy.max(Some((cost, hash)));
    }
    let (_, decoy) = decoy.ok_or("there are no users; add one with `htpasswd -B FILE USER`")?;
    Ok(Users { by_name, decoy: decoy.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(password: &str) -> String {
        bcrypt::hash(password, 4).unwrap()
    }

    #[tokio::test]
    async fn an_unknown_user_cannot_use_the_password_of_the_decoy() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("\u{feff}# users\r\n\r\nann:{}:Ann Lee \r\n", hash("secret"))).unwrap();
        let passwords = PasswordFile::open(file.path()).unwrap();
        for (user, password, is_valid) in [("ann", "secret", true), ("ann", "other", false), ("bob", "secret", false)] {
            assert_eq!(passwords.verify(user, password).await.unwrap().is_some(), is_valid, "{user}:{password}");
        }
    }

    #[test]
    fn errors_name_the_line_without_quoting_it() {
        let valid = format!("ann:{}", hash("secret"));
        for (text, expected) in [
            ("# nobody\n".to_owned(), "there are no users"),
            (format!("{valid}\nhunter2"), "line 2 is not USER:HASH"),
            ("bob:hunter2".to_owned(), "line 1 has no bcrypt hash"),
            ("bob:$apr1$hunter2$abcdefghijklmnopqrstuv".to_owned(), "line 1 has no bcrypt hash"),
            (valid.replace("$04$", "$31$"), "line 1 has bcrypt cost 31"),
            (format!("{valid}\n{valid}"), "line 2 repeats"),
        ] {
            let error = parse(&text, None).err().unwrap();
            assert!(error.starts_with(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
