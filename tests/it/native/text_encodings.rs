//! Input files with byte order marks, UTF-16, and the line endings and separators of other systems.

use std::path::Path;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};

const GROUP: &str = "Jobs[[Order, Shop, Version=1]]";

fn run<const N: usize>(broker: &Broker, words: [&str; N]) -> CommandResult {
    command_result(logbus(words).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn done<const N: usize>(broker: &Broker, words: [&str; N]) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words:?}\n{}{}", ran.out, ran.err);
    ran.out
}

/// Encodes text as UTF-16LE with a BOM, as Windows PowerShell's `>` does.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn write_file(folder: &Path, name: &str, bytes: &[u8]) -> String {
    let path = folder.join(name);
    std::fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

#[test]
fn both_producers_accept_cr_and_crlf_line_endings() {
    let broker = Broker::start();
    for (topic, words) in [
        ("native", vec!["produce", "native", "-b"]),
        ("kafka", vec!["kafka-console-producer", "--topic", "kafka", "--bootstrap-server"]),
    ] {
        done(&broker, ["topics", "create", topic]);
        let bootstrap = broker.bootstrap();
        let sent =
            run_with_stdin(&mut logbus(words.into_iter().chain([bootstrap.as_str()])), "\u{feff}one\rtwo\r\nthree\n");
        assert_eq!(sent.code, 0, "{}", sent.err);
        assert_eq!(done(&broker, ["consume", topic, "--from-beginning", "--until", "end"]), "one\ntwo\nthree\n");
    }
}

#[test]
fn producers_guess_no_encoding_and_raw_keeps_a_byte_order_mark() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let folder = tempfile::tempdir().unwrap();
    done(&broker, ["topics", "create", "t"]);

    for words in [
        &["produce", "t", "--raw", "-b"][..],
        &["produce", "t", "-b"],
        &["kafka-console-producer", "--topic", "t", "--bootstrap-server"],
    ] {
        let sent = run_with_stdin(logbus(words).arg(&bootstrap), "a\0b\0c\0");
        assert_eq!(sent.code, 0, "{words:?}: {}", sent.err);
    }
    for bytes in ["\u{feff}a".as_bytes(), &utf16("a")] {
        done(&broker, ["produce", "t", "--raw", "-f", &write_file(folder.path(), "marked", bytes)]);
    }
    let line = write_file(folder.path(), "line.json", &utf16("{\"value\":\"a\"}\r\n"));
    done(&broker, ["produce", "t", "--raw", "--input-format", "json", "-f", &line]);

    let values =
        done(&broker, ["consume", "t", "--from", "0", "--until", "end", "--value-format", "hex", "-f", "{value}"]);
    let expected = ["610062006300", "610062006300", "610062006300", "efbbbf61", "fffe6100", "61"];
    assert_eq!(values.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn keys_are_the_same_with_a_bom_and_in_utf_16() {
    let broker = Broker::start();
    let folder = tempfile::tempdir().unwrap();
    done(&broker, ["topics", "create", "t"]);
    for (name, bytes) in [("marked", "\u{feff}ключ,1\n".as_bytes().to_vec()), ("wide", utf16("ключ,1\r\n"))] {
        let file = write_file(folder.path(), name, &bytes);
        done(&broker, ["produce", "t", "-k", ",", "-f", &file]);
    }
    let keys = done(&broker, ["consume", "t", "--from-beginning", "--until", "end", "--format", "{key}={value}"]);
    assert_eq!(keys, "ключ=1\nключ=1\n");
}

#[test]
fn an_oversized_line_is_reported_with_the_limit_and_the_lines_already_sent() {
    let broker = Broker::start();
    done(&broker, ["topics", "create", "t"]);
    let lines = format!("one\ntwo\n{}\nfour\n", "x".repeat(2_000));
    let bootstrap = broker.bootstrap();
    let words = ["produce", "t", "-X", "max.request.size=1000", "-b", bootstrap.as_str()];
    let refused = run_with_stdin(&mut logbus(words), &lines);
    assert_eq!(refused.code, 1);
    for part in ["line 3: ", "max.request.size=1000", "the previous 2 lines were sent", "-X max.request.size=BYTES"] {
        assert!(refused.err.contains(part), "{part}: {}", refused.err);
    }
    assert_eq!(done(&broker, ["consume", "t", "--from-beginning", "--until", "end"]), "one\ntwo\n");
}

#[test]
fn a_utf_16_client_config_is_applied_and_misspelled_settings_are_reported() {
    let broker = Broker::start();
    let folder = tempfile::tempdir().unwrap();
    let tls_config = write_file(folder.path(), "wide.properties", &utf16("security.protocol=SSL\r\n"));
    let refused = run(&broker, ["topics", "list", "--command-config", &tls_config, "--timeout", "5s"]);
    assert_ne!(refused.code, 0, "connected without TLS: {}", refused.out);
    let misspelt = write_file(folder.path(), "client.properties", b"securty.protocol=SASL_SSL\n");
    let native = run(&broker, ["topics", "list", "--command-config", &misspelt]);
    let bootstrap = broker.bootstrap();
    let kafka =
        run(&broker, ["kafka-topics", "--bootstrap-server", &bootstrap, "--command-config", &misspelt, "--list"]);
    // Kafka's tools ignore an unknown setting.
    for (result, code) in [(native, 2), (kafka, 0)] {
        assert_eq!(result.code, code);
        assert_eq!(
            result.err.matches("securty.protocol: did you mean security.protocol?").count(),
            1,
            "{}",
            result.err
        );
    }
}

#[test]
fn a_utf_16_server_config_is_rejected_before_formatting() {
    let folder = tempfile::tempdir().unwrap();
    let config = write_file(folder.path(), "server.properties", &utf16("node.id=1\r\nlog.dirs=/nowhere\r\n"));
    let id = "5L6g3nShT-eMCtK--X86sw";
    for words in [
        vec!["storage", "format", "--config", &config],
        vec!["kafka-storage", "format", "--config", &config, "-t", id, "--standalone"],
        vec!["broker", "--config", &config],
    ] {
        let refused = command_result(logbus(&words).current_dir(folder.path()).output().unwrap());
        assert_eq!(refused.code, 1, "{words:?}: {}", refused.out);
        assert!(refused.err.contains("UTF-16") && refused.err.contains("save it as UTF-8"), "{}", refused.err);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "{words:?} wrote something");
    }
}

