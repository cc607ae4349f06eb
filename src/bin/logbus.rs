//! The `logbus` binary. The `cli` crate selects the tool or command.

fn main() -> std::process::ExitCode {
    if logbus_platform::process::HAS_MALLOC_ARENAS {
        use_one_arena_for_admin();
    }
    use_javas_krb5_conf();
    logbus_cli::main(std::env::args_os())
}

/// Applies `-Djava.security.krb5.conf` in `KAFKA_OPTS`. The Kerberos library takes that path only from the environment.
#[allow(unsafe_code)]
fn use_javas_krb5_conf() {
    if let Some(path) = logbus_config::system_property("java.security.krb5.conf") {
        // SAFETY: The process has no other thread yet.
        unsafe { std::env::set_var("KRB5_CONFIG", path) };
    }
}

/// Restarts `logbus admin` with a single malloc arena, which glibc configures only from the environment or through
/// unsafe code. Each poll replaces the data of the last one on another thread, so every arena would grow to the peak.
fn use_one_arena_for_admin() {
    use std::os::unix::process::CommandExt as _;

    const ARENAS: &str = "MALLOC_ARENA_MAX";
    const RESTARTED: &str = "LOGBUS_RESTARTED";
    let args: Vec<_> = std::env::args_os().collect();
    if let [name, command, ..] = &*args
        && command == "admin"
        && std::env::var_os(ARENAS).is_none()
        // glibc removes that variable from a program with file capabilities, which would then restart forever.
        && std::env::var_os(RESTARTED).is_none()
        && let Ok(program) = logbus_platform::process::executable()
    {
        // If this fails, the daemon only uses more memory.
        let _ =
            std::process::Command::new(program).arg0(name).args(&args[1..]).env(ARENAS, "1").env(RESTARTED, "1").exec();
    }
}
