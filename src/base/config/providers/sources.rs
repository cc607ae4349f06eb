//! Reads the environment variables and files that placeholders refer to.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use logbus_model::Properties;

/// The largest file that a provider reads, and the largest resolved value.
pub(super) const MAX_BYTES: usize = 1 << 20;
/// Bounds the work on `allowlist.pattern`, which a dynamic config brings in over the network.
const MAX_PATTERN_BYTES: usize = 4096;
const MAX_BACKTRACKING_STEPS: usize = 10_000;

/// The kinds of provider.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    Environment,
    File,
    Directory,
}

impl Source {
    /// Returns the kind that a Java class name stands for.
    pub(super) fn from_class(class: &str) -> Option<Source> {
        let packages = ["org.apache.kafka.common.config.provider.", "io.strimzi.kafka."];
        match packages.iter().find_map(|package| class.strip_prefix(package))? {
            "EnvVarConfigProvider" => Some(Source::Environment),
            "FileConfigProvider" => Some(Source::File),
            "DirectoryConfigProvider" => Some(Source::Directory),
            _ => None,
        }
    }
}

/// Returns an environment variable whose whole name matches `allowlist`.
pub(super) fn variable(name: &str, allowlist: Option<&str>) -> Result<String, String> {
    if let Some(pattern) = allowlist
        && !matches_whole(pattern, name)?
    {
        return Err(format!("the provider's allowlist.pattern does not match {name}"));
    }
    std::env::var(name).map_err(|error| match error {
        std::env::VarError::NotPresent => format!("the environment variable {name} is not set"),
        std::env::VarError::NotUnicode(_) => format!("the environment variable {name} is not valid UTF-8"),
    })
}

fn matches_whole(pattern: &str, name: &str) -> Result<bool, String> {
    if pattern.len().max(name.len()) > MAX_PATTERN_BYTES {
        return Err(format!("the provider's allowlist.pattern or the name is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    let invalid = |error: fancy_regex::Error| format!("the provider's allowlist.pattern cannot be used: {error}");
    let compile = |pattern: &str| {
        let mut builder = fancy_regex::RegexBuilder::new(pattern);
        builder.backtrack_limit(MAX_BACKTRACKING_STEPS).delegate_size_limit(MAX_BYTES);
        builder.build().map_err(invalid)
    };
    // On its own first: `a)|(b` is invalid, but would escape the anchors below.
    compile(pattern)?;
    compile(&format!("^(?:{pattern})$"))?.is_match(name).map_err(invalid)
}

/// Returns one key of a properties file, which is read as UTF-8.
pub(super) fn property(path: &str, key: &str, allowed_paths: Option<&str>) -> Result<String, String> {
    let text = read(&allowed(path, allowed_paths)?).map_err(|error| format!("cannot read {path}: {error}"))?;
    Properties::parse_str(&text).get(key).map(str::to_owned).ok_or_else(|| format!("{path} has no key {key}"))
}

/// Returns the content of a file directly in a directory. The file may be a symbolic link, as in a Kubernetes volume.
pub(super) fn file_in(directory: &str, name: &str, allowed_paths: Option<&str>) -> Result<String, String> {
    let real = allowed(directory, allowed_paths)?;
    if name.contains('/') {
        return Err(format!("`{name}` is not the name of a file directly in {directory}"));
    }
    read(&real.join(name)).map_err(|error| format!("cannot read {directory}/{name}: {error}"))
}

/// Checks a path against `allowed.paths`, after following `..` and symbolic links.
fn allowed(path: &str, allowed_paths: Option<&str>) -> Result<PathBuf, String> {
    let Some(list) = allowed_paths else { return Ok(PathBuf::from(path)) };
    let root = |root: &str| {
        if !Path::new(root).is_absolute() {
            return Err(format!("`{root}` in the provider's allowed.paths is not an absolute path"));
        }
        fs::canonicalize(root).map_err(|error| format!("cannot use {root} in the provider's allowed.paths: {error}"))
    };
    let roots = list.split(',').map(str::trim).filter(|root| !root.is_empty()).map(root);
    let roots = roots.collect::<Result<Vec<_>, _>>()?;
    // One message for both cases, so that it does not reveal which files exist elsewhere.
    fs::canonicalize(path)
        .ok()
        .filter(|real| roots.iter().any(|root| real.starts_with(root)))
        .ok_or_else(|| format!("{path} does not exist or is outside the provider's allowed.paths"))
}

fn read(path: &Path) -> io::Result<String> {
    // Opening a pipe or a device could block forever.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    fs::File::open(path)?.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_BYTES {
        return Err(io::Error::other(format!("it is larger than {MAX_BYTES} bytes")));
    }
    String::from_utf8(bytes).map_err(|_| io::Error::other("it is not valid UTF-8"))
}
