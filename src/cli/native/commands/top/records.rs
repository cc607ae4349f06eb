//! Reads a whole record, for `top` to copy or save it.

use std::sync::Arc;

use logbus_cli_common::record_json;
use logbus_client::{At, Cluster, Isolation};
use logbus_records::Decoder;
use logbus_wire::batch::Record;

/// Returns a record as `logbus consume -o json` prints it, but with the decoder's mask.
pub(super) async fn as_json(cluster: Cluster, decoder: Arc<Decoder>, at: At, offset: i64) -> Result<String, String> {
    let runtime = tokio::runtime::Handle::current();
    // The decoder blocks while it fetches a schema.
    let read = logbus_tasks::spawn_blocking(move || {
        let to_json = |record: &Record<'_>| {
            let mut json = Vec::new();
            record_json::write(&at.0, at.1, record, &decoder, &mut Vec::new(), &mut json).map(|()| json)
        };
        runtime.block_on(logbus_transfer::read::one(&cluster, &at, offset, Isolation::ReadUncommitted, &to_json))
    });
    let written = read.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    String::from_utf8(written.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}
