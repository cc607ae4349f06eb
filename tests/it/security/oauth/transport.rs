//! How the tools reach an identity provider: through proxies, and within `--timeout`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use super::aws::MockBroker;
use super::provider::Provider;
use super::tools::{SECRET, file, oauth_config};
use crate::support::harness::{CommandResult, command_result, free_port, logbus};
use crate::support::tls_proxy::{TlsProxy, fixture};

/// An HTTP proxy that forwards everything to one loopback address and records the request heads.
struct Proxy {
    port: u16,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    fn start(target: String) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy { port: listener.local_addr().unwrap().port(), requests: Arc::default() };
        let requests = Arc::clone(&proxy.requests);
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let (mut input, mut head) = (BufReader::new(client.try_clone().unwrap()), String::new());
                while input.read_line(&mut head).unwrap() > 2 {}
                requests.lock().unwrap().push(head.clone());
                let mut server = TcpStream::connect(&target).unwrap();
                match head.split_once("http://") {
                    Some((method, url)) => write!(server, "{method}{}", &url[url.find('/').unwrap()..]).unwrap(),
                    None => client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap(),
                }
                let mut to_server = server.try_clone().unwrap();
                std::thread::spawn(move || std::io::copy(&mut input, &mut to_server));
                std::thread::spawn(move || {
                    let _ = std::io::copy(&mut server, &mut client);
                    client.shutdown(Shutdown::Both)
                });
            }
        });
        proxy
    }

    fn take_requests(&self) -> String {
        std::mem::take(&mut *self.requests.lock().unwrap()).concat()
    }
}

/// Runs a tool that gets its token from `url`, against a broker that accepts any token.
fn run(words: &str, url: &str, settings: &str, options: &str, environment: &[(&str, &str)]) -> CommandResult {
    let broker = MockBroker::start("");
    let properties = file(&oauth_config(url, "", &format!("{SECRET}{settings}")));
    let mut command = logbus(words.split(' '));
    command.args(["-b", &broker.address, "--command-config"]).arg(properties.path());
    command.env("KAFKA_OPTS", format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url} {options}"));
    command_result(command.envs(environment.iter().copied()).output().unwrap())
}

#[test]
fn token_requests_use_the_configured_proxy() {
    let provider = Provider::start();
    let trust = format!("ssl.truststore.location={}\nssl.truststore.type=PEM\n", fixture("ca.pem"));
    let authenticate = |url: &str, options: &str, environment: &[(&str, &str)]| {
        let outcome = run("brokers api-versions --timeout 120s", url, &trust, options, environment);
        assert!(outcome.out.contains("SaslHandshake"), "{outcome:?}");
    };

    let (proxy, url) = (Proxy::start(provider.address()), provider.url("/token"));
    let address = format!("http://127.0.0.1:{}", proxy.port);
    authenticate(&url, "", &[("http_proxy", &address)]);
    assert!(proxy.take_requests().starts_with(&format!("POST {url} ")));
    authenticate(&url, "", &[("HTTP_PROXY", &address), ("NO_PROXY", "127.0.0.1")]);
    assert_eq!(proxy.take_requests(), "");

    let port = free_port();
    let _front = TlsProxy::start(port, "broker.pem", provider.address());
    let (proxy, url) = (Proxy::start(format!("127.0.0.1:{port}")), format!("https://localhost:{port}/token"));
    authenticate(&url, "", &[("HTTPS_PROXY", &format!("http://user:secret@127.0.0.1:{}", proxy.port))]);
    let head = proxy.take_requests();
    assert!(head.starts_with(&format!("CONNECT localhost:{port} ")) && head.contains("dXNlcjpzZWNyZXQ="), "{head}");
    let options = format!("-Dhttps.proxyHost=127.0.0.1 -Dhttps.proxyPort={} -Dhttp.nonProxyHosts=none", proxy.port);
    authenticate(&url, &options, &[]);
    assert!(proxy.take_requests().starts_with("CONNECT "));
}

#[test]
fn a_provider_behind_tls_must_have_a_trusted_certificate_for_its_name() {
    let provider = Provider::start();
    for (certificate, root, cause) in [
        ("elsewhere.pem", "ca.pem", "is for kafka.example.org, not for localhost"),
        ("broker.pem", "compat/roots.pem", "is not signed by a trusted CA"),
    ] {
        let port = free_port();
        let _front = TlsProxy::start(port, certificate, provider.address());
        let trust = format!("ssl.truststore.location={}\nssl.truststore.type=PEM\n", fixture(root));
        let url = format!("https://localhost:{port}/token");
        let outcome = run("brokers api-versions --timeout 120s", &url, &trust, "", &[]);
        assert!(outcome.code != 0 && outcome.err.contains(cause), "{outcome:?}");
    }
    assert_eq!(provider.asked(), []);
}

#[test]
fn the_timeout_option_bounds_the_wait_for_a_silent_provider() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/token", silent.local_addr().unwrap());
    let outcome = run("topics list --timeout 3s", &url, "", "", &[]);
    let expected = format!("cannot get a token from {url}: no response within 3s");
    assert!(outcome.code != 0 && outcome.err.contains(&expected), "{outcome:?}");
}
