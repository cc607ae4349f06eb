//! A directory, and a mock of the three clouds on loopback. `make test-buckets` uses a real S3 store.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc;

use super::BucketErrorKind::{AlreadyExists, Denied, Invalid, NotFound, TimedOut, Unavailable};
use super::*;
use crate::upload::PART_BYTES;

const SECRET: &str = "c2VjcmV0LXNlY3JldA==";
const CLOUDS: [&str; 3] = ["s3", "gs", "az"];

fn directory(root: &Path) -> Bucket {
    Bucket::open(&format!("file://{}", root.display()).parse().unwrap(), &BucketOptions::default()).unwrap()
}

fn open(url: &str, settings: &[(&str, &str)], request_timeout: Duration) -> Result<Bucket, BucketError> {
    let settings = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
    Bucket::open(&url.parse()?, &BucketOptions { settings, request_timeout, ..BucketOptions::default() })
}

fn cloud(scheme: &str, endpoint: &str, timeout_ms: u64) -> Bucket {
    let credentials: &[(&str, &str)] = match scheme {
        "s3" => &[("region", "r"), ("access_key_id", "id"), ("secret_access_key", SECRET)],
        "gs" => &[("bearer_token", SECRET)],
        _ => &[("account_name", "account"), ("account_key", SECRET)],
    };
    let settings = [credentials, &[("endpoint", endpoint)]].concat();
    open(&format!("{scheme}://b/dir"), &settings, Duration::from_millis(timeout_ms)).unwrap()
}

/// Serves each request with the text that `respond` returns for its first line, and keeps the connection open.
/// Returns the endpoint, and the first line and the body size of each request.
fn mock(respond: impl Fn(&str) -> String + Send + Sync + 'static) -> (String, mpsc::Receiver<(String, u64)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let respond = Arc::new(respond);
    let (endpoint, (log, requests)) = (format!("http://{}", listener.local_addr().unwrap()), mpsc::channel());
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let respond = Arc::clone(&respond);
            let log = log.clone();
            std::thread::spawn(move || {
                let mut socket = BufReader::new(socket);
                while let Some(request) = read_request(&mut socket) {
                    let response = respond(&request.0);
                    let _ = (log.send(request), socket.get_mut().write_all(response.as_bytes()));
                }
            });
        }
    });
    (endpoint, requests)
}

fn read_request(socket: &mut BufReader<TcpStream>) -> Option<(String, u64)> {
    let head: Vec<String> = socket.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
    let size = std::io::copy(&mut socket.by_ref().take(length), &mut std::io::sink()).ok()?;
    Some((head.into_iter().next()?, size))
}

