use super::*;

fn config(pairs: &[(&str, &str)]) -> Config {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned()))).collect()
}

#[test]
fn secret_keys_are_masked_and_others_are_not() {
    let secrets = Secrets::new(&[], ["licence".to_owned()].into());
    for key in [
        "connection.password",
        "aws.secret.access.key",
        "snowflake.private.key",
        "value.converter.basic.auth.user.info",
        "splunk.hec.token",
        "gcs.credentials.json",
        "apiKey",
        "db.pwd",
        "licence",
    ] {
        assert_eq!(secrets.mask_value(key, "x"), MASK, "{key}");
        assert_eq!(secrets.mask_value(key, "${file:/etc/db:password}"), "${file:/etc/db:password}", "{key}");
        assert_eq!(secrets.mask_value(key, "x${env:REST}"), MASK, "{key}");
    }
    for key in ["key.converter", "topics", "oauth.token.url", "s3.credentials.provider.class", "errors.bypass"] {
        assert_eq!(secrets.mask_value(key, "x"), "x", "{key}");
    }
}

#[test]
fn credentials_inside_values_are_masked() {
    for (value, masked) in [
        ("mongodb://ann:p@ss/w@db:27017/x", "mongodb://ann:#@db:27017/x"),
        ("amqp://ann@corp:12/34@mq", "amqp://ann@corp:#@mq"),
        (
            "jdbc:postgresql://db:5432/x?user=a@b&password=pw&ssl=1",
            "jdbc:postgresql://db:5432/x?user=a@b&password=#&ssl=1",
        ),
        ("jdbc:sqlserver://db:1433;Password={a;b}}c};x=1", "jdbc:sqlserver://db:1433;Password={#};x=1"),
        ("jdbc:sqlserver://db;password=a&b c;x=1", "jdbc:sqlserver://db;password=#;x=1"),
        ("jdbc:mysql://db/x?password=a;b&pwd=&x=1", "jdbc:mysql://db/x?password=#&pwd=&x=1"),
        ("jdbc:oracle:thin:ann/pw@db:1521/x", "jdbc:oracle:thin:ann/#@db:1521/x"),
        (r#"Plain required username="a" password="p \" w";"#, r##"Plain required username="a" password="#";"##),
        ("Scram required password = 'p w';", "Scram required password = '#';"),
        ("Endpoint=sb://x/;SharedAccessKey=a+b=", "Endpoint=sb://x/;SharedAccessKey=#"),
        (r#"{"private_key": "a b", "id": "c"}"#, r##"{"private_key": "#", "id": "c"}"##),
        ("Accept:text/plain|Authorization: Bearer a.b", "Accept:text/plain|Authorization: Bearer #"),
        ("X-Api-Key: abc", "X-Api-Key: #"),
        (r#"[{"name":"Authorization","value":"Bearer X"}]"#, r##"[{"name":"Authorization","value":"#"}]"##),
        (
            r#"[{"value": "a}b", "key": "X-Api-Key"}, {"key": "Accept", "value": "c"}]"#,
            r##"[{"value": "#", "key": "X-Api-Key"}, {"key": "Accept", "value": "c"}]"##,
        ),
        ("[{name=apikey, value=X}]", "[{name=apikey, value=#}]"),
        (r#"{"Authorization": ["Basic X", "Y"], "a": "b"}"#, r#"{"Authorization": [#], "a": "b"}"#),
        (r#"[["X-Auth", "Bearer X"]]"#, r##"[["X-Auth", "Bearer #"]]"##),
        ("Content-Type:application/json|apikey:X Y|a:b", "Content-Type:application/json|apikey:#|a:b"),
        ("a:b, token:X, c:d", "a:b, token:#, c:d"),
        ("Cookie: a=X; b=Y", "Cookie: #"),
        ("user: ann\npassword: X Y\nhost: db", "user: ann\npassword: #\nhost: db"),
        ("{'password': 'X', 'user': 'ann'}", "{'password': '#', 'user': 'ann'}"),
        (r#"{"db": "{\"password\":\"X\"}"}"#, r##"{"db": "{\"password\":\"#\"}"}"##),
        ("<user>ann</user><password>X</password>", "<user>ann</user><password>#</password>"),
        ("https://TOKEN@host/a", "https://#@host/a"),
        ("https://TOKEN:@host", "https://#:@host"),
        ("https://host/a?key=X&b=c&code=Y", "https://host/a?key=#&b=c&code=#"),
        ("https://hooks.slack.com/services/T0/B0/X", "https://hooks.slack.com/#"),
        (
            "-----BEGIN PRIVATE KEY-----\nX\n-----END PRIVATE KEY-----",
            "-----BEGIN PRIVATE KEY-----#-----END PRIVATE KEY-----",
        ),
    ] {
        assert_eq!(mask_inline(value), masked.replace('#', MASK));
    }
}

#[test]
fn references_and_plain_urls_stay() {
    for value in [
        "http://registry:8081,http://other:8081",
        "mongodb://${file:/s:user}:${file:/s:pw}@db",
        "jdbc:mysql://db/x?password=${env:PW}&a=b",
        r#"Plain required password="${vault:kafka:pw}";"#,
        "${file:/etc/kafka/db.secret:password}",
        "Authorization: Bearer ${secret:api:token}",
        "sftp://ann@host,http://secrets:8200",
        "secrets.example.com:9092",
        "a.TokenExpiredException: key=7 expired",
        r#"{"name": "Accept", "value": "text/plain"}"#,
    ] {
        assert_eq!(mask_inline(value), value);
    }
}

#[test]
fn secrets_are_masked_where_a_trace_quotes_them() {
    let config = config(&[("password", "hunter2"), ("url", "x://a:opensesame@b"), ("db.pwd", "at")]);
    assert_eq!(
        Secrets::new(&[&config], BTreeSet::new()).mask_text("hunter2, 'opensesame' or at: fatal"),
        "(hidden), '(hidden)' or (hidden): fatal"
    );
}

#[test]
fn a_mask_is_replaced_by_its_secret_or_refused() {
    let current = config(&[("password", "hunter2"), ("url", "x://a:pw@b")]);
    let secrets = Secrets::new(&[&current], BTreeSet::new());
    assert_eq!(secrets.unmask(secrets.mask_config(&current), &current).unwrap(), current);
    for wanted in
        [("url", "x://a:(hidden)@other"), ("new.password", MASK), ("password", "********"), ("password", PLACEHOLDER)]
    {
        assert!(secrets.unmask(config(&[wanted]), &current).is_err(), "{wanted:?}");
    }
}