#[test]
fn offsets_read_back_from_kafkas_export_and_from_a_spreadsheet() {
    let broker = Broker::start();
    let folder = tempfile::tempdir().unwrap();
    done(&broker, ["topics", "create", "t"]);
    let bootstrap = broker.bootstrap();
    assert_eq!(run_with_stdin(&mut logbus(["produce", "t", "-b", &bootstrap]), &"x\n".repeat(9)).code, 0);
    for group in [GROUP, "other"] {
        let words =
            ["groups", "reset-offsets", group, "--topic", "t", "--to-offset", "5", "--create", "--execute", "--backup"];
        let backup = folder.path().join(format!("{}.json", group.len())).display().to_string();
        let all: Vec<&str> = words.into_iter().chain([backup.as_str()]).collect();
        let moved = command_result(logbus(all).env("LOGBUS_BOOTSTRAP_SERVER", &bootstrap).output().unwrap());
        assert_eq!(moved.code, 0, "{}", moved.err);
    }
    let reset = |more: &[&str]| {
        let words = ["kafka-consumer-groups", "--bootstrap-server", &bootstrap, "--reset-offsets"];
        let ran = command_result(logbus(words.iter().chain(more)).output().unwrap());
        assert_eq!(ran.code, 0, "{more:?}: {}", ran.err);
        ran.out
    };
    let export = reset(&["--all-groups", "--all-topics", "--to-current", "--export", "--dry-run"]);
    assert!(export.contains("\"Jobs[[Order, Shop, Version=1]]\",t,0,5\n"), "{export}");
    let again = write_file(folder.path(), "export.csv", export.as_bytes());
    assert_eq!(reset(&["--all-groups", "--from-file", &again, "--export", "--dry-run"]), export);
    for (name, bytes) in [
        ("marked.csv", "\u{feff}t,0,3\r\n".as_bytes().to_vec()),
        ("semicolons.csv", b"topic;partition;offset\r\nt;0;3\r\n".to_vec()),
        ("wide.txt", utf16("t\t0\t3\r\n")),
    ] {
        let file = write_file(folder.path(), name, &bytes);
        let moves = done(&broker, ["groups", "reset-offsets", GROUP, "--from-file", &file, "--export"]);
        assert_eq!(moves, "t,0,3\n", "{name}");
    }
    let latin = write_file(folder.path(), "latin.csv", b"th\xe9me,0,3\n");
    let refused = run(&broker, ["groups", "reset-offsets", GROUP, "--from-file", &latin]);
    assert!(refused.err.contains("line 1 is not UTF-8") && refused.err.contains("hint: save it as"), "{}", refused.err);
}

#[test]
fn a_plan_and_a_manifest_may_have_a_bom() {
    let broker = Broker::start();
    let folder = tempfile::tempdir().unwrap();
    done(&broker, ["topics", "create", "t"]);
    let plan = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]}]}"#;
    let declared = "topics:\n  t:\n    partitions: 1\n";
    for (at, save) in [|text: &str| format!("\u{feff}{text}").into_bytes(), utf16].into_iter().enumerate() {
        let plan = write_file(folder.path(), &format!("plan{at}.json"), &save(plan));
        let bootstrap = broker.bootstrap();
        let words = ["kafka-reassign-partitions", "--bootstrap-server", &bootstrap, "--verify"];
        let verified =
            command_result(logbus(words.iter().chain(&["--reassignment-json-file", &plan])).output().unwrap());
        assert!(
            verified.out.contains("Reassignment of partition t-0 is completed."),
            "{}{}",
            verified.out,
            verified.err
        );
        let declared = write_file(folder.path(), &format!("declared{at}.yaml"), &save(declared));
        assert_eq!(done(&broker, ["plan", "-f", &declared]), "No changes are needed.\n");
    }
}
