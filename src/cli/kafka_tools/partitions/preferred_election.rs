//! `kafka-preferred-replica-election.sh`, which Kafka 3.0 removed. It runs as `kafka-leader-election`.

use std::ffi::OsString;

/// The name of the script.
pub(crate) const NAME: &str = "kafka-preferred-replica-election";
/// Its Java class.
pub(crate) const CLASS: &str = "kafka.admin.PreferredReplicaLeaderElectionCommand";

/// Returns the arguments for `kafka-leader-election`. Without a file of partitions, the election covers all of them.
pub(crate) fn arguments(mut args: Vec<OsString>) -> Vec<OsString> {
    if args.is_empty() {
        return args;
    }
    let has_file = args.iter().any(|word| {
        let word = word.to_string_lossy();
        word.starts_with('-') && word.trim_start_matches('-').split('=').next() == Some("path-to-json-file")
    });
    let added = ["--election-type", "preferred"].into_iter().chain((!has_file).then_some("--all-topic-partitions"));
    args.splice(..0, added.map(OsString::from));
    args
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elects_all_partitions_unless_a_file_lists_them() {
        let translated = |line: &str| arguments(line.split(' ').map(OsString::from).collect()).join(" ".as_ref());
        assert_eq!(
            translated("--bootstrap-server b:1"),
            "--election-type preferred --all-topic-partitions --bootstrap-server b:1"
        );
        assert_eq!(translated("--path-to-json-file=f"), "--election-type preferred --path-to-json-file=f");
    }
}
