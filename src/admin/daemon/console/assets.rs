//! The console's static files. They are embedded in the binary and load nothing external, so the console works in an
//! air-gapped network.

use axum::Router;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};

use crate::Daemon;
use crate::http::routing::get;
use logbus_model::java_string_hash;

/// Allows only the daemon's own scripts, styles and data, and no API that parses a string as HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
                      trusted-types 'none'";

macro_rules! files {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("static/", $path)))),*] };
}

/// The files below `/web/`, with their content.
const FILES: &[(&str, &str)] = files!(
    "icon.svg" "page.css" "page.js"
    "styles/content.css" "styles/controls.css" "styles/data.css" "styles/editors.css" "styles/query.css"
    "lib/api.js" "lib/context.js" "lib/dom.js" "lib/export.js" "lib/format.js" "lib/reader.js"
    "lib/query.js" "lib/scope.js" "lib/sql.js"
    "ui/chart.js" "ui/dialog.js" "ui/forms.js" "ui/icons.js" "ui/impact.js"
    "ui/json.js" "ui/parts.js" "ui/polled.js" "ui/search.js"
    "ui/shell.js" "ui/sign-out.js" "ui/table.js" "ui/verdict.js"
    "views/alerts.js"
    "views/brokers.js" "views/clusters.js" "views/configs.js" "views/connectors.js" "views/events.js" "views/groups.js"
    "views/overview.js" "views/partitions.js" "views/reassignments.js" "views/records.js" "views/schemas.js" "views/security.js"
    "ui/load.js" "views/clients.js"
    "views/explanation.js" "views/topic-access.js"
    "views/sign-in.js" "views/topics.js" "views/transactions.js"
    "ui/draft.js" "ui/diff.js" "views/connector-editor.js" "views/connector-config.js" "views/schema-editor.js"
    "views/query.js" "views/query-result.js" "views/query-tables.js"
    "lib/time-zone.js" "ui/time-input.js" "ui/record-columns.js" "styles/records.css"
    "ui/selection.js" "ui/manage-forms.js" "styles/manage.css"
    "ui/evidence.js" "ui/problems.js" "views/problem.js" "styles/problems.css"
);

pub(crate) fn router() -> Router<Daemon> {
    let serve = |name, content| get(move |headers: HeaderMap| std::future::ready(respond(name, content, &headers)));
    let index = Router::new().route("/", serve("index.html", include_str!("static/index.html")));
    FILES.iter().fold(index, |router, (name, content)| router.route(&format!("/web/{name}"), serve(name, content)))
}

fn respond(name: &str, content: &'static str, request: &HeaderMap) -> Response {
    let content_type = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    // Browsers revalidate each file, so that an upgrade never mixes old and new modules.
    let tag = format!("\"{:x}-{:x}\"", content.len(), java_string_hash(content));
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-cache"),
        (ETAG, &tag),
    ];
    if request.get(IF_NONE_MATCH).is_some_and(|known| known == tag.as_str()) {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    (headers, content).into_response()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_script_and_style_sheet_is_served() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("console/static");
        for directory in ["", "lib/", "ui/", "views/", "styles/"] {
            for entry in fs::read_dir(root.join(directory)).unwrap() {
                let name = format!("{directory}{}", entry.unwrap().file_name().display());
                let is_served = FILES.iter().any(|(served, _)| *served == name);
                assert!(is_served || !name.ends_with(".js") && !name.ends_with(".css"), "{name}");
            }
        }
    }
}
