//! Compresses a response while it is streamed. Metrics shrink to about a twentieth, even at the fastest level.

use std::io::{self, Write as _};

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT_ENCODING;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::{StreamExt as _, stream};

/// Returns whether a request accepts gzip (RFC 9110, section 12.5.3).
pub(super) fn is_accepted(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = weight.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_some_and(|weight| weight > 0.0)
    })
}

/// Returns a body with the compressed chunks.
pub(super) fn body(chunks: impl Iterator<Item = String> + Send + 'static) -> Body {
    Body::from_stream(stream::iter(compress(chunks)).then(|chunk| async {
        // The output is so small that the socket rarely fills up, which would otherwise let other tasks run.
        tokio::task::yield_now().await;
        chunk
    }))
}

fn compress(mut chunks: impl Iterator<Item = String>) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    let mut encoder = Some(GzEncoder::new(Vec::new(), Compression::fast()));
    std::iter::from_fn(move || {
        let Some(chunk) = chunks.next() else { return encoder.take().map(GzEncoder::finish) };
        let encoder = encoder.as_mut()?;
        Some(encoder.write_all(chunk.as_bytes()).map(|()| std::mem::take(encoder.get_mut())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_used_only_if_it_is_listed_with_a_weight_above_zero() {
        let accepts = |value: &str| is_accepted(&HeaderMap::from_iter([(ACCEPT_ENCODING, value.parse().unwrap())]));
        assert_eq!(
            ["gzip", "br, GZIP;q=0.5", "gzip;q=0", "identity", ""].map(accepts),
            [true, true, false, false, false]
        );
    }

    #[test]
    fn the_chunks_form_one_gzip_stream() {
        let lines = || (0..20_000).map(|n| format!("metric{{n=\"{n}\"}} 1\n"));
        let compressed: Vec<u8> = compress(lines()).flat_map(Result::unwrap).collect();
        assert_eq!(
            io::read_to_string(flate2::read::GzDecoder::new(&*compressed)).unwrap(),
            lines().collect::<String>()
        );
    }
}
