//! Backups in a mock of S3 that throttles, is down, or has Object Lock.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use super::Cli;
use super::topics::with_two_topics;
use crate::support::harness::{CommandResult, command_result, free_port};

const CHECKSUM: &str = "x-amz-checksum-sha256";

#[derive(Default)]
struct Store {
    /// The version and the content of each object.
    objects: BTreeMap<String, (usize, Vec<u8>)>,
    /// The parts of the one multipart upload.
    parts: BTreeMap<usize, Vec<u8>>,
    writes: usize,
    has_object_lock: bool,
    /// Whether a checksum header is an error, as in some compatible stores.
    rejects_checksums: bool,
    failure: Option<Failure>,
}

/// An error for a number of requests whose first line contains a text.
struct Failure {
    text: &'static str,
    requests: usize,
    status: u16,
    code: &'static str,
}

struct Request {
    line: String,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

/// The status, further header lines, and the body.
type Response = (u16, String, Vec<u8>);

fn error(status: u16, code: &str) -> Response {
    (status, String::new(), format!("<Error><Code>{code}</Code></Error>").into())
}

fn success(version: usize, body: impl Into<Vec<u8>>) -> Response {
    (200, format!("etag: {version}\r\nlast-modified: Tue, 01 Dec 2026 00:00:00 GMT\r\n"), body.into())
}

impl Store {
    fn respond(&mut self, Request { line, headers, body }: Request) -> Response {
        if let Some(failure) = self.failure.as_mut().filter(|each| each.requests > 0 && line.contains(each.text)) {
            failure.requests -= 1;
            return error(failure.status, failure.code);
        }
        let [method, target, _] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let key = path.strip_prefix("/bucket/").unwrap_or_default().to_owned();
        let part = query.split('&').find_map(|pair| pair.strip_prefix("partNumber=")?.parse().ok());
        let is_expected = |version: Option<String>| match headers.get("if-match") {
            Some(expected) => version.as_ref() == Some(expected),
            None => version.is_none() || !headers.contains_key("if-none-match"),
        };
        match (method, self.objects.get(&key), part) {
            ("GET", ..) if key.is_empty() => self.list(),
            ("GET", None, _) => error(404, "NoSuchKey"),
            ("GET", Some((version, content)), _) => {
                let range = headers.get("range").and_then(|range| range.strip_prefix("bytes=")?.split_once('-'));
                let Some((first, last)) = range else { return success(*version, content.clone()) };
                let [first, last] = [first, last].map(|at| at.parse::<usize>().unwrap().min(content.len() - 1));
                let (_, lines, body) = success(*version, &content[first..=last]);
                (206, format!("{lines}content-range: bytes {first}-{last}/{}\r\n", content.len()), body)
            }
            ("PUT", ..) if self.has_object_lock && !headers.contains_key(CHECKSUM) => error(400, "InvalidRequest"),
            ("PUT", ..) if self.rejects_checksums && headers.contains_key(CHECKSUM) => error(501, "NotImplemented"),
            ("PUT", _, Some(part)) => {
                self.parts.insert(part, body);
                success(part, "")
            }
            ("PUT", old, _) if is_expected(old.map(|(version, _)| version.to_string())) => self.write(key, body),
            ("PUT", ..) => error(412, "PreconditionFailed"),
            ("POST", ..) if query.starts_with("uploads") => success(0, "<R><UploadId>u</UploadId></R>"),
            ("POST", ..) => {
                let content = std::mem::take(&mut self.parts).into_values().flatten().collect();
                self.write(key, content);
                success(self.writes, format!("<R><ETag>{}</ETag></R>", self.writes))
            }
            _ => {
                self.objects.remove(&key);
                success(0, "")
            }
        }
    }

    fn write(&mut self, key: String, content: Vec<u8>) -> Response {
        self.writes += 1;
        self.objects.insert(key, (self.writes, content));
        success(self.writes, "")
    }

