//! A bucket in a file system. An object is written to a staging file, synced, and then renamed.
//!
//! The root is never created: if it is missing, a share is probably not mounted.

use std::any::Any;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::UpdateVersion;
use tokio::sync::Semaphore;

use crate::buffers::BUFFERS;
use crate::error::{BucketErrorKind, Failure};
use crate::url::check_key;
use crate::{Condition, Object, Version};

/// Maximum number of blocked threads, so that a hung mount cannot take all of the runtime's.
const MAX_THREADS: usize = 16;
/// Separates an object's name from the random suffix of its staging file.
const STAGING_MARK: &str = "#staging-";

type Result<T> = std::result::Result<T, Failure>;
type AnyOutput = Box<dyn Any + Send>;
type AnyWork = Box<dyn FnOnce(&Path) -> Result<AnyOutput> + Send>;

#[derive(Clone)]
pub(crate) struct Directory {
    root: Arc<Path>,
    timeout: Duration,
    threads: Arc<Semaphore>,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match error.kind() {
            ErrorKind::NotFound => Failure::not_found(),
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                Failure::new(BucketErrorKind::Denied, error.to_string())
            }
            _ => Failure::unavailable(error.to_string()),
        }
    }
}

impl Directory {
    pub(crate) fn new(root: PathBuf, timeout: Duration) -> Directory {
        Directory { root: root.into(), timeout, threads: Arc::new(Semaphore::new(MAX_THREADS)) }
    }

    fn path(&self, key: &str) -> Result<PathBuf> {
        check_key(key).map(|()| self.root.join(key))
    }

    fn subdirectory(&self, directory: &str) -> Result<PathBuf> {
        if directory.is_empty() { Ok(self.root.to_path_buf()) } else { self.path(directory) }
    }

    /// Calls `work` with the root on a blocking thread, and waits for it until the deadline.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce(&Path) -> Result<T> + Send + 'static) -> Result<T> {
        let output = self.run_boxed(Box::new(move |root| Ok(Box::new(work(root)?) as AnyOutput))).await?;
        Ok(*output.downcast().expect("the output has the type of its work"))
    }

    /// The part of [`Directory::run`] that is compiled once.
    async fn run_boxed(&self, work: AnyWork) -> Result<AnyOutput> {
        let root = Arc::clone(&self.root);
        let finished = tokio::time::timeout(self.timeout, async {
            let permit = Arc::clone(&self.threads).acquire_owned().await;
            let thread = logbus_tasks::spawn_blocking(move || {
                let _permit = permit;
                work(&root).map_err(|failure| check_root(&root).err().unwrap_or(failure))
            });
            thread.await.map_err(|error| Failure::unavailable(error.to_string()))?
        });
        finished.await.map_err(|_| Failure::timed_out(self.timeout))?
    }

    pub(crate) async fn get(&self, key: &str, max_bytes: u64) -> Result<(Bytes, Version)> {
        let path = self.path(key)?;
        self.run(move |_| {
            let file = File::open(path)?;
            let size = file.metadata()?.len();
            if size > max_bytes {
                return Err(Failure::too_large(size, max_bytes));
            }
            let mut bytes = Vec::with_capacity(size as usize);
            file.take(size).read_to_end(&mut bytes)?;
            let version = version_of(&bytes);
            Ok((bytes.into(), version))
        })
        .await
    }

    pub(crate) async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes> {
        let path = self.path(key)?;
        self.run(move |_| {
            let file = File::open(path)?;
            let size = file.metadata()?.len();
            if size < range.end {
                return Err(Failure::too_short(size, range.end));
            }
            Ok(BUFFERS.read(&file, range)?)
        })
        .await
    }

    pub(crate) async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<Version> {
        let path = self.path(key)?;
        self.run(move |root| {
            let mut staged = Staged::create(root, path)?;
            staged.file.write_all(&bytes)?;
            staged.publish(root, &condition)?;
            // Only a conditional write returns its version to the caller.
            Ok(version_of(if matches!(condition, Condition::None) { &[] } else { &bytes }))
        })
        .await
    }

    /// Appends to the staging file of an upload, or creates it.
    pub(crate) async fn append(&self, key: &str, staged: Option<Staged>, bytes: Bytes) -> Result<Staged> {
        let path = self.path(key)?;
        self.run(move |root| {
            let mut staged = staged.map_or_else(|| Staged::create(root, path), Ok)?;
            staged.file.write_all(&bytes)?;
            // One sync of a whole segment could exceed the deadline, and would delay the disk's other writers.
            staged.file.sync_data()?;
            Ok(staged)
        })
        .await
    }

    pub(crate) async fn publish(&self, staged: Staged) -> Result<()> {
        self.run(move |root| staged.publish(root, &Condition::None)).await
    }

    pub(crate) async fn discard(&self, staged: Staged) -> Result<()> {
        self.run(move |_| Ok(fs::remove_file(&staged.path)?)).await
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<()> {
        let path = self.path(key)?;
        self.run(move |_| Ok(fs::remove_file(path)?)).await
    }

    pub(crate) async fn delete_for_good(&self, key: &str) -> Result<()> {
        let path = self.path(key)?;
        self.run(move |root| {
            let parent = path.parent().unwrap_or(root);
            let name = path.file_name().unwrap_or_default();
            // An upload that finished has renamed its staging file, which spares most deletions the listing.
            if if_present(fs::remove_file(&path))?.is_none() {
                let prefix = format!("{}{STAGING_MARK}", name.display());
                for entry in if_present(fs::read_dir(parent))?.into_iter().flatten() {
                    let entry = entry?;
                    if entry.file_name().to_string_lossy().starts_with(&prefix) {
                        if_present(fs::remove_file(entry.path()))?;
                    }
                }
            }
            if_present(File::open(parent))?.map(|parent| parent.sync_all()).transpose()?;
            check_root(root)
        })
        .await
    }

    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<Object>> {
        let mut pending = vec![self.subdirectory(directory)?];
        let mut objects = Vec::new();
        while let Some(path) = pending.pop() {
            let (found, directories) = self.run(move |root| list_one(root, &path)).await?;
            objects.extend(found);
            pending.extend(directories);
        }
        Ok(objects)
    }

    /// Removes a directory with its contents, and the parents that become empty. The root stays.
    pub(crate) async fn remove_tree(&self, directory: &str) -> Result<()> {
        let path = self.subdirectory(directory)?;
        self.run(move |root| {
            for entry in if_present(fs::read_dir(&path))?.into_iter().flatten() {
                let entry = entry?;
                let is_directory = entry.file_type()?.is_dir();
                if_present(if is_directory {
                    fs::remove_dir_all(entry.path())
                } else {
                    fs::remove_file(entry.path())
                })?;
            }
            for parent in path.ancestors().take_while(|parent| *parent != root) {
                match if_present(fs::remove_dir(parent)) {
                    Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => break,
                    removed => removed?,
                };
            }
            check_root(root)
        })
        .await
    }
}

