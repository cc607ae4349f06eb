//! Reads the sources without their comments, literals and unit tests, and finds their imports.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub struct Source {
    pub path: PathBuf,
    /// The directory of its crate, relative to `src`.
    pub crate_dir: String,
    /// Path of the module in the crate.
    pub module: Vec<String>,
    /// The text without comments, literals and unit tests.
    pub code: String,
}

pub fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

pub fn sources() -> Vec<Source> {
    fn visit(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                visit(&path, found);
            } else if path.extension().is_some_and(|ext| ext == "rs") {
                found.push(path);
            }
        }
    }
    let src = root().join("src");
    let mut files = Vec::new();
    visit(&src, &mut files);
    files
        .into_iter()
        .map(|path| {
            let home = path.ancestors().find(|folder| folder.join("Cargo.toml").exists()).unwrap();
            let crate_dir =
                home.strip_prefix(&src).map_or_else(|_| String::new(), |crate_dir| crate_dir.display().to_string());
            let inside = path.strip_prefix(home).unwrap().with_extension("");
            let mut module: Vec<String> = inside.iter().map(|part| part.to_str().unwrap().to_owned()).collect();
            if module.last().is_some_and(|last| matches!(last.as_str(), "mod" | "lib")) {
                module.pop();
            }
            let code = production_code(&fs::read_to_string(&path).unwrap());
            Source { path: path.strip_prefix(root()).unwrap().to_owned(), crate_dir, module, code }
        })
        .collect()
}

/// Returns every path within its own crate that a file names, relative to the crate root.
pub fn imports(file: &Source) -> Vec<Vec<String>> {
    let mut paths = Vec::new();
    for (at, _) in file.code.match_indices("crate::") {
        if !file.code[..at].ends_with(is_word) {
            read_tree(&file.code[at + "crate::".len()..], Vec::new(), &mut paths);
        }
    }
    let mut rest = file.code.as_str();
    while let Some(at) = rest.find("super::") {
        let is_start = !rest[..at].ends_with(is_word) && !rest[..at].ends_with("::");
        rest = &rest[at..];
        let mut base = file.module.clone();
        while let Some(above) = rest.strip_prefix("super::") {
            rest = above;
            base.pop();
        }
        if is_start {
            read_tree(rest, base, &mut paths);
        }
    }
    paths
}

/// Reads `a::b`, `a::{b, c::d}` and the like. Returns the remaining text.
fn read_tree<'a>(text: &'a str, mut prefix: Vec<String>, paths: &mut Vec<Vec<String>>) -> &'a str {
    let mut text = text.trim_start();
    loop {
        if let Some(group) = text.strip_prefix('{') {
            let mut inside = group.trim_start();
            while !inside.is_empty() && !inside.starts_with('}') {
                let after = read_tree(inside, prefix.clone(), paths);
                let end = after.find([',', '}']).unwrap_or(after.len());
                inside = after[end..].trim_start_matches(',').trim_start();
            }
            return inside.strip_prefix('}').unwrap_or(inside);
        }
        let end = text.find(|c| !is_word(c)).unwrap_or(text.len());
        if end == 0 {
            break;
        }
        prefix.push(text[..end].to_owned());
        text = &text[end..];
        match text.strip_prefix("::") {
            Some(after) => text = after,
            None => break,
        }
    }
    paths.push(prefix);
    text
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the text without comments, literals and modules under `#[cfg(test)]`.
pub fn production_code(text: &str) -> String {
    let code = without_literals(text);
    let mut kept = String::with_capacity(code.len());
    let mut rest = code.as_str();
    while let Some(at) = rest.find("#[cfg(test)]") {
        kept.push_str(&rest[..at]);
        let after = &rest[at..];
        let open = after.find('{').unwrap_or(after.len());
        // `#[cfg(test)] use …;` ends before any brace.
        let end = match after.find(';') {
            Some(semicolon) if semicolon < open => semicolon + 1,
            _ => closing_brace(after, open),
        };
        rest = &after[end..];
    }
    kept.push_str(rest);
    kept
}

fn closing_brace(text: &str, open: usize) -> usize {
    let mut depth = 0usize;
    for (at, c) in text[open..].char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 1 => return open + at + 1,
            '}' => depth -= 1,
            _ => {}
        }
    }
    text.len()
}

fn without_literals(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let raw = rest.strip_prefix('r').map(|tail| tail.len() - tail.trim_start_matches('#').len());
        if rest.starts_with("//") {
            rest = &rest[rest.find('\n').unwrap_or(rest.len())..];
        } else if rest.starts_with("/*") {
            rest = &rest[rest.find("*/").map_or(rest.len(), |end| end + 2)..];
        } else if let Some(hashes) = raw.filter(|&n| !out.ends_with(is_word) && rest[1 + n..].starts_with('"')) {
            let close = format!("\"{}", "#".repeat(hashes));
            let body = &rest[hashes + 2..];
            rest = &body[body.find(&close).map_or(body.len(), |end| end + close.len())..];
        } else if c == '"' {
            rest = &rest[string_end(rest)..];
        } else if let Some(length) = char_literal(rest) {
            rest = &rest[length..];
        } else {
            out.push(c);
            rest = &rest[c.len_utf8()..];
        }
    }
    out
}

fn string_end(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            '\\' if !escaped => escaped = true,
            '"' if !escaped => return at + 1,
            _ => escaped = false,
        }
    }
    text.len()
}

/// Returns the length of the character literal at the start of `text`, or `None` for a lifetime or anything else.
fn char_literal(text: &str) -> Option<usize> {
    let body = text.strip_prefix('\'')?;
    if let Some(escape) = body.strip_prefix('\\') {
        let skipped = escape.chars().next()?.len_utf8();
        return Some(2 + skipped + escape[skipped..].find('\'')? + 1);
    }
    let length = body.chars().next()?.len_utf8();
    body[length..].starts_with('\'').then_some(length + 2)
}

#[test]
fn the_import_parser_sees_groups_supers_and_paths_in_expressions() {
    let text = r#"
        //! crate::comment
        use crate::{runtime::Task, api::{state::Machine, net}, server};
        use super::super::net::Thing;
        fn f() { let x = crate::format::open("crate::net::no"); /* crate::net::no */ }
        #[cfg(test)]
        mod tests { use crate::net::Server; fn g() { "}" } }
        fn h() -> crate::api::Plan { 'a'; }
    "#;
    let file = Source {
        path: PathBuf::new(),
        crate_dir: String::new(),
        module: vec!["api".into(), "x".into()],
        code: production_code(text),
    };
    let paths: BTreeSet<String> = imports(&file).iter().map(|path| path.join("::")).collect();
    let expected =
        ["api::Plan", "api::net", "api::state::Machine", "format::open", "net::Thing", "runtime::Task", "server"];
    assert_eq!(paths.into_iter().collect::<Vec<_>>(), expected);
}
