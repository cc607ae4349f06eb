//! Replacements for advertised addresses, such as the local ends of forwarded ports.

use crate::split_address;

/// A host in lower case, and a port unless all ports are meant.
type Pattern = (String, Option<u16>);

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AddressMap(Vec<(Pattern, Pattern)>);

impl AddressMap {
    /// Parses comma-separated pairs of `HOST:PORT=HOST:PORT`, or of `HOST=HOST`, which keeps the port.
    pub(crate) fn parse(list: &str) -> Result<AddressMap, String> {
        let mut pairs: Vec<(Pattern, Pattern)> = Vec::new();
        for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let pair = entry.split_once('=').and_then(|(from, to)| pattern(from).zip(pattern(to)));
            let Some(pair) = pair.filter(|(from, to)| from.1.is_some() == to.1.is_some()) else {
                return Err(format!("`{entry}` is neither HOST:PORT=HOST:PORT nor HOST=HOST"));
            };
            if pairs.iter().any(|known| known.0 == pair.0 && known.1 != pair.1) {
                return Err(format!("`{entry}` maps an address that is already mapped"));
            }
            pairs.push(pair);
        }
        Ok(AddressMap(pairs))
    }

    /// Returns the replacement for an address. An entry with a port wins over one for the whole host.
    pub(crate) fn get(&self, address: &str) -> Option<String> {
        let (host, port) = split_address(address)?;
        let find = |wanted| self.0.iter().find(|((from, at), _)| *at == wanted && from.eq_ignore_ascii_case(host));
        let (_, (to_host, to_port)) = find(Some(port)).or_else(|| find(None))?;
        Some(logbus_model::address(to_host, i32::from(to_port.unwrap_or(port))))
    }
}

fn pattern(text: &str) -> Option<Pattern> {
    let text = text.trim().to_ascii_lowercase();
    let has_port = text.contains(':') && !text.ends_with(']');
    let address = if has_port { text } else { format!("{text}:1") };
    let (host, port) = split_address(&address)?;
    let is_host = host.chars().all(|c| c.is_alphanumeric() || ".-_:%".contains(c));
    is_host.then(|| (host.to_owned(), has_port.then_some(port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_with_a_port_wins_and_names_ignore_case() {
        let map = AddressMap::parse("kafka-1=10.0.0.1, Kafka-1:9092=localhost:19092,[fd00::1]=[::1]").unwrap();
        assert_eq!(map.get("KAFKA-1:9092").unwrap(), "localhost:19092");
        assert_eq!(map.get("kafka-1:9093").unwrap(), "10.0.0.1:9093");
        assert_eq!(map.get("[fd00::1]:9092").unwrap(), "[::1]:9092");
        assert_eq!(map.get("kafka-10:9092"), None);
    }

    #[test]
    fn ambiguous_and_malformed_entries_are_errors() {
        for bad in ["a:1", "a:1=b", "a=b:1", "a:0=b:1", "a:1=b:70000", "=b", "*=b", "a=b=c", "a:1=b:1,A:1=b:2"] {
            assert!(AddressMap::parse(bad).is_err(), "{bad}");
        }
    }
}
