//! Counts the binds that reach a mock directory. `tests/suites/ldap` uses OpenLDAP.

mod server;

use std::time::Duration;

use futures_util::future::join_all;

use self::server::{GROUPS, PEOPLE, Server};
use super::passwords::{BASIC_LIFETIME, FORM_QUIET_TIME, RETRY_BACKOFF};
use super::*;
use crate::access::ClusterGrant;
use crate::access::login_cache::RECHECK_INTERVAL;
use logbus_client::Secret;
use logbus_grants::{Grant, Role};

/// The fields of password policy responses.
const LOCKED: &[u8] = &[0x81, 1, 1];
const CHANGE_AFTER_RESET: &[u8] = &[0x81, 1, 2];
const TWO_GRACE_LOGINS_LEFT: &[u8] = &[0xa0, 3, 0x81, 1, 2];

/// A daemon whose clock the test advances. Group 0 has the viewer role, and group 1500 the admin role.
struct Daemon {
    ldap: LdapLogin,
    grants: GrantTable,
    skipped: Duration,
}

impl Daemon {
    fn new(servers: &[&Server]) -> Daemon {
        let config = LdapConfig {
            urls: servers.iter().map(|server| server.url.clone()).collect(),
            start_tls: false,
            allow_plaintext: false,
            ca_file: None,
            bind_dn: "cn=logbus,dc=example".to_owned(),
            bind_password: Secret::Text("service".to_owned()),
            user_base: PEOPLE.to_owned(),
            user_attribute: None,
            user_filter: None,
            group_base: Some(GROUPS.to_owned()),
            group_filter: None,
            group_depth: Some(1),
            timeout: Some(Duration::from_secs(60)),
        };
        let groups = [(0, Role::Viewer), (1500, Role::Admin)]
            .map(|(number, role)| (format!("cn={number},{GROUPS}"), vec![ClusterGrant::everywhere(Grant::of(role))]));
        let grants = GrantTable { groups: groups.into(), ..GrantTable::default() };
        Daemon { ldap: LdapLogin::new(config, &grants).unwrap(), grants, skipped: Duration::ZERO }
    }

    fn skip(&mut self, time: Duration) {
        self.skipped += time;
    }

    async fn verify(&self, password: &str, via: Via) -> ApiResult<Identity> {
        self.ldap.verify("ann", password, via, &self.grants, Instant::now() + self.skipped).await
    }

    async fn form(&self, password: &str) -> u16 {
        status(&self.verify(password, Via::Form).await)
    }

    async fn basic(&self, password: &str) -> u16 {
        status(&self.verify(password, Via::Header).await)
    }

    async fn sign_in(&self) -> Arc<LdapBind> {
        match self.verify("right", Via::Form).await.unwrap().login {
            Some(Login(Source::Ldap(bind))) => bind,
            _ => panic!("the identity has no LDAP login"),
        }
    }

    async fn resume(&self, session: &Arc<LdapBind>) -> u16 {
        status(&self.ldap.resume(session, &self.grants, Instant::now() + self.skipped).await)
    }
}

fn status(result: &ApiResult<Identity>) -> u16 {
    result.as_ref().map_or_else(|problem| problem.status().as_u16(), |_| 200)
}

async fn start() -> (Server, Daemon) {
    let server = Server::start().await;
    let daemon = Daemon::new(&[&server]);
    (server, daemon)
}

#[tokio::test]
async fn a_session_binds_once_and_follows_the_groups() {
    let (server, mut daemon) = start().await;
    server.state().is_one_time = true;
    let session = daemon.sign_in().await;

    daemon.skip(Duration::from_secs(8 * 3600));
    assert_eq!(daemon.resume(&session).await, 200);

    server.state().group_count = 0;
    daemon.skip(RECHECK_INTERVAL);
    assert_eq!(daemon.resume(&session).await, 403);
    assert_eq!(server.user_binds(), 1);
}

#[tokio::test]
async fn a_used_one_time_password_starts_nothing_new_and_its_rejection_ends_the_session() {
    for via in [Via::Form, Via::Header] {
        let (server, daemon) = start().await;
        server.state().is_one_time = true;
        let session = daemon.sign_in().await;

        assert_eq!(status(&daemon.verify("right", via).await), 401);
        assert_eq!(daemon.resume(&session).await, 401);
    }
}

