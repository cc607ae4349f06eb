//! Peak memory of short-lived commands.

use std::path::Path;
use std::process::Command;

use crate::support::harness::{Broker, command_result, logbus, logbus_bin, skip};

/// Script that runs a command and prints its peak RSS in KiB. It is a separate process because the kernel charges a
/// child with its parent's memory.
const PEAK: &str = "
import resource, subprocess, sys
done = subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
sys.exit(done.returncode)
";

/// Documented memory limit in MiB.
const LIMIT_MIB: u64 = 40;

#[test]
fn a_short_lived_command_stays_below_40_mib() {
    if Command::new("python3").arg("--version").output().is_err() {
        return skip("the memory of commands", "no python3");
    }
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    for words in
        ["topics create orders -p 12", "groups reset-offsets g --topic orders --to-earliest --create --execute"]
    {
        let done = command_result(logbus(words.split(' ')).args(["-b", &bootstrap]).output().unwrap());
        assert_eq!(done.code, 0, "{words}: {}", done.err);
    }
    // An unoptimized binary is five times as large, and its mapped pages count too.
    let is_unoptimized = cfg!(debug_assertions) && logbus_bin() == Path::new(env!("CARGO_BIN_EXE_logbus"));
    let limit = if is_unoptimized { LIMIT_MIB * 3 } else { LIMIT_MIB };
    for words in [
        "topics list -b @B",
        "kafka-topics --list --bootstrap-server @B",
        "groups describe g -b @B",
        "kafka-consumer-groups --describe --group g --bootstrap-server @B",
        "configs describe --topic orders -b @B",
        "kafka-configs --describe --entity-type topics --entity-name orders --all --bootstrap-server @B",
    ] {
        let mut command = Command::new("python3");
        command.args(["-c", PEAK]).arg(logbus_bin()).args(words.replace("@B", &bootstrap).split(' '));
        let done = command_result(command.output().unwrap());
        assert_eq!(done.code, 0, "{words}: {}", done.err);
        let peak: u64 = done.out.trim().parse().unwrap();
        assert!(peak < limit << 10, "{words}: {} MiB", peak >> 10);
    }
}
