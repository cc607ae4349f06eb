//! Resolution of URI references (RFC 3986, section 5). Unlike in the `url` crate, the base may be relative or empty.

/// Splits a reference into the part before `#` and the fragment.
pub(crate) fn split_fragment(reference: &str) -> (&str, &str) {
    reference.split_once('#').unwrap_or((reference, ""))
}

/// Resolves a reference against a base. Neither has a fragment.
pub(crate) fn resolve(base: &str, reference: &str) -> String {
    if reference.is_empty() {
        return base.to_owned();
    }
    let ([base_scheme, base_authority, base_path, _], [scheme, authority, path, query]) =
        (split(base), split(reference));
    let (scheme, authority, path) = if !scheme.is_empty() {
        (scheme, authority, path.to_owned())
    } else if !authority.is_empty() {
        (base_scheme, authority, path.to_owned())
    } else if path.is_empty() {
        (base_scheme, base_authority, base_path.to_owned())
    } else if path.starts_with('/') {
        (base_scheme, base_authority, path.to_owned())
    } else {
        let root = if base_authority.is_empty() { "" } else { "/" };
        let directory = base_path.rfind('/').map_or(root, |slash| &base_path[..=slash]);
        (base_scheme, base_authority, format!("{directory}{path}"))
    };
    format!("{scheme}{authority}{}{query}", remove_dot_segments(&path))
}

/// Returns the scheme, authority, path and query, each with its delimiter.
fn split(uri: &str) -> [&str; 4] {
    let (rest, query) = uri.split_at(uri.find('?').unwrap_or(uri.len()));
    let colon = rest.find(':').filter(|&colon| !rest[..colon].contains('/'));
    let (scheme, rest) = rest.split_at(colon.map_or(0, |colon| colon + 1));
    let length = rest.strip_prefix("//").map_or(0, |host| 2 + host.find('/').unwrap_or(host.len()));
    let (authority, path) = rest.split_at(length);
    [scheme, authority, path, query]
}

/// Removes `.` and `..`. A relative path keeps its leading `..`, so that `../a.json` and `a.json` stay distinct.
fn remove_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match (segment, segments.as_slice()) {
            (".", _) | ("..", [""]) => {}
            ("..", [.., last]) if *last != ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    segments.join("/")
}
