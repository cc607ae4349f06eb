//! What stores hold.

/// A private key and the certificates that vouch for it, its own first.
#[derive(Clone)]
pub struct Identity {
    /// DER, the own one first.
    pub chain: Vec<Vec<u8>>,
    /// PKCS8, or what PEM has instead.
    pub key: Vec<u8>,
}

/// Whether to read the private keys of a store.
#[derive(Clone, Copy)]
pub enum Keys<'a> {
    /// Skips them. A trust store may hold keys whose password is unknown.
    Skip,
    /// Decrypts them with this password, or else with the store's.
    Read(Option<&'a str>),
}

/// What a store holds.
#[derive(Clone, Default)]
pub struct Store {
    /// Certificates that are trusted.
    pub trusted: Vec<Vec<u8>>,
    /// Keys.
    pub identities: Vec<Identity>,
}
