use super::*;
use logbus_schema::Field;

fn options() -> CsvOptions {
    CsvOptions {
        key_column: None,
        value_column: None,
        null: None,
        value_type: None,
        max_row_bytes: 1 << 20,
        trusts_header: false,
        has_fixed_key: false,
        note: None,
    }
}

/// Returns each row as `FIRST_LINE KEY VALUE`, or the error.
fn rows(mut input: &[u8], options: &CsvOptions) -> Result<Vec<String>, String> {
    let mut all = Vec::new();
    let read = for_each(&mut input, options, &mut |Row { lines, key, value }| {
        let [key, value] = [key, value].map(|text| text.unwrap_or_else(|| "-".to_owned()));
        all.push(format!("{} {key} {value}", lines.start));
        true
    });
    read.map(|()| all).map_err(|error| error.message)
}

#[test]
fn separators_line_endings_and_empty_rows_do_not_change_the_records() {
    let options = CsvOptions { key_column: Some("id".to_owned()), ..options() };
    let expected = [r#"2 007 {"id":"007","note":"a,b;\"c\""}"#, r#"4 - {"id":"","note":"x"}"#];

    for separator in [",", ";", "\t", "|"] {
        for (start, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r")] {
            let lines = ["id~note~", r#"007~"a,b;""c"""~"#, "~~", "~x", "  ", "", ""];
            let text = format!("{start}{}", lines.join(end).replace('~', separator));
            assert_eq!(rows(text.as_bytes(), &options).unwrap(), expected, "{text:?}");
        }
    }
}

#[test]
fn columns_named_key_and_value_are_the_record() {
    let options = CsvOptions { null: Some("NULL".to_owned()), ..options() };
    let text = b"key,value\n\"a,1\",\"two\r\nlines\"\nb,NULL\nc,5\" disk\n";

    assert_eq!(rows(text, &options).unwrap(), ["2 a,1 two\r\nlines", "4 b -", "5 c 5\" disk"]);
}

#[test]
fn a_schema_gives_the_columns_their_types() {
    let types = [("n", DataType::Int), ("ok", DataType::Boolean), ("zip", DataType::String), ("day", DataType::Date)];
    let fields = types.map(|(name, data_type)| Field { name: name.to_owned(), data_type, is_nullable: true });
    let options = CsvOptions { value_type: Some(DataType::Record(fields.into())), ..options() };

    assert_eq!(
        rows(b"n,ok,zip,day\n12,TRUE,12345,2026-01-02\n,false,,\n", &options).unwrap(),
        [
            r#"2 - {"n":12,"ok":true,"zip":"12345","day":"2026-01-02"}"#,
            r#"3 - {"n":null,"ok":false,"zip":"","day":null}"#
        ]
    );
}

#[test]
fn a_row_that_would_be_dropped_merged_or_cut_is_an_error() {
    let cases: [(&[u8], &str); 11] = [
        (b"a,b\nx,y\nx,y,z\n", "line 3 has 3 fields"),
        (b"a,b\nx\n", "line 2 has 1 field"),
        (b"Report\na;b\nx;y\n", "line 2 has 2 fields"),
        (b"Report,,\na,b,c\n", "line 2 has a value in column 2"),
        (b"a,b\nx,\"y\nz,w\n", "line 2: a quote is not closed"),
        (b"a,b\nx,\"y\nz,\"w\"\n", "line 2: a quote is not closed"),
        (b"a,b\nx,\"y", "line 2: a quote is not closed"),
        (b"a,b\nx,\"y\n", "line 2: a quote is not closed"),
        (b"a,b\nx,M\xfcller\n", "line 2: it is not UTF-8"),
        (b"a,a\nx,y\n", "line 1: two columns"),
        (b"alice,12.50\nbob,3\n", "line 1: the first row must name"),
    ];
    for (text, expected) in cases {
        let error = rows(text, &options()).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}
