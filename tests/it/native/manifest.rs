//! `logbus export`, `plan` and `apply`: an export matches the cluster, and applying a manifest is idempotent.

use std::fs;
use std::path::PathBuf;

use crate::support::harness::{Broker, CommandResult, command_result, logbus};

struct Fixture {
    broker: Broker,
    dir: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture { broker: Broker::with(&["auto.create.topics.enable=false"]), dir: tempfile::tempdir().unwrap() }
    }

    fn run(&self, words: &str) -> CommandResult {
        let mut command = logbus(words.split(' '));
        command_result(command.env("LOGBUS_BOOTSTRAP_SERVER", self.broker.bootstrap()).output().unwrap())
    }

    fn done(&self, words: &str) -> CommandResult {
        let ran = self.run(words);
        assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
        ran
    }

    fn file(&self, text: &str) -> PathBuf {
        let path = self.dir.path().join("cluster.yaml");
        fs::write(&path, text).unwrap();
        path
    }
}

const FILE: &str = "
topics:
  clicks:
    partitions: 6
    replication_factor: 1
    configs: {retention.ms: 60000, cleanup.policy: compact}
  orders: {partitions: 2}
configs:
  all_brokers: {log.retention.ms: 3600000}
";

#[test]
fn applying_twice_is_an_empty_plan() {
    let fixture = Fixture::new();
    let file = fixture.file(FILE);
    let file = file.display();
    let plan = fixture.run(&format!("plan -f {file}"));
    assert_eq!(plan.code, 5, "drift: {}{}", plan.out, plan.err);
    assert!(plan.out.ends_with("2 to create, 1 to change, 0 to delete\n"), "{}", plan.out);
    assert_eq!(fixture.done("topics list -o name").out, "", "a plan changes nothing");
    fixture.done(&format!("apply -f {file} --dry-run"));
    assert_eq!(fixture.done("topics list -o name").out, "");

    assert!(fixture.done(&format!("apply -f {file}")).out.ends_with("applied 3 of 3 changes\n"));
    assert_eq!(fixture.done("topics list -o name").out, "clicks\norders\n");
    assert_eq!(fixture.done(&format!("apply -f {file}")).out, "No changes are needed.\n");
    assert_eq!(fixture.done(&format!("plan -f {file}")).out, "No changes are needed.\n");

    fixture.done("configs set --topic clicks retention.ms=5");
    let drift = fixture.run(&format!("plan -f {file} -o csv"));
    assert_eq!(drift.code, 5);
    assert_eq!(drift.out.lines().nth(1), Some("~ change,topic,clicks,retention.ms,5,60000,"));
    fixture.done(&format!("apply -f {file}"));
    assert!(fixture.done("configs describe --topic clicks -o csv").out.contains("retention.ms,60000,"));
}

#[test]
fn an_export_matches_the_cluster() {
    let fixture = Fixture::new();
    fixture.done(&format!("apply -f {}", fixture.file(FILE).display()));
    let text = fixture.done("export").out;
    assert!(text.starts_with("cluster: ") && text.contains("\n      retention.ms: 60000\n"), "{text}");
    assert!(!text.contains("\n  __"), "internal topics are not exported: {text}");
    let file = fixture.file(&text);
    assert_eq!(fixture.done(&format!("plan -f {}", file.display())).out, "No changes are needed.\n");
    fixture.done("topics delete orders --yes");
    fixture.done(&format!("apply -f {}", file.display()));
    assert_eq!(fixture.done("export").out, text);

    let other = Fixture::new();
    let refused = other.run(&format!("apply -f {}", file.display()));
    assert!(refused.code == 1 && refused.err.starts_with("error: the manifest is for cluster "), "{}", refused.err);
    assert_eq!(other.done("topics list -o name").out, "");
}

#[test]
fn only_owned_resources_are_pruned_and_only_with_yes() {
    let fixture = Fixture::new();
    for topic in ["team.a", "team.old", "others"] {
        fixture.done(&format!("topics create {topic} -p 1"));
    }
    fixture.done("configs set --topic team.a retention.ms=5");
    let file = fixture.file("owns: [team.]\ntopics:\n  team.a: {}\n");
    let file = file.display();
    assert_eq!(fixture.done(&format!("plan -f {file}")).out, "No changes are needed.\n");
    let shown = fixture.done(&format!("apply -f {file} --prune"));
    assert!(shown.out.ends_with("Nothing was changed: add --execute to delete 2 of these.\n"), "{}", shown.out);
    assert_eq!(fixture.done("topics list -o name").out, "others\nteam.a\nteam.old\n");
    fixture.done(&format!("apply -f {file} --prune --yes"));
    assert_eq!(fixture.done("topics list -o name").out, "others\nteam.a\n");
    assert!(!fixture.done("configs describe --topic team.a -o csv").out.contains("retention.ms"));
}

