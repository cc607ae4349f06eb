//! A broker's data and the files of the tools are closed to other users, under the usual umask of 022.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::harness::{
    Broker, CommandResult, KillOnDrop, free_address, logbus, run_with_stdin, skip_privileged, wait_until,
};
use crate::support::local_cluster::LocalCluster;
use crate::support::node::{CLUSTER, Node};
use crate::support::tiered_broker::TieredBroker;

const NOBODY: u32 = 65534;
const SEGMENT: &str = "t-0/00000000000000000000.log";

/// Sets the umask that the test's commands inherit, and returns a directory that every user can enter.
fn open_home() -> TempDir {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let home = tempfile::tempdir().unwrap();
    set_mode(home.path(), 0o755);
    home
}

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

fn set_mode(path: impl AsRef<Path>, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// Returns everything below a directory.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let children = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let with_contents = |path: PathBuf| if path.is_dir() { [entries(&path), vec![path]].concat() } else { vec![path] };
    children.flat_map(with_contents).collect()
}

/// Asserts that nothing below `dir` has a bit of `mask`.
#[track_caller]
fn assert_closed(dir: &Path, mask: u32) {
    let all = entries(dir);
    let is_open = |path: &&PathBuf| path.metadata().is_ok_and(|found| found.mode() & mask != 0);
    let open: Vec<_> = all.iter().filter(is_open).collect();
    assert!(!all.is_empty() && open.is_empty(), "{open:?} of {} entries in {}", all.len(), dir.display());
}

/// Gives everything below `dir` the modes that Apache Kafka gives it.
fn open_up(dir: &Path) {
    for path in entries(dir) {
        set_mode(&path, if path.is_dir() { 0o755 } else { 0o644 });
    }
}

fn command_in(home: &Path, words: &str) -> Command {
    let mut command = logbus(words.split(' '));
    command.current_dir(home).env("XDG_STATE_HOME", home.join("state")).env_remove("LOGBUS_UNDO_DIR");
    command
}

#[track_caller]
fn done(home: &Path, words: &str) -> CommandResult {
    let result = run_with_stdin(&mut command_in(home, words), "record\n");
    assert_eq!(result.code, 0, "{words}: {result:?}");
    result
}

/// Writes `server.properties` for a single node, and returns the address of its listener.
fn write_config(home: &Path, log_dirs: &str) -> String {
    let address = free_address();
    let config = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlog.dirs={log_dirs}\n\
         listeners=PLAINTEXT://{address},CONTROLLER://{}\nlogbus.admin.listener=\n",
        free_address()
    );
    fs::write(home.join("server.properties"), config).unwrap();
    address
}

/// Returns whether the test can run logbus as another user.
fn can_be_nobody(what: &str) -> bool {
    let can = logbus(["--version"]).uid(NOBODY).gid(NOBODY).output().is_ok();
    if !can {
        skip_privileged(what, "the user nobody cannot run the binary");
    }
    can
}

fn start_as_nobody(home: &Path, words: &str) -> Node {
    let mut command = command_in(home, words);
    command.uid(NOBODY).gid(NOBODY);
    let node = Node::spawn(command);
    node.wait_for_ready_line();
    node
}

#[test]
fn a_brokers_new_files_are_closed_and_an_old_directory_is_closed_at_the_next_start() {
    let mut broker =
        Broker::in_directory(open_home(), &["logbus.audit.file=@HOME/audit", "metadata.log.dir=@HOME/meta"]);
    done(&broker.path(""), &format!("produce t --create -b {}", broker.bootstrap()));
    broker.stop();

    let closed = [broker.data(), broker.path("meta"), broker.path("audit"), broker.data().join(SEGMENT)];
    assert_eq!(closed.each_ref().map(mode), [0o750, 0o750, 0o640, 0o640]);
    assert_closed(&broker.data(), 0o027);
    assert_closed(&broker.path("meta"), 0o027);

    open_up(&broker.path(""));
    set_mode(broker.data(), 0o2775);
    broker.restart();
    assert_eq!(closed.each_ref().map(mode), [0o2770, 0o750, 0o640, 0o644]);
}

#[test]
fn a_broker_in_a_volume_of_another_user_closes_its_own_entries() {
    let home = open_home();
    if !can_be_nobody("a broker in a volume of root's") {
        return;
    }
    let volume = home.path().join("volume");
    fs::create_dir(&volume).unwrap();
    set_mode(&volume, 0o777);

    let address = free_address();
    let words = format!("broker --data-dir volume --listener {address} --admin-listener none");
    let mut node = start_as_nobody(home.path(), &words);
    done(home.path(), &format!("produce t --create -b {address}"));
    node.stop();

    open_up(&volume);
    node.restart();
    node.wait_for_ready_line();
    let paths = ["", "t-0", "__cluster_metadata-0", "meta.properties"].map(|name| volume.join(name));
    assert_eq!(paths.map(mode), [0o777, 0o750, 0o750, 0o640]);
    let open: Vec<_> = entries(&volume).into_iter().filter(|path| path.parent() == Some(&volume)).collect();
    assert!(open.iter().all(|path| path.metadata().map_or(0, |found| found.mode()) & 0o007 == 0), "{open:?}");
    assert!(!node.log().contains("cannot close"), "{}", node.log());
}

