//! Finds ACLs that Kafka stores, but that match no request.

use std::net::IpAddr;

use logbus_model::{TopicName, shell_word};
use logbus_ops::acls::{Acl, PatternType, ResourceType};

/// Returns a warning for each part of an ACL that nothing can match.
pub(super) fn find(Acl { pattern, entry }: &Acl) -> impl Iterator<Item = String> {
    let name = &pattern.name;
    let kind = pattern.kind.spoken();
    let is_literal = pattern.pattern == PatternType::Literal;
    let is_valid = |name: &str| pattern.kind != ResourceType::Topic || TopicName::new(name).is_ok();
    let resource = match name.strip_suffix('*') {
        Some("") if is_literal => None,
        Some("") => Some(format!("the prefix * matches no {kind}: for all of them, leave out --prefixed")),
        Some(prefix) => {
            Some(format!("the * in {name} is no wildcard: for a prefix, use {} with --prefixed", shell_word(prefix)))
        }
        None if is_valid(name) || !is_literal && is_valid(&format!("{name}x")) => None,
        None => Some(format!("no topic can be named {name}: pass one name for each --topic")),
    };
    let address = entry.host.split('/').next().unwrap_or_default();
    let host = match address.parse::<IpAddr>() {
        Err(_) if entry.host != "*" => {
            Some(format!("host {} matches no client: brokers compare IP addresses", entry.host))
        }
        // Brokers compare a single address as text, in the form in which Java writes it.
        Ok(IpAddr::V6(ip)) if address == entry.host => {
            let in_full = ip.segments().map(|segment| format!("{segment:x}")).join(":");
            let java = ip.to_ipv4_mapped().map_or(in_full, |ip| ip.to_string());
            (java != address).then(|| format!("host {address} matches no client: write it as {java}"))
        }
        _ => None,
    };
    let principal =
        entry.principal.split_once(':').filter(|(kind, _)| *kind != "User" && kind.eq_ignore_ascii_case("user"));
    let principal = principal.map(|(_, name)| format!("{} matches no user: write User:{name}", entry.principal));
    let user = entry.principal.strip_prefix("User:");
    let name = match user.filter(|name| name.is_empty() || name.trim() != *name || name.contains(",User:")) {
        Some("") => Some("User: has no name, and matches no user".to_owned()),
        Some(name) => Some(format!("`{name}` is one user's exact name: pass each principal alone, without spaces")),
        None => None,
    };
    let wildcard = user.filter(|name| *name != "*" && name.contains('*'));
    let wildcard = wildcard.map(|name| format!("the * in {name} is no wildcard: only User:* matches several users"));
    let spaced = user.filter(|name| name.contains('=') && name.replace("\\,", "").contains(", "));
    let spaced = spaced.map(|name| format!("{name} matches no certificate: its subject has no space after a comma"));
    [resource, host, principal, name, wildcard, spaced].into_iter().flatten()
}
