//! A cluster with ACLs, Kafka Connect and a daemon, and everything about them that an action can change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use super::super::{AUTHORIZER, roles::HASH};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{CommandResult, free_address, logbus, run_with_stdin, wait_until};
use crate::support::mock_connect::MockConnect;
use crate::support::node::{Node, NodeBuilder};
use crate::support::node_cluster::NodeCluster;
use logbus_client::{ClientConfig, Cluster, Isolation, OffsetAt, Topics};
use logbus_ops::cluster::Side;
use logbus_ops::configs::{self, Resource, Source};
use logbus_ops::reassign::{requests, throttle};
use logbus_ops::{acls, groups, log_dirs, quotas, scram, transactions};

/// The names of the client files, and of the daemon's clusters that use them.
const PROFILES: [&str; 4] = ["open", "reader", "read-only", "protected"];
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

pub(super) struct World {
    pub daemon: AdminDaemon,
    nodes: Vec<Node>,
    connect: MockConnect,
    bootstrap: String,
    directory: tempfile::TempDir,
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

impl World {
    pub fn start() -> World {
        let properties = format!(
            "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n\
             sasl.enabled.mechanisms=PLAIN\n\
             listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_reader=\"secret\";\n\
             {AUTHORIZER}\nsuper.users=User:ANONYMOUS\nauto.leader.rebalance.enable=false\n\
             log.dirs=@HOME/a,@HOME/b\noffsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1"
        );
        let listeners = [(); 3].map(|()| (free_address(), free_address()));
        let builders = [NodeBuilder::combined(0), NodeBuilder::broker(1), NodeBuilder::broker(2)];
        let builders = builders.into_iter().zip(&listeners).map(|(node, (open, sasl))| {
            node.listeners(&format!("PLAINTEXT://{open},SASL_PLAINTEXT://{sasl}")).properties(&properties)
        });
        let nodes = NodeCluster::of(builders).nodes;

        let (directory, connect, (bootstrap, sasl)) =
            (tempfile::tempdir().unwrap(), MockConnect::start(), listeners[0].clone());
        let write = |name: &str, text: String| fs::write(directory.path().join(name), text).unwrap();
        let sign_in = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={PLAIN} username=\"reader\" password=\"secret\";"
        );
        for (name, more) in PROFILES.into_iter().zip(["", &sign_in, "logbus.read.only=true", "logbus.protect=t,g,c"]) {
            let servers = if name == "reader" { &sasl } else { &bootstrap };
            write(name, format!("bootstrap.servers={servers}\nlogbus.connect.url={}\n{more}\n", connect.url()));
        }
        write("users", ["viewer", "operator", "admin"].map(|user| format!("{user}:{HASH}\n")).concat());
        let clusters = PROFILES.map(|name| format!("- {{name: {name}, command_config: {name}}}\n")).concat();
        let access = "access: {password_file: users, users: {operator: {role: operator}, admin: {role: admin}}}";
        write("admin.yaml", format!("clusters:\n{clusters}{access}\n"));
        let mut daemon = logbus(["admin", "--listen", "127.0.0.1:0", "--config"]);
        daemon.arg(directory.path().join("admin.yaml")).env("LOGBUS_UNDO_DIR", directory.path().join("undo"));
        let mut world = World { daemon: AdminDaemon::spawn(&mut daemon), nodes, connect, bootstrap, directory };
        world.step("acls add --allow User:reader --operation describe,describe-configs --topic * --group * --cluster");
        world.step("acls add --allow User:reader --operation describe --transactional-id *");
        world.step("topics create __consumer_offsets __transaction_state --assignment 0 -c cleanup.policy=compact");
        world.step("topics create __logbus_groups --assignment 0 -c cleanup.policy=compact");
        world
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn command(&self, profile: &str, line: &str) -> CommandResult {
        let line = line.replace("@home/", self.nodes[0].path("").to_str().unwrap());
        let mut command = logbus(line.split(' '));
        command.arg("--command-config").arg(self.path(profile)).env("LOGBUS_UNDO_DIR", self.path("undo"));
        let reads_input = line.starts_with("produce") || line.contains("set-scram");
        run_with_stdin(&mut command, &"secret\n".repeat(if reads_input { 10 } else { 0 }))
    }

    fn client(&self) -> Cluster {
        Cluster::new(ClientConfig::new(vec![self.bootstrap.clone()]))
    }

