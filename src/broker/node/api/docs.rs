//! Generates `docs/reference/apis.md` from the API table.

use std::fmt::Write as _;

use super::table::{Api, Quota, TABLE};
use crate::runtime::security::origin::ListenerRole;
use logbus_wire::api::ApiKey;

/// Renders `docs/reference/apis.md`. A test checks the committed copy, and `UPDATE_GOLDEN=1` regenerates it.
fn apis_markdown() -> String {
    let mut out = String::from(
        "# APIs\n\n\
         Generated from `src/broker/node/api/table.rs`; do not edit. The versions are those of Apache Kafka 4.4.\n\n\
         - **ACLs**: the operations that the client must be authorized for if `authorizer.class.name` is set. Where \
         several are listed,\n  the request determines which apply.\n\
         - **Quota**: the [quotas](../broker/README.md#quotas) that the request counts against.\n\
         - **Handled by**: the node that receives the request, or the active controller, to which brokers forward \
         it.\n\n\
         | API | Key | Versions | Listener | ACLs | Quota | Handled by |\n\
         |---|---|---|---|---|---|---|\n",
    );
    for api in TABLE {
        row(&mut out, api);
    }

    let missing = ApiKey::ALL.iter().filter(|key| TABLE.iter().all(|api| api.key != **key));
    let missing: Vec<&str> = missing.map(|key| key.name()).collect();
    let _ = write!(out, "\nNot supported, and not advertised: {}.\n", missing.join(", "));
    out
}

fn row(out: &mut String, api: &Api) {
    let versions = api.key.versions();
    let listener = match api.faces {
        [ListenerRole::Broker] => "broker",
        [ListenerRole::Controller] => "controller",
        _ => "both",
    };
    let permissions: Vec<String> =
        api.rights.iter().map(|(right, on)| format!("{} {}", right.word(), on.word())).collect();
    let quota = match api.quota {
        Quota::Exempt => "-",
        Quota::Time => "request time",
        Quota::Produced => "produce bytes, request time",
        Quota::Fetched => "fetch bytes, request time",
        Quota::Mutations => "controller mutations, request time",
    };
    let decided = if api.decide.is_some() { "controller" } else { "receiving node" };
    let _ = writeln!(
        out,
        "| {} | {} | {}-{} | {listener} | {} | {quota} | {decided} |",
        api.key,
        api.key.code(),
        versions.start(),
        versions.end(),
        if permissions.is_empty() { "-".to_owned() } else { permissions.join(", ") }
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_apis_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/apis.md");
        let fresh = apis_markdown();
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(path, &fresh).unwrap();
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(committed == fresh, "docs/reference/apis.md is out of date: run UPDATE_GOLDEN=1 cargo test apis");
    }
}