#[tokio::test]
async fn basic_reuses_its_bind_only_for_minutes() {
    let (server, mut daemon) = start().await;
    server.state().is_one_time = true;
    assert_eq!(daemon.basic("right").await, 200);

    daemon.skip(RECHECK_INTERVAL);
    assert_eq!(daemon.basic("right").await, 200);
    assert_eq!(server.user_binds(), 1);

    daemon.skip(BASIC_LIFETIME);
    assert_eq!([daemon.basic("right").await, daemon.basic("right").await], [401, 401]);
    assert_eq!(server.user_binds(), 2);
}

#[tokio::test]
async fn a_changed_account_ends_its_sessions_for_good_without_a_bind() {
    for (attribute, value) in [
        ("pwdChangedTime", "20210101000000Z"),
        ("pwdAccountLockedTime", "20210101000000Z"),
        ("userAccountControl", "514"),
        ("uid", ""),
    ] {
        let (server, mut daemon) = start().await;
        let sessions = [daemon.sign_in().await, daemon.sign_in().await];
        let original = server.state().attributes.clone();

        server.set(attribute, value);
        daemon.skip(RECHECK_INTERVAL);
        assert_eq!([daemon.resume(&sessions[0]).await, daemon.resume(&sessions[1]).await], [401, 401], "{attribute}");

        server.state().attributes = original;
        daemon.skip(RECHECK_INTERVAL);
        assert_eq!(daemon.resume(&sessions[0]).await, 401, "{attribute}");
        assert_eq!(server.user_binds(), 2);
    }
}

#[tokio::test]
async fn any_change_ends_a_session_only_if_the_entry_has_no_password_time() {
    for (has_password_time, expected) in [(true, 200), (false, 401)] {
        let (server, mut daemon) = start().await;
        server.state().attributes.retain(|name, _| has_password_time || *name == "uid");
        let session = daemon.sign_in().await;
        assert_eq!(daemon.basic("right").await, 200);

        server.set("modifyTimestamp", "20210101000000Z");
        daemon.skip(RECHECK_INTERVAL);
        assert_eq!(daemon.resume(&session).await, expected);
        assert_eq!(daemon.basic("right").await, 200);
    }
}

#[tokio::test]
async fn a_lock_that_had_expired_before_the_bind_does_not_end_the_session() {
    let (server, mut daemon) = start().await;
    server.set("pwdAccountLockedTime", "20210101000000Z");
    let session = daemon.sign_in().await;

    daemon.skip(RECHECK_INTERVAL);
    assert_eq!(daemon.resume(&session).await, 200);
}

#[tokio::test]
async fn a_wrong_password_is_sent_once_while_clients_retry() {
    let (server, mut daemon) = start().await;
    let concurrent = [Via::Header, Via::Form].repeat(10).into_iter().map(|via| daemon.verify("wrong", via));
    assert!(join_all(concurrent).await.iter().all(|result| status(result) == 401));

    // The directory records the failure in the entry.
    server.set("modifyTimestamp", "20210101000000Z");
    for _ in 0..4 {
        daemon.skip(FORM_QUIET_TIME / 2);
        assert_eq!(daemon.form("wrong").await, 401);
    }
    for _ in 0..4 {
        daemon.skip(Duration::from_secs(24 * 3600));
        assert_eq!(daemon.basic("wrong").await, 401);
    }
    assert_eq!(server.user_binds(), 1);
    assert_eq!(daemon.basic("right").await, 200);
}

#[tokio::test]
async fn a_wrong_password_is_sent_once_for_all_spellings_of_the_name() {
    let (server, daemon) = start().await;
    for user in ["ann", "Ann", "ANN"] {
        assert_eq!(status(&daemon.ldap.verify(user, "wrong", Via::Header, &daemon.grants, Instant::now()).await), 401);
    }
    assert_eq!(server.user_binds(), 1);
}

#[tokio::test]
async fn the_form_soon_retries_a_password_that_was_rejected_during_a_lock() {
    let (server, mut daemon) = start().await;
    server.set("pwdAccountLockedTime", "20210101000000Z");
    server.state().password = "none";
    assert_eq!(daemon.form("right").await, 401);

    server.state().password = "right";
    daemon.skip(RETRY_BACKOFF / 2);
    daemon.form("right").await;
    daemon.skip(RETRY_BACKOFF / 2);
    assert_eq!(daemon.form("right").await, 200);
}

#[tokio::test]
async fn a_rejected_service_password_is_not_sent_again_or_to_another_server() {
    let [first, second] = [Server::start().await, Server::start().await];
    let daemon = Daemon::new(&[&first, &second]);
    first.state().rejects_service_account = true;
    assert_eq!(daemon.basic("right").await, 503);

    first.state().rejects_service_account = false;
    assert_eq!(daemon.basic("right").await, 503);
    assert_eq!(second.state().connections, 0);
}