#[test]
fn both_format_commands_close_the_log_directory_but_not_its_parents() {
    for tool in ["storage", "kafka-storage"] {
        let home = open_home();
        write_config(home.path(), "parent/data");
        done(home.path(), &format!("{tool} format --config server.properties --cluster-id {CLUSTER} --standalone"));

        let paths = ["parent", "parent/data", "parent/data/meta.properties"].map(|name| home.path().join(name));
        assert_eq!(paths.map(mode), [0o755, 0o750, 0o640], "{tool}");
        assert_closed(&home.path().join("parent"), 0o027);
    }
}

#[test]
fn the_umask_decides_what_the_group_may_do() {
    for (umask, mode) in [("077", 0o600), ("002", 0o660)] {
        let home = open_home();
        write_config(home.path(), "data");
        let script = format!(r#"umask {umask} && exec "$0" storage format --config server.properties --standalone"#);
        let mut format = Command::new("sh");
        format.args(["-c", &script]).arg(logbus([""; 0]).get_program());

        let result = run_with_stdin(format.current_dir(home.path()), "");
        assert_eq!(result.code, 0, "{result:?}");
        assert_eq!(fs::metadata(home.path().join("data/meta.properties")).unwrap().mode() & 0o777, mode);
    }
}

#[test]
fn a_broker_starts_on_directories_that_root_has_formatted_for_it() {
    let home = open_home();
    if !can_be_nobody("a format by root for another user") {
        return;
    }
    let [own, volume] = ["own", "volume"].map(|name| home.path().join(name));
    fs::create_dir(&own).unwrap();
    chown(&own, Some(NOBODY), Some(NOBODY)).unwrap();
    fs::create_dir(&volume).unwrap();
    set_mode(&volume, 0o777);

    write_config(home.path(), "own,volume");
    done(home.path(), "storage format --config server.properties --standalone");
    let node = start_as_nobody(home.path(), "broker --config server.properties");
    assert!(wait_until(|| node.log().matches("opened log directory").count() == 2), "{}", node.log());
    assert_eq!(mode(own), 0o750);
}

#[test]
fn a_directory_of_remote_segments_is_closed() {
    let _home = open_home();
    let tiered = TieredBroker::start();
    tiered.create("t");
    tiered.produce("t", 12);
    assert!(wait_until(|| !tiered.objects().is_empty()));

    // An object's key is TOPIC/PARTITION/SEGMENT.
    let object = tiered.objects().remove(0);
    let bucket = object.ancestors().nth(3).unwrap();
    assert!(wait_until(|| mode(bucket) == 0o750));
    assert_eq!(object.ancestors().take(3).map(mode).collect::<Vec<_>>(), [0o640, 0o750, 0o750]);
}

#[test]
fn a_local_cluster_is_closed_and_a_hook_gets_the_users_umask() {
    let home = open_home();
    let cluster = LocalCluster::start(1, &[]);
    assert_closed(&cluster.directory(), 0o027);

    let mut restart =
        command_in(home.path(), &format!("brokers restart 1 --execute --allow-downtime -b {}", cluster.bootstrap()));
    let result = run_with_stdin(restart.args(["--with", "umask > seen; exit 1"]), "");
    let seen = fs::read_to_string(home.path().join("seen")).unwrap_or_else(|_| panic!("{result:?}"));
    assert_eq!(seen.trim(), "0022");

    cluster.run_ok("stop");
    open_up(&cluster.directory());
    cluster.run_ok("start");
    assert_eq!(mode(cluster.node(1)), 0o750);
}

#[test]
fn the_config_of_a_container_is_closed_even_if_the_file_existed() {
    let home = open_home();
    let file = home.path().join("effective");
    fs::write(&file, "").unwrap();

    let mut command = command_in(home.path(), "broker --from-env --write-effective-config effective");
    let result = run_with_stdin(command.env("KAFKA_SSL_KEY_PASSWORD", "opens-the-key"), "");
    assert!(fs::read_to_string(&file).unwrap().contains("opens-the-key"), "{result:?}");
    assert_eq!(mode(file), 0o600);
}

#[test]
fn what_the_tools_write_is_private() {
    let home = open_home();
    let home = home.path();
    let broker = Broker::start();
    let cluster = format!("-b {}", broker.bootstrap());

    fs::create_dir(home.join("existing")).unwrap();
    for file in ["manifest.yaml", "stale.sh"] {
        fs::write(home.join(file), "old").unwrap();
    }
    for words in [
        "produce t --create",
        "backup create existing",
        "backup create new/backup",
        "export --out manifest.yaml",
        "report stale --script stale.sh",
        "configs set --topic t max.message.bytes=5000",
        "groups reset-offsets g --topic t --to-earliest --create --execute",
        "copy t u --create-topics --state copy.json",
    ] {
        done(home, &format!("{words} {cluster}"));
    }
    let mut record = command_in(home, &format!("top --record recording {cluster}"));
    let _recorder =
        KillOnDrop(record.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    assert!(wait_until(|| home.join("recording").exists()));

    // The user's own directory is left as it is.
    assert_eq!(mode(home.join("existing")), 0o755);
    set_mode(home.join("existing"), 0o700);
    assert!(home.join("state").is_dir() && home.join("copy.json").is_file());
    assert_closed(home, 0o077);
}

#[test]
fn man_pages_and_links_stay_readable() {
    let home = open_home();
    done(home.path(), "man --dir man");
    done(home.path(), "links install bin");
    assert_eq!(["man", "man/logbus.1", "bin"].map(|name| mode(home.path().join(name))), [0o755, 0o644, 0o755]);
}
