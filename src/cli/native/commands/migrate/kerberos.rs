//! Checks a node's Kerberos listeners: their keytabs, and that other nodes would request tickets for their principals.

use logbus_broker::server::preflight::KerberosListener;
use logbus_kerberos::Problem;
use logbus_ops::doctor::Health;
use logbus_ops::migration::Finding;

const CHECK: &str = "kerberos";

/// `peer_host` is the name under which other nodes authenticate to the listener with GSSAPI, if they do.
pub(super) fn check(listener: &KerberosListener, peer_host: Option<&str>) -> Finding {
    let KerberosListener { name, principal, keytab } = listener;
    let own_host = principal.split('@').next().and_then(|name| name.split_once('/')).map(|(_, host)| host);
    // Kafka may reach the right principal through DNS, which logbus does not use for this.
    if let Some(host) = peer_host.filter(|host| own_host != Some(&*host.trim_end_matches('.').to_ascii_lowercase())) {
        let detail = format!("other nodes reach listener {name} as {host}, but its principal is {principal}");
        return Finding::new(CHECK, Health::Failed, detail)
            .with_hint("use the principal's host name in advertised.listeners and controller.quorum.voters");
    }
    match keytab {
        Ok(()) => Finding::new(CHECK, Health::Ok, format!("listener {name} has a key for {principal}")),
        // Each node has its own keytab, so one machine cannot verify them all.
        Err(error) if error.problem == Problem::Keytab => {
            Finding::new(CHECK, Health::Warning, format!("the key of listener {name} is not verified: {error}"))
                .with_hint("run this command on that node too; logbus does not start without the key")
        }
        Err(error) => {
            Finding::new(CHECK, Health::Failed, format!("listener {name}: {error}")).with_hint(error.problem.hint())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_kerberos::Error;

    fn health(problem: Option<Problem>, peer_host: Option<&str>) -> Health {
        let keytab = problem.map_or(Ok(()), |problem| Err(Error::new(problem, "")));
        check(&KerberosListener { name: "A".into(), principal: "kafka/k1.test@A".into(), keytab }, peer_host).health
    }

    #[test]
    fn other_nodes_must_use_the_host_name_of_the_principal() {
        let hosts = [None, Some("K1.test"), Some("k1"), Some("10.0.0.1")];
        assert_eq!(hosts.map(|host| health(None, host)), [Health::Ok, Health::Ok, Health::Failed, Health::Failed]);
    }

    #[test]
    fn a_keytab_of_another_machine_is_a_warning_and_a_missing_library_fails() {
        assert_eq!(health(Some(Problem::Keytab), None), Health::Warning);
        assert_eq!(health(Some(Problem::Library), None), Health::Failed);
    }
}
