//! What a newcomer types first: the words of other tools, help, and everyday options.

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin};

fn run_with_input(broker: &Broker, words: &str, input: &str) -> CommandResult {
    let mut command = logbus(words.split(' '));
    command.env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap());
    command.env("XDG_STATE_HOME", broker.data().with_file_name("state"));
    command.env("XDG_CONFIG_HOME", broker.data().with_file_name("config"));
    run_with_stdin(&mut command, input)
}

fn run(broker: &Broker, words: &str) -> CommandResult {
    run_with_input(broker, words, "")
}

#[track_caller]
fn done(broker: &Broker, words: &str) -> CommandResult {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}: {}{}", ran.out, ran.err);
    ran
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

#[test]
fn the_words_of_other_tools_run_unless_they_destroy_something() {
    let broker = Broker::start();
    done(&broker, "create topic orders --replicas 1");
    run_with_input(&broker, "produce --topic orders", "a\nb\nc\n");
    assert_eq!(done(&broker, "consume -t orders --tail 2").out, "b\nc\n");

    let refused = run(&broker, "topics rm orders --yes");
    assert_eq!(refused.code, 2);
    assert_has(&refused.err, "hint: use `logbus topics delete orders --yes`\n\nExamples:\n  logbus topics delete ");
    assert_eq!(done(&broker, "topics ls -o name").out, "orders\n");
}

#[test]
fn help_names_the_shared_options_and_one_page_explains_them() {
    let help = |words: &str| run_with_stdin(&mut logbus(words.split(' ')), "").out;
    let explanation = "Connect through this SOCKS proxy";

    let own = help("topics list --help");
    assert!(own.contains("--proxy") && !own.contains(explanation), "{own}");
    assert_eq!(help("topic ls -h"), own);
    assert_has(&help("help topics list"), "Shared options");
    assert_has(&help("help options"), explanation);
    assert_has(&help("man topics list"), explanation);
}

#[test]
fn a_pattern_deletes_only_ordinary_topics_and_keeps_the_protections() {
    let broker = Broker::start();
    done(&broker, "topics create test-a test-b orders _schemas");
    let topics = || done(&broker, "topics list --internal -o name").out;
    let before = topics();

    for pattern in ["*", "?*", "orders **"] {
        assert_has(&run(&broker, &format!("topics delete {pattern} --execute")).err, "add --all");
    }
    for all in ["* --all", "--all"] {
        assert_eq!(done(&broker, &format!("topics delete {all} -o name")).out, "orders\ntest-a\ntest-b\n");
    }
    assert_has(&run(&broker, "topics delete test-* _* --execute").err, "error: no topic matches _*");
    done(&broker, "topics delete none-* --if-exists --execute");
    done(&broker, &format!("profiles create careful -b {} --protect test-b", broker.bootstrap()));
    assert_eq!(run(&broker, "topics delete test-* --execute -C careful").code, 1);
    assert_eq!(topics(), before);
    done(&broker, "profiles delete careful");

    assert_eq!(done(&broker, "topics delete test-a test-? --execute -o name").out.lines().count(), 2);
    assert!(!topics().contains("test-"));
    assert_has(&done(&broker, "complete fish logbus undo ").out, "\tdelete topic test-a");
    done(&broker, "undo last --execute");
    assert_eq!(topics(), before);
}

#[test]
fn a_whole_input_becomes_one_record_with_its_bytes_unchanged() {
    let broker = Broker::start();
    done(&broker, "topics create t lines");
    let document = "{\r\n  \"id\": 7\n}\n";
    let file = broker.data().with_file_name("payload.bin");
    // A byte order mark would make the reader of lines convert the file.
    std::fs::write(&file, b"\xff\xfe\n\x00").unwrap();

    assert_has(&run_with_input(&broker, "produce t --one-record", document).err, "sent 1 record ");
    done(&broker, "produce t --key k --value hello");
    assert_eq!(done(&broker, "consume t --from 0 --until end").out, format!("{document}\nhello\n"));

    done(&broker, &format!("produce t --one-record -f {}", file.display()));
    assert_has(&done(&broker, "consume t --from 2 --until end --value-format hex").out, "fffe0a00");
    assert_has(&run_with_input(&broker, "produce lines", document).err, "hint: --one-record");
}

#[test]
fn acl_commands_mention_the_prefix_that_still_grants_access() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "super.users=User:ANONYMOUS"]);
    done(&broker, "acls add --topic team-a. --prefixed --allow User:a --operation read");

    for words in ["acls list --topic team-a.clicks", "acls remove --topic team-a.clicks --principal User:a --execute"] {
        let ran = done(&broker, words);
        assert_has(&ran.err, "topic team-a.clicks is also covered by 1 ACL on the prefix team-a.\n");
        assert_has(&ran.err, "logbus acls list --topic team-a.clicks --applying");
    }
    for words in ["--topic team-a.clicks --principal User:b", "--topic team-a.clicks --applying", "--topic team-a."] {
        assert!(!done(&broker, &format!("acls list {words}")).err.contains("also covered"), "{words}");
    }
}

#[test]
fn the_wide_list_of_brokers_ends_with_the_release() {
    let table = done(&Broker::start(), "brokers list -o wide").out;
    let last_cells = Vec::from_iter(table.lines().filter_map(|line| line.split_whitespace().last()));
    assert_eq!(last_cells, ["RELEASE", "logbus"]);
}
