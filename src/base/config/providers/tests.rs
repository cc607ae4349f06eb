use std::fs;

use super::*;
use logbus_model::Properties;

/// Declares the providers `env`, `file` and `dir`.
pub(crate) const DECLARATIONS: &str = "config.providers=env, file,dir\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
    config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n";

/// A directory with files for the providers to read. `@` in a text stands for its path.
pub(crate) struct Secrets(tempfile::TempDir);

impl Secrets {
    pub(crate) fn new() -> Secrets {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("open/app.properties", "password=pässword\nnested=${env:PATH}\na\\:b=colon\nthreads=3\n"),
            ("open/rack", "rack-a\n"),
            ("open-not/token", "s3cret-token"),
        ] {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Secrets(directory)
    }

    pub(crate) fn fill(&self, text: &str) -> String {
        text.replace('@', self.0.path().to_str().unwrap())
    }

    fn resolve(&self, settings: &str, value: &str) -> Result<String, String> {
        let config = Properties::parse_str(&self.fill(&format!("{DECLARATIONS}{settings}")));
        let resolved = Providers::from_broker_file(|name| config.get(name)).resolve("s", &self.fill(value));
        resolved.map(|resolved| resolved.unwrap_or_else(|| value.to_owned())).map_err(|error| error.to_string())
    }
}

#[test]
fn placeholders_resolve_from_the_environment_files_and_directories() {
    let secrets = Secrets::new();
    let path = std::env::var("PATH").unwrap();
    for (value, expected) in [
        ("${env:PATH}", path.as_str()),
        ("${env::PATH}", &path),
        ("a=\"${file:@/open/app.properties:password}\" b=${dir:@/open-not:token};", "a=\"pässword\" b=s3cret-token;"),
        ("${file:@/open/app.properties:a:b}", "colon"),
        ("${dir:@/open:rack}", "rack-a"),
        ("${file:@/open/app.properties:nested}", "${env:PATH}"),
        ("${name} $1 ${open:", "${name} $1 ${open:"),
    ] {
        assert_eq!(secrets.resolve("", value).as_deref(), Ok(expected), "{value}");
    }
    let strimzi = "config.providers=strimzienv,unused\n\
                   config.providers.strimzienv.class=io.strimzi.kafka.EnvVarConfigProvider\n\
                   config.providers.unused.class=io.strimzi.kafka.KubernetesSecretConfigProvider";
    assert_eq!(secrets.resolve(strimzi, "${strimzienv:PATH}"), Ok(path));
}

#[test]
fn a_placeholder_that_cannot_be_resolved_is_an_error() {
    let secrets = Secrets::new();
    fs::write(secrets.fill("@/large"), vec![b'x'; sources::MAX_BYTES + 1]).unwrap();
    for (settings, value, expected) in [
        ("", "${env:LOGBUS_NO_SUCH_VARIABLE}", "is not set"),
        ("", "${env:}", "is not set"),
        ("", "${env:/a:PATH}", "takes no path"),
        ("", "${vault:a:b}", "add `vault` to config.providers"),
        ("", "${PASSWORD:-default}", "no such config provider"),
        ("config.providers=", "${env:PATH}", "no such config provider"),
        ("config.providers=x", "${x:PATH}", "config.providers.x.class is not set"),
        ("config.providers.env.class=com.example.Vault", "${env:PATH}", "com.example.Vault is not supported"),
        ("", "${file:password}", "needs a path"),
        ("", "${file:@/missing:password}", "cannot read"),
        ("", "${file:@/open/app.properties:missing}", "has no key missing"),
        ("", "${file:@/open:password}", "not a regular file"),
        ("", "${dir:@:large}", "larger than"),
        ("", "${dir:@/open:../open-not/token}", "not the name of a file"),
    ] {
        let error = secrets.resolve(settings, value).unwrap_err();
        let start = secrets.fill(&format!("cannot resolve {value} in s: "));
        assert!(error.starts_with(&start) && error.contains(expected), "{error}");
    }
}

#[test]
fn the_allowlist_pattern_must_match_the_whole_variable_name() {
    let secrets = Secrets::new();
    let is_allowed = |pattern: &str| {
        secrets.resolve(&format!("config.providers.env.param.allowlist.pattern={pattern}"), "${env:PATH}").is_ok()
    };
    assert_eq!([".*", "^PA.*", "X|PATH", "(?!AWS_).*"].map(is_allowed), [true; 4]);
    assert_eq!(["PAT", "ATH", "", "(", "P)|(X", "(?!PA).*"].map(is_allowed), [false; 6]);
}

#[test]
fn allowed_paths_cannot_be_escaped_by_dots_links_or_a_common_prefix() {
    let secrets = Secrets::new();
    std::os::unix::fs::symlink(secrets.fill("@/open-not"), secrets.fill("@/open/link")).unwrap();
    let limits = "config.providers.file.param.allowed.paths=@/open\nconfig.providers.dir.param.allowed.paths=@/open";
    assert_eq!(secrets.resolve(limits, "${dir:@/open:rack}").as_deref(), Ok("rack-a"));
    assert_eq!(secrets.resolve(limits, "${file:@/open/app.properties:threads}").as_deref(), Ok("3"));
    for path in ["@/open-not", "@/open/../open-not", "@/open/link", "@/missing"] {
        for value in [format!("${{dir:{path}:token}}"), format!("${{file:{path}/token:s3cret-token}}")] {
            assert!(secrets.resolve(limits, &value).unwrap_err().contains("outside the provider's allowed"), "{value}");
        }
    }
    for paths in ["open", ","] {
        let limits = format!("config.providers.dir.param.allowed.paths={paths}");
        assert!(secrets.resolve(&limits, "${dir:@/open:rack}").is_err(), "{paths}");
    }
}

#[test]
fn the_system_property_limits_the_classes_of_automatic_providers() {
    let config = Properties::parse_str(DECLARATIONS);
    let resolve = |classes| Providers::declared(&|name| config.get(name), Some(classes)).resolve("s", "${env:PATH}");
    assert!(resolve("none").unwrap_err().to_string().contains(AUTOMATIC_PROVIDERS));
    assert!(resolve("a.B, org.apache.kafka.common.config.provider.EnvVarConfigProvider").is_ok());
}
