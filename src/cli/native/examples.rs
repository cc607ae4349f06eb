//! The examples in `--help` and the man pages, by command. Some commands define theirs in their own file instead. A
//! test runs every line against a small cluster that has the topics `clicks` and `orders` and the group `billing`.

/// Pairs of a command and its example lines. Three or more spaces separate an example from its remark.
const EXAMPLES: &[(&str, &str)] = &[
    ("cluster describe", "logbus cluster describe\nlogbus cluster describe -o json"),
    (
        "cluster history",
        "logbus cluster history --metadata-dir logbus-cluster/node-1/data --topic clicks\n\
         logbus cluster history --metadata-dir logbus-cluster/node-1/data      broker history",
    ),
    ("cluster id", "logbus cluster id"),
    ("cluster stop", "logbus cluster stop 3\nlogbus cluster stop                              stop all nodes"),
    ("cluster kill", "logbus cluster kill 2                            `logbus cluster start 2` restarts it"),
    ("cluster pause", "logbus cluster pause 3                           freeze the node; its connections stay open"),
    ("cluster resume", "logbus cluster resume 3"),
    ("cluster status", "logbus cluster status\nlogbus cluster status -o json"),
    (
        "topics list",
        "logbus topics list\nlogbus topics list --sort size:desc --columns topic,size\nlogbus topics list -o name",
    ),
    (
        "topics describe",
        "logbus topics describe clicks\nlogbus topics describe --under-replicated\nlogbus topics describe clicks -o json",
    ),
    (
        "topics create",
        "logbus topics create payments -p 12 -c retention.ms=604800000\nlogbus topics create pinned --assignment 1:2,2:3\nlogbus topics create payments --if-not-exists",
    ),
    (
        "topics alter",
        "logbus topics alter clicks --partitions 6 --execute\nlogbus topics alter orders --replication-factor 2 --dry-run\n\
         logbus topics alter clicks --config max.message.bytes=2097152",
    ),
    (
        "topics delete",
        "logbus topics delete old-clicks                  show what would be deleted\n\
         logbus topics delete 'old-*'                     the same for a pattern\n\
         logbus topics delete old-clicks --execute",
    ),
    (
        "topics trim",
        "logbus topics trim clicks --time -7d             show what would be deleted\nlogbus topics trim clicks --time -7d --execute",
    ),
    (
        "produce",
        "logbus produce clicks < events.jsonl\nprintf 'k1:v1\\n' | logbus produce clicks -k :\nlogbus produce clicks -f events.jsonl -z zstd\n\
         logbus produce clicks --key k1 --value hello\n\
         logbus produce clicks --key k1 --tombstone   in each partition that has the key\n\
         printf 'id,total\\n7,12.50\\n' | logbus produce clicks --input-format csv --key-column id\n\
         logbus produce clicks -f shipment.avsc --one-record   the whole file\n\
         logbus produce shipments --subject shipments-value < shipments.jsonl\n\
         logbus consume orders --from -1 --until end -f json | logbus produce replay --input-format json",
    ),
    (
        "consume",
        "logbus consume clicks --from-beginning --until end\nlogbus consume clicks -p 0 --from -5 --until end -f json\n\
         logbus consume clicks --from-beginning --until end -o json\n\
         logbus consume clicks --from -1h --until end -f '{partition}@{offset} {key}={value}'\n\
         logbus consume clicks -g export --until end      read what is new, commit it and stop\n\
         logbus consume clicks --key k1                   search the whole topic\n\
         logbus consume shipments --field to=Oslo         decode with the Schema Registry, and search",
    ),
    (
        "schemas list",
        "logbus schemas list\n\
         logbus schemas list shipments-value --deleted",
    ),
    (
        "schemas get",
        "logbus schemas get shipments-value > shipment.avsc\n\
         logbus schemas get --id 1",
    ),
    ("schemas register", "logbus schemas register shipments-value -f shipment.avsc"),
    ("schemas check", "logbus schemas check shipments-value -f shipment.avsc"),
    (
        "schemas diff",
        "logbus schemas diff shipments-value              the last two versions\n\
         logbus schemas diff shipments-value 1 -f shipment.avsc",
    ),
    (
        "schemas delete",
        "logbus schemas delete shipments-value            show what would be deleted\n\
         logbus schemas delete shipments-value --version 1 --execute",
    ),
    (
        "schemas compatibility",
        "logbus schemas compatibility\n\
         logbus schemas compatibility shipments-value --set FULL_TRANSITIVE",
    ),
    (
        "schemas mode",
        "logbus schemas mode shipments-value --set READONLY\n\
         logbus schemas mode shipments-value --unset",
    ),
    ("schemas export", "logbus schemas export --out schemas.json"),
    ("schemas import", "logbus schemas import -f schemas.json --execute"),
    (
        "connect list",
        "logbus connect list\n\
         logbus connect list --failed -o name",
    ),
    (
        "connect describe",
        "logbus connect describe orders-sink\n\
         logbus connect describe orders-sink --trace      with the stack traces of failures",
    ),
    (
        "connect create",
        "logbus connect create -f clicks-sink.json\n\
         logbus connect create audit-sink -f clicks-sink.json --set topics=audit",
    ),
    (
        "connect update",
        "logbus connect update orders-sink --set tasks.max=4          show the diff\n\
         logbus connect update -f clicks-sink.json --execute              replace the whole config",
    ),
    ("connect validate", "logbus connect validate -f clicks-sink.json"),
    ("connect pause", "logbus connect pause orders-sink"),
    ("connect resume", "logbus connect resume orders-sink"),
    ("connect stop", "logbus connect stop clicks-sink"),
    (
        "connect restart",
        "logbus connect restart orders-sink --failed\n\
         logbus connect restart orders-sink --task 0",
    ),
    (
        "connect delete",
        "logbus connect delete audit-sink                 show what would be deleted\n\
         logbus connect delete audit-sink --execute",
    ),
    (
        "connect offsets",
        "logbus connect offsets orders-sink\n\
         logbus connect offsets orders-sink --reset       show the change\n\
         logbus connect offsets clicks-sink --set clicks:0=1200 --execute",
    ),
    (
        "connect plugins",
        "logbus connect plugins\n\
         logbus connect plugins FileStreamSinkConnector -o wide",
    ),
    ("groups list", "logbus groups list\nlogbus groups list -o name"),
    ("groups describe", "logbus groups describe billing\nlogbus groups describe billing --members -o json"),
    (
        "groups declare",
        "logbus groups declare billing --service\nlogbus groups declare nightly --job --limit 26h   fail if it misses a run\nlogbus groups declare 'dev-*' --ignore\nlogbus groups declare billing --remove\nlogbus groups declare                             list the roles",
    ),
    (
        "groups delete",
        "logbus groups delete old-billing                 show what would be deleted\nlogbus groups delete old-billing --execute",
    ),
    (
        "groups delete-offsets",
        "logbus groups delete-offsets billing --topic clicks\nlogbus groups delete-offsets billing --topic clicks:0 --execute",
    ),
    (
        "lag",
        "logbus lag\nlogbus lag --topic orders        the groups that read this topic\nlogbus lag billing --max 1000    exit code 5 if the lag is higher",
    ),
    (
        "top",
        "logbus top --once\nlogbus top --once -s groups --size 100x30\n\
         logbus top --record night.jsonl.zst               play it back with `--replay`",
    ),
    (
        "offsets get",
        "logbus offsets get clicks\nlogbus offsets get clicks --at earliest\nlogbus offsets get clicks -p 0 --at -1h -o csv",
    ),
    ("configs describe", "logbus configs describe --topic clicks\nlogbus configs describe --broker 1 --all -o json"),
    (
        "configs set",
        "logbus configs set --topic clicks retention.ms=86400000 --dry-run\nlogbus configs set --topic clicks retention.ms=86400000",
    ),
    ("configs unset", "logbus configs unset --topic clicks retention.ms"),
    ("quotas list", "logbus quotas list"),
    ("quotas describe", "logbus quotas describe --user alice --client-id reports"),
    (
        "quotas set",
        "logbus quotas set --user alice producer_byte_rate=1048576\nlogbus quotas set --default-client consumer_byte_rate=10485760",
    ),
    ("quotas unset", "logbus quotas unset --user alice producer_byte_rate"),
    ("users list", "logbus users list"),
    ("users set-scram", "printf secret | logbus users set-scram alice"),
    ("users delete-scram", "logbus users delete-scram alice --execute"),
    (
        "brokers list",
        "logbus brokers list\nlogbus brokers list -o wide                      with traffic, latency and release",
    ),
    ("brokers api-versions", "logbus brokers api-versions 1"),
    ("brokers describe", "logbus brokers describe 1"),
    ("brokers load", "logbus brokers load\nlogbus brokers load 1 -o wide"),
    ("brokers log-dirs", "logbus brokers log-dirs\nlogbus brokers log-dirs 1 -o json"),
    ("brokers can-restart", "logbus brokers can-restart 2                     exit code 5 and the reasons if unsafe"),
    (
        "brokers restart",
        "logbus brokers restart --all --with 'ssh $HOST sudo systemctl restart kafka'\nlogbus brokers restart 2 3 --with 'kubectl delete pod kafka-$ID'",
    ),
    (
        "brokers demote",
        "logbus brokers demote 3                          show the plan\nlogbus brokers demote 3 --execute",
    ),
    (
        "brokers drain",
        "logbus brokers drain 3                           show the reassignment plan\nlogbus brokers drain 3 --execute --throttle 20MB",
    ),
    (
        "brokers decommission",
        "logbus brokers decommission 3                    show the plan\nlogbus brokers decommission 3 --execute",
    ),
    ("brokers rebalance", "logbus brokers rebalance\nlogbus brokers rebalance --leaders"),
    (
        "brokers throttle",
        "logbus brokers throttle\nlogbus brokers throttle --rate 20MB\nlogbus brokers throttle --clear",
    ),
    ("metrics list", "logbus metrics list"),
    (
        "metrics get",
        "logbus metrics get kafka_server_replicamanager_partitioncount\nlogbus metrics get 'kafka_log_*' --label topic=clicks -o csv",
    ),
    ("metrics subscriptions", "logbus metrics subscriptions"),
    ("metrics watch", "logbus metrics watch kafka_server_brokertopicmetrics_bytesin_total --interval 1s"),
    (
        "acls add",
        "logbus acls add --topic clicks --allow User:alice --operation read\nlogbus acls add --topic clicks --allow User:bob --producer",
    ),
    ("acls list", "logbus acls list\nlogbus acls list --topic clicks"),
    (
        "acls remove",
        "logbus acls remove --topic clicks --principal User:alice\nlogbus acls remove --topic clicks --principal User:alice --execute",
    ),
    ("tokens create", "logbus tokens create --renewer User:alice"),
    ("tokens list", "logbus tokens list"),
    ("tokens renew", "logbus tokens renew aG1hYw== --for 1d"),
    ("tokens expire", "logbus tokens expire aG1hYw== --after 1h"),
    ("partitions elect", "logbus partitions elect clicks:0\nlogbus partitions elect --all"),
    ("partitions move-dir", "logbus partitions move-dir clicks:0 --broker 1 --to /mnt/disk2"),
    (
        "partitions reassign plan",
        "logbus partitions reassign plan --drain 2 --out plan.json\nlogbus partitions reassign plan --topic orders --onto 1,2,3",
    ),
    (
        "partitions reassign apply",
        "logbus partitions reassign apply plan.json --dry-run\nlogbus partitions reassign apply plan.json --throttle 20MB",
    ),
    (
        "partitions reassign resume",
        "logbus partitions reassign resume --dry-run\nlogbus partitions reassign resume --throttle 20MB",
    ),
    (
        "partitions reassign move",
        "logbus partitions reassign move orders:0,1 --onto 1,2,3\nlogbus partitions reassign move orders:2 --replicas 3,1,2 --execute",
    ),
    ("partitions reassign status", "logbus partitions reassign status --sample 0s"),
    ("partitions reassign throttle", "logbus partitions reassign throttle --rate 5MB"),
    ("partitions reassign cancel", "logbus partitions reassign cancel --execute"),
    ("transactions list", "logbus transactions list\nlogbus transactions list --state Ongoing"),
    ("transactions describe", "logbus transactions describe payments-1"),
    ("transactions find-hanging", "logbus transactions find-hanging --older-than 30m"),
    (
        "explain group",
        "logbus explain group billing\nlogbus explain group billing -o wide             with every rebalance",
    ),
    ("explain lso", "logbus explain lso clicks\nlogbus explain lso clicks:0 -o json"),
    ("explain throttle", "logbus explain throttle reports\nlogbus explain throttle reports --user alice -o json"),
    (
        "transactions abort",
        "logbus transactions abort payments-1             by transactional id; add --execute to abort it\n\
         logbus transactions abort clicks:0 --start-offset 4711",
    ),
    (
        "clients list",
        "logbus clients list\n\
         logbus clients list --topic clicks               the busiest clients of one topic\n\
         logbus clients list --client-id 'billing-*' -o wide",
    ),
    ("producers list", "logbus producers list clicks"),
    ("isr", "logbus isr\nlogbus isr clicks"),
    ("quorum describe", "logbus quorum describe"),
    ("quorum add", "logbus quorum add -c controller.properties       show the change without applying it"),
    ("quorum remove", "logbus quorum remove 3                           show the change without applying it"),
    ("features describe", "logbus features describe"),
    ("features upgrade", "logbus features upgrade --release 4.4            show the change without applying it"),
    ("features downgrade", "logbus features downgrade group.version=0        show the change without applying it"),
    (
        "doctor",
        "logbus doctor\nlogbus doctor --topic clicks --write\nlogbus doctor --node server.properties     diagnose a node that cannot join the cluster",
    ),
    (
        "profiles create",
        "logbus profiles create prod -b kafka.example.com:9092 --read-only\nlogbus profiles create test -b kafka.example.com:9092 --protect 'orders*'",
    ),
    ("profiles use", "logbus profiles use prod\nlogbus profiles use --none"),
    ("profiles list", "logbus profiles list"),
    ("profiles show", "logbus profiles show prod"),
    ("profiles delete", "logbus profiles delete test"),
    (
        "profiles import",
        "logbus profiles import client.properties --name staging\nlogbus profiles import rpk.yaml --only eu --read-only",
    ),
    ("links install", "logbus links install ./bin\nlogbus links install ./bin --dry-run"),
    ("links list", "logbus links list ./bin"),
    ("links remove", "logbus links remove ./bin"),
    (
        "dump-log",
        "logbus dump-log logbus-data/clicks-0\nlogbus dump-log logbus-data/clicks-0/*.log -p\nlogbus dump-log logbus-data/clicks-0 -p -o json --from-offset 1\n\
         logbus dump-log logbus-data                      check all files; exit code 4 if one is damaged",
    ),
    ("metadata shell", "logbus metadata shell -s logbus-data/__cluster_metadata-0/00000000000000000000.log ls /"),
    ("storage format", "logbus storage format --data-dir ./fresh"),
    ("storage info", "logbus storage info\nlogbus storage info logbus-data -o json"),
    (
        "storage set-aside",
        "logbus storage set-aside\nlogbus storage set-aside logbus-data -o wide     with the paths, for `logbus dump-log`",
    ),
    ("storage random-uuid", "logbus storage random-uuid"),
    (
        "bench produce",
        "logbus bench produce clicks -n 10000 -s 100\nlogbus bench produce clicks --duration 1s --rate 1000",
    ),
    ("bench consume", "logbus bench consume clicks -n 1000"),
    ("bench latency", "logbus bench latency clicks --duration 1s --rate 100"),
    ("bench connections", "logbus bench connections 100 --hold 1s"),
    ("bench partitions", "logbus bench partitions 100 --hold 1s"),
    ("bench floor", "logbus bench floor --bytes 8MB"),
    ("bench null-broker", "logbus bench null-broker --listener 127.0.0.1:0"),
    (
        "sim",
        "logbus sim --seed 7 --steps 300                  the same seed reproduces the same run\nlogbus sim --seeds 3 --steps 100\nlogbus sim --seed 7 --steps 300 --history run.jsonl",
    ),
    ("sim scale", "logbus sim scale --brokers 9 --partitions 300"),
    ("sim check", "logbus sim check run.jsonl"),
    (
        "completions",
        "logbus completions bash > logbus.bash            this shell: source <(logbus completions bash)\nlogbus completions zsh > _logbus\nlogbus completions fish > logbus.fish",
    ),
    ("man", "logbus man topics create | man -l -\nlogbus man --dir ./man1"),
];

