//! The `logbus` binary. The `cli` crate selects the tool or command.

use std::num::NonZeroUsize;

fn main() -> std::process::ExitCode {
    logbus_platform::malloc::limit_arenas(malloc_arenas());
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

/// Returns the number of malloc arenas: one per core, so that the threads that run at the same time rarely share one.
fn malloc_arenas() -> NonZeroUsize {
    // Each poll of the daemon replaces the data of the last one on another thread, so every arena would grow to the peak.
    let is_admin = std::env::args_os().nth(1).is_some_and(|command| command == "admin");
    if is_admin { NonZeroUsize::MIN } else { std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN) }
}
