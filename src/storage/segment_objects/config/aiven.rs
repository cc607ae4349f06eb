//! Translates the `rsm.config.*` settings of Aiven's tiered storage plugin. Messages name a setting, and quote only
//! class names, because other values may be secrets.

use std::collections::BTreeMap;
use std::path::Path;

use super::{KEY_ID, SECRET_KEY, StorageConfig, URL, text};
use logbus_bucket::{BucketOptions, BucketUrl};
use logbus_config::BrokerConfig;

const MANAGER: &str = "remote.log.storage.manager.class.name";
const AIVEN_MANAGER: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
const BACKEND: &str = "storage.backend.class";
const BACKEND_PACKAGE: &str = "io.aiven.kafka.tieredstorage.storage.";

/// The plugin's settings of each connection, and their keys in [`BucketOptions`].
const S3: &[(&str, &str)] = &[
    ("storage.s3.endpoint.url", "endpoint"),
    ("storage.s3.region", "region"),
    ("storage.aws.access.key.id", "access_key_id"),
    ("storage.aws.secret.access.key", "secret_access_key"),
    ("storage.aws.session.token", "session_token"),
];
const GCS: &[(&str, &str)] = &[
    ("storage.gcs.endpoint.url", "endpoint"),
    ("storage.gcs.credentials.json", "service_account_key"),
    ("storage.gcs.credentials.path", "application_credentials"),
];
const AZURE: &[(&str, &str)] = &[
    ("storage.azure.endpoint.url", "endpoint"),
    ("storage.azure.account.name", "account_name"),
    ("storage.azure.account.key", "account_key"),
    ("storage.azure.sas.token", "sas_token"),
];

/// Settings that logbus does not apply: the name, the value that makes no difference, and what happens instead.
const NOT_APPLIED: [(&str, &str, &str); 4] = [
    ("upload.rate.limit.bytes.per.second", "", "set remote.log.manager.copy.max.bytes.per.second instead"),
    ("storage.s3.storage.class", "STANDARD", "new objects get the bucket's default storage class"),
    ("storage.s3.path.style.access.enabled", "true", "requests use path-style URLs"),
    ("storage.aws.certificate.check.enabled", "true", "the endpoint's certificate is always verified"),
];

type Settings = Vec<(String, String)>;

#[derive(Clone, Copy)]
enum Backend {
    S3,
    Gcs,
    Azure,
    FileSystem,
}

/// The storage plugin that a config file names, and its settings.
pub(super) struct Plugin<'a> {
    class: Option<&'a str>,
    prefix: &'a str,
    settings: BTreeMap<&'a str, &'a str>,
}

impl<'a> Plugin<'a> {
    pub(super) fn of(config: &'a BrokerConfig) -> Plugin<'a> {
        let prefix = text(config, "remote.log.storage.manager.impl.prefix").unwrap_or_default();
        Plugin { class: text(config, MANAGER), prefix, settings: config.static_with_prefix(prefix) }
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        self.settings.get(name).copied().map(str::trim).filter(|value| !value.is_empty())
    }

    fn required(&self, name: &str) -> Result<&'a str, String> {
        self.get(name).ok_or_else(|| format!("{}{name} is not set", self.prefix))
    }

    fn differs(&self, name: &str, default: &str) -> bool {
        self.get(name).is_some_and(|value| !value.eq_ignore_ascii_case(default))
    }

    /// Checks that logbus can read the objects that the plugin writes.
    pub(super) fn check_format(&self) -> Result<(), String> {
        let prefix = self.prefix;
        if let Some(class) = self.class.filter(|class| *class != AIVEN_MANAGER) {
            Err(format!("{MANAGER} is {class}, but logbus reads only the objects of Aiven's plugin"))
        } else if self.differs("encryption.enabled", "false") {
            Err(format!("{prefix}encryption.enabled is set, but logbus cannot read or write encrypted segments"))
        } else if self.differs("segment.format", "kafka") {
            Err(format!("{prefix}segment.format is not kafka, which is the only format that logbus reads"))
        } else {
            Ok(())
        }
    }