#[test]
fn a_manifest_changes_nothing_outside_its_owns_without_force() {
    let fixture = Fixture::new();
    fixture.done("topics create ship.returns -p 2");
    let manifest =
        |partitions| format!("owns: [fraud.]\ntopics: {{fraud.a: {{}}, ship.returns: {{partitions: {partitions}}}}}");

    let apply = format!("apply -f {} --execute", fixture.file(&manifest(6)).display());
    let refused = fixture.run(&apply);
    assert!(refused.code == 1 && refused.err.contains("outside its `owns`: topic ship.returns\n"), "{refused:?}");
    assert_eq!(fixture.done("topics list -o name").out, "ship.returns\n");

    fixture.file(&manifest(2));
    fixture.done(&apply);
    fixture.file(&manifest(6));
    assert!(fixture.done(&format!("{apply} --force")).out.contains("the resource is outside `owns`"));
}

#[test]
fn the_files_of_a_directory_are_one_manifest_and_each_keeps_to_its_owns() {
    let fixture = Fixture::new();
    let root = fixture.dir.path();
    fs::create_dir(root.join("b")).unwrap();
    fs::write(root.join("a.yaml"), "owns: [a.]\ntopics: {a.one: {}}").unwrap();
    fs::write(root.join("b/b.yml"), "owns: [b.]\ntopics: {b.one: {}}").unwrap();

    fixture.done(&format!("apply -f {} --prune --execute", root.display()));
    assert_eq!(fixture.done("topics list -o name").out, "a.one\nb.one\n");
    let plan = format!("plan -f {0}/a.yaml -f {0}/b --prune", root.display());
    fixture.done(&plan);

    for (text, problem) in [
        ("topics: {b.one: {}}", "topic b.one is also declared in another file"),
        ("owns: [a.]\ntopics: {b.two: {}}", "it declares b.two, which another file owns"),
        ("owns: [a.]\nquotas: []", "another file has a section that this one lacks"),
        ("", "the manifest is empty"),
    ] {
        fs::write(root.join("a.yaml"), text).unwrap();
        let refused = fixture.run(&plan);
        assert!(refused.code == 1 && refused.err.contains(problem), "{refused:?}");
    }
}

#[test]
fn one_teams_pruning_spares_the_users_acls_and_quotas_of_another() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "super.users=User:ANONYMOUS"]);
    let fixture = Fixture { broker, dir: tempfile::tempdir().unwrap() };
    let apply = |text: &str| fixture.done(&format!("apply -f {} --prune --execute", fixture.file(text).display()));
    // Any variable will do as a password.
    let manifest = |team: &str| {
        format!(
            "owns: [{team}.]
topics: {{{team}.clicks: {{}}}}
users: {{{team}.app: {{SCRAM-SHA-256: {{iterations: 4096, password_env: LOGBUS_BOOTSTRAP_SERVER}}}}}}
quotas: [{{entity: {{user: {team}.app}}, limits: {{producer_byte_rate: 1024}}}}]
acls: {{'User:{team}.app': [{{allow: produce, topic: {team}.*}}]}}"
        )
    };
    apply(&manifest("team-b"));
    let only_team_b = fixture.done("export").out;
    apply(&manifest("team-a"));

    let sections = "topics: {}\nusers: {}\nquotas: []\nacls: {}\n";
    let pruned = apply(&format!("owns: [team-a.]\n{sections}"));
    assert!(pruned.err.contains("keeps what is outside `owns`: 3 ACLs, 1 credential, 1 quota\n"), "{}", pruned.err);
    assert_eq!(fixture.done("export").out, only_team_b);

    for owns in ["owns: []", "owns:"] {
        let line = format!("apply -f {} --prune --execute", fixture.file(&format!("{owns}\n{sections}")).display());
        assert_eq!(fixture.run(&line).code, 1, "{owns}");
    }
    let pattern = fixture.file(&format!("owns: [team-b.*]\n{sections}"));
    let pattern = fixture.run(&format!("apply -f {} --prune --execute", pattern.display()));
    assert!(pattern.code == 1 && pattern.err.contains("prefixes, not patterns"), "{}", pattern.err);
    assert_eq!(fixture.done("export").out, only_team_b);

    let unlimited = fixture.done(&format!("apply -f {} --prune", fixture.file(sections).display()));
    assert!(unlimited.err.contains("covers all teams, and deletes 3 ACLs, 1 credential, 1 quota"), "{}", unlimited.err);
}

