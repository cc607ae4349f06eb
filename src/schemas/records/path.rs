//! The syntax of a path to a field, and the selection of the values at a path.

use logbus_schema::{MAX_DEPTH, Tag, Tags};
use smallvec::SmallVec;

use crate::json::{Level, find_members, level};
use crate::value::{MAX_EMBEDDING, TypedValue};

/// A path such as `card.number`, `$.items[0].sku` or `$."first name"`.
///
/// It passes through unions, through JSON in strings, and through arrays for which it has no index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldPath {
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A field or a map key.
    Name { text: String, is_quoted: bool },
    /// An item of an array, or every item.
    Item(Option<usize>),
}

impl FieldPath {
    /// Parses a path. The error is the cause, without the path.
    pub fn parse(text: &str) -> Result<FieldPath, &'static str> {
        let rest = text.strip_prefix('$').filter(|rest| rest.starts_with(['.', '['])).unwrap_or(text);
        let mut steps = Vec::new();
        let mut rest = rest.strip_prefix('.').unwrap_or(rest);
        while !rest.is_empty() {
            let (step, after) = match split_item(rest) {
                Some(item) => item,
                None if steps.is_empty() => split_name(rest)?,
                None => split_name(rest.strip_prefix('.').ok_or("a dot is missing before a name")?)?,
            };
            steps.push(step);
            rest = after;
        }
        Ok(FieldPath { steps })
    }

    /// Calls `visit` with each value at the path. Returns `None` if the JSON on the way is invalid or too deep.
    pub fn select(&self, root: TypedValue<'_>, visit: &mut dyn FnMut(TypedValue<'_>)) -> Option<()> {
        select(&self.steps, root, 0, 0, visit)
    }
}

fn split_item(text: &str) -> Option<(Step, &str)> {
    let (index, rest) = text.strip_prefix('[')?.split_once(']')?;
    Some((Step::Item(if matches!(index, "" | "*") { None } else { Some(index.parse().ok()?) }), rest))
}

fn split_name(text: &str) -> Result<(Step, &str), &'static str> {
    if let Some(quoted) = text.strip_prefix('"') {
        let (name, rest) = quoted.split_once('"').ok_or("a quote is not closed")?;
        return Ok((Step::Name { text: name.to_owned(), is_quoted: true }, rest));
    }
    let end = text.char_indices().find(|&(at, c)| c == '.' || split_item(&text[at..]).is_some());
    match text.split_at(end.map_or(text.len(), |(at, _)| at)) {
        ("", _) => Err("a name is missing after a dot"),
        (name, rest) => Ok((Step::Name { text: name.to_owned(), is_quoted: false }, rest)),
    }
}

/// Returns the steps after those that spell a member's name, which may itself contain dots.
fn after_name<'s>(mut steps: &'s [Step], mut name: &str) -> Option<&'s [Step]> {
    loop {
        let [Step::Name { text, .. }, rest @ ..] = steps else { return None };
        // Most names differ in their first byte.
        if let ([wanted, ..], [first, ..]) = (text.as_bytes(), name.as_bytes())
            && *wanted != *first
        {
            return None;
        }
        match name.strip_prefix(text.as_str())? {
            "" => return Some(rest),
            more => (steps, name) = (rest, more.strip_prefix('.')?),
        }
    }
}

fn has_field(value: TypedValue<'_>, steps: &[Step]) -> bool {
    let mut is_found = false;
    find_members(value.json(), |name| after_name(steps, name), |_, _| is_found = true).is_some() && is_found
}

fn select(
    steps: &[Step],
    value: TypedValue<'_>,
    depth: usize,
    embedding: usize,
    visit: &mut dyn FnMut(TypedValue<'_>),
) -> Option<()> {
    if steps.is_empty() {
        visit(value);
        return Some(());
    }
    if depth > MAX_DEPTH {
        return None;
    }
    let is_wrapper = value.tag() == Some(Tag::Wrapper);
    if !is_wrapper && matches!(value.json().as_bytes(), [b'{', ..]) {
        // Nothing is visited until the whole object has proved to be valid.
        let mut found = SmallVec::<_, 2>::new();
        find_members(value.json(), |name| after_name(steps, name), |rest, member| found.push((rest, member)))?;
        return found
            .iter()
            .try_for_each(|(rest, member)| select(rest, value.child(member), depth + 1, embedding, visit));
    }
    match level(value.json())? {
        Level::Object(members) => {
            for (index, (name, member)) in members.iter().enumerate() {
                let member = value.child(member);
                let mut rest = after_name(steps, name);
                // A path may name the branch, but a field with the same name takes precedence.
                if is_wrapper && index + 1 == members.len() && (rest.is_none() || has_field(member, steps)) {
                    rest = Some(steps);
                }
                if let Some(rest) = rest {
                    select(rest, member, depth + 1, embedding, visit)?;
                }
            }
        }
        Level::Array(items) => {
            let (items, rest) = match steps {
                [Step::Item(Some(index)), rest @ ..] => (items.get(*index..=*index).unwrap_or_default(), rest),
                [Step::Item(None), rest @ ..] => (&items[..], rest),
                _ => (&items[..], steps),
            };
            items.iter().try_for_each(|item| select(rest, value.child(item), depth + 1, embedding, visit))?;
        }
        Level::Scalar => {
            if let Some(content) = value.content().filter(|_| embedding < MAX_EMBEDDING)
                && let Some(json) = crate::json::document(&content)
            {
                // Text that only starts like JSON has no fields, which is not an error.
                let _ = select(steps, TypedValue::new(json, &Tags::default()), depth + 1, embedding + 1, visit);
            }
        }
    }
    Some(())
}
