//! Shell completion: real shells source the output of `logbus completions` and complete against a broker.

use std::process::{Command, Stdio};

use crate::support::harness::{Broker, command_result, logbus, logbus_bin, skip, wait_until};

/// A broker and a temporary home directory, with `logbus` and a Kafka-named tool on the PATH.
struct CompletionEnv {
    directory: tempfile::TempDir,
    broker: Broker,
}

impl CompletionEnv {
    fn new() -> CompletionEnv {
        let fixture = CompletionEnv { directory: tempfile::tempdir().unwrap(), broker: Broker::start() };
        let bin = fixture.directory.path().join("bin");
        std::fs::create_dir(&bin).unwrap();
        for name in ["logbus", "kafka-topics.sh"] {
            std::os::unix::fs::symlink(logbus_bin(), bin.join(name)).unwrap();
        }
        for line in [
            "topics create clicks click-rates orders",
            "groups reset-offsets billing --topic orders --to-earliest --create --execute",
            "profiles create production -b 127.0.0.1:1",
        ] {
            let made = fixture.command("logbus", &line.split(' ').collect::<Vec<_>>()).output().unwrap();
            assert!(made.status.success(), "{line}: {}", String::from_utf8_lossy(&made.stderr));
        }
        fixture
    }

    fn command(&self, program: &str, args: &[&str]) -> Command {
        let mut command = logbus([] as [&str; 0]);
        let kept: Vec<_> =
            command.get_envs().map(|(name, value)| (name.to_owned(), value.map(ToOwned::to_owned))).collect();
        let path = format!("{}:{}", self.directory.path().join("bin").display(), std::env::var("PATH").unwrap());
        command = if program == "logbus" { Command::new(logbus_bin()) } else { Command::new(program) };
        for (name, value) in kept {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.args(args).env("PATH", path).env("LOGBUS_BOOTSTRAP_SERVER", self.broker.bootstrap());
        command.env("HOME", self.directory.path()).env("XDG_CONFIG_HOME", self.directory.path().join("config"));
        command.env("XDG_CACHE_HOME", self.directory.path().join("cache")).stdin(Stdio::null());
        command
    }

    /// Returns a shell's completions at the end of a line, and asserts that stderr is empty.
    fn complete(&self, shell: &str, line: &str) -> Vec<String> {
        let script = match shell {
            "bash" => {
                r#"source <(logbus completions bash)
                COMP_LINE="$1" COMP_POINT="${#1}" COMP_WORDBREAKS=$' \t\n"\'><=;|&(:'
                _logbus 2>/dev/null
                printf '%s\n' "${COMPREPLY[@]}""#
            }
            "zsh" => {
                r#"compdef() { }
                source <(logbus completions zsh)
                _describe() { print -l -- "${(@)${(P)2}%%:*}" }
                _files() { print -- FILES }
                words=("${(@s: :)1}") CURRENT=$#words
                _logbus"#
            }
            _ => r"logbus completions fish | source; complete -C $argv[1] | string split -f1 \t",
        };
        let args: Vec<&str> = match shell {
            "bash" => vec!["-c", script, "bash", line],
            "zsh" => vec!["-fc", script, "zsh", line],
            _ => vec!["--no-config", "-c", script, line],
        };
        let result = command_result(self.command(shell, &args).output().unwrap());
        assert_eq!(result.err, "", "{shell}: {line}");
        result.out.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }
}

#[test]
fn shells_complete_resource_names_from_the_cluster() {
    let fixture = CompletionEnv::new();
    for shell in ["bash", "zsh", "fish"] {
        if Command::new(shell).arg("--version").stdout(Stdio::null()).status().is_err() {
            skip("shells_complete_resource_names_from_the_cluster", &format!("no {shell}"));
            continue;
        }
        for (line, expected) in [
            ("logbus top", &["topics", "top"][..]),
            ("logbus topics describe cl", &["click-rates", "clicks"]),
            ("logbus topics describe clicks o", &["orders"]),
            ("logbus groups describe bil", &["billing"]),
            ("logbus brokers describe ", &["1"]),
            ("logbus topics list -C prod", &["production"]),
            ("logbus configs set --topic clicks segment.j", &["segment.jitter.ms="]),
            ("kafka-topics.sh --describe --topic cl", &["click-rates", "clicks"]),
            ("kafka-topics.sh --unav", &["--unavailable-partitions"]),
            ("logbus kafka-storage format --cluster", &["--cluster-id"]),
        ] {
            let mut expected: Vec<&str> = expected.to_vec();
            expected.sort_unstable();
            let mut completions = Vec::new();
            // Retry, because on a busy machine the lookup may time out and return no completions.
            wait_until(|| {
                completions = fixture.complete(shell, line);
                completions.sort();
                completions == expected
            });
            assert_eq!(completions, expected, "{shell}: {line}");
        }
    }
    // Bash treats `=` as a word break.
    assert!(wait_until(|| fixture.complete("bash", "logbus configs describe --topic=cl") == ["click-rates", "clicks"]));
    // Completion uses the cluster given on the command line, and prints nothing if it is unreachable or unresponsive.
    let unresponsive = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for address in ["127.0.0.1:1".to_owned(), unresponsive.local_addr().unwrap().to_string()] {
        assert_eq!(fixture.complete("bash", &format!("logbus topics describe -b {address} cl")), [] as [&str; 0]);
    }
    // Recent results are cached, so they need no request to the cluster.
    let cached = fixture.directory.path().join("cache/logbus/complete");
    assert!(cached.read_dir().unwrap().count() > 2, "nothing is cached in {}", cached.display());
}
