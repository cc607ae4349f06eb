//! The single client message of `AWS_MSK_IAM`, in the format of Amazon's Java library.

use std::time::Duration;

use serde_json::{Map, Value};

use logbus_model::{TimestampMs, percent_encoded};

use super::signing::{AwsKey, Scope, presigned};
use crate::oauth::base64_url;

const VERSION: &str = "2020_10_22";

/// The validity period of a signature. Brokers reject longer periods.
const SIGNATURE_VALIDITY: Duration = Duration::from_mins(15);

/// Builds the message that a client sends to the broker with this host name.
pub fn payload(key: &AwsKey, region: &str, host: &str, user_agent: &str, now: TimestampMs) -> Result<Vec<u8>, String> {
    let query = signed_query(key, region, host, now)?;

    let fields = form_urlencoded::parse(query.as_bytes());
    let mut message: Map<String, Value> =
        fields.map(|(name, value)| (name.to_ascii_lowercase(), value.into())).collect();
    message.insert("version".into(), VERSION.into());
    message.insert("host".into(), host.into());
    message.insert("user-agent".into(), user_agent.into());
    Ok(Value::Object(message).to_string().into_bytes())
}

/// Builds the equivalent OAUTHBEARER token: a presigned service URL in base64.
pub fn bearer_token(key: &AwsKey, region: &str, user_agent: &str, now: TimestampMs) -> Result<String, String> {
    let host = format!("kafka.{region}.amazonaws.com");
    let query = signed_query(key, region, &host, now)?;
    Ok(base64_url(format!("https://{host}/?{query}&User-Agent={}", percent_encoded(user_agent)).as_bytes()))
}

fn signed_query(key: &AwsKey, region: &str, host: &str, now: TimestampMs) -> Result<String, String> {
    let scope = Scope { region, service: "kafka-cluster", host, validity: SIGNATURE_VALIDITY };
    presigned(key, scope, "Action=kafka-cluster%3AConnect", now)
        .map_err(|error| format!("cannot sign the request for {host} with the AWS key: {error}"))
}

/// Returns whether the broker's response acknowledges the message.
pub fn is_acknowledged(response: &[u8]) -> bool {
    let response: Option<Value> = serde_json::from_slice(response).ok();
    response.is_some_and(|response| response["version"] == VERSION && response["request-id"].is_string())
}

/// Returns the region in a broker's host name, such as `us-east-1`.
pub(crate) fn region_of(host: &str) -> Option<&str> {
    // From the right, because the cluster's name comes first and may look like a region.
    host.rsplit('.').find(|label| {
        let parts: Vec<&str> = label.split('-').collect();
        let [area, between @ .., number] = parts.as_slice() else { return false };
        let directions = ["north", "south", "east", "west", "central"];
        let is_direction = |word: &&str| directions.iter().any(|direction| word.starts_with(direction));
        (area.len() == 2 || *area == "eusc")
            && between.last().is_some_and(is_direction)
            && !number.is_empty()
            && number.bytes().all(|digit| digit.is_ascii_digit())
    })
}

/// Returns whether a host name is in one of the domains of AWS.
pub(super) fn is_aws_host(host: &str) -> bool {
    const DOMAINS: [&str; 6] =
        [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".aws", ".c2s.ic.gov", ".sc2s.sgov.gov"];
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    DOMAINS.iter().any(|domain| host.ends_with(domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_has_the_fields_that_msk_reads() {
        let key = AwsKey { id: "AKID".into(), secret: "secret".into(), session: Some("ses/sion".into()) };
        let host = "b-1.demo.abc.c2.kafka.us-east-1.amazonaws.com";
        let message = payload(&key, "us-east-1", host, "logbus", TimestampMs(1_440_938_160_000)).unwrap();
        let message: Map<String, Value> = serde_json::from_slice(&message).unwrap();
        let expected = [
            ("action", "kafka-cluster:Connect"),
            ("host", host),
            ("user-agent", "logbus"),
            ("version", "2020_10_22"),
            ("x-amz-algorithm", "AWS4-HMAC-SHA256"),
            ("x-amz-credential", "AKID/20150830/us-east-1/kafka-cluster/aws4_request"),
            ("x-amz-date", "20150830T123600Z"),
            ("x-amz-expires", "900"),
            ("x-amz-security-token", "ses/sion"),
            ("x-amz-signedheaders", "host"),
        ];
        for (name, value) in expected {
            assert_eq!(message[name], value, "{name}");
        }
        assert_eq!(message.len(), expected.len() + 1);
        assert_eq!(message["x-amz-signature"].as_str().map(str::len), Some(64));
    }

    #[test]
    fn a_base64_session_token_and_an_ipv6_host_arrive_unchanged() {
        let key = AwsKey { id: "AKID".into(), secret: "secret".into(), session: Some("a+b/c==".into()) };
        let message = payload(&key, "us-east-1", "fd00::1", "logbus", TimestampMs(1_440_938_160_000)).unwrap();

        let message: Value = serde_json::from_slice(&message).unwrap();
        assert_eq!(message["x-amz-security-token"], "a+b/c==");
        assert_eq!(message["host"], "fd00::1");
    }

    #[test]
    fn a_token_is_a_presigned_url() {
        let key = AwsKey { id: "AKID".into(), secret: "secret".into(), session: None };
        let token = bearer_token(&key, "eu-west-1", "logbus", TimestampMs(1_440_938_160_000)).unwrap();
        let address = String::from_utf8(crate::oauth::from_base64_url(&token).unwrap()).unwrap();
        let start = "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Algorithm=AWS4-HMAC-SHA256\
                     &X-Amz-Credential=AKID%2F20150830%2Feu-west-1%2Fkafka-cluster%2Faws4_request&X-Amz-Date=20150830T123600Z\
                     &X-Amz-Expires=900&X-Amz-SignedHeaders=host&X-Amz-Signature=";
        assert!(address.starts_with(start) && address.ends_with("&User-Agent=logbus"), "{address}");
    }

    #[test]
    fn a_broker_acknowledges_with_its_version() {
        assert!(is_acknowledged(br#"{"version":"2020_10_22","request-id":"1"}"#));
        assert!(!is_acknowledged(br#"{"version":"2030_10_22","request-id":"1"}"#));
        assert!(!is_acknowledged(b""));
    }

    #[test]
    fn finds_the_region_in_a_host_name() {
        for (host, region) in [
            ("b-1.demo.abc.c2.kafka.us-east-1.amazonaws.com", Some("us-east-1")),
            ("boot-x.c1.kafka-serverless.ap-southeast-2.amazonaws.com", Some("ap-southeast-2")),
            ("b-3.x.kafka.us-gov-west-1.amazonaws.com", Some("us-gov-west-1")),
            ("b-1.x.kafka.cn-northwest-1.amazonaws.com.cn", Some("cn-northwest-1")),
            ("kafka-prod-1.example.org", None),
            ("127.0.0.1", None),
            ("localhost", None),
        ] {
            assert_eq!(region_of(host), region, "{host}");
        }
    }
}