/// Adds the examples from [`EXAMPLES`] to every command that has none of its own.
pub(crate) fn add_to(command: clap::Command) -> clap::Command {
    add_recursively(command, "")
}

fn add_recursively(mut command: clap::Command, path: &str) -> clap::Command {
    let names: Vec<String> = command.get_subcommands().map(|sub| sub.get_name().to_owned()).collect();
    for name in names {
        let sub_path = if path.is_empty() { name.clone() } else { format!("{path} {name}") };
        command = command.mut_subcommand(&name, |sub| add_recursively(sub, &sub_path));
    }
    let entry = EXAMPLES.iter().find(|(of, _)| *of == path).filter(|_| command.get_after_help().is_none());
    match entry {
        Some((_, lines)) => {
            let lines: String = lines.lines().map(|line| format!("\n  {line}")).collect();
            command.after_help(format!("Examples:{lines}"))
        }
        None => command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_shown_in_help_and_fits_the_width() {
        let root = add_to(<crate::Cli as clap::CommandFactory>::command());
        for (path, lines) in EXAMPLES {
            let mut command = &root;
            for name in path.split(' ') {
                command = command.find_subcommand(name).unwrap_or_else(|| panic!("unknown command {path}"));
            }
            let shown = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(lines.lines().all(|line| shown.contains(line)), "{path} has examples in its own file");
            let longest = lines.lines().map(str::len).max().unwrap_or_default();
            assert!(longest <= 98, "{path}: help wraps lines longer than 98 characters");
        }
    }
}