#[test]
fn pruning_revokes_all_that_the_manifest_has_granted_or_refuses_the_manifest() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "super.users=User:ANONYMOUS"]);
    let fixture = Fixture { broker, dir: tempfile::tempdir().unwrap() };
    let apply = |text: &str| fixture.run(&format!("apply -f {} --prune --execute", fixture.file(text).display()));
    let grants = "users: {leaver: {SCRAM-SHA-256: {iterations: 4096, password_env: LOGBUS_BOOTSTRAP_SERVER}}}
acls: {'User:leaver': [{allow: consume, topic: other.orders, group: pay.reader}]}";

    let refused = apply(&format!("owns: [pay.]\n{grants}"));
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(!fixture.done("export").out.contains("leaver"));

    let owns = refused.err.split('`').find(|quoted| quoted.starts_with("owns: ")).unwrap();
    assert_eq!(apply(&format!("{owns}\n{grants}")).code, 0);
    assert!(fixture.done("export").out.contains("leaver"));

    let before = fixture.done("export").out;
    for (manifest, kept) in [
        ("owns: [pay.]\nusers: {}\nacls: {}".to_owned(), "User:leaver (ACLs, credentials)"),
        (format!("{owns}\nacls: {{}}"), "User:leaver (credentials)"),
    ] {
        let refused = apply(&manifest);
        assert!(refused.code == 1 && refused.err.contains(kept), "{refused:?}");
        assert_eq!(fixture.done("export").out, before);
    }

    assert_eq!(apply(&format!("{owns}\nusers: {{}}\nacls: {{}}")).code, 0);
    assert!(!fixture.done("export").out.contains("leaver"));
}

#[test]
fn an_impossible_change_is_reported_and_the_rest_is_applied() {
    let fixture = Fixture::new();
    fixture.done("topics create clicks -p 6");
    let file = fixture.file("topics:\n  clicks: {partitions: 3, configs: {retention.ms: 7}}\n");
    let partly = fixture.run(&format!("apply -f {}", file.display()));
    assert_eq!(partly.code, 4, "{}", partly.err);
    assert!(partly.err.contains("error: topic clicks, partitions: the partition count cannot be reduced\nhint: "));
    assert!(fixture.done("configs describe --topic clicks -o csv").out.contains("retention.ms,7,"));

    let wrong = fixture.file("topics:\n  clicks:\n    partition: 3\n");
    let refused = fixture.run(&format!("plan -f {}", wrong.display()));
    assert!(refused.code == 1 && refused.err.contains("cluster.yaml: ") && refused.err.contains("partition"));
}

#[test]
fn a_misspelled_config_rejects_the_whole_manifest() {
    let fixture = Fixture::new();
    let file = fixture.file("topics:\n  clicks: {partitions: 1}\n  orders: {configs: {retention.mss: 7}}\n");
    for verb in ["plan", "apply"] {
        let refused = fixture.run(&format!("{verb} -f {}", file.display()));
        let expected = "topic orders: unknown setting retention.mss: did you mean retention.ms?\n\
             hint: if a plugin on the cluster defines this name, add --allow-unknown";
        assert!(refused.code == 1 && refused.err.contains(expected), "{}", refused.err);
    }
    // A cluster may know a config that logbus's tables do not have. This cluster does not.
    let file = fixture.file("topics: {clicks: {partitions: 1, configs: {vendor.tier.enable: true}}}");
    let refused = fixture.run(&format!("apply -f {}", file.display()));
    assert!(refused.code == 1 && refused.err.contains("unknown setting vendor.tier.enable\n"), "{}", refused.err);
    assert_eq!(fixture.done("topics list -o name").out, "", "nothing was changed");
    assert_eq!(fixture.run(&format!("plan -f {} --allow-unknown", file.display())).code, 5);
}

#[test]
fn configs_of_a_group_without_members_are_applied_once() {
    let fixture = Fixture::new();
    let file = fixture.file("configs: {groups: {later: {consumer.session.timeout.ms: 50000}}}");
    fixture.done(&format!("apply -f {}", file.display()));
    assert_eq!(fixture.done(&format!("plan -f {}", file.display())).out, "No changes are needed.\n");
}

