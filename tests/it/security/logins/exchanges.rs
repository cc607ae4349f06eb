//! Scripted exchanges with a SASL listener, to run against both logbus and Apache Kafka.

use std::time::Duration;

use bytes::Bytes;
use logbus_credentials::Scram;
use logbus_model::{ScramMechanism, base64_encode};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use logbus_wire::messages::describe_delegation_token::{DescribeDelegationTokenOwner, DescribeDelegationTokenRequest};
use logbus_wire::messages::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::list_groups::ListGroupsRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus_wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

use super::raw_connection::RawConnection;
use super::server::Server;
use crate::support::harness::wait_until;

const SHA256: ScramMechanism = ScramMechanism::Sha256;

/// The responses in one exchange, as text.
type Transcript = Vec<String>;

fn describe<A: std::fmt::Debug>(response: Option<A>) -> String {
    response.map_or_else(|| "closed".to_owned(), |response| format!("{response:?}"))
}

/// Runs every exchange, each on its own connection.
pub fn run_exchanges(server: &Server) -> Vec<(&'static str, Transcript)> {
    let mut all: Vec<(&'static str, Transcript)> = Vec::new();
    let mut exchange = |name, port, script: &mut dyn FnMut(&mut RawConnection) -> Transcript| {
        all.push((name, script(&mut RawConnection::connect(port))))
    };
    let (sasl, short, plaintext) = (server.sasl_port, server.short_port, server.plain_port);
    let token = |text: &[u8]| SaslAuthenticateRequest { auth_bytes: text.to_vec().into() };
    let versions = ApiVersionsRequest {
        client_software_name: "a".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };

    exchange("a request before authentication", sasl, &mut |connection| {
        vec![describe(connection.send(&ListGroupsRequest::default(), 4))]
    });
    exchange("a message before the handshake", sasl, &mut |connection| {
        vec![describe(connection.send(&token(b"\0a\0b"), 1))]
    });
    exchange("ApiVersions twice", sasl, &mut |connection| {
        vec![connection.send(&versions, 3).is_some().to_string(), connection.send(&versions, 3).is_some().to_string()]
    });
    exchange("an unknown mechanism", sasl, &mut |connection| {
        vec![connection.handshake("CRAM-MD5", 1), connection.is_closed().to_string()]
    });
    exchange("a mechanism that is disabled on this listener", short, &mut |connection| {
        vec![connection.handshake("SCRAM-SHA-512", 1), connection.is_closed().to_string()]
    });
    exchange("a mechanism name in lower case", sasl, &mut |connection| vec![connection.handshake("plain", 1)]);
    exchange("two handshakes", sasl, &mut |connection| {
        vec![connection.handshake("PLAIN", 1), connection.handshake("PLAIN", 1), connection.is_closed().to_string()]
    });
    exchange("ApiVersions after the handshake", sasl, &mut |connection| {
        vec![connection.handshake("PLAIN", 1), connection.send(&versions, 3).map_or(0, |a| a.error_code).to_string()]
    });
    for (name, message) in [
        ("the right password", &b"\0alice\0alice-secret"[..]),
        ("the right password and the same authorization id", b"alice\0alice\0alice-secret"),
        ("the right password and another authorization id", b"bob\0alice\0alice-secret"),
        ("a wrong password", b"\0alice\0x"),
        ("an unknown user", b"\0eve\0x"),
        ("no user", b"\0\0x"),
        ("no password", b"\0alice\0"),
        ("two parts", b"alice\0x"),
        ("many parts", b"\0a\0b\0c\0d\0e"),
        ("nothing", b""),
        ("invalid UTF-8", b"\0\xff\xfe\0\xff"),
    ] {
        exchange(name, sasl, &mut |connection| {
            connection.handshake("PLAIN", 1);
            let response = describe(connection.send(&token(message), 2));
            vec![response, connection.send(&ListGroupsRequest::default(), 4).is_some().to_string()]
        });
    }
    for (name, message) in
        [("raw messages", &b"\0alice\0alice-secret"[..]), ("a raw message with a wrong password", b"\0alice\0x")]
    {
        exchange(name, sasl, &mut |connection| {
            let handshake = connection.handshake("PLAIN", 0);
            connection.send_frame(message);
            vec![
                handshake,
                describe(connection.read_frame()),
                connection.send(&ListGroupsRequest::default(), 4).is_some().to_string(),
            ]
        });
    }
    for (name, user, password) in [
        ("scram", "carol", "carol-secret"),
        ("a wrong scram password", "carol", "x"),
        ("an unknown scram user", "eve", "x"),
    ] {
        exchange(name, sasl, &mut |connection| {
            let response = connection.scram(SHA256, user, password, &[]);
            vec![format!("{:?}", SaslAuthenticateResponse { auth_bytes: Default::default(), ..response })]
        });
    }
    for (name, message) in [
        ("a malformed scram message", &b"n=carol,r=x"[..]),
        ("channel binding", b"p=tls-unique,,n=carol,r=x"),
        ("another authorization id in scram", b"n,a=bob,n=carol,r=x"),
    ] {
        exchange(name, sasl, &mut |connection| {
            connection.handshake("SCRAM-SHA-256", 1);
            vec![describe(connection.send(&token(message), 2)), connection.is_closed().to_string()]
        });
    }
    exchange("a scram nonce that is not repeated", sasl, &mut |connection| {
        connection.handshake("SCRAM-SHA-256", 1);
        let mut client = Scram::new(SHA256, "carol", "carol-secret", &[]).unwrap();
        let first = connection.send(&token(&client.first()), 2).unwrap().auth_bytes;
        let proof = String::from_utf8(client.proof(&first).unwrap()).unwrap();
        vec![describe(connection.send(&token(proof.replace(",p=", "x,p=").as_bytes()), 2))]
    });
    let bearer = |claims: &str| {
        let part =
            |text: &str| base64_encode(text.as_bytes()).trim_end_matches('=').replace('+', "-").replace('/', "_");
        format!("n,,\u{1}auth=Bearer {}.{}.\u{1}\u{1}", part(r#"{"alg":"none"}"#), part(claims)).into_bytes()
    };
    for (name, message) in [
        ("an expired token", bearer(r#"{"sub":"alice","exp":1}"#)),
        ("a token without a subject", bearer(r#"{"exp":99999999999}"#)),
        ("a malformed token", b"n,,\x01auth=Bearer x\x01\x01".to_vec()),
        ("no token", b"n,,\x01other=x\x01\x01".to_vec()),
        (
            "another authorization id with a token",
            [b"n,a=bob,", &bearer(r#"{"sub":"alice","exp":99999999999}"#)[3..]].concat(),
        ),
    ] {
        exchange(name, sasl, &mut |connection| {
            connection.handshake("OAUTHBEARER", 1);
            vec![describe(connection.send(&token(&message), 2)), describe(connection.send(&token(&[1]), 2))]
        });
    }
    exchange("re-authentication without a session lifetime", sasl, &mut |connection| {
        connection.plain("alice", "alice-secret");
        vec![connection.handshake("PLAIN", 1), describe(connection.send(&token(b"\0alice\0alice-secret"), 2))]
    });
    exchange("re-authentication before the session expires", short, &mut |connection| {
        let first = connection.plain("alice", "alice-secret");
        let again = connection.plain("alice", "alice-secret");
        vec![
            format!("{first:?}"),
            format!("{again:?}"),
            connection.send(&ListGroupsRequest::default(), 4).is_some().to_string(),
        ]
    });
    exchange("a request after the session expires", short, &mut |connection| {
        let response = connection.scram(SHA256, "carol", "carol-secret", &[]);
        std::thread::sleep(Duration::from_millis(response.session_lifetime_ms as u64 + 20));
        vec![response.session_lifetime_ms.to_string(), describe(connection.send(&ListGroupsRequest::default(), 4))]
    });
    exchange("re-authentication after the session expires", short, &mut |connection| {
        let response = connection.scram(SHA256, "carol", "carol-secret", &[]);
        std::thread::sleep(Duration::from_millis(response.session_lifetime_ms as u64 + 20));
        vec![connection.scram(SHA256, "carol", "carol-secret", &[]).error_code.to_string()]
    });
    exchange("re-authentication too soon after the previous one", short, &mut |connection| {
        connection.plain("alice", "alice-secret");
        connection.plain("alice", "alice-secret");
        vec![connection.handshake("PLAIN", 1)]
    });
    exchange("re-authentication as another user", short, &mut |connection| {
        connection.plain("alice", "alice-secret");
        vec![format!("{:?}", connection.plain("bob", "bob-secret"))]
    });
    exchange("re-authentication with another mechanism", short, &mut |connection| {
        connection.plain("alice", "alice-secret");
        let handshake = connection.handshake("SCRAM-SHA-256", 1);
        vec![handshake, describe(connection.send(&token(b"n,,n=carol,r=x"), 2))]
    });
    exchange("re-authentication with a wrong password", short, &mut |connection| {
        connection.plain("alice", "alice-secret");
        vec![format!("{:?}", connection.plain("alice", "x")), connection.is_closed().to_string()]
    });
    exchange("a message that is too large", sasl, &mut |connection| {
        connection.handshake("PLAIN", 1);
        vec![describe(connection.send(&token(&vec![0; 600_000]), 2))]
    });
    exchange("authentication on a plaintext listener", plaintext, &mut |connection| {
        vec![connection.handshake("PLAIN", 1), describe(connection.send(&token(b"\0alice\0alice-secret"), 2))]
    });
    exchange("delegation token requests on a plaintext listener", plaintext, &mut |connection| {
        let created = describe(connection.send(&CreateDelegationTokenRequest::default(), 3));
        vec![created, describe(connection.send(&DescribeDelegationTokenRequest::default(), 3))]
    });
    exchange("tokens", sasl, &mut |connection| {
        connection.plain("alice", "alice-secret");
        tokens(connection)
    });
    exchange("users", plaintext, &mut users);
    all
}

/// Sends delegation token requests, and returns the responses without the values that differ between runs.
fn tokens(connection: &mut RawConnection) -> Transcript {
    let renewer = |kind: &str| CreatableRenewers { principal_type: kind.into(), principal_name: "bob".into() };
    let for_carol = CreateDelegationTokenRequest {
        owner_principal_type: Some("User".into()),
        owner_principal_name: Some("carol".into()),
        renewers: vec![renewer("User")],
        max_lifetime_ms: 60_000,
    };
    let mut transcript = Vec::new();
    let mut created = Vec::new();
    for request in [
        CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() },
        for_carol.clone(),
        CreateDelegationTokenRequest { renewers: vec![renewer("Group")], ..for_carol },
    ] {
        let mut token = connection.send(&request, 3).unwrap();
        created.push((token.hmac.clone(), token.token_id.len(), token.hmac.len()));
        let issued = std::mem::take(&mut token.issue_timestamp_ms);
        (token.expiry_timestamp_ms, token.max_timestamp_ms) =
            (token.expiry_timestamp_ms - issued, token.max_timestamp_ms - issued);
        (token.hmac, token.token_id) = Default::default();
        transcript.push(format!("{token:?} {:?}", created.last().map(|(_, id, hmac)| (id, hmac))));
    }
    let owners = |names: &[&str]| {
        let owner = |name: &&str| DescribeDelegationTokenOwner {
            principal_type: "User".into(),
            principal_name: (*name).to_owned(),
        };
        DescribeDelegationTokenRequest { owners: Some(names.iter().map(owner).collect()) }
    };
    // Apache Kafka's broker learns of a token some time after its creation.
    let all = DescribeDelegationTokenRequest { owners: None };
    assert!(wait_until(|| connection.send(&all, 3).unwrap().tokens.len() == 2));
    for request in [all, owners(&[]), owners(&["carol"]), owners(&["bob"]), owners(&["eve"])] {
        let response = connection.send(&request, 3).unwrap();
        let mut tokens: Vec<String> = response
            .tokens
            .iter()
            .map(|t| {
                let is_known = created.iter().any(|(hmac, ..)| *hmac == t.hmac);
                let principals = (&t.principal_name, &t.token_requester_principal_name, &t.renewers);
                format!("{principals:?} {} {is_known}", t.max_timestamp - t.issue_timestamp)
            })
            .collect();
        tokens.sort();
        transcript.push(format!("{} {tokens:?}", response.error_code));
    }
    let hmacs = [created[0].0.clone(), created[1].0.clone(), Bytes::from_static(b"what"), Bytes::new()];
    for hmac in &hmacs {
        let renewed =
            connection.send(&RenewDelegationTokenRequest { hmac: hmac.clone(), renew_period_ms: 5_000 }, 2).unwrap();
        transcript.push(format!("renew {} {}", renewed.error_code, renewed.expiry_timestamp_ms > 0));
    }
    for expiry_time_period_ms in [5_000, -1] {
        for hmac in &hmacs {
            let request = ExpireDelegationTokenRequest { hmac: hmac.clone(), expiry_time_period_ms };
            let expired = connection.send(&request, 2).unwrap();
            transcript.push(format!("expire {} {}", expired.error_code, expired.expiry_timestamp_ms > 0));
        }
    }
    transcript
}

/// Sends SCRAM credential requests and returns the responses.
fn users(connection: &mut RawConnection) -> Transcript {
    let set = |name: &str, mechanism: i8, iterations: i32| ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations,
        salt: Bytes::from_static(b"salt"),
        salted_password: Bytes::from_static(b"salted"),
    };
    let delete = |name: &str, mechanism: i8| ScramCredentialDeletion { name: name.to_owned(), mechanism };
    let mut transcript = Vec::new();
    for (deletions, upsertions) in [
        (vec![], vec![set("fay", 1, 4096), set("gus", 2, 16_384)]),
        (vec![], vec![set("hal", 1, 4096), set("hal", 2, 4096)]),
        (vec![], vec![set("hal", 1, 4096), set("hal", 1, 4096), set("ida", 1, 5000)]),
        (vec![delete("fay", 1)], vec![set("fay", 2, 4096)]),
        (vec![delete("fay", 2), delete("nobody", 1), delete("gus", 7), delete("", 1)], vec![]),
        (vec![delete("fay", 1), delete("fay", 2)], vec![]),
        (vec![], vec![set("", 1, 4096), set("jon", 0, 4096), set("kim", 1, 4095), set("leo", 2, 16_385)]),
        (vec![], vec![]),
    ] {
        let response = connection.send(&AlterUserScramCredentialsRequest { deletions, upsertions }, 0).unwrap();
        let mut results: Vec<String> = response.results.iter().map(|result| format!("{result:?}")).collect();
        results.sort();
        transcript.push(format!("{results:?}"));
    }
    // Apache Kafka's broker learns of a credential some time after its creation.
    let describe_users = |names: &[&str]| {
        let users = names.iter().map(|name| UserName { name: (*name).to_owned() }).collect();
        DescribeUserScramCredentialsRequest { users: Some(users) }
    };
    assert!(wait_until(|| connection.send(&describe_users(&["ida"]), 0).unwrap().results[0].error_code == 0));
    for request in [describe_users(&["fay", "gus", "nobody", "ida", "ida"]), describe_users(&[""])] {
        let response = connection.send(&request, 0).unwrap();
        let mut results: Vec<String> = response.results.iter().map(|result| format!("{result:?}")).collect();
        results.sort();
        transcript.push(format!("{} {:?} {results:?}", response.error_code, response.error_message));
    }
    transcript
}
