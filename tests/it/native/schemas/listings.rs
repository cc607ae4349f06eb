//! Listings of registries that limit their responses or their request rate.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::harness::{CommandResult, logbus, run_with_stdin};

const APICURIO_PATH: &str = "/apis/ccompat/v7";

#[derive(Clone, Copy, Default)]
struct Registry {
    subjects: usize,
    versions: usize,
    can_page: bool,
    /// The number of artifacts, if it is an Apicurio 2.
    artifacts: Option<usize>,
    /// The statuses of its first responses.
    refusals: &'static [u16],
    retry_after_seconds: u32,
}

impl Registry {
    /// Returns the body for a request. A listing has at most 1,000 subjects or 500 versions, and a page 100.
    fn respond(self, target: &str) -> Option<Value> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if path == "/apis/registry/v2/search/artifacts" {
            return Some(json!({"count": self.artifacts?}));
        }

        let path = path.strip_prefix(APICURIO_PATH).unwrap_or(path);
        let parameters: HashMap<&str, &str> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let offset = parameters.get("offset").filter(|_| self.can_page).map_or(0, |text| text.parse().unwrap());
        let version = |subject: &str, n| json!({"subject": subject, "version": n, "id": n, "schema": "\"int\""});
        let names = (0..self.subjects).map(|n| format!("s{n}"));

        Some(match Vec::from_iter(path.split('/').skip(1))[..] {
            ["subjects"] => names.skip(offset).take(1_000).collect(),
            ["schemas"] => names.map(|name| version(&name, self.versions)).collect(),
            ["subjects", _, "versions"] if self.can_page => (1..=self.versions).skip(offset).take(100).collect(),
            ["subjects", _, "versions"] => (1..=self.versions).take(500).collect(),
            ["subjects", name, "versions", "latest"] => version(name, self.versions),
            ["subjects", name, "versions", number] => version(name, number.parse().unwrap()),
            _ => return None,
        })
    }

    fn run(self, line: &str) -> CommandResult {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}{}", listener.local_addr().unwrap(), self.artifacts.map_or("", |_| APICURIO_PATH));
        std::thread::spawn(move || {
            for (index, mut stream) in listener.incoming().map(Result::unwrap).enumerate() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else { continue };

                let (status, body) = match (self.refusals.get(index), self.respond(target)) {
                    (Some(status), _) => (*status, "slow down".to_owned()),
                    (None, Some(body)) => (200, body.to_string()),
                    (None, None) => (404, r#"{"error_code":40401,"message":"not found"}"#.to_owned()),
                };
                let headers = format!("Retry-After: {}\r\nContent-Length: {}", self.retry_after_seconds, body.len());
                let _ = write!(stream, "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}");
            }
        });
        run_with_stdin(logbus(line.split(' ')).args(["--schema-registry", &url]), "")
    }
}

#[test]
fn a_listing_pages_through_the_subjects_or_says_that_it_cannot() {
    for (subjects, can_page, expected) in
        [(1_200, true, (0, 1_200)), (1_000, true, (0, 1_000)), (999, false, (0, 999)), (1_200, false, (4, 1_000))]
    {
        let listed = Registry { subjects, versions: 1, can_page, ..Registry::default() }.run("schemas list -o name");
        assert_eq!((listed.code, listed.out.lines().count()), expected, "{subjects}: {}", listed.err);
    }
}

#[test]
fn the_count_of_an_old_apicurio_shows_whether_its_listing_is_cut() {
    for (subjects, artifacts, code) in [(999, 1_200, 4), (400, 1_001, 4), (1_000, 1_000, 0)] {
        let registry = Registry { subjects, versions: 1, artifacts: Some(artifacts), ..Registry::default() };
        let listed = registry.run("schemas list -o name");
        assert_eq!((listed.code, listed.out.lines().count()), (code, subjects), "{artifacts}: {}", listed.err);
    }
}

#[test]
fn a_read_is_repeated_after_a_few_transient_errors() {
    let registry = Registry { subjects: 1, versions: 1, can_page: true, ..Registry::default() };
    assert_eq!(Registry { refusals: &[502, 408, 500], ..registry }.run("schemas list -o name").out, "s0\n");
    assert_eq!(Registry { refusals: &[504; 4], ..registry }.run("schemas list").code, 3);
}

#[test]
fn the_versions_that_a_registry_does_not_list_are_found() {
    for can_page in [false, true] {
        let registry = Registry { subjects: 1, versions: 503, can_page, ..Registry::default() };
        let listed = registry.run("schemas list s0 -o name");
        assert_eq!((listed.code, listed.out.lines().count()), (0, 503), "{}", listed.err);
    }
}

#[test]
fn a_busy_registry_gets_the_request_again_until_the_deadline() {
    let registry = Registry { subjects: 1, versions: 1, can_page: true, ..Registry::default() };
    let registry = Registry { refusals: &[429, 503], retry_after_seconds: 1, ..registry };
    assert_eq!(registry.run("schemas list -o name").out, "s0\n");

    let refused = Registry { retry_after_seconds: 3_600, ..registry }.run("schemas list");
    assert!(refused.code != 0 && refused.err.contains("raise --timeout"), "{refused:?}");
}
