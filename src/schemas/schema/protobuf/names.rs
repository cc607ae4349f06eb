//! Chooses how to write the name of a type.
//!
//! The choice depends only on the type and the place of use, and not on the original text. A descriptor has only full
//! names, and it must print like the text that it was made from.

use std::collections::HashSet;

use prost_reflect::{DescriptorPool, FileDescriptor};

/// The words that the parser does not read as the start of a type name.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

pub(crate) struct Names {
    /// The full names of everything that can hide a type or a package of an outer scope.
    symbols: HashSet<String>,
    package: String,
}

impl Names {
    pub fn new(file: &FileDescriptor) -> Names {
        Names { symbols: symbols(file.parent_pool()), package: file.package_name().to_owned() }
    }

    /// Returns the shortest name for a type of the same package, and the full name for others. If that would mean
    /// something else in `scope`, returns the full name with a leading dot.
    pub fn relative(&self, full_name: &str, package: &str, scope: &str) -> String {
        let below = |outer: &str| full_name.strip_prefix(outer)?.strip_prefix('.');
        let found = enclosing(scope).find_map(|outer| Some((outer, below(outer)?))).filter(|_| package == self.package);
        let (outer, name) = found.unwrap_or(("", full_name));
        let is_keyword = KEYWORDS.split(' ').any(|keyword| name.split('.').next() == Some(keyword));
        match is_keyword || self.is_hidden(name, scope, outer) {
            true => format!(".{full_name}"),
            false => name.to_owned(),
        }
    }

    /// Returns whether a scope from `scope` up to, but not including, `outer` declares the first part of a name.
    pub fn is_hidden(&self, name: &str, scope: &str, outer: &str) -> bool {
        let first = name.split('.').next().unwrap_or_default();
        let mut inner = enclosing(scope).take_while(|inner| inner.len() > outer.len());
        inner.any(|inner| self.symbols.contains(&format!("{inner}.{first}")))
    }
}

/// Iterates over `a.b.c`, `a.b` and `a`.
fn enclosing(scope: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(scope), |scope| Some(scope.rsplit_once('.')?.0)).filter(|scope| !scope.is_empty())
}

fn symbols(pool: &DescriptorPool) -> HashSet<String> {
    let mut symbols = HashSet::new();
    for file in pool.files() {
        symbols.extend(enclosing(file.package_name()).map(str::to_owned));
    }
    symbols.extend(pool.all_messages().map(|message| message.full_name().to_owned()));
    symbols.extend(pool.all_enums().map(|enumeration| enumeration.full_name().to_owned()));
    symbols.extend(pool.all_extensions().map(|extension| extension.full_name().to_owned()));
    for service in pool.services() {
        symbols.insert(service.full_name().to_owned());
        symbols.extend(service.methods().map(|method| method.full_name().to_owned()));
    }
    symbols
}
