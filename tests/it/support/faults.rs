//! A proxy in front of a broker that rewrites responses, to imitate a cluster that returns errors or runs an older
//! version.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use logbus_wire::codec::{Reader, Writer};
use logbus_wire::header::{RequestHeader, read_response_header, write_response_header};
use logbus_wire::schema::{Message as _, Request};

use crate::support::harness::{Broker, free_port};

type Rule = Box<dyn Fn(&RequestHeader, &Bytes) -> Option<Bytes> + Send + Sync>;

/// Returns a rule that applies `rule` only while `switch` is set.
pub fn when_enabled(switch: &Arc<AtomicBool>, rule: Rule) -> Rule {
    let switch = switch.clone();
    Box::new(move |header, frame| switch.load(Relaxed).then(|| rule(header, frame)).flatten())
}

/// Returns a rule that rewrites the responses of one API.
pub fn rewrite_responses<R: Request>(change: impl Fn(&mut R::Response) + Send + Sync + 'static) -> Rule {
    Box::new(move |header, frame| {
        if header.api_key != R::KEY.code() {
            return None;
        }
        let mut input = Reader::new(frame.clone());
        let correlation_id = read_response_header(&mut input, R::KEY, header.api_version).unwrap();
        let mut response = R::Response::read(&mut input, header.api_version).unwrap();
        change(&mut response);
        let mut out = Writer::new();
        write_response_header(&mut out, R::KEY, header.api_version, correlation_id);
        response.write(&mut out, header.api_version);
        Some(out.into())
    })
}

/// Starts a broker behind the proxy. Returns the broker and the proxy's address, which the broker advertises, so that
/// all requests go through the proxy, including the first.
pub fn proxied_broker(settings: &[&str], rules: Vec<Rule>) -> (Broker, String) {
    let port = free_port();
    let advertised = format!("advertised.listeners=PLAINTEXT://127.0.0.1:{port}");
    let broker = Broker::with(&[settings, &[advertised.as_str()]].concat());
    let (listener, target) = (TcpListener::bind(("127.0.0.1", port)).unwrap(), broker.bootstrap());
    let rules = Arc::new(rules);
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (rules, target) = (rules.clone(), target.clone());
            std::thread::spawn(move || {
                let Ok(broker) = TcpStream::connect(target) else { return };
                let _ = serve(client, broker, &rules);
            });
        }
    });
    (broker, format!("127.0.0.1:{port}"))
}

/// Forwards requests and responses one at a time until the client disconnects.
fn serve(mut client: TcpStream, mut broker: TcpStream, rules: &[Rule]) -> std::io::Result<()> {
    loop {
        let request = frame(&mut client)?;
        let header = RequestHeader::read(&mut Reader::new(request.clone())).unwrap();
        send(&mut broker, &request)?;
        let response = frame(&mut broker)?;
        let rewritten = rules.iter().find_map(|rule| rule(&header, &response));
        send(&mut client, &rewritten.unwrap_or(response))?;
    }
}

fn frame(stream: &mut TcpStream) -> std::io::Result<Bytes> {
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut body = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut body)?;
    Ok(body.into())
}

fn send(stream: &mut TcpStream, frame: &[u8]) -> std::io::Result<()> {
    stream.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat())
}
