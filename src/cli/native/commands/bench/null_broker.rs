//! `logbus bench null-broker`.

use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_load_generator::NullBroker;

/// Run a broker that responds immediately and stores nothing, to benchmark clients
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Address to listen on and to advertise to clients
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    listener: String,
    /// Number of partitions per topic
    #[arg(long, value_name = "N", default_value = "1")]
    partitions: i32,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        runtime.block_on(async {
            let broker = NullBroker::bind(&self.listener, self.partitions).await.map_err(|e| {
                CliError::failed(format!("cannot listen on {}: {e}", self.listener))
                    .with_hint("choose another address with --listener")
            })?;
            print_out(&format!("logbus null broker ready: kafka {}\n", broker.address()))?;
            tokio::select! {
                served = broker.serve() => served?,
                stopped = tokio::signal::ctrl_c() => stopped?,
            }
            Ok(Exit::Done)
        })
    }
}
