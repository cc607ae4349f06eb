//! Runs the commands in docs/broker/security.md verbatim, from an open broker to TLS, SASL and ACLs.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::harness::{CommandResult, command_result, free_port, logbus_bin, repository, skip};
use crate::support::node::Node;

/// Returns the code blocks in `language` below `heading`, in order.
pub(super) fn blocks(page: &str, heading: &str, language: &str) -> Vec<String> {
    let (_, below) = page.split_once(heading).expect("the page has the heading");
    let below = below.split_once("\n## ").map_or(below, |(section, _)| section);
    let opening = format!("```{language}\n");
    below.split(&opening).skip(1).map(|rest| rest.split_once("```").unwrap().0.to_owned()).collect()
}

/// Starts a broker as the page describes, and waits until it is ready.
fn start_broker(directory: &Path, words: &[&str]) -> Node {
    let mut command = Command::new(logbus_bin());
    command.current_dir(directory).arg("broker").args(["--admin-listener", "none"]).args(words);
    let node = Node::spawn(command);
    node.wait_for_ready_line();
    node
}

#[test]
fn the_security_guide_leads_from_plaintext_to_sasl_ssl_and_acls() {
    for tool in ["openssl", "curl", "jq"] {
        if Command::new(tool).arg("--help").stdout(Stdio::null()).stderr(Stdio::null()).status().is_err() {
            return skip("the security guide", &format!("no {tool}"));
        }
    }
    let page = fs::read_to_string(repository().join("docs/broker/security.md")).unwrap();
    let home = tempfile::tempdir().unwrap();
    let (directory, port) = (home.path(), free_port());
    std::os::unix::fs::symlink(logbus_bin(), directory.join("logbus")).unwrap();
    let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap_or_default());
    let shell = |script: &str| -> CommandResult {
        let mut command = Command::new("sh");
        command.current_dir(directory).env("PATH", &path).env("LOGBUS_BOOTSTRAP_SERVER", format!("127.0.0.1:{port}"));
        command_result(
            command.args(["-euc", &script.replace("9092", &port.to_string())]).stdin(Stdio::null()).output().unwrap(),
        )
    };
    let section = "## From plaintext to SASL_SSL";
    let (scripts, files) = (blocks(&page, section, "sh"), blocks(&page, section, "properties"));
    assert_eq!((scripts.len(), files.len()), (2, 2));

    let open = start_broker(directory, &["--listener", &format!("127.0.0.1:{port}"), "--data-dir", "./logbus-data"]);
    let prepared = shell(&scripts[0]);
    assert_eq!(prepared.code, 0, "{}{}", prepared.out, prepared.err);
    drop(open);

    fs::write(directory.join("secure.properties"), files[0].replace("9092", &port.to_string())).unwrap();
    fs::write(directory.join("admin.properties"), &files[1]).unwrap();
    fs::write(directory.join("alice.properties"), files[1].replace("admin", "alice")).unwrap();
    let secured = start_broker(directory, &["--config", "secure.properties"]);
    let done = shell(&scripts[1]);
    assert_eq!(done.code, 0, "{}{}", done.out, done.err);
    assert!(done.out.lines().any(|line| line == "first"), "{}", done.out);
    let refused = shell("logbus topics create mine -b localhost:9092 --command-config alice.properties");
    assert_eq!(refused.code, 1, "{}{}", refused.out, refused.err);
    assert!(refused.err.contains("uthorization failed"), "{}", refused.err);
    drop(secured);

    let section = "## The admin daemon";
    let (scripts, settings, admin) = (blocks(&page, section, "sh"), blocks(&page, section, "properties"), free_port());
    let listener = settings[0].trim().replace("8082", &admin.to_string());
    let _with_daemon = start_broker(directory, &["--config", "secure.properties", "--override", &listener]);
    let done = shell(&scripts[0].replace("8082", &admin.to_string()));
    assert_eq!((done.code, done.out.as_str()), (0, "orders\n"), "{}", done.err);
}
