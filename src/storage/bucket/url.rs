//! The URL of a directory in an object store.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use crate::error::{BucketError, Failure};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    S3,
    Gcs,
    Azure,
    File,
}

impl Scheme {
    fn named(name: &str) -> Option<Scheme> {
        let all = [Scheme::S3, Scheme::Gcs, Scheme::Azure, Scheme::File];
        all.into_iter().find(|scheme| scheme.name().eq_ignore_ascii_case(name))
    }

    const fn name(self) -> &'static str {
        match self {
            Scheme::S3 => "s3",
            Scheme::Gcs => "gs",
            Scheme::Azure => "az",
            Scheme::File => "file",
        }
    }
}

/// `s3://BUCKET/PATH`, `gs://BUCKET/PATH`, `az://CONTAINER/PATH` or `file:///PATH`. The path is a directory. It is not
/// percent-decoded, as in the clouds' own tools.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketUrl {
    pub(crate) scheme: Scheme,
    /// Empty for `file://`.
    pub(crate) bucket: String,
    /// Without a slash at either end.
    pub(crate) path: String,
}

/// Returns whether `text` is meant as a URL and not as a path. Its scheme may be unsupported, and slashes may be missing.
pub fn is_url(text: &str) -> bool {
    let Some((name, rest)) = text.split_once(':') else { return false };
    let is_scheme =
        name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(|c| c.is_ascii_alphanumeric());
    (is_scheme && rest.starts_with('/')) || Scheme::named(name).is_some()
}

impl BucketUrl {
    /// Returns the directory of a `file://` URL.
    pub fn local_path(&self) -> Option<PathBuf> {
        (self.scheme == Scheme::File).then(|| PathBuf::from(format!("/{}", self.path)))
    }

    pub(crate) fn of_key(&self, key: &str) -> String {
        let separator = if self.path.is_empty() || key.is_empty() { "" } else { "/" };
        format!("{}://{}/{}{separator}{key}", self.scheme.name(), self.bucket, self.path)
    }
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = self.of_key("");
        f.write_str(if self.scheme == Scheme::File { &url } else { url.trim_end_matches('/') })
    }
}

impl FromStr for BucketUrl {
    type Err = BucketError;

    /// No error quotes the text, because it may contain a secret.
    fn from_str(text: &str) -> Result<BucketUrl, BucketError> {
        let invalid = |problem: &str| Err(BucketError::invalid_url(problem));
        let (name, rest) = text.split_once("://").unwrap_or_default();
        let Some(scheme) = Scheme::named(name) else {
            return invalid("it must start with s3://, gs://, az:// or file://");
        };
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        // A secret key may contain a slash, which puts the `@` into the path.
        if bucket.contains('@') || (bucket.contains(':') && path.contains('@')) || rest.contains(['?', '#']) {
            return invalid("it must not contain credentials, a query or a fragment; set credentials separately");
        }
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        match scheme {
            Scheme::File if !bucket.is_empty() || rest.is_empty() => {
                return invalid("a file URL needs an absolute path, as in file:///var/backups");
            }
            Scheme::File => {}
            _ if bucket.starts_with(|c: char| c.is_ascii_alphanumeric()) && bucket.chars().all(is_name) => {}
            _ => {
                return invalid(
                    "the bucket's name must follow the scheme, as in s3://BUCKET/PATH, without an endpoint",
                );
            }
        }
        let path = path.trim_end_matches('/');
        if !path.is_empty() && check_key(path).is_err() {
            return invalid("its path has an empty part, `.`, `..` or a control character");
        }
        Ok(BucketUrl { scheme, bucket: bucket.to_owned(), path: path.to_owned() })
    }
}

/// Rejects a key that could leave its directory, or that some store cannot hold.
pub(crate) fn check_key(key: &str) -> Result<(), Failure> {
    let is_valid = |part: &str| !matches!(part, "" | "." | "..") && !part.contains(char::is_control);
    if key.split('/').all(is_valid) { Ok(()) } else { Err(Failure::invalid("the key is invalid")) }
}
