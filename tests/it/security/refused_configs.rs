//! A node does not start with security that would have no effect, and `migrate check` reports the same line.

use std::fs;

use crate::support::harness::{Broker, command_result, logbus};

#[test]
fn the_node_and_migrate_check_name_the_same_fix() {
    let cluster = Broker::with(&[]);
    let sasl = "SASL_PLAINTEXT://127.0.0.1:0";
    let tokens = "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
                  sasl.enabled.mechanisms=OAUTHBEARER\n\
                  listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=a.OAuthBearerLoginModule required;";

    for (listener, lines, fix) in [
        (sasl, tokens, "OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"admin\";"),
        (sasl, "", "set listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("PLAINTEXT://127.0.0.1:0", "create.topic.policy.class.name=a.Policy", "with ACLs, and remove the setting"),
    ] {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("server.properties");
        let node = format!(
            "process.roles=broker,controller\nlog.dirs={}\nlisteners={listener},CONTROLLER://127.0.0.1:0\n\
             logbus.admin.listener=\n",
            home.path().join("data").display()
        );
        let run = |words: &[&str]| command_result(logbus(words.iter().copied()).arg(&file).output().unwrap());

        fs::write(&file, node.replace("SASL_", "")).unwrap();
        let formatted = run(&["storage", "format", "-c"]);
        assert_eq!(formatted.code, 0, "{formatted:?}");
        fs::write(&file, node + lines).unwrap();

        let started = run(&["broker", "--config"]);
        assert!(started.code == 1 && started.err.contains(fix), "{started:?}");
        let checked = run(&["migrate", "check", "-b", &cluster.bootstrap()]);
        assert!(checked.code != 0 && format!("{}{}", checked.out, checked.err).contains(fix), "{checked:?}");
    }
}
