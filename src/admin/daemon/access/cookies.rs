//! The daemon's cookies.

use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::{COOKIE, SET_COOKIE};
use axum::response::Response;

use crate::http::public_url::Site;
use logbus_model::Uuid;

/// A cookie that scripts cannot read.
pub(super) struct Cookie {
    /// The start of the name, which the cookies of all daemons share.
    prefix: String,
    name: String,
    same_site: &'static str,
}

impl Cookie {
    /// Creates a cookie that is sent only with requests from the daemon's own site.
    pub(super) fn strict(purpose: &str) -> Cookie {
        // Browsers share cookies between the ports of a host, so each daemon needs names of its own.
        let prefix = format!("logbus-{purpose}-");
        Cookie { name: format!("{prefix}{}", Uuid::random()), prefix, same_site: "Strict" }
    }

    /// Creates a cookie that is also sent when another site redirects the browser to the daemon.
    pub(super) fn lax(purpose: &str) -> Cookie {
        Cookie { same_site: "Lax", ..Cookie::strict(purpose) }
    }

    /// Returns the values in a request. A browser sends one for each path that the cookie was set for.
    pub(super) fn values<'a>(&'a self, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
        pairs(headers).filter_map(|pair| pair.strip_prefix(&self.name)?.strip_prefix('='))
    }

    /// Returns whether a request has this cookie only from another process.
    pub(super) fn has_only_foreign(&self, headers: &HeaderMap) -> bool {
        self.values(headers).next().is_none() && pairs(headers).any(|pair| pair.starts_with(&self.prefix))
    }

    pub(super) fn set(&self, response: &mut Response, site: &Site, value: &str, lifetime: Duration) {
        let Cookie { name, same_site, .. } = self;
        let path = &site.cookie_path;
        let seconds = lifetime.as_secs();
        let secure = if site.is_https { "; Secure" } else { "" };
        let header = format!("{name}={value}; Path={path}; Max-Age={seconds}; HttpOnly; SameSite={same_site}{secure}");
        if let Ok(header) = header.parse() {
            response.headers_mut().append(SET_COOKIE, header);
        }
    }

    pub(super) fn clear(&self, response: &mut Response, site: &Site) {
        self.set(response, site, "", Duration::ZERO);
    }
}

fn pairs(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    // Another application's cookie in the same header need not be ASCII.
    let pairs = headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(|pair| str::from_utf8(pair).ok()).map(str::trim)
}
