//! An LDAP server on loopback with one user, `ann`, which counts her binds.

use std::collections::BTreeMap;
use std::sync::Arc;

use ldap3::asn1::{PL, StructureTag, parse_tag};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::access::ldap::password_policy;

pub(super) const PEOPLE: &str = "ou=people,dc=example";
pub(super) const GROUPS: &str = "ou=groups,dc=example";
const ANN: &str = "uid=ann,ou=people,dc=example";
const PAGED_RESULTS: &str = "1.2.840.113556.1.4.319";

/// The operations, by their application tag (RFC 4511, section 4.2).
const BIND: u64 = 0;
const SEARCH: u64 = 3;

#[derive(Default)]
pub(super) struct State {
    pub(super) password: &'static str,
    /// Whether the password is accepted only once.
    pub(super) is_one_time: bool,
    /// The attributes of the user. Without any, the entry does not exist.
    pub(super) attributes: BTreeMap<&'static str, &'static str>,
    /// The user is in the groups `cn=0` and up.
    pub(super) group_count: usize,
    /// The maximum number of entries of a search with all its pages, as in OpenLDAP.
    pub(super) size_limit: Option<usize>,
    /// The fields of the password policy response, in BER.
    pub(super) policy: &'static [u8],
    /// Whether every connection is closed at its first request.
    pub(super) is_down: bool,
    /// Whether the connection is closed in place of the response to the user's bind.
    pub(super) drops_user_bind: bool,
    pub(super) rejects_service_account: bool,
    pub(super) connections: usize,
    pub(super) user_binds: usize,
}

pub(super) struct Server {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

impl Server {
    pub(super) async fn start() -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ldap://{}", listener.local_addr().unwrap());
        let attributes = [("uid", "ann"), ("pwdChangedTime", "20200101000000Z")].into();
        let state = Arc::new(Mutex::new(State { password: "right", attributes, group_count: 1, ..State::default() }));

        let shared = Arc::clone(&state);
        logbus_tasks::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                shared.lock().connections += 1;
                logbus_tasks::spawn(serve(socket, Arc::clone(&shared)));
            }
        });
        Server { url, state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn user_binds(&self) -> usize {
        self.state().user_binds
    }

    pub(super) fn set(&self, attribute: &'static str, value: &'static str) {
        self.state().attributes.insert(attribute, value);
    }
}

async fn serve(mut socket: TcpStream, state: Arc<Mutex<State>>) -> Option<()> {
    let mut input = Vec::new();
    loop {
        let parsed = parse_tag(&input).ok().map(|(rest, message)| (input.len() - rest.len(), message));
        let Some((length, message)) = parsed else {
            socket.read_buf(&mut input).await.ok().filter(|&count| count > 0)?;
            continue;
        };
        input.drain(..length);

        let response = state.lock().respond(children(&message))?;
        socket.write_all(&response).await.ok()?;
    }
}

impl State {
    /// Returns the response to a message, or `None` to close the connection.
    fn respond(&mut self, message: &[StructureTag]) -> Option<Vec<u8>> {
        let request = children_of_request(&message[1]).filter(|_| !self.is_down)?;
        let control = |oid: &str| {
            let mut controls = children(message.get(2)?).iter().map(children);
            controls.find(|control| bytes(&control[0]) == oid.as_bytes())
        };

        let responses = match (message[1].id, request) {
            (BIND, [_, dn, password]) if bytes(dn) == ANN.as_bytes() => {
                vec![self.bind_user(bytes(password), control(password_policy::OID).is_some())?]
            }
            (BIND, _) => vec![result(0x61, if self.rejects_service_account { 49 } else { 0 })],
            (SEARCH, [base, .., wanted]) if bytes(base) == PEOPLE.as_bytes() => self.find_user(children(wanted)),
            _ => self.find_groups(control(PAGED_RESULTS).unwrap()),
        };
        let id = ber(0x02, &[bytes(&message[0])]);
        Some(responses.iter().flat_map(|response| ber(0x30, &[&id, response])).collect())
    }

    fn bind_user(&mut self, password: &[u8], wants_policy: bool) -> Option<Vec<u8>> {
        self.user_binds += 1;
        let is_right = password == self.password.as_bytes();
        if is_right && self.is_one_time {
            self.password = "the next one";
        }

        let mut response = result(0x61, if is_right { 0 } else { 49 });
        if wants_policy {
            response.extend(controls(password_policy::OID, self.policy));
        }
        (!self.drops_user_bind).then_some(response)
    }

    fn find_user(&self, wanted: &[StructureTag]) -> Vec<Vec<u8>> {
        let mut attributes = Vec::new();
        for (name, value) in &self.attributes {
            if wanted.iter().any(|each| bytes(each) == name.as_bytes()) {
                attributes.extend(ber(0x30, &[&text(name), &ber(0x31, &[&text(value)])]));
            }
        }
        let found = (!self.attributes.is_empty()).then(|| entry(ANN, &attributes));
        found.into_iter().chain([result(0x65, 0)]).collect()
    }

    fn find_groups(&self, paging: &[StructureTag]) -> Vec<Vec<u8>> {
        let (_, paging) = parse_tag(bytes(paging.last().unwrap())).unwrap();
        let [size, cookie] = children(&paging) else { panic!("invalid paging control") };
        let size = bytes(size).iter().fold(0, |size, &byte| size * 256 + usize::from(byte));
        let start: usize = str::from_utf8(bytes(cookie)).unwrap().parse().unwrap_or(0);

        let wanted_end = self.group_count.min(start + size);
        let end = wanted_end.min(self.size_limit.unwrap_or(usize::MAX));
        let cookie = if end < self.group_count { end.to_string() } else { String::new() };
        let mut done = result(0x65, if end < wanted_end { 4 } else { 0 });
        done.extend(controls(PAGED_RESULTS, &[ber(0x02, &[&[0]]), text(&cookie)].concat()));

        (start..end).map(|number| entry(&format!("cn={number},{GROUPS}"), &[])).chain([done]).collect()
    }
}

/// Returns the fields of a request, or `None` for an unbind, which has none.
fn children_of_request(tag: &StructureTag) -> Option<&[StructureTag]> {
    match &tag.payload {
        PL::C(children) => Some(children),
        PL::P(_) => None,
    }
}

fn children(tag: &StructureTag) -> &[StructureTag] {
    children_of_request(tag).unwrap()
}

fn bytes(tag: &StructureTag) -> &[u8] {
    let PL::P(bytes) = &tag.payload else { panic!("not a primitive value") };
    bytes
}

fn ber(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let [high, low] = u16::try_from(content.len()).unwrap().to_be_bytes();
    [vec![tag, 0x82, high, low], content].concat()
}

fn text(value: &str) -> Vec<u8> {
    ber(0x04, &[value.as_bytes()])
}

fn result(tag: u8, code: u8) -> Vec<u8> {
    ber(tag, &[&ber(0x0a, &[&[code]]), &text(""), &text("")])
}

fn entry(dn: &str, attributes: &[u8]) -> Vec<u8> {
    ber(0x64, &[&text(dn), &ber(0x30, &[attributes])])
}

fn controls(oid: &str, fields: &[u8]) -> Vec<u8> {
    ber(0xa0, &[&ber(0x30, &[&text(oid), &ber(0x04, &[&ber(0x30, &[fields])])])])
}
