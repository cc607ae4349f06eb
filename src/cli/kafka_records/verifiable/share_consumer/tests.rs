use super::*;
use logbus_model::ErrorCode;

fn run_captured(line: &str) -> (u8, String, String) {
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut err = Vec::new();
    let mut streams = Streams { out: &mut out, err: &mut err };
    let code = run(&args, &mut streams).map_or_else(|stop| stop.finish(&[], &mut streams), |()| 0);
    (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
}

#[test]
fn help_and_usage_errors_match_kafka() {
    let (code, out, _) = run_captured("");
    assert_eq!(code, 0);
    assert!(
        out.starts_with("usage: verifiable-share-consumer\n       [-h] --topic TOPIC --group-id GROUP-ID\n"),
        "{out}"
    );
    assert!(
        out.contains(
            "\nConnection Group:\n  Group of arguments for connection to brokers\n\n  --bootstrap-server HOST1"
        )
    );
    assert_eq!(run_captured("--help").0, 1);
    let missing = run_captured("--topic t");
    assert!(
        missing.2.ends_with("verifiable-share-consumer: error: argument --group-id is required\n"),
        "{}",
        missing.2
    );
    let mode = run_captured("--topic t --group-id g --bootstrap-server a:1 --acknowledgement-mode x");
    assert!(
        mode.2.ends_with("No enum constant org.apache.kafka.tools.VerifiableShareConsumer.AcknowledgementMode.X\n")
    );
}

#[test]
fn event_field_order_matches_kafka() {
    let answer = |error| Acknowledged { topic: "t".into(), partition: 1, offsets: vec![4, 5], error };
    let mut out = Vec::new();
    let mut err = Vec::new();
    let mut total = 0;
    let mut streams = Streams { out: &mut out, err: &mut err };
    let refused = answer(Some((ErrorCode::InvalidRecordState, None)));
    report_acknowledgements(&[answer(None), refused], &[], &mut total, &mut streams).unwrap();
    let text = String::from_utf8(out).unwrap();
    let part = "\"name\":\"offsets_acknowledged\",\"count\":2,\"partitions\":[{\"topic\":\"t\",\"partition\":1,\"count\":2,\"offsets\":[4,5]}]";
    let lines: Vec<&str> = text.lines().map(|line| line.split_once(',').unwrap().1).collect();
    assert_eq!(lines[0], format!("{part},\"success\":true}}"));
    assert_eq!(
        lines[1],
        format!("{part},\"error\":\"{}\",\"success\":false}}", ErrorCode::InvalidRecordState.message())
    );
    assert_eq!(total, 2);
}

#[test]
fn ack_pattern_cycles_by_offset() {
    let pattern = |text: &str| pattern(text, AckMode::Async);
    let three = pattern("accept, release,REJECT").unwrap();
    assert_eq!(ack_type_for(&three, 4), Some(Acknowledge::Release));
    assert_eq!(
        serde_json::Value::Object(count_ack_types(&three, &[0, 3, 5])),
        serde_json::json!({"ACCEPT": 2, "REJECT": 1})
    );
    assert_eq!(ack_type_for(&pattern("").unwrap(), 4), None);
    assert!(pattern("accept,x").is_err() && pattern("renew").is_err() && pattern("accept,renew").is_err());
}
