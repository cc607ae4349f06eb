//! A quick pass over `.proto` text, which enforces the limits that the parser lacks and lists the imports.

/// Maximum number of declarations, options and list items in a file.
pub(crate) const MAX_ELEMENTS: usize = 200_000;
/// Maximum nesting of brackets.
pub(crate) const MAX_NESTING: usize = 64;
/// Maximum number of parts in a dotted name. In an option, each part is one more level of nesting.
const MAX_NAME_PARTS: usize = 32;

pub(crate) const NO_EDITIONS: &str =
    "Protobuf editions are not supported; use syntax = \"proto3\" or syntax = \"proto2\" instead";

/// Returns the offset and the reason if the text uses editions or exceeds a limit.
pub(crate) fn check(text: &str) -> Result<(), (usize, String)> {
    if let Some((offset, "edition")) = tokens(text).next() {
        return Err((offset, NO_EDITIONS.into()));
    }
    let mut depth = 0usize;
    let mut dots = 0;
    let mut elements = 0;
    // The parser copies the options of an `extensions` statement to each of its ranges.
    let mut ranges = 0;
    let mut copies = 0;
    let mut previous = ";";
    for (offset, token) in tokens(text) {
        match token {
            "{" | "[" | "<" => depth += 1,
            "}" | "]" | ">" => depth = depth.saturating_sub(1),
            "." => dots += 1,
            _ => {}
        }
        match token {
            "extensions" if matches!(previous, ";" | "{" | "}") => ranges = 1,
            "," if ranges > 0 => ranges += 1,
            "[" if ranges > 0 => (copies, ranges) = (ranges - 1, 0),
            ";" if previous == "]" || ranges > 0 => (copies, ranges) = (0, 0),
            _ => {}
        }
        if matches!(token, ";" | "," | "{" | "=" | ":") {
            dots = 0;
        }
        elements += usize::from(matches!(token, ";" | "," | "{")) + copies * (1 + token.len() / 64);
        previous = token;
        if depth > MAX_NESTING {
            return Err((offset, format!("the schema is nested more than {MAX_NESTING} levels deep")));
        } else if dots >= MAX_NAME_PARTS {
            return Err((offset, format!("a name has more than {MAX_NAME_PARTS} parts")));
        } else if elements > MAX_ELEMENTS {
            return Err((offset, too_many_elements()));
        }
    }
    Ok(())
}

pub(crate) fn too_many_elements() -> String {
    format!("the schema has more than {MAX_ELEMENTS} declarations and options")
}

/// Returns the import paths, also of a text with errors, so that the caller gets as far as the parser's message.
pub(crate) fn imports(text: &str) -> Vec<String> {
    let mut statement = String::new();
    let text = logbus_model::text::decode_lossy(text.as_bytes());
    let mut tokens = tokens(&text).map(|(_, token)| token);
    let (mut depth, mut previous) = (0usize, ";");
    let mut paths = Vec::new();
    while let Some(token) = tokens.next() {
        match token {
            "{" => depth += 1,
            "}" => depth = depth.saturating_sub(1),
            "import" if depth == 0 && matches!(previous, ";" | "}") => {
                // The parser resolves escapes, and refuses paths that leave the import directory.
                statement.clear();
                statement.push_str("import ");
                statement.extend(tokens.by_ref().take_while(|&token| token != ";").take(MAX_NESTING));
                statement.push(';');
                paths.extend(protox_parse::parse("", &statement).into_iter().flat_map(|file| file.dependency));
                continue;
            }
            _ => {}
        }
        previous = token;
    }
    paths
}

/// Splits text into words, quoted strings and single characters, with their offsets. Comments are skipped.
fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_ascii_start();
            let end_of_comment = match rest.as_bytes() {
                [b'/', b'/', ..] | [b'#', ..] => "\n",
                [b'/', b'*', ..] => "*/",
                _ => break,
            };
            let opener = if rest.starts_with('#') { 1 } else { 2 };
            rest = rest[opener..].split_once(end_of_comment).map_or("", |(_, after)| after);
        }
        let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        let length = match *rest.as_bytes().first()? {
            quote @ (b'"' | b'\'') => {
                let mut escaped = true;
                let end = rest.bytes().position(|byte| {
                    let is_end = byte == b'\n' || (byte == quote && !escaped);
                    escaped = byte == b'\\' && !escaped;
                    is_end
                });
                end.map_or(rest.len(), |end| end + 1)
            }
            byte if is_word(byte) => rest.bytes().take_while(|&byte| is_word(byte)).count(),
            _ => rest.chars().next()?.len_utf8(),
        };
        let offset = text.len() - rest.len();
        let token;
        (token, rest) = rest.split_at(length);
        Some((offset, token))
    })
}