    fn list(&self) -> Response {
        let entry = |(key, (_, content)): (&String, &(usize, Vec<u8>))| {
            let time = "<LastModified>2026-12-01T00:00:00Z</LastModified>";
            format!("<Contents><Key>{key}</Key><Size>{}</Size>{time}</Contents>", content.len())
        };
        success(
            0,
            format!("<ListBucketResult>{}</ListBucketResult>", self.objects.iter().map(entry).collect::<String>()),
        )
    }
}

fn read_request(socket: &mut BufReader<TcpStream>) -> Option<Request> {
    let mut lines = socket.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let line = lines.next()?;
    let headers: BTreeMap<String, String> =
        lines.filter_map(|line| line.split_once(": ").map(|(name, value)| (name.into(), value.into()))).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    socket.read_exact(&mut body).ok()?;
    Some(Request { line, headers, body })
}

struct Mock {
    port: u16,
    store: Arc<Mutex<Store>>,
}

impl Mock {
    fn start(store: Store) -> Mock {
        let (listener, store) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(Mutex::new(store)));
        let mock = Mock { port: listener.local_addr().unwrap().port(), store: Arc::clone(&store) };
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let (mut socket, store) = (BufReader::new(socket), Arc::clone(&store));
                std::thread::spawn(move || {
                    while let Some(request) = read_request(&mut socket) {
                        let (status, lines, body) = store.lock().unwrap().respond(request);
                        let head = format!("HTTP/1.1 {status} X\r\n{lines}content-length: {}\r\n\r\n", body.len());
                        let _ = socket.get_mut().write_all(&[head.as_bytes(), &body].concat());
                    }
                });
            }
        });
        mock
    }

    fn fail(&self, text: &'static str, requests: usize, status: u16, code: &'static str) {
        self.store.lock().unwrap().failure = Some(Failure { text, requests, status, code });
    }
}

/// Runs `logbus backup VERB URL OPTIONS`, and checks its exit code.
#[track_caller]
fn backup(cli: &Cli<'_>, port: u16, code: i32, verb: &str, options: &str) -> CommandResult {
    let mut command = cli.command(format!("backup {verb} s3://bucket/saved {options}").trim_end());
    command.env("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{port}")).env("AWS_REGION", "us-east-1");
    command.env("AWS_ACCESS_KEY_ID", "id").env("AWS_SECRET_ACCESS_KEY", "secret");
    let ran = command_result(command.output().unwrap());
    assert_eq!(ran.code, code, "{verb} {options}: {ran:?}");
    ran
}

#[test]
fn throttling_is_retried_until_the_timeout_and_not_for_a_number_of_attempts() {
    with_two_topics(|cli| {
        let mock = Mock::start(Store { rejects_checksums: true, ..Store::default() });
        for (verb, options) in [("create", ""), ("restore", "--rename *=new.* --execute")] {
            mock.fail(".records", 7, 503, "SlowDown");
            backup(cli, mock.port, 0, verb, options);
            assert_eq!(mock.store.lock().unwrap().failure.as_ref().unwrap().requests, 0);
        }
        assert_eq!(cli.records("new.orders"), cli.records("orders"));
    });
}

#[test]
fn an_outage_has_another_exit_code_than_damage_or_a_missing_bucket() {
    with_two_topics(|cli| {
        let (mock, closed) = (Mock::start(Store::default()), free_port());
        for words in ["create", "list", "verify", "restore", "prune --keep 1d"] {
            let ran = backup(cli, closed, 3, words, "--bucket-timeout 300ms");
            assert!(ran.err.contains("s3://bucket/saved") && ran.err.contains("raise --bucket-timeout"), "{ran:?}");
        }
        backup(cli, mock.port, 0, "create", "");
        mock.fail(".records", usize::MAX, 503, "SlowDown");
        for words in ["verify", "restore --rename *=new.*"] {
            assert!(!backup(cli, mock.port, 3, words, "--bucket-timeout 500ms").err.contains("affects"));
        }
        mock.fail("", usize::MAX, 404, "NoSuchBucket");
        assert!(backup(cli, mock.port, 1, "verify", "").err.contains("the bucket does not exist"));
    });
}

#[test]
fn a_short_or_missing_object_blocks_only_its_topics() {
    with_two_topics(|cli| {
        let mock = Mock::start(Store::default());
        backup(cli, mock.port, 0, "create", "--topic orders");
        backup(cli, mock.port, 0, "create", "--topic audit");
        let key = mock.store.lock().unwrap().objects.keys().rfind(|key| key.ends_with(".records")).unwrap().clone();
        let check = |name: &str, problem: &str| {
            let err = backup(cli, mock.port, 1, "verify", "").err;
            assert!(err.contains(problem) && err.contains("this affects topic audit\n"), "{err}");
            backup(cli, mock.port, 0, "restore", &format!("--topic orders --rename orders={name} --execute"));
            assert_eq!(cli.records(name), cli.records("orders"));
        };
        mock.store.lock().unwrap().objects.get_mut(&key).unwrap().1.truncate(30);
        check("beside-short", "the file has only 30 of");
        mock.store.lock().unwrap().objects.remove(&key);
        check("beside-missing", "the file is missing");
    });
}

#[test]
fn a_bucket_with_object_lock_gets_a_checksum_with_every_upload() {
    with_two_topics(|cli| {
        // More than one part of a multipart upload.
        cli.produce("audit", &format!("{}\n", "x".repeat(500_000)).repeat(14));
        let mock = Mock::start(Store { has_object_lock: true, ..Store::default() });
        backup(cli, mock.port, 0, "create", "");
        assert!(backup(cli, mock.port, 0, "verify", "").out.contains("2 topics with 20 records"));
    });
}
