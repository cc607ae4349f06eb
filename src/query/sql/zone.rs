//! Reads the times that a statement spells without a zone in the caller's zone. Times in records stay in UTC.

use logbus_ops::times::{parse_time, rfc3339};

use crate::tokens::{Kind, tokenize};
use crate::{Result, SqlError, time};

/// Returns the instant of a literal, if it is a date or a time in ISO 8601 without a zone.
pub(crate) fn instant(literal: &str, zone: &str) -> Option<String> {
    let after_date = literal.get("2026-11-22".len()..)?;
    let lacks_zone = after_date.bytes().all(|byte| byte.is_ascii_digit() || b"Tt :.".contains(&byte));
    time::parse(literal).filter(|_| lacks_zone)?;

    parse_time(&format!("{literal} {zone}"), 0).ok().map(rfc3339)
}

/// Resolves the literals that a statement itself converts to times, with `epoch_ms` or `CAST`.
pub(crate) fn resolve_conversions(statement: &str, zone: &str, now_ms: i64) -> Result<String> {
    if parse_time(&format!("00:00 {zone}"), now_ms).is_err() {
        return Err(SqlError::invalid(
            format!("unknown time zone `{zone}`"),
            "name a zone such as Europe/Paris or UTC",
        ));
    }

    let mut resolved = String::new();
    let mut copied_to = 0;
    let tokens = tokenize(statement);
    for at in 0..tokens.len() {
        let literal = match &tokens[at..] {
            [name, open, literal, close, ..] if name.is("epoch_ms") && open.is("(") && close.is(")") => literal,
            [open, literal, word, to, ..] if open.is("(") && word.is("AS") && to.is_any(&["TIMESTAMP", "DATETIME"]) => {
                literal
            }
            _ => continue,
        };
        // A relative time takes no zone, and one with an offset keeps it.
        if literal.kind == Kind::String
            && let Ok(ms) = parse_time(&format!("{} {zone}", literal.unquoted()), now_ms)
        {
            resolved += &format!("{}'{}'", &statement[copied_to..literal.span.start], rfc3339(ms));
            copied_to = literal.span.end;
        }
    }
    Ok(resolved + &statement[copied_to..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_time_without_a_zone_moves() {
        let in_tokyo = |literal| instant(literal, "JST");
        assert_eq!(in_tokyo("2026-11-22").unwrap(), "2026-11-21T15:00:00.000Z");
        assert_eq!(in_tokyo("2026-11-22 14:00").unwrap(), "2026-11-22T05:00:00.000Z");
        assert_eq!(["2026-11-22T14:00Z", "2026-11-22 14:00-05", "1795356000000"].map(in_tokyo), [None, None, None]);
    }

    #[test]
    fn conversions_get_the_zone_and_other_text_does_not() {
        let resolve = |sql| resolve_conversions(sql, "JST", 0).unwrap();
        assert_eq!(
            resolve("SELECT epoch_ms('2026-11-22 09:00'), CAST('2026-11-22 10:00' AS timestamp)"),
            "SELECT epoch_ms('2026-11-22T00:00:00.000Z'), CAST('2026-11-22T01:00:00.000Z' AS timestamp)"
        );

        let others = "SELECT epoch_ms('-1h'), CAST('2026-11-22' AS DATE) WHERE day = '2026-11-22'";
        assert_eq!(resolve(others), others);
        assert!(resolve_conversions(others, "Mars/Olympus", 0).is_err());
    }
}
