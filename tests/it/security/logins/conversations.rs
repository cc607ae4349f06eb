//! Scripted exchanges with a SASL listener, to run against both logbus and Apache Kafka.

use std::time::Duration;

use bytes::Bytes;
use logbus::credentials::Scram;
use logbus::model::{ScramMechanism, base64_encode};
use logbus::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use logbus::wire::messages::api_versions::ApiVersionsRequest;
use logbus::wire::messages::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use logbus::wire::messages::describe_delegation_token::{DescribeDelegationTokenOwner, DescribeDelegationTokenRequest};
use logbus::wire::messages::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use logbus::wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus::wire::messages::list_groups::ListGroupsRequest;
use logbus::wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus::wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};

use super::server::Server;
use super::wire::Wire;
use crate::support::harness::wait_until;

const SHA256: ScramMechanism = ScramMechanism::Sha256;

/// The responses in one exchange, as text.
type Said = Vec<String>;

fn shown<A: std::fmt::Debug>(answer: Option<A>) -> String {
    answer.map_or_else(|| "closed".to_owned(), |answer| format!("{answer:?}"))
}

/// Runs every exchange, each on its own connection.
pub fn conversations(server: &Server) -> Vec<(&'static str, Said)> {
    let mut all: Vec<(&'static str, Said)> = Vec::new();
    let mut talk = |name, port, said: &mut dyn FnMut(&mut Wire) -> Said| all.push((name, said(&mut Wire::to(port))));
    let (sasl, short, plaintext) = (server.sasl_port, server.short_port, server.plain_port);
    let token = |text: &[u8]| SaslAuthenticateRequest { auth_bytes: text.to_vec().into() };
    let versions = ApiVersionsRequest {
        client_software_name: "a".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };

    talk("a request before authentication", sasl, &mut |line| vec![shown(line.ask(&ListGroupsRequest::default(), 4))]);
    talk("a message before the handshake", sasl, &mut |line| vec![shown(line.ask(&token(b"\0a\0b"), 1))]);
    talk("ApiVersions twice", sasl, &mut |line| {
        vec![line.ask(&versions, 3).is_some().to_string(), line.ask(&versions, 3).is_some().to_string()]
    });
    talk("an unknown mechanism", sasl, &mut |line| vec![line.handshake("CRAM-MD5", 1), line.is_over().to_string()]);
    talk("a mechanism that is disabled on this listener", short, &mut |line| {
        vec![line.handshake("SCRAM-SHA-512", 1), line.is_over().to_string()]
    });
    talk("a mechanism name in lower case", sasl, &mut |line| vec![line.handshake("plain", 1)]);
    talk("two handshakes", sasl, &mut |line| {
        vec![line.handshake("PLAIN", 1), line.handshake("PLAIN", 1), line.is_over().to_string()]
    });
    talk("ApiVersions after the handshake", sasl, &mut |line| {
        vec![line.handshake("PLAIN", 1), line.ask(&versions, 3).map_or(0, |a| a.error_code).to_string()]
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
        talk(name, sasl, &mut |line| {
            line.handshake("PLAIN", 1);
            let answer = shown(line.ask(&token(message), 2));
            vec![answer, line.ask(&ListGroupsRequest::default(), 4).is_some().to_string()]
        });
    }
    for (name, message) in
        [("raw messages", &b"\0alice\0alice-secret"[..]), ("a raw message with a wrong password", b"\0alice\0x")]
    {
        talk(name, sasl, &mut |line| {
            let shaken = line.handshake("PLAIN", 0);
            line.say(message);
            vec![shaken, shown(line.hear()), line.ask(&ListGroupsRequest::default(), 4).is_some().to_string()]
        });
    }
    for (name, user, password) in [
        ("scram", "carol", "carol-secret"),
        ("a wrong scram password", "carol", "x"),
        ("an unknown scram user", "eve", "x"),
    ] {
        talk(name, sasl, &mut |line| {
            let answer = line.scram(SHA256, user, password, &[]);
            vec![format!("{:?}", SaslAuthenticateResponse { auth_bytes: Default::default(), ..answer })]
        });
    }
    for (name, message) in [
        ("a malformed scram message", &b"n=carol,r=x"[..]),
        ("channel binding", b"p=tls-unique,,n=carol,r=x"),
        ("another authorization id in scram", b"n,a=bob,n=carol,r=x"),
    ] {
        talk(name, sasl, &mut |line| {
            line.handshake("SCRAM-SHA-256", 1);
            vec![shown(line.ask(&token(message), 2)), line.is_over().to_string()]
        });
    }
    talk("a scram nonce that is not repeated", sasl, &mut |line| {
        line.handshake("SCRAM-SHA-256", 1);
        let mut client = Scram::new(SHA256, "carol", "carol-secret", &[]).unwrap();
        let first = line.ask(&token(&client.first()), 2).unwrap().auth_bytes;
        let proof = String::from_utf8(client.proof(&first).unwrap()).unwrap();
        vec![shown(line.ask(&token(proof.replace(",p=", "x,p=").as_bytes()), 2))]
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
        talk(name, sasl, &mut |line| {
            line.handshake("OAUTHBEARER", 1);
            vec![shown(line.ask(&token(&message), 2)), shown(line.ask(&token(&[1]), 2))]
        });
    }
    talk("re-authentication without a session lifetime", sasl, &mut |line| {
        line.plain("alice", "alice-secret");
        vec![line.handshake("PLAIN", 1), shown(line.ask(&token(b"\0alice\0alice-secret"), 2))]
    });
    talk("re-authentication before the session expires", short, &mut |line| {
        let first = line.plain("alice", "alice-secret");
        let again = line.plain("alice", "alice-secret");
        vec![
            format!("{first:?}"),
            format!("{again:?}"),
            line.ask(&ListGroupsRequest::default(), 4).is_some().to_string(),
        ]
    });
    talk("a request after the session expires", short, &mut |line| {
        let answer = line.scram(SHA256, "carol", "carol-secret", &[]);
        std::thread::sleep(Duration::from_millis(answer.session_lifetime_ms as u64 + 20));
        vec![answer.session_lifetime_ms.to_string(), shown(line.ask(&ListGroupsRequest::default(), 4))]
    });
    talk("re-authentication after the session expires", short, &mut |line| {
        let answer = line.scram(SHA256, "carol", "carol-secret", &[]);
        std::thread::sleep(Duration::from_millis(answer.session_lifetime_ms as u64 + 20));
        vec![line.scram(SHA256, "carol", "carol-secret", &[]).error_code.to_string()]
    });
    talk("re-authentication too soon after the previous one", short, &mut |line| {
        line.plain("alice", "alice-secret");
        line.plain("alice", "alice-secret");
        vec![line.handshake("PLAIN", 1)]
    });
    talk("re-authentication as another user", short, &mut |line| {
        line.plain("alice", "alice-secret");
        vec![format!("{:?}", line.plain("bob", "bob-secret"))]
    });
    talk("re-authentication with another mechanism", short, &mut |line| {
        line.plain("alice", "alice-secret");
        let shaken = line.handshake("SCRAM-SHA-256", 1);
        vec![shaken, shown(line.ask(&token(b"n,,n=carol,r=x"), 2))]
    });
    talk("re-authentication with a wrong password", short, &mut |line| {
        line.plain("alice", "alice-secret");
        vec![format!("{:?}", line.plain("alice", "x")), line.is_over().to_string()]
    });
    talk("a message that is too large", sasl, &mut |line| {
        line.handshake("PLAIN", 1);
        vec![shown(line.ask(&token(&vec![0; 600_000]), 2))]
    });
    talk("authentication on a plaintext listener", plaintext, &mut |line| {
        vec![line.handshake("PLAIN", 1), shown(line.ask(&token(b"\0alice\0alice-secret"), 2))]
    });
    talk("delegation token requests on a plaintext listener", plaintext, &mut |line| {
        let made = shown(line.ask(&CreateDelegationTokenRequest::default(), 3));
        vec![made, shown(line.ask(&DescribeDelegationTokenRequest::default(), 3))]
    });
    talk("tokens", sasl, &mut |line| {
        line.plain("alice", "alice-secret");
        tokens(line)
    });
    talk("users", plaintext, &mut users);
    all
}

/// Sends delegation token requests, and returns the responses without the values that differ between runs.
fn tokens(line: &mut Wire) -> Said {
    let renewer = |kind: &str| CreatableRenewers { principal_type: kind.into(), principal_name: "bob".into() };
    let for_carol = CreateDelegationTokenRequest {
        owner_principal_type: Some("User".into()),
        owner_principal_name: Some("carol".into()),
        renewers: vec![renewer("User")],
        max_lifetime_ms: 60_000,
    };
    let mut said = Vec::new();
    let mut made = Vec::new();
    for request in [
        CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() },
        for_carol.clone(),
        CreateDelegationTokenRequest { renewers: vec![renewer("Group")], ..for_carol },
    ] {
        let mut token = line.ask(&request, 3).unwrap();
        made.push((token.hmac.clone(), token.token_id.len(), token.hmac.len()));
        let issued = std::mem::take(&mut token.issue_timestamp_ms);
        (token.expiry_timestamp_ms, token.max_timestamp_ms) =
            (token.expiry_timestamp_ms - issued, token.max_timestamp_ms - issued);
        (token.hmac, token.token_id) = Default::default();
        said.push(format!("{token:?} {:?}", made.last().map(|(_, id, hmac)| (id, hmac))));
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
    assert!(wait_until(|| line.ask(&all, 3).unwrap().tokens.len() == 2));
    for request in [all, owners(&[]), owners(&["carol"]), owners(&["bob"]), owners(&["eve"])] {
        let answer = line.ask(&request, 3).unwrap();
        let mut tokens: Vec<String> = answer
            .tokens
            .iter()
            .map(|t| {
                let is_known = made.iter().any(|(hmac, ..)| *hmac == t.hmac);
                let who = (&t.principal_name, &t.token_requester_principal_name, &t.renewers);
                format!("{who:?} {} {is_known}", t.max_timestamp - t.issue_timestamp)
            })
            .collect();
        tokens.sort();
        said.push(format!("{} {tokens:?}", answer.error_code));
    }
    let hmacs = [made[0].0.clone(), made[1].0.clone(), Bytes::from_static(b"what"), Bytes::new()];
    for hmac in &hmacs {
        let renewed = line.ask(&RenewDelegationTokenRequest { hmac: hmac.clone(), renew_period_ms: 5_000 }, 2).unwrap();
        said.push(format!("renew {} {}", renewed.error_code, renewed.expiry_timestamp_ms > 0));
    }
    for expiry_time_period_ms in [5_000, -1] {
        for hmac in &hmacs {
            let request = ExpireDelegationTokenRequest { hmac: hmac.clone(), expiry_time_period_ms };
            let expired = line.ask(&request, 2).unwrap();
            said.push(format!("expire {} {}", expired.error_code, expired.expiry_timestamp_ms > 0));
        }
    }
    said
}

/// Sends SCRAM credential requests and returns the responses.
fn users(line: &mut Wire) -> Said {
    let set = |name: &str, mechanism: i8, iterations: i32| ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations,
        salt: Bytes::from_static(b"salt"),
        salted_password: Bytes::from_static(b"salted"),
    };
    let delete = |name: &str, mechanism: i8| ScramCredentialDeletion { name: name.to_owned(), mechanism };
    let mut said = Vec::new();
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
        let answer = line.ask(&AlterUserScramCredentialsRequest { deletions, upsertions }, 0).unwrap();
        let mut results: Vec<String> = answer.results.iter().map(|result| format!("{result:?}")).collect();
        results.sort();
        said.push(format!("{results:?}"));
    }
    // Apache Kafka's broker learns of a credential some time after its creation.
    let of = |names: &[&str]| {
        let users = names.iter().map(|name| UserName { name: (*name).to_owned() }).collect();
        DescribeUserScramCredentialsRequest { users: Some(users) }
    };
    assert!(wait_until(|| line.ask(&of(&["ida"]), 0).unwrap().results[0].error_code == 0));
    for request in [of(&["fay", "gus", "nobody", "ida", "ida"]), of(&[""])] {
        let answer = line.ask(&request, 0).unwrap();
        let mut results: Vec<String> = answer.results.iter().map(|result| format!("{result:?}")).collect();
        results.sort();
        said.push(format!("{} {:?} {results:?}", answer.error_code, answer.error_message));
    }
    said
}