fn response(status: u16, body: &str) -> String {
    let headers = "etag: \"1\"\r\nlast-modified: Tue, 01 Dec 2026 00:00:00 GMT\r\nx-goog-generation: 1";
    format!("HTTP/1.1 {status} X\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn failure(status: u16, code: &str) -> String {
    response(status, &format!("<Error><Code>{code}</Code><Message>{SECRET}</Message></Error>"))
}

#[track_caller]
fn assert_fails<T>(result: Result<T, BucketError>, kind: BucketErrorKind, text: &str) {
    let Err(error) = result else { panic!("expected {kind:?}: {text}") };
    let message = error.to_string();
    assert!(error.kind() == kind && message.contains(text) && !message.contains(SECRET), "{error:?}");
}

#[test]
fn a_url_is_a_directory_and_never_echoes_credentials() {
    for (text, shown) in [("S3://b/a b/", "s3://b/a b"), ("gs://b", "gs://b"), ("file:///", "file:///")] {
        assert_eq!(text.parse::<BucketUrl>().unwrap().to_string(), shown);
    }
    for text in
        ["s3://id:@@b", "s3://id:x/@@b/p", "az://c/p?sig=@", "s3://h:9/@", "https://@", "file://@", "s3://b/../@"]
    {
        assert_fails(text.replacen('@', SECRET, 1).parse::<BucketUrl>(), Invalid, "invalid bucket URL");
    }
    assert!(is_url("https://b") && !is_url("./s3://b") && !is_url("nightly"));
    assert!(!is_url("./s3:/b") && !is_url("nightly:1") && !is_url("2026-12-01T10:00/a"));
    for mistyped in ["s3:/b/one", "s3:b/one", "s3a:/b", "FILE:/tmp/b"] {
        assert!(is_url(mistyped) && mistyped.parse::<BucketUrl>().is_err(), "{mistyped}");
    }
}

#[test]
fn a_setting_that_would_be_ignored_or_unsafe_is_refused() {
    let with_password = format!("http://id:{SECRET}@127.0.0.1:1");
    for (url, key, value, text) in [
        ("s3://b", "regoin", "r", "regoin is not supported"),
        ("s3://b", "role_arn", "r", "role_arn is not supported"),
        ("s3://b", "allow_invalid_certificates", "true", "is not supported"),
        ("s3://b", "secret_access_key", SECRET, "set both"),
        ("s3://b", "access_key_id", "a\nb", "control character"),
        ("s3://b", "endpoint", "127.0.0.1:1", "must be a URL"),
        ("az://b", "endpoint", &with_password, "must not contain credentials"),
        ("gs://b", "service_account_key", &format!("\"{SECRET}\""), "invalid"),
        ("file:///b", "region", "r", "has no setting"),
    ] {
        assert_fails(open(url, &[(key, value)], Duration::MAX), Invalid, text);
    }
    let options = BucketOptions { settings: vec![("token".into(), SECRET.into())], ..BucketOptions::default() };
    assert!(!format!("{options:?}").contains(SECRET));
}

#[tokio::test]
async fn a_directory_stores_lists_and_deletes_objects() {
    let temp = tempfile::tempdir().unwrap();
    let bucket = directory(temp.path());
    bucket.put("t/0/a", "hello".into()).await.unwrap();
    bucket.replace("t/1/b", "x".into(), None).await.unwrap();
    assert_fails(bucket.replace("t/1/b", "y".into(), None).await, AlreadyExists, "t/1/b");
    assert_eq!(bucket.get_range("t/0/a", 1..4).await.unwrap(), "ell");
    assert_fails(bucket.get_range("t/0/a", 1..6).await, Invalid, "only 5 of at least 6 bytes");
    assert_fails(bucket.get("t/0/a", 4).await, Invalid, "more than the limit");
    assert_fails(bucket.get("t/0/c", 4).await, NotFound, "t/0/c");
    assert_fails(bucket.put("../c", Bytes::new()).await, Invalid, "the key is invalid");

    let (_, version) = bucket.get_versioned("t/1/b", 1).await.unwrap();
    bucket.replace("t/1/b", "y".into(), Some(&version)).await.unwrap();
    assert_fails(bucket.replace("t/1/b", "z".into(), Some(&version)).await, AlreadyExists, "t/1/b");

    let mut killed = bucket.upload("t/0/unfinished");
    killed.write(vec![0; PART_BYTES + 1].into()).await.unwrap();
    let keys = async |directory| bucket.list(directory).await.unwrap().into_iter().map(|o| o.key).collect::<Vec<_>>();
    assert_eq!(
        (keys("").await, keys("t/1/").await, keys("u").await.len()),
        (vec!["t/0/a".into(), "t/1/b".into()], vec!["t/1/b".into()], 0)
    );
    bucket.delete("t/0/c").await.unwrap();
    bucket.delete_all("t/0").await.unwrap();
    assert_fails(killed.finish().await, Unavailable, "deleted during the write");
    assert_eq!(keys("").await, ["t/1/b"]);
    bucket.delete_all("t/1").await.unwrap();
    assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_missing_root_is_neither_empty_nor_created() {
    let temp = tempfile::tempdir().unwrap();
    let bucket = directory(&temp.path().join("share"));
    let text = "share does not exist";
    assert_fails(bucket.put("t/a", Bytes::new()).await, Unavailable, text);
    assert_fails(bucket.get("t/a", 1).await, Unavailable, text);
    assert_fails(bucket.list("t").await, Unavailable, text);
    assert_fails(bucket.delete("t/a").await, Unavailable, text);
    assert_fails(bucket.delete_all("t").await, Unavailable, text);
    assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn an_upload_appears_whole_or_not_at_all() {
    let temp = tempfile::tempdir().unwrap();
    let bucket = directory(temp.path());
    let content = Bytes::from(b"0123456789a".repeat(PART_BYTES / 5));
    for size in [0, PART_BYTES, content.len()] {
        let mut upload = bucket.upload("a");
        for piece in content[..size].chunks(1_000_003) {
            upload.write_slice(piece).await.unwrap();
        }
        upload.finish().await.unwrap();
        assert!(bucket.get("a", u64::MAX).await.unwrap() == content[..size], "{size}");
    }
    let mut upload = bucket.upload("b");
    upload.write(content).await.unwrap();
    upload.abort().await;
    assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn a_file_system_that_hangs_times_out() {
    let temp = tempfile::tempdir().unwrap();
    let fifo = temp.path().join("a");
    assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let bucket = open(&format!("file://{}", temp.path().display()), &[], Duration::from_millis(100)).unwrap();
    assert_fails(bucket.get("a", 1).await, TimedOut, "did not finish within 100ms");
    // Releases the blocked thread.
    fs::write(fifo, "").unwrap();
}

#[tokio::test]
async fn a_silent_store_and_a_hung_body_time_out() {
    let (silent, _) = mock(|_| String::new());
    let (stalled, _) = mock(|_| response(200, "a whole body").replace(" whole body", ""));
    for scheme in CLOUDS {
        assert_fails(cloud(scheme, &stalled, 100).get("a", 100).await, TimedOut, &format!("{scheme}://b/dir/a: "));
        assert_fails(cloud(scheme, &silent, 50).put("a", Bytes::new()).await, TimedOut, "within 50ms");
        assert_fails(cloud(scheme, &silent, 50).list("").await, TimedOut, "cannot list");
        assert_fails(cloud(scheme, &silent, 50).delete("a").await, TimedOut, "cannot delete");
    }
}

#[tokio::test]
async fn a_rejected_request_names_its_likely_cause() {
    for (status, code, kind, text) in [
        (403, "SignatureDoesNotMatch", Denied, "the secret key is wrong (HTTP 403 SignatureDoesNotMatch)"),
        (403, "AccessDenied", Denied, "access is denied"),
        (400, "KMS.DisabledException", Invalid, "(HTTP 400 KMS.DisabledException)"),
        (404, "NoSuchBucket", Unavailable, "the bucket does not exist"),
        (404, "ContainerNotFound", Unavailable, "the bucket does not exist"),
        (404, "", Unavailable, "the endpoint is not an object store"),
    ] {
        let (endpoint, _) = mock(move |_| failure(status, code));
        for bucket in CLOUDS.map(|scheme| cloud(scheme, &endpoint, 20_000)) {
            assert_fails(bucket.get("a", 1).await, kind, text);
            assert_fails(bucket.put("a", Bytes::new()).await, kind, text);
            assert_fails(bucket.list("a").await, kind, text);
            assert_fails(bucket.delete("a").await, kind, text);
        }
    }
    let (endpoint, _) = mock(|_| failure(404, "NoSuchKey"));
    assert_fails(cloud("s3", &endpoint, 20_000).get("a", 1).await, NotFound, "s3://b/dir/a");
    cloud("s3", &endpoint, 20_000).delete("a").await.unwrap();
}

#[tokio::test]
async fn a_failing_store_is_retried_and_then_reported() {
    let (endpoint, requests) = mock(|_| failure(500, "InternalError"));
    assert_fails(cloud("s3", &endpoint, 4_000).get("a", 1).await, Unavailable, "failed (HTTP 500 InternalError)");
    assert!(requests.try_iter().count() > 1);
}

#[tokio::test]
async fn a_conditional_write_recognizes_its_own_earlier_attempt() {
    let (endpoint, _) =
        mock(|line| if line.starts_with("PUT") { failure(412, "PreconditionFailed") } else { response(200, "mine") });
    let bucket = cloud("s3", &endpoint, 20_000);
    bucket.replace("a", "mine".into(), None).await.unwrap();
    assert_fails(bucket.replace("a", "ours".into(), None).await, AlreadyExists, "another writer");
}

#[tokio::test]
async fn a_failed_part_aborts_the_upload() {
    let (endpoint, requests) = mock(|line| match line {
        _ if line.contains("?uploads") => response(200, "<R><UploadId>u</UploadId></R>"),
        _ if line.contains("partNumber=2") => failure(403, "AccessDenied"),
        _ => response(200, ""),
    });
    let mut upload = cloud("s3", &endpoint, 60_000).upload("a");
    upload.write(vec![0; PART_BYTES + 1].into()).await.unwrap();
    assert_fails(upload.finish().await, Denied, "cannot write s3://b/dir/a: ");
    let until_abort = move || requests.iter().take_while(|(line, _)| !line.starts_with("DELETE")).collect::<Vec<_>>();
    let seen = logbus_tasks::spawn_blocking(until_abort).await.unwrap();
    assert_eq!(seen.iter().filter(|(line, _)| line.starts_with("POST")).count(), 1, "it was not completed: {seen:?}");
}
