//! A node's own credentials in the JAAS file. Kafka takes them from the server section, not from `KafkaClient`.

use crate::security::JaasFile;
use logbus_credentials::jaas::LoginModule;

/// Returns the credentials for a listener as a `sasl.jaas.config` value, if the file has any.
///
/// An invalid file gives `None`. The listener or the client that reads it next reports the error.
pub(super) fn own_login(listener: &str, mechanism: &str) -> Option<String> {
    let own_section = format!("{}.KafkaServer", listener.to_ascii_lowercase());
    let modules = JaasFile::load().ok()??.modules(&[&own_section, "KafkaServer"]).ok()?;
    select(&modules, mechanism).map(to_setting)
}

/// Returns the module that has credentials for a mechanism. A section may have a module for each one.
fn select<'a>(modules: &'a [LoginModule], mechanism: &str) -> Option<&'a LoginModule> {
    let class = match mechanism {
        "GSSAPI" => return modules.iter().find(|module| module.simple_name() == logbus_kerberos::LOGIN_MODULE),
        "OAUTHBEARER" => return modules.iter().find(|module| module.simple_name() == "OAuthBearerLoginModule"),
        "PLAIN" => "PlainLoginModule",
        _ => "ScramLoginModule",
    };
    let with_user = modules.iter().filter(|module| module.option("username").is_some());
    with_user.min_by_key(|module| module.simple_name() != class)
}

fn to_setting(module: &LoginModule) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
    let options: Vec<String> =
        module.options.iter().map(|(name, value)| format!("{}={}", quoted(name), quoted(value))).collect();
    format!("{} {} {};", module.class, module.flag, options.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_credentials::jaas::parse_setting;

    #[test]
    fn the_module_of_the_mechanism_is_passed_on_unchanged() {
        let section =
            r#"a.PlainLoginModule required username=p; a.ScramLoginModule required username=s password="\"\\ ;";"#;
        let modules = parse_setting(section).unwrap();
        assert_eq!(select(&modules, "PLAIN").unwrap().option("username"), Some("p"));
        let scram = parse_setting(&to_setting(select(&modules, "SCRAM-SHA-512").unwrap())).unwrap();
        assert_eq!(scram[0].options, modules[1].options);
        assert!(select(&parse_setting("a.PlainLoginModule required user_a=b;").unwrap(), "PLAIN").is_none());
    }
}