fn check_root(root: &Path) -> Result<()> {
    match if_present(fs::metadata(root))? {
        Some(found) if found.is_dir() => Ok(()),
        Some(_) => Err(Failure::unavailable(format!("{} is not a directory", root.display()))),
        None => {
            Err(Failure::unavailable(format!("the directory {} does not exist; mount or create it", root.display())))
        }
    }
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the objects and the subdirectories of one directory.
fn list_one(root: &Path, path: &Path) -> Result<(Vec<Object>, Vec<PathBuf>)> {
    let mut objects = Vec::new();
    let mut directories = Vec::new();
    for entry in if_present(fs::read_dir(path))?.into_iter().flatten() {
        let entry = entry?;
        let (path, Some(metadata)) = (entry.path(), if_present(entry.metadata())?) else { continue };
        let key = path.strip_prefix(root).unwrap_or(&path).to_string_lossy().into_owned();
        if metadata.is_dir() {
            // Only root can read this directory of a mounted file system.
            directories.extend((key != "lost+found").then_some(path));
        } else if !key.contains(STAGING_MARK) {
            objects.push(Object { key, size: metadata.len(), modified: metadata.modified()? });
        }
    }
    check_root(root).map(|()| (objects, directories))
}

fn version_of(bytes: &[u8]) -> Version {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    Version(UpdateVersion { e_tag: Some(hasher.finish().to_string()), version: None })
}

/// A file that becomes an object when it is published, and is otherwise removed.
pub(crate) struct Staged {
    file: File,
    path: PathBuf,
    target: PathBuf,
}

impl Staged {
    fn create(root: &Path, target: PathBuf) -> Result<Staged> {
        let mut path = target.clone().into_os_string();
        path.push(format!("{STAGING_MARK}{:016x}", RandomState::new().hash_one(std::process::id())));
        let path = PathBuf::from(path);
        let parents: Vec<&Path> = path.ancestors().skip(1).take_while(|parent| *parent != root).collect();
        // `remove_tree` of a sibling can remove a parent while it is still empty.
        for _ in 0..3 {
            for parent in parents.iter().rev() {
                match if_present(fs::create_dir(parent)) {
                    Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error.into()),
                    _ => {}
                }
            }
            if let Some(file) = if_present(File::create_new(&path))? {
                return Ok(Staged { file, path, target });
            }
        }
        Err(deleted_meanwhile())
    }

    fn publish(self, root: &Path, condition: &Condition) -> Result<()> {
        self.file.sync_all()?;
        let published = match condition {
            Condition::None => fs::rename(&self.path, &self.target),
            Condition::Absent => fs::hard_link(&self.path, &self.target),
            Condition::Unchanged(version) => {
                let lock = File::open(root)?;
                lock.lock()?;
                if if_present(fs::read(&self.target))?.is_none_or(|found| version_of(&found) != *version) {
                    return Err(Failure::conflict());
                }
                fs::rename(&self.path, &self.target)
            }
        };
        published.map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => Failure::conflict(),
            ErrorKind::NotFound => deleted_meanwhile(),
            _ => error.into(),
        })?;
        // Another writer may have created a parent without having synced it yet.
        for parent in self.target.ancestors().skip(1).take_while(|parent| parent.starts_with(root)) {
            File::open(parent)?.sync_all()?;
        }
        Ok(())
    }
}

fn deleted_meanwhile() -> Failure {
    Failure::unavailable("its directory was deleted during the write")
}

impl Drop for Staged {
    fn drop(&mut self) {
        // After a rename there is nothing to remove. `remove_tree` takes care of a file that cannot be removed now.
        let _ = fs::remove_file(&self.path);
    }
}
