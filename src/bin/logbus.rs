//! The `logbus` binary. The `cli` crate selects the tool or command.

fn main() -> std::process::ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    use_one_arena_for_admin();
    logbus::cli::main(std::env::args_os())
}

/// Restarts `logbus admin` with a single malloc arena, which glibc configures only from the environment or through
/// unsafe code. Each poll replaces the data of the last one on another thread, so every arena would grow to the peak.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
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
        && let Ok(program) = std::env::current_exe()
    {
        // If this fails, the daemon only uses more memory.
        let _ =
            std::process::Command::new(program).arg0(name).args(&args[1..]).env(ARENAS, "1").env(RESTARTED, "1").exec();
    }
}
