//! Parses the patterns of a mask, and matches them against a path, one name at a time.

use wildmatch::WildMatch;

use crate::path::{FieldPath, Step};

/// Patterns that match the end of a path, in any case. Array indexes are ignored, so every item is hidden.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patterns(Vec<Vec<WildMatch>>);

/// The patterns that have matched in part: the index of each, and of the glob that must match next.
pub(crate) type Progress = Vec<(usize, usize)>;

impl Patterns {
    /// Parses patterns that are separated by commas.
    pub fn parse(list: &str) -> Result<Patterns, String> {
        let patterns = list.split(',').map(str::trim).filter(|pattern| !pattern.is_empty());
        let parse = |pattern| globs(pattern).map_err(|cause| format!("cannot parse `{pattern}`: {cause}"));
        patterns.map(parse).collect::<Result<_, _>>().map(Patterns)
    }

    pub fn everything() -> Patterns {
        Patterns(vec![vec![WildMatch::new("*")]])
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Enters a field. Returns `None` if it is hidden. A flattened name such as `items[0].pin` counts as a path.
    pub fn enter_field(&self, progress: &Progress, name: &str) -> Option<Progress> {
        let mut progress = progress.clone();
        for (index, segment) in segments(&name.to_lowercase()).enumerate() {
            let (next, is_complete) = self.advance(&progress, segment);
            if is_complete {
                return None;
            }
            let is_index = index > 0 && segment.bytes().all(|byte| byte.is_ascii_digit());
            progress = if is_index { merged(next, &progress) } else { next };
        }
        Some(progress)
    }

    /// Enters the branch of a union, which a pattern need not name. Returns `None` if it is hidden.
    pub fn enter_branch(&self, progress: &Progress, name: &str) -> Option<Progress> {
        let (named, is_complete) = segments(&name.to_lowercase())
            .fold((progress.clone(), false), |(progress, _), segment| self.advance(&progress, segment));
        (!is_complete).then(|| merged(named, progress))
    }

    /// Returns whether a field of this name is hidden at some path.
    pub fn may_hide(&self, name: &str) -> bool {
        let is_last = |segment: &str| self.0.iter().filter_map(|globs| globs.last()).any(|glob| glob.matches(segment));
        segments(&name.to_lowercase()).any(is_last)
    }

    /// Enters the only member of an object, which may be a field or the branch of a union in Avro's JSON encoding.
    pub fn enter_only_member(&self, progress: &Progress, name: &str) -> Option<Progress> {
        self.enter_field(progress, name).map(|next| merged(next, progress))
    }

    /// Returns the progress after one more name, and whether a pattern ends there.
    fn advance(&self, progress: &Progress, name: &str) -> (Progress, bool) {
        let mut next = Progress::new();
        let mut is_complete = false;
        for (pattern, at) in (0..self.0.len()).map(|pattern| (pattern, 0)).chain(progress.iter().copied()) {
            let globs = &self.0[pattern];
            if globs[at].matches(name) {
                is_complete |= at + 1 == globs.len();
                next.extend((at + 1 < globs.len()).then_some((pattern, at + 1)));
            }
        }
        (next, is_complete)
    }
}

fn merged(mut progress: Progress, other: &Progress) -> Progress {
    progress.extend(other);
    progress.sort_unstable();
    progress.dedup();
    progress
}

fn segments(name: &str) -> impl Iterator<Item = &str> {
    name.split(['.', '[']).map(|segment| segment.trim_end_matches(']'))
}

/// Parses one pattern. It is stricter than a search, because a mistake here would silently show the field.
fn globs(pattern: &str) -> Result<Vec<WildMatch>, String> {
    if pattern.starts_with(['"', '\'']) {
        return Err("remove the quotes around it".to_owned());
    }
    let mut globs = Vec::new();
    for step in FieldPath::parse(pattern)?.steps {
        let Step::Name { text, is_quoted } = step else { continue };
        if let Some(odd) = text.chars().find(|&c| !is_quoted && !c.is_alphanumeric() && !"_-*?@$:".contains(c)) {
            return Err(format!(
                "unexpected {odd:?}; separate fields with commas, and write an unusual name as $.\"first name\""
            ));
        }
        globs.extend(segments(&text.to_lowercase()).map(WildMatch::new));
    }
    if globs.is_empty() { Err("it names no field".to_owned()) } else { Ok(globs) }
}
