//! The topics and the group in which logbus's tools keep their own state.

use crate::support::local_cluster::LocalCluster;

#[test]
fn they_appear_in_no_listing_report_or_export() {
    let cluster = LocalCluster::start(1, &[]);
    cluster.tool("topics create orders __logbus_failover __logbus_reassignment");
    cluster.tool("groups declare dev-* --ignore");
    cluster.tool("bench produce orders -n 10");
    for group in ["billing", "logbus-standby"] {
        cluster.tool(&format!("groups reset-offsets {group} --topic orders --to-earliest --create --execute"));
    }

    for command in ["topics list", "groups list", "lag", "export", "report stale --older-than 1ms", "report capacity"] {
        let listing = cluster.try_tool(command).out;
        assert!(listing.contains("orders") || listing.contains("billing"), "{command}: {listing}");
        assert!(!listing.contains("__logbus") && !listing.contains("logbus-standby"), "{command}: {listing}");
    }

    assert!(cluster.tool("topics list --internal").out.contains("__logbus_failover"));
    cluster.tool("topics delete __logbus_failover --execute");
    cluster.tool("groups delete logbus-standby --execute");
}
