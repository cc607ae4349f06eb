//! The keywords that have no subschemas: types, constants, and limits on numbers and lengths.

use logbus_model::plural;
use serde_json::{Number, Value};

use super::{Cause, Checked, Validator};
use crate::json::graph::{Limits, NumberRules, Rule, StringRules, Type};
use crate::json::text::{excerpt, list};
use crate::json::values;

impl Validator<'_> {
    /// Applies a rule that has no subschemas.
    pub(super) fn assertion(&mut self, rule: &Rule, value: &Value) -> Checked {
        match (rule, value) {
            (Rule::Never, _) => self.fail(|| "the schema does not allow a value here".to_owned()),
            (Rule::Types(types), _) => {
                let found = Type::of(value);
                let reason = || format!("expected {}, found {}", Type::names(types), found.name());
                self.require(types.iter().any(|kind| kind.includes(found)), Cause::Type, reason)
            }
            (Rule::Enum(permitted), _) => {
                let found = self.identity(value)?;
                let reason = || format!("expected one of [{}], found {}", list(permitted.iter()), excerpt(&found));
                self.require(permitted.contains(&found), Cause::Constant, reason)
            }
            (Rule::Const(permitted), _) => {
                let found = self.identity(value)?;
                let reason = || format!("expected {}, found {}", excerpt(permitted), excerpt(&found));
                self.require(*permitted == found, Cause::Constant, reason)
            }
            (Rule::Number(rules), Value::Number(number)) => self.number(rules, number),
            (Rule::String(rules), Value::String(text)) => self.string(rules, text),
            _ => Ok(()),
        }
    }

    pub(super) fn identity(&mut self, value: &Value) -> Checked<String> {
        let identity = values::identity(value);
        self.budget.spend(identity.len() / 16)?;
        Ok(identity)
    }

    fn number(&self, rules: &NumberRules, number: &Number) -> Checked {
        let bounds = [
            (&rules.inclusive.min, "at least", -1..=-1),
            (&rules.inclusive.max, "at most", 1..=1),
            (&rules.exclusive.min, "more than", -1..=0),
            (&rules.exclusive.max, "less than", 0..=1),
        ];
        for (limit, relation, refused) in bounds {
            if let Some(limit) =
                limit.as_ref().filter(|limit| refused.contains(&(values::compare(number, limit) as i8)))
            {
                return self.fail(|| format!("expected {relation} {limit}, found {number}"));
            }
        }
        match &rules.multiple_of {
            Some(factor) if !values::is_multiple(number, factor) => {
                self.fail(|| format!("expected a multiple of {factor}, found {number}"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn count(&self, limits: &Limits, count: usize, noun: &str) -> Checked {
        let (relation, limit) = match (&limits.min, &limits.max) {
            (Some(min), _) if values::compare(&count.into(), min).is_lt() => ("at least", min),
            (_, Some(max)) if values::compare(&count.into(), max).is_gt() => ("at most", max),
            _ => return Ok(()),
        };
        self.fail(|| format!("expected {relation} {}, found {count}", plural(limit, noun)))
    }

    fn string(&mut self, rules: &StringRules, text: &str) -> Checked {
        self.budget.spend_on_text(text)?;
        self.count(&rules.length, text.chars().count(), "character")?;
        match &rules.pattern {
            Some(pattern) if !pattern.is_match(text, &mut self.budget)? => {
                self.fail(|| format!("{:?} does not match the pattern {}", excerpt(text), excerpt(&pattern.source)))
            }
            _ => Ok(()),
        }
    }
}
