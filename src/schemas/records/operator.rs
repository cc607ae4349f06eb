//! The operators of a field condition.

use std::cmp::Ordering;

/// The relation that a field must have to a literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Operator {
    /// Splits a condition into its path, its operator and its value.
    ///
    /// The first `=` always belongs to the operator, so `a>b=c` tests the field `a>b` for equality.
    pub fn split(text: &str) -> Option<(&str, Operator, &str)> {
        if let Some((path, value)) = text.split_once('=') {
            let operator = match path.chars().next_back() {
                Some('!') => Operator::NotEqual,
                Some('<') => Operator::LessOrEqual,
                Some('>') => Operator::GreaterOrEqual,
                _ => return Some((path, Operator::Equal, value)),
            };
            return Some((&path[..path.len() - 1], operator, value));
        }

        let mut is_quoted = false;
        for (at, character) in text.char_indices() {
            match character {
                '"' => is_quoted = !is_quoted,
                '<' if !is_quoted => return Some((&text[..at], Operator::Less, &text[at + 1..])),
                '>' if !is_quoted => return Some((&text[..at], Operator::Greater, &text[at + 1..])),
                _ => {}
            }
        }
        None
    }

    /// Returns whether the operator needs values that have an order.
    pub const fn is_ordering(self) -> bool {
        !matches!(self, Operator::Equal | Operator::NotEqual)
    }

    /// Returns whether a field that compares with the literal in this way meets the condition.
    pub const fn accepts(self, ordering: Ordering) -> bool {
        match self {
            Operator::Equal => ordering.is_eq(),
            Operator::NotEqual => ordering.is_ne(),
            Operator::Less => ordering.is_lt(),
            Operator::LessOrEqual => ordering.is_le(),
            Operator::Greater => ordering.is_gt(),
            Operator::GreaterOrEqual => ordering.is_ge(),
        }
    }
}
