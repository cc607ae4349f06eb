//! The contents of keystores and truststores.

/// A private key with its certificate chain.
#[derive(Clone)]
pub(crate) struct Identity {
    /// DER certificates, leaf first.
    pub chain: Vec<Vec<u8>>,
    /// The key in PKCS8, or in the format of its PEM block.
    pub key: Vec<u8>,
}

/// Whether to read the private keys of a store.
#[derive(Clone, Copy)]
pub(crate) enum Keys<'a> {
    /// Skips the keys. A truststore may hold keys whose password is unknown.
    Skip,
    /// Decrypts the keys with this password, or with the store's if there is none.
    Read(Option<&'a str>),
}

/// The contents of a store.
#[derive(Clone, Default)]
pub(crate) struct Store {
    /// The trusted certificates.
    pub trusted: Vec<Vec<u8>>,
    /// The private keys with their chains.
    pub identities: Vec<Identity>,
}