#[tokio::test]
async fn a_rejected_password_works_once_it_is_set_or_the_account_is_enabled() {
    let (server, daemon) = start().await;
    assert_eq!(daemon.basic("new").await, 401);
    server.state().password = "new";
    server.set("pwdChangedTime", "20210101000000Z");
    assert_eq!(daemon.basic("new").await, 200);

    // Active Directory rejects a disabled account as it does a wrong password.
    server.set("userAccountControl", "514");
    server.state().password = "none";
    assert_eq!(daemon.form("new").await, 401);
    server.set("userAccountControl", "512");
    server.state().password = "new";
    assert_eq!(daemon.form("new").await, 200);
}

#[tokio::test]
async fn the_form_releases_a_password_that_was_rejected_in_error() {
    let (server, mut daemon) = start().await;
    server.state().password = "none";
    assert_eq!(daemon.basic("right").await, 401);

    server.state().password = "right";
    daemon.skip(FORM_QUIET_TIME);
    assert_eq!([daemon.basic("right").await, daemon.form("right").await, daemon.basic("right").await], [401, 200, 200]);
}

#[tokio::test]
async fn a_password_works_again_when_a_reported_lock_has_expired() {
    let (server, mut daemon) = start().await;
    server.state().policy = LOCKED;
    assert_eq!(daemon.basic("right").await, 401);

    server.state().policy = &[];
    daemon.skip(RETRY_BACKOFF);
    assert_eq!(daemon.basic("right").await, 200);
}

#[tokio::test]
async fn a_temporary_password_must_be_changed_first() {
    let (server, daemon) = start().await;
    server.state().policy = CHANGE_AFTER_RESET;
    let problem = daemon.verify("right", Via::Form).await.err().unwrap();
    assert_eq!(problem.status().as_u16(), 401);
    assert!(problem.into_message().contains("change it in the directory"));
}

#[tokio::test]
async fn a_script_uses_only_one_grace_login() {
    let (server, mut daemon) = start().await;
    server.state().policy = TWO_GRACE_LOGINS_LEFT;
    assert_eq!(daemon.basic("right").await, 200);

    for _ in 0..3 {
        daemon.skip(BASIC_LIFETIME);
        assert_eq!(daemon.basic("right").await, 401);
    }
    assert_eq!(server.user_binds(), 1);
}

#[tokio::test]
async fn groups_are_read_in_pages_and_a_partial_list_is_refused() {
    let (server, daemon) = start().await;
    server.state().group_count = 2_000;
    assert_eq!(daemon.verify("right", Via::Form).await.unwrap().all_grants().highest_role(), Role::Admin);

    server.state().group_count = 2_001;
    assert_eq!(daemon.form("right").await, 503);

    server.state().group_count = 521;
    server.state().size_limit = Some(500);
    assert_eq!(daemon.form("right").await, 503);
}

#[tokio::test]
async fn sessions_continue_on_the_next_server_and_outlast_an_outage_of_all() {
    let [first, second] = [Server::start().await, Server::start().await];
    let mut daemon = Daemon::new(&[&first, &second]);
    let session = daemon.sign_in().await;

    first.state().is_down = true;
    daemon.skip(RECHECK_INTERVAL);
    assert_eq!(daemon.resume(&session).await, 200);
    let connections = first.state().connections;
    assert_eq!(daemon.form("right").await, 200);
    assert_eq!(first.state().connections, connections);

    second.state().is_down = true;
    daemon.skip(RECHECK_INTERVAL);
    assert_eq!(daemon.resume(&session).await, 503);

    first.state().is_down = false;
    assert_eq!(daemon.resume(&session).await, 200);
    assert_eq!([first.user_binds(), second.user_binds()], [1, 1]);
}

#[tokio::test]
async fn no_other_server_is_tried_after_a_rejection_or_a_lost_response() {
    let [first, second] = [Server::start().await, Server::start().await];
    let mut daemon = Daemon::new(&[&first, &second]);
    assert_eq!(daemon.basic("wrong").await, 401);

    first.state().drops_user_bind = true;
    assert_eq!([daemon.basic("right").await, daemon.basic("right").await], [503, 503]);
    assert_eq!([first.user_binds(), second.user_binds()], [2, 0]);

    daemon.skip(RETRY_BACKOFF);
    assert_eq!(daemon.basic("right").await, 200);
}