    /// Runs a command, or a step that no command offers.
    pub fn step(&mut self, step: &str) {
        if let Some(ids) = step.strip_prefix("@assign ") {
            let wanted =
                BTreeMap::from([(("t".to_owned(), 0), Some(ids.split(',').map(|id| id.parse().unwrap()).collect()))]);
            assert!(block_on(requests::alter(&self.client(), &wanted, true)).unwrap().is_empty());
        } else if step == "@stop" {
            self.nodes.drain(2..).for_each(|mut node| node.stop());
        } else if step == "@producer" {
            block_on(transactions::terminate(&self.client(), "p")).unwrap();
        } else {
            let result = self.command("open", step);
            assert_eq!(result.code, 0, "{step}: {result:?}");
        }
    }

    /// Creates the topic, the group and the connector again, and runs further steps.
    pub fn recreate(&mut self, setup: &[&str]) {
        block_on(logbus_ops::topics::delete(&self.client(), &["t".to_owned()])).unwrap();
        self.state();
        self.connect.add_sink("c", &[]);
        self.step("topics create t --assignment 0:1");
        self.step("produce t");
        self.step("groups reset-offsets g --topic t --to-offset 3 --create --execute");
        setup.iter().for_each(|step| self.step(step));
    }

    /// Returns the state once it has stopped changing.
    pub fn state(&self) -> BTreeSet<String> {
        let mut last = None;
        assert!(wait_until(|| {
            std::thread::sleep(Duration::from_millis(20));
            let now = block_on(self.read());
            std::mem::replace(&mut last, now.clone()) == now && now.is_some()
        }));
        last.unwrap()
    }

    async fn read(&self) -> Option<BTreeSet<String>> {
        let (cluster, mut lines) = (&self.client(), BTreeSet::new());
        if let Some(topic) = cluster.metadata(Topics::All).await.ok()?.topics.get("t") {
            for p in &topic.partitions {
                let offset = async |at| {
                    let found =
                        cluster.list_offsets(vec![(("t".to_owned(), p.index), at)], Isolation::ReadUncommitted).await;
                    Some(found.ok()?.into_values().next()?.ok()?.offset)
                };
                let offsets =
                    format!("offsets {}..{}", offset(OffsetAt::Earliest).await?, offset(OffsetAt::Latest).await?);
                let replicas = format!("replicas {:?}", Vec::from_iter(BTreeSet::from_iter(&p.replicas)));
                let facts = [offsets, replicas, format!("leader {}", p.leader), format!("id {}", topic.id)];
                lines.extend(facts.map(|fact| format!("t-{} {fact}", p.index)));
            }
            let entries = configs::describe(cluster, &[Resource::topic("t")], false).await.ok()?.pop()?.result.ok()?;
            let set = entries.into_iter().filter(|entry| entry.source == Source::Topic);
            lines.extend(set.map(|entry| format!("config {}={}", entry.name, entry.value.unwrap_or_default())));
        }
        for dir in log_dirs::describe(cluster, &[0]).await.remove(&0)?.ok()? {
            let replica = dir.replicas.iter().find(|replica| replica.topic == "t" && replica.partition == 0);
            // A move between directories is still running.
            replica.is_none_or(|replica| !replica.is_future).then_some(())?;
            lines.extend(replica.map(|_| format!("t-0 in {}", dir.path.rsplit('/').next().unwrap())));
        }
        let offsets = groups::saved::save(cluster, "g", None).await.ok()?.offsets;
        lines.extend(offsets.iter().filter_map(|saved| Some(format!("g committed {}", saved.offset?))));
        let declared = logbus_findings::declarations::read(cluster).await.ok()?.declarations;
        lines.extend(declared.iter().map(|(pattern, declaration)| format!("{pattern} is {declaration}")));
        let all = acls::list(cluster, Side::Brokers, &acls::Filter::default()).await.ok()?;
        lines.extend(all.iter().map(|acl| format!("acl {}", acl.entry.principal)));
        let all = quotas::describe(cluster, &[], false).await.ok()?;
        lines.extend(all.iter().flat_map(|entity| &entity.values).map(|quota| format!("quota {}", quota.value)));
        lines.extend(scram::describe(cluster, &[]).await.ok()?.iter().map(|user| format!("user {}", user.name)));
        lines
            .extend(transactions::describe(cluster, "p").await.map(|t| format!("producer epoch {}", t.producer_epoch)));
        lines.extend(
            throttle::limits(cluster).await.ok()?.whole().ok()?.brokers.keys().map(|id| format!("throttle on {id}")),
        );
        lines
            .extend(self.connect.state().connectors.values().map(|connector| format!("connector {}", connector.state)));
        lines.insert(format!("{} undo files", fs::read_dir(self.path("undo")).map_or(0, Iterator::count)));
        Some(lines)
    }
}