#[test]
fn a_change_that_the_cluster_rejects_stops_the_whole_manifest() {
    let fixture = Fixture::new();
    fixture.done("topics create clicks -p 1");
    let before = fixture.done("export").out;
    for (invalid, reason) in [
        ("  clicks: {partitions: 4, configs: {cleanup.policy: compacted}}", "compacted"),
        ("  wide: {replication_factor: 3}", "replication factor"),
        ("  'a b': {}", "a b"),
        ("  a.b: {}\n  a_b: {}", "collides"),
        ("configs: {all_brokers: {log.retention.ms: soon}}", "soon"),
        ("quotas: [{entity: {user: a}, limits: {producer_byte_rate: -5}}]", "producer_byte_rate"),
        ("users: {a: {SCRAM-SHA-256: {iterations: 1, password_env: PATH}}}", "iterations"),
    ] {
        let file = fixture.file(&format!("topics:\n  valid: {{}}\n{invalid}\n"));
        for command in ["plan", "apply --dry-run", "apply"] {
            let ran = fixture.run(&format!("{command} -f {}", file.display()));
            let is_named = ran.err.contains("failed validation") && ran.err.contains(reason);
            assert!(ran.code == 1 && is_named, "{command}, {invalid}: {}", ran.err);
        }
    }
    assert_eq!(fixture.done("export").out, before);
}

#[test]
fn a_dry_run_exits_as_the_real_run_would() {
    let fixture = Fixture::new();
    fixture.done("topics create clicks -p 6");
    let file = fixture.file("topics: {clicks: {partitions: 3}, orders: {}}");
    assert_eq!(fixture.run(&format!("apply --dry-run -f {}", file.display())).code, 4);

    let file =
        fixture.file("topics: {orders: {}}\nusers: {a: {SCRAM-SHA-256: {iterations: 4096, password_env: UNSET}}}");
    let exits =
        ["plan", "apply --dry-run", "apply"].map(|verb| fixture.run(&format!("{verb} -f {}", file.display())).code);
    assert_eq!(exits, [5, 1, 1], "checking for drift needs no password");
    assert_eq!(fixture.done("topics list -o name").out, "clicks\n");
}

#[test]
fn an_empty_manifest_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.yaml");
    for text in ["", "\n", "\u{feff}", "# topics: {}\n", "---\n", "{}", "topics:\n", "owns: [team.]\n"] {
        fs::write(&path, text).unwrap();
        for verb in ["plan", "apply"] {
            let ran = command_result(logbus([verb, "-f"]).arg(&path).output().unwrap());
            assert!(ran.code == 1 && ran.err.contains("the manifest is empty"), "{text:?}: {}", ran.err);
        }
    }
}

#[test]
fn topics_beyond_one_controller_batch_are_created() {
    let fixture = Fixture::new();
    let others: String = (1..1700).map(|n| format!("  t{n}: *shared\n")).collect();
    let shared = "{partitions: 1, configs: {retention.ms: 1, segment.ms: 60000, flush.ms: 9, retention.bytes: 9}}";
    let file = fixture.file(&format!("topics:\n  t0: &shared {shared}\n{others}"));
    assert!(fixture.done(&format!("apply -f {}", file.display())).out.ends_with("applied 1700 of 1700 changes\n"));
}

#[test]
fn a_limited_principal_exports_and_sizes_what_it_may_see() {
    let broker = Broker::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let fixture = Fixture { broker, dir: tempfile::tempdir().unwrap() };
    fixture.done("topics create own secret -p 1");
    fixture.done("acls add --allow User:ANONYMOUS --operation all --topic own");
    // Once a resource has an ACL, it is closed to everyone else.
    fixture.done("acls add --allow User:other --operation all --topic *");
    fixture.done("acls add --allow User:other --operation all --cluster");
    for line in ["export", "export --only topics", "report capacity"] {
        let ran = fixture.done(line);
        assert!(ran.out.contains("own") && !ran.out.contains("secret"), "{line}\n{}", ran.out);
        assert!(ran.err.contains("note: the view is partial"), "{line}\n{}", ran.err);
    }
    assert_eq!(fixture.run("export --only acls").code, 1);
    assert_eq!(fixture.run("export --topic secret").code, 1);
    assert_eq!(fixture.run("report capacity secret").code, 1);
}