    /// Returns the differences in the objects that logbus reads and writes.
    pub(super) fn format_warnings(&self) -> Vec<String> {
        let prefix = self.prefix;
        let mut warnings = Vec::new();
        if self.differs("compression.enabled", "false") {
            warnings.push(format!(
                "{prefix}compression.enabled is set: logbus reads compressed segments, but uploads new ones uncompressed"
            ));
        }
        if self.settings.keys().any(|name| name.starts_with("encryption.key.pair")) {
            warnings.push(format!("{prefix}encryption.* has keys: logbus cannot read segments that were encrypted"));
        }
        warnings
    }

    /// Returns where the plugin stores its objects, if its settings name a bucket.
    pub(super) fn location(&self) -> Option<String> {
        Some(self.bucket(self.backend().ok()?).ok()?.location())
    }

    /// Returns the settings that are not set, although Kafka cannot load and configure the plugin without them.
    pub(super) fn missing_settings(&self) -> Vec<String> {
        let region = matches!(self.backend(), Ok(Backend::S3)).then_some("storage.s3.region");
        let own = [BACKEND, "chunk.size"].into_iter().chain(region).filter(|name| self.get(name).is_none());
        let class = self.class.is_none().then(|| MANAGER.to_owned());
        class.into_iter().chain(own.map(|name| format!("{}{name}", self.prefix))).collect()
    }

    /// Returns the bucket, with the endpoint as the only setting of the connection.
    pub(super) fn address(&self) -> Result<StorageConfig, String> {
        let unknown = |_| format!("{}{BACKEND} is not a backend of Aiven's plugin", self.prefix);
        let backend = self.backend().map_err(unknown)?;
        let mut storage = self.bucket(backend)?;
        storage.options.settings = self.connection(backend)?;
        storage.options.settings.retain(|(key, _)| key == "endpoint");
        Ok(storage)
    }

    fn connection(&self, backend: Backend) -> Result<Settings, String> {
        match backend {
            Backend::S3 => Ok(self.translate(S3)),
            Backend::Gcs => Ok(self.translate(GCS)),
            Backend::Azure => self.azure_settings(),
            Backend::FileSystem => Ok(Vec::new()),
        }
    }

    /// Returns the bucket and the connection to it. With `has_own_keys`, the plugin's S3 credentials are not needed.
    pub(super) fn storage(&self, has_own_keys: bool, warnings: &mut Vec<String>) -> Result<StorageConfig, String> {
        let prefix = self.prefix;
        let backend = self.backend()?;
        let mut storage = self.bucket(backend)?;
        if self.get("storage.proxy.host").is_some() {
            return Err(format!(
                "logbus cannot use the proxy in {prefix}storage.proxy.host; set {URL} to connect directly"
            ));
        }
        if matches!(backend, Backend::S3) && !has_own_keys {
            warnings.extend(self.check_s3_credentials()?);
        }
        storage.options.settings = self.connection(backend)?;
        let not_applied = NOT_APPLIED.iter().filter(|(name, default, _)| self.differs(name, default));
        warnings.extend(not_applied.map(|(name, _, instead)| format!("{prefix}{name} has no effect: {instead}")));
        Ok(storage)
    }

    fn backend(&self) -> Result<Backend, String> {
        let class = self.get(BACKEND).ok_or_else(|| format!("no bucket is configured; set {URL}"))?;
        match class.strip_prefix(BACKEND_PACKAGE) {
            Some("s3.S3Storage") => Ok(Backend::S3),
            Some("gcs.GcsStorage") => Ok(Backend::Gcs),
            Some("azure.AzureBlobStorage") => Ok(Backend::Azure),
            Some("filesystem.FileSystemStorage") => Ok(Backend::FileSystem),
            _ => Err(format!("logbus does not know the backend {class} in {}{BACKEND}; set {URL}", self.prefix)),
        }
    }

