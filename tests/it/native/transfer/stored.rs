//! What earlier versions stored for a copy, a backup and a named query still works. `tests/data/fixtures/transfers` has the
//! log directories of two clusters, and the working directory of the commands.
//!
//! In the source, `t` has the values `v0` to `v29`, and starts at offset 5. Group `app` is at offset 8. `copy t* t*` was
//! killed while it followed with `--state progress`, `copy t by-group --group mirror` has finished, and `backup` has one
//! run. The named query `q` has copied the values to `out`.
//!
//! Format 4 was written by 70414f0. Format 5 adds identities, leader epochs and offset maps to the progress, positions and
//! inherited configs to the manifest, a standby's notes, and the columns of the query.

use std::process::Command;

use super::{BROKER_CONFIG, sides, sides_of, values};
use crate::support::harness::{Broker, repository};

fn resume(archive: &str) {
    let unpack = |part: &str| {
        let (directory, archive) =
            (tempfile::tempdir().unwrap(), repository().join("tests/data/fixtures/transfers").join(archive));
        let mut tar = Command::new("tar");
        tar.arg("-C").arg(directory.path()).arg("-xzf").arg(archive).args(["--strip-components=1", part]);
        assert!(tar.status().unwrap().success());
        directory
    };
    let configs = [&BROKER_CONFIG[..], &["offsets.retention.minutes=2000000000"]].concat();
    let brokers = ["source", "destination"].map(|part| Broker::in_directory(unpack(part), &configs));
    let (source, destination) = sides_of(brokers, unpack("work"));
    source.fill("t", 30..40);
    source.done("copy t* t* @TO --state progress --translate-offsets=app");
    source.done("copy t by-group @TO --group mirror --translate-offsets=app");
    source.done("backup create backup --topic t");
    destination.done("backup restore backup --rename t=restored --execute");
    for topic in ["t", "by-group", "restored"] {
        assert_eq!(
            (destination.values(topic, 0), destination.offset("app", topic)),
            (values(5..40), Some(3)),
            "{topic}"
        );
    }
    let mut query = source.spawn("sql --name q -f q.sql");
    query.wait(|| source.values("out", 0).len() >= 35);
    query.stop();
    assert_eq!(source.values("out", 0), values(5..40));
}

#[test]
fn format_4_resumes() {
    resume("format-4.tar.gz");
}

#[test]
fn format_5_resumes() {
    resume("format-5.tar.gz");
}

/// The backup has two runs. `t` was recreated between them, and the second could not reach the Schema Registry.
#[test]
fn format_17_keeps_a_replaced_topic_a_shortfall_and_the_cluster_of_a_redrive() {
    let (side, _other) = sides([&[], &[]]);
    let archive = repository().join("tests/data/fixtures/transfers/backup-format-17.tar.gz");
    let mut tar = Command::new("tar");
    assert!(tar.arg("-C").arg(side.path("")).arg("-xzf").arg(archive).status().unwrap().success());
    side.expect(4, "backup restore work/backup --config retention.ms=-1 --execute", "cannot read the schemas");
    assert_eq!(["t-replaced-1", "t"].map(|topic| side.values(topic, 0)), [values(0..2), values(2..3)]);

    let state = r#"{"kind":"logbus-copy","from":"t","id":"","next":{"0":0},"ends":[],"redrives_to":"staging"}"#;
    std::fs::write(side.path("s"), state).unwrap();
    side.expect(1, "redrive t --state s", "belongs to a redrive to cluster staging");
}
