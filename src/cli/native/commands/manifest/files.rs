//! Reads the files and directories of `-f` as one manifest.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::pruning;
use crate::error::CliError;
use logbus_client::text_file::decoded;
use logbus_ops::manifest::{Declared, MAX_BYTES, Manifest};

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// Reads and merges the files. The path of a schema is then relative to the current directory.
pub(super) fn read(paths: &[PathBuf], prune: bool) -> Result<Manifest, CliError> {
    let mut parts = Vec::new();
    for path in paths {
        if path.is_dir() {
            parts.extend(read_directory(path)?);
        } else {
            parts.push((path.clone(), read_file(path)?));
        }
    }

    let with_owns = parts.iter().filter(|(_, part)| parts.len() > 1 && !part.cluster.owns.is_empty());
    let owners = Vec::from_iter(with_owns.map(|(path, part)| (path.clone(), part.cluster.clone())));

    let mut whole = Manifest::default();
    for (path, part) in parts {
        whole.merge(part).map_err(|error| invalid(&path, error).with_hint("declare it in only one file"))?;
    }
    if whole.cluster.is_empty() && whole.schemas.is_none() {
        return Err(empty(&paths[0]));
    }

    if owners.len() > 1 {
        pruning::check_owns(&whole)?;
        owners.iter().try_for_each(|(path, part)| check_share(path, part, &whole.cluster, prune))?;
    }
    Ok(whole)
}

/// Fails if the `owns` or the sections of one team's file would take effect for another team.
fn check_share(path: &Path, part: &Declared, whole: &Declared, prune: bool) -> Result<(), CliError> {
    if let Some(change) = part.unprunable().iter().find(|change| whole.may_change(change)) {
        let error = invalid(path, format!("it declares {}, which another file owns", change.name));
        return Err(error.with_hint("move it to that file"));
    }

    let sections = [
        ("topics: {}", part.topics.is_none() && whole.topics.is_some()),
        ("quotas: []", part.quotas.is_none() && whole.quotas.is_some()),
        ("users: {}", part.users.is_none() && whole.users.is_some()),
        ("acls: {}", part.acls.is_none() && whole.acls.is_some()),
    ];
    if prune && let Some((section, _)) = sections.iter().find(|(_, is_lent)| *is_lent) {
        let error = invalid(path, "another file has a section that this one lacks, so --prune would empty it here");
        return Err(error.with_hint(format!("add `{section}` if that is right, or apply each file on its own")));
    }
    Ok(())
}

fn read_directory(directory: &Path) -> Result<Vec<(PathBuf, Manifest)>, CliError> {
    let mut files = Vec::new();
    find_files(directory, &mut files).map_err(|error| CliError::file("read", directory, &error))?;
    files.sort();
    if files.is_empty() {
        return Err(invalid(directory, "it has no .yaml, .yml or .json file").with_hint("check the path"));
    }

    // A JSON file may be the schema of a subject.
    let read = Vec::from_iter(files.into_iter().map(|path| (read_file(&path), path)));
    let subjects = read.iter().filter_map(|(part, _)| part.as_ref().ok()?.schemas.as_ref()).flatten();
    let schemas = Vec::from_iter(subjects.filter_map(|(_, subject)| subject.file.as_ref()?.canonicalize().ok()));
    let is_schema = |path: &Path| path.canonicalize().is_ok_and(|path| schemas.contains(&path));

    read.into_iter().filter(|(_, path)| !is_schema(path)).map(|(part, path)| Ok((path, part?))).collect()
}

/// Subdirectories count too, or pruning would delete what they declare.
fn find_files(directory: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }

        if path.is_dir() {
            find_files(&path, found)?;
        } else if path.extension().is_some_and(|own| EXTENSIONS.iter().any(|known| own.eq_ignore_ascii_case(known))) {
            found.push(path);
        }
    }
    Ok(())
}

fn read_file(path: &Path) -> Result<Manifest, CliError> {
    let Some(text) = text(path).map_err(|error| CliError::file("read", path, &error))? else {
        let error = invalid(path, format!("the manifest exceeds the limit of {} MiB", MAX_BYTES >> 20));
        return Err(error.with_hint("split it into several files"));
    };
    let mut manifest = Manifest::parse(&text)
        .map_err(|error| invalid(path, error).with_hint("`logbus plan --help` shows the manifest format"))?;

    pruning::check_owns(&manifest).map_err(|error| error.about(&path.display().to_string()))?;
    // A file that a failed template has left empty must not count as a deletion.
    if manifest.cluster == Declared::default() && manifest.schemas.is_none() {
        return Err(empty(path));
    }

    let directory = path.parent().unwrap_or(Path::new(""));
    for file in manifest.schemas.iter_mut().flatten().filter_map(|(_, subject)| subject.file.as_mut()) {
        *file = directory.join(&*file);
    }
    Ok(manifest)
}

/// Reads a file, or returns `None` as soon as it exceeds the limit.
fn text(path: &Path) -> io::Result<Option<String>> {
    let input: Box<dyn io::Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Vec::new();
    input.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    (bytes.len() <= MAX_BYTES).then(|| decoded(bytes)).transpose()
}

fn empty(path: &Path) -> CliError {
    invalid(path, "the manifest is empty: it has no topics, configs, quotas, users, acls or schemas")
        .with_hint("`logbus export` generates a manifest; `topics: {}` declares that there are no topics")
}

fn invalid(path: &Path, problem: impl std::fmt::Display) -> CliError {
    CliError::failed(format!("{}: {problem}", path.display()))
}
