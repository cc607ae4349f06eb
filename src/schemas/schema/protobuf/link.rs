//! Finds the files that a schema imports, and resolves the names in them.

use std::collections::{BTreeSet, HashMap};

use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, FileDescriptor};

use super::lenient::{self, visit_options};
use super::source::Source;
use super::{builtin, wire};
use crate::{Dependency, InvalidSchema, Strictness};
use logbus_model::CollectRows as _;

/// Maximum number of files in a schema, with all direct and indirect imports.
const MAX_FILES: usize = 1000;
/// Maximum size of a descriptor set, which can have many files and their comments.
const MAX_SET_BYTES: usize = 64 << 20;

/// A linked file, and the file as it was written.
pub(crate) struct Linked {
    pub file: FileDescriptor,
    pub written: FileDescriptorProto,
    pub ignored_options: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Linker<'a> {
    pool: DescriptorPool,
    /// The references, which are parsed when a file imports them.
    texts: HashMap<&'a str, &'a str>,
    /// The files of a descriptor set that are not linked yet.
    sources: HashMap<String, Source>,
    /// The direct and indirect public imports of each linked file. `prost-reflect` follows only the direct ones.
    exports: HashMap<String, BTreeSet<String>>,
}

impl<'a> Linker<'a> {
    pub fn with_dependencies(dependencies: &'a [Dependency]) -> Linker<'a> {
        let texts = dependencies.iter().map(|dependency| (&dependency.name[..], &dependency.text[..])).collect();
        Linker { texts, ..Linker::default() }
    }

    /// Links all files of a `FileDescriptorSet`, and returns the last.
    pub fn link_descriptor_set(bytes: &[u8]) -> Result<Linked, InvalidSchema> {
        const NOT_A_SET: &str = "not a FileDescriptorSet";
        if bytes.len() > MAX_SET_BYTES {
            return Err(InvalidSchema(format!("the descriptor set is larger than {} MiB", MAX_SET_BYTES >> 20)));
        }
        let mut linker = Linker::default();
        let mut names = Vec::new();
        let mut reader = wire::Reader(bytes);
        let malformed = |error| InvalidSchema(format!("the input is {NOT_A_SET}: {error}"));
        while let Some((number, raw)) = reader.field().map_err(malformed)? {
            if number == 1 && raw.wire_type == wire::LENGTH_DELIMITED {
                check_file_count(names.len())?;
                let source = Source::from_descriptor(raw.bytes, NOT_A_SET).map_err(InvalidSchema)?;
                names.push(source.proto.name().to_owned());
                linker.sources.insert(source.proto.name().to_owned(), source);
            }
        }
        let Some(last) = names.last().and_then(|name| linker.sources.remove(name)) else {
            return Err(InvalidSchema("the descriptor set has no files".into()));
        };
        let Linked { file, written, ignored_options } = linker.link(last, Strictness::Strict)?;
        let name = file.name().to_owned();
        // A descriptor shares the pool, which would then be copied when it changes.
        drop(file);
        for other in names {
            if !linker.exports.contains_key(&other)
                && let Some(source) = linker.open(&other)?
            {
                linker.link(source, Strictness::Strict).map_err(|error| in_file(&other, &error.0))?;
            }
        }
        Ok(Linked { file: linker.file(&name), written, ignored_options })
    }

    /// Links a file after everything that it imports.
    pub(crate) fn link(&mut self, root: Source, strictness: Strictness) -> Result<Linked, InvalidSchema> {
        // The files that wait for an import, each with the index of the next one.
        let mut importers: Vec<(Source, usize)> = Vec::new();
        let mut source = root;
        let mut next = 0;
        loop {
            let is_root = importers.is_empty();
            let strictness = if is_root { strictness } else { Strictness::Lenient };
            let fail = |source: &Source, reason: String| match is_root {
                true => InvalidSchema(reason),
                false => in_file(source.proto.name(), &reason),
            };
            let Some(path) = source.proto.dependency.get(next) else {
                let ignored_options = self.add(&source, strictness).map_err(|reason| {
                    // A missing import is the likely cause of an undefined name.
                    let missing = source.proto.dependency.iter().position(|path| !self.exports.contains_key(path));
                    fail(&source, missing.map_or(reason, |index| missing_import(&source, index)))
                })?;
                match importers.pop() {
                    Some(importer) => (source, next) = importer,
                    None => {
                        return Ok(Linked {
                            file: self.file(source.proto.name()),
                            written: source.proto,
                            ignored_options,
                        });
                    }
                }
                continue;
            };
            let fail_import = |reason: String| fail(&source, source.error_at(&[3, next as i32], &reason));
            if self.exports.contains_key(path) {
                next += 1;
                continue;
            }
            if importers.iter().map(|(importer, _)| importer).chain([&source]).any(|file| file.proto.name() == path) {
                return Err(fail_import(format!("the import of {path:?} forms a cycle")));
            }
            check_file_count(self.exports.len() + importers.len() + 1)?;
            let Some(imported) = self.open(path)? else {
                if strictness == Strictness::Strict {
                    return Err(fail(&source, missing_import(&source, next)));
                }
                next += 1;
                continue;
            };
            importers.push((source, next + 1));
            (source, next) = (imported, 0);
        }
    }

    fn file(&self, name: &str) -> FileDescriptor {
        self.pool.get_file_by_name(name).expect("the file has been linked")
    }

    fn open(&mut self, path: &str) -> Result<Option<Source>, InvalidSchema> {
        // A newer copy of descriptor.proto can use features that the linker lacks.
        let source = if let Some(source) = builtin::open_google_protobuf(path) {
            Some(source)
        } else if let Some(source) = self.sources.remove(path) {
            Some(Ok(source))
        } else if let Some(text) = self.texts.get(path) {
            Some(Source::parse(path, text))
        } else {
            builtin::open_common_type(path)
        };
        source.transpose().map_err(|reason| in_file(path, &reason))
    }

    /// Adds a file whose imports are in the pool, and returns the options that were ignored.
    fn add(&mut self, source: &Source, strictness: Strictness) -> Result<Vec<String>, String> {
        let written = &source.proto;
        let with_exports = |paths: &mut dyn Iterator<Item = &String>| -> BTreeSet<String> {
            let all = paths.flat_map(|path| self.exports.get(path).into_iter().flatten().chain([path]));
            all.to_set().into_iter().cloned().collect()
        };
        let mut visible = with_exports(&mut written.dependency.iter());
        let public: BTreeSet<usize> = written.public_dependency.iter().map(|&index| index as usize).to_set();
        let exports = with_exports(&mut public.iter().map(|&index| &written.dependency[index]));

        let mut proto = match source.encoded {
            Some(_) => FileDescriptorProto { name: written.name.clone(), ..FileDescriptorProto::default() },
            None => FileDescriptorProto { public_dependency: vec![], weak_dependency: vec![], ..written.clone() },
        };
        // Kafka Connect, ksqlDB and Flink use Confluent's options without importing their definition.
        let uses_meta = match &source.encoded {
            Some(encoded) => encoded.windows(2).any(|bytes| bytes == builtin::META_OPTION_TAG),
            None => qualify_meta_options(&mut proto),
        };
        if uses_meta && written.package() != "confluent" && self.provide_meta().map_err(|error| error.0)? {
            visible.insert(builtin::META.to_owned());
        }
        proto.dependency = visible.into_iter().filter(|path| self.exports.contains_key(path)).collect();

        let added = match &source.encoded {
            Some(encoded) => self
                .pool
                .decode_file_descriptor_proto(&[&proto.encode_to_vec(), &encoded[..]].concat()[..])
                .map(|()| Vec::new()),
            None if strictness == Strictness::Lenient => lenient::add(&mut self.pool, proto),
            None => self.pool.add_file_descriptor_proto(proto).map(|()| Vec::new()),
        };
        let ignored_options = added.map_err(|error| {
            let reason = match std::error::Error::source(&error) {
                Some(cause) => format!("{error}: {cause}"),
                None => error.to_string(),
            };
            source.error_at(error.path().unwrap_or_default(), &reason)
        })?;
        self.exports.insert(written.name().to_owned(), exports);
        Ok(ignored_options)
    }

    /// Links the built-in `confluent/meta.proto`. Returns false if a file with another path has its definitions.
    fn provide_meta(&mut self) -> Result<bool, InvalidSchema> {
        if self.pool.get_message_by_name("confluent.Meta").is_none()
            && !self.exports.contains_key(builtin::META)
            && let Some(source) = builtin::open_common_type(builtin::META)
        {
            self.link(source.map_err(InvalidSchema)?, Strictness::Strict)?;
        }
        Ok(self.exports.contains_key(builtin::META))
    }
}

fn missing_import(source: &Source, index: usize) -> String {
    let path = &source.proto.dependency[index];
    source.error_at(&[3, index as i32], &format!("the import {path:?} was not found; add a reference with this name"))
}

fn in_file(path: &str, reason: &str) -> InvalidSchema {
    InvalidSchema(format!("in {path}: {reason}"))
}

fn check_file_count(count: usize) -> Result<(), InvalidSchema> {
    if count >= MAX_FILES {
        return Err(InvalidSchema(format!("the schema and its imports are more than {MAX_FILES} files")));
    }
    Ok(())
}

/// Makes the names of Confluent's options absolute, and returns whether there are any. Confluent's tools write
/// `(confluent.field_meta)` also in packages such as `io.confluent.example`, where it would mean `io.confluent`.
fn qualify_meta_options(file: &mut FileDescriptorProto) -> bool {
    let mut uses_meta = false;
    visit_options(file, &mut |_, options| {
        for name in options.iter_mut().filter_map(|option| option.name.first_mut()) {
            let relative = name.name_part.trim_start_matches('.');
            if name.is_extension && builtin::is_meta_option(relative) {
                name.name_part = format!(".{relative}");
                uses_meta = true;
            }
        }
    });
    uses_meta
}