    /// Splits `key.prefix` into the directory of the URL and the start of the names in it.
    fn bucket(&self, backend: Backend) -> Result<StorageConfig, String> {
        let key_prefix = self.get("key.prefix").unwrap_or_default();
        let (directory, name_prefix) = key_prefix.split_at(key_prefix.rfind('/').map_or(0, |slash| slash + 1));
        let in_cloud =
            |scheme: &str, name: &str| self.required(name).map(|bucket| format!("{scheme}://{bucket}/{directory}"));
        let url = match backend {
            Backend::S3 => in_cloud("s3", "storage.s3.bucket.name")?,
            Backend::Gcs => in_cloud("gs", "storage.gcs.bucket.name")?,
            Backend::Azure => in_cloud("az", "storage.azure.container.name")?,
            Backend::FileSystem => {
                let path = std::path::absolute(Path::new(self.required("storage.root")?).join(directory));
                let path = path.map_err(|error| format!("cannot resolve {}storage.root: {error}", self.prefix))?;
                format!("file://{}", path.display())
            }
        };
        // A cloud keeps a slash at the start of a key, or a repeated one, but a URL drops it at its end.
        let has_empty_part = !matches!(backend, Backend::FileSystem) && url.ends_with("//");
        let url = if has_empty_part {
            Err("its path has an empty part".to_owned())
        } else {
            url.parse::<BucketUrl>().map_err(|error| error.to_string())
        };
        let url =
            url.map_err(|why| format!("cannot address the plugin's bucket with {}key.prefix: {why}", self.prefix))?;
        Ok(StorageConfig { url, options: BucketOptions::default(), name_prefix: name_prefix.to_owned() })
    }

    fn translate(&self, names: &[(&str, &str)]) -> Settings {
        names.iter().filter_map(|(name, key)| Some(((*key).to_owned(), self.get(name)?.to_owned()))).collect()
    }

    /// Fails if logbus would authenticate as another identity than the plugin does. Returns a warning if it may.
    fn check_s3_credentials(&self) -> Result<Option<String>, String> {
        const FILE: &str = "storage.aws.credentials.file";
        const PROVIDER: &str = "storage.aws.credentials.provider.class";
        let prefix = self.prefix;
        let keys = ["storage.aws.access.key.id", "storage.aws.secret.access.key"];
        if keys.iter().any(|name| self.get(name).is_some()) {
            return keys.iter().try_for_each(|name| self.required(name).map(drop)).map(|()| None);
        }
        let unsupported = |name: &str| {
            Err(format!(
                "logbus cannot get credentials from {prefix}{name}; set {KEY_ID} and {SECRET_KEY}, or set {URL} to use \
                 the credentials of the environment"
            ))
        };
        match self.get(PROVIDER) {
            _ if self.get(FILE).is_some() => unsupported(FILE),
            Some(class) if !class.starts_with("software.amazon.awssdk.") => unsupported(PROVIDER),
            Some(_) => Ok(Some(format!("{prefix}{PROVIDER} has no effect: credentials come from the environment"))),
            None => Ok(None),
        }
    }

    fn azure_settings(&self) -> Result<Settings, String> {
        const CONNECTION_STRING: &str = "storage.azure.connection.string";
        let mut settings = match self.get(CONNECTION_STRING) {
            Some(text) => parse_connection_string(text),
            None => self.translate(AZURE),
        };
        let find = |key: &str| settings.iter().find(|(known, _)| known == key).map(|(_, value)| value.as_str());
        if find("account_name").is_none() {
            // With a SAS token, only the endpoint names the account.
            let account = find("endpoint").and_then(|url| Some(url.split_once("://")?.1.split_once(".blob.")?.0));
            let account = account.ok_or_else(|| format!("{}storage.azure.* does not name the account", self.prefix))?;
            let account = account.to_owned();
            settings.push(("account_name".to_owned(), account));
        }
        Ok(settings)
    }
}

/// Translates an Azure connection string: `Name=value` pairs, separated by semicolons.
fn parse_connection_string(text: &str) -> Settings {
    let field = |name: &str| {
        let mut pairs = text.split(';').filter_map(|pair| pair.split_once('='));
        pairs.find(|(known, _)| known.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().to_owned())
    };
    let endpoint = field("BlobEndpoint").or_else(|| {
        let protocol = field("DefaultEndpointsProtocol").unwrap_or_else(|| "https".to_owned());
        Some(format!("{protocol}://{}.blob.{}", field("AccountName")?, field("EndpointSuffix")?))
    });
    let settings = [
        ("endpoint", endpoint),
        ("account_name", field("AccountName")),
        ("account_key", field("AccountKey")),
        ("sas_token", field("SharedAccessSignature")),
    ];
    settings.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}
