//! Writes JSON values as block-style YAML. Strings are quoted where a parser of YAML 1.1 or 1.2 could misread them.

use std::io;

use serde_json::Value;

/// Renders a value as a YAML document.
pub fn write(value: &Value) -> io::Result<String> {
    // Each scalar stays on one line, for `grep` and `diff`.
    let options = serde_saphyr::ser_options! { compact_list_indent: false, prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(value, options).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn indents_maps_and_lists_by_two_spaces() {
        let value = json!({"schema": 1, "data": [{"name": "clicks", "isr": [1, 2], "configs": {}}, {"name": "x"}], "empty": []});
        assert_eq!(
            write(&value).unwrap(),
            "schema: 1\ndata:\n  - name: clicks\n    isr:\n      - 1\n      - 2\n    configs: {}\n  - name: x\nempty: []\n"
        );
        assert_eq!(write(&json!([[1, 2], [3]])).unwrap(), "- - 1\n  - 2\n- - 3\n");
    }

    #[test]
    fn quotes_ambiguous_strings() {
        let other_types = ["", "no", "y", "Off", "Null", "12", "1e3", "0x1f", "010", "1_000", "12:30", "2024-01-01"];
        let syntax = ["a: b", "a:", "a #b", "x\ny", " x", "x ", "*"];
        for quoted in other_types.into_iter().chain(syntax) {
            let expected = format!("{0}: {0}\n", json!(quoted));
            assert_eq!(write(&json!({quoted: quoted})).unwrap(), expected);
        }
        for plain in ["clicks", "min.insync.replicas", "in sync", "/data/0", "__consumer_offsets", "User:alice"] {
            assert_eq!(write(&json!(plain)).unwrap(), format!("{plain}\n"));
        }
        assert_eq!(write(&json!("\u{9b}")).unwrap(), "\"\\x9B\"\n");
    }

    #[test]
    fn numbers_keep_all_their_digits() {
        let numbers = json!([u64::MAX, i64::MIN, 0.1, 1e300, "123456789012345678901234567890.10"]);
        assert_eq!(
            write(&numbers).unwrap(),
            "- 18446744073709551615\n- -9223372036854775808\n- 0.1\n- 1.0e+300\n- \"123456789012345678901234567890.10\"\n"
        );
    }

    #[test]
    fn output_round_trips_through_a_yaml_parser() {
        let value = json!({
            "": "empty", "a b": [null, true, -1, 2.5, "null", "Ünïcode", "tab\t", "#", {"deep": [[], {}, [{"x": "~"}]]}],
            "yes": "no", "k:v": "- x", "k:": "x:y", "multi": "one\ntwo\n", "quote": "\"'\\"
        });
        let read: Value = serde_saphyr::from_str(&write(&value).unwrap()).unwrap();
        assert_eq!(read, value);
    }
}
