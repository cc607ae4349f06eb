//! `kafka-delegation-tokens.sh` (`org.apache.kafka.tools.DelegationTokenCommand`).

use std::io::{self, Write};

use jiff::tz::TimeZone;

use crate::tool::{Grammar, Tool};
use logbus_client::Cluster;
use logbus_kafka_common::cluster::{Failure, block_on, connect};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, require};
use logbus_kafka_common::report;
use logbus_model::base64_decode;
use logbus_ops::OpsError;
use logbus_ops::acls::parse_principal;
use logbus_ops::tokens::{self, Principal, Token};

/// `kafka-delegation-tokens`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-delegation-tokens",
    classes: &["org.apache.kafka.tools.DelegationTokenCommand", "kafka.admin.DelegationTokenCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["tokens", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required("bootstrap-server", Type::String, "", "REQUIRED: HOST:PORT of one or more brokers."),
    Opt::required(
        "command-config",
        Type::String,
        "",
        "REQUIRED: A properties file for the admin client. Brokers issue tokens only to authenticated clients.",
    ),
    Opt::flag("create", "Create a token. Use --renewer-principal to let other principals renew it."),
    Opt::flag("describe", "Show the tokens owned by --owner-principal, or all tokens that you are authorized to see."),
    Opt::flag("expire", "Expire a token after --expiry-time-period."),
    Opt::optional(
        "expiry-time-period",
        Type::Long,
        "",
        "Time until the token expires, in milliseconds. Use -1 to expire it immediately.",
    ),
    HELP,
    Opt::optional("hmac", Type::String, "", "The HMAC of the token."),
    Opt::optional(
        "max-life-time-period",
        Type::Long,
        "",
        "Maximum lifetime of the token, in milliseconds. Use -1 for the brokers' delegation.token.max.lifetime.ms.",
    ),
    Opt::optional("owner-principal", Type::String, "", "The token's owner, as type:name."),
    Opt::flag("renew", "Renew a token for --renew-time-period."),
    Opt::optional(
        "renew-time-period",
        Type::Long,
        "",
        "Time to renew the token for, in milliseconds. Use -1 for the brokers' delegation.token.expiry.time.ms.",
    ),
    Opt::optional(
        "renewer-principal",
        Type::String,
        "",
        "A principal that may renew the token in addition to its owner, as type:name.",
    ),
    VERSION,
];

const ABOUT: &str = "This tool helps to create, renew, expire, or describe delegation tokens.";
const ACTIONS: &str = "Command must include exactly one action: --create, --renew, --expire or --describe";

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let options = parse(OPTIONS, args).map_err(option_error)?;
    help_or_version(&options, args.is_empty(), ABOUT, streams)?;
    if ["create", "renew", "expire", "describe"].iter().filter(|action| options.has(action)).count() != 1 {
        return Err(Stop::Usage(ACTIONS.to_owned()));
    }
    validate_options(&options)?;
    let cluster = connect(&options).map_err(|failure| Stop::Failure(failure.message))?;
    block_on(run_action(&cluster, &options, streams.out))
}

/// Validates option combinations.
fn validate_options(options: &Options) -> Result<(), Stop> {
    require(options, &["bootstrap-server", "command-config"])?;
    for (action, needed) in [
        ("create", &["max-life-time-period"][..]),
        ("renew", &["hmac", "renew-time-period"]),
        ("expire", &["hmac", "expiry-time-period"]),
    ] {
        if options.has(action) {
            require(options, needed)?;
        }
    }
    forbid(options, "create", &["hmac", "renew-time-period", "expiry-time-period"])?;
    forbid(options, "renew", &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"])?;
    forbid(options, "expire", &["renew", "max-life-time-period", "renew-time-period", "owner-principal"])?;
    forbid(options, "describe", &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"])
}

fn option_error(error: OptionError) -> Stop {
    Stop::Failure(error.to_string())
}

/// Formats a request error like a future's exception: the class and message of its cause.
fn failed(error: &OpsError, call: &str) -> Stop {
    Stop::Failure(Failure::from_ops_error(error, call).to_string())
}

fn principals(options: &Options, option: &str) -> Result<Vec<Principal>, Stop> {
    options.values(option).into_iter().map(|text| parse_principal(text.trim()).map_err(Stop::Failure)).collect()
}

fn list(principals: &[Principal]) -> String {
    let names: Vec<String> = principals.iter().map(|(kind, name)| format!("{kind}:{name}")).collect();
    format!("[{}]", names.join(", "))
}

fn millis(options: &Options, option: &str) -> Result<i64, Stop> {
    let missing = || Stop::Failure(format!("Option {option} requires an argument"));
    options.number(option).map_err(option_error)?.ok_or_else(missing)
}

async fn run_action(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), Stop> {
    if options.has("create") {
        let renewers = principals(options, "renewer-principal")?;
        let max_lifetime = millis(options, "max-life-time-period")?;
        writeln!(
            out,
            "Calling create token operation with renewers :{} , max-life-time-period :{max_lifetime}",
            list(&renewers)
        )?;
        let owners = principals(options, "owner-principal")?;
        let token = tokens::create(cluster, owners.first(), &renewers, max_lifetime)
            .await
            .map_err(|error| failed(&error, "createDelegationToken"))?;
        report::row("tokens", || &token);
        writeln!(out, "Created delegation token with tokenId : {}", token.token_id)?;
        return Ok(print(&[token], out)?);
    }
    if options.has("describe") {
        let owners = principals(options, "owner-principal")?;
        match owners.as_slice() {
            [] => writeln!(out, "Calling describe token operation for current user.")?,
            owners => writeln!(out, "Calling describe token operation for owners: {}", list(owners))?,
        }
        let found =
            tokens::describe(cluster, &owners).await.map_err(|error| failed(&error, "describeDelegationToken"))?;
        report::rows("tokens", &found);
        write!(out, "Total number of tokens : {}", found.len())?;
        return Ok(print(&found, out)?);
    }
    let text = options.value("hmac").map_err(option_error)?.unwrap_or_default();
    let (renews, period) = match options.has("renew") {
        true => (true, millis(options, "renew-time-period")?),
        false => (false, millis(options, "expiry-time-period")?),
    };
    let (verb, period_option) = if renews { ("renew", "renew-time-period") } else { ("expire", "expire-time-period") };
    writeln!(out, "Calling {verb} token operation with hmac :{text} , {period_option} :{period}")?;
    out.flush()?;
    let hmac =
        base64_decode(text).ok_or_else(|| Stop::Failure(format!("{text} is not a valid base64-encoded HMAC")))?;
    let expires = match renews {
        true => tokens::renew(cluster, &hmac, period).await.map_err(|e| failed(&e, "renewDelegationToken"))?,
        false => tokens::expire(cluster, &hmac, period).await.map_err(|e| failed(&e, "expireDelegationToken"))?,
    };
    let more = serde_json::Map::from_iter([("expires_ms".to_owned(), expires.into())]);
    report::action_done_with(verb, "token", text, more);
    Ok(write!(out, "Completed {verb} operation. New expiry date : {}", date(expires, &TimeZone::system()))?)
}

/// Formats a timestamp as `yyyy-MM-dd'T'HH:mm` in `zone`.
fn date(ms: i64, zone: &TimeZone) -> String {
    match jiff::Timestamp::from_millisecond(ms) {
        Ok(at) => at.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%dT%H:%M").to_string(),
        Err(_) => ms.to_string(),
    }
}

fn print(found: &[Token], out: &mut dyn Write) -> io::Result<()> {
    let zone = TimeZone::system();
    let mut line = |[id, hmac, owner, requester, renewers, issued, expires, max]: [&str; 8]| {
        writeln!(
            out,
            "\n{id:<15} {hmac:<30} {owner:<15} {requester:<15} {renewers:<25} {issued:<15} {expires:<15} {max:<15}"
        )
    };
    line(["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"])?;
    found.iter().try_for_each(|t| {
        let renewers = format!("[{}]", t.renewers.join(", "));
        let [issued, expires, max] = [t.issued_ms, t.expires_ms, t.max_ms].map(|ms| date(ms, &zone));
        line([&t.token_id, &t.hmac, &t.owner, &t.requester, &renewers, &issued, &expires, &max])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_validation_matches_kafka() {
        let refusal = |line: &str| {
            let options = parse(OPTIONS, &line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).unwrap();
            match validate_options(&options) {
                Err(Stop::Usage(message)) => message,
                other => panic!("{line}: {other:?}"),
            }
        };
        let base_args = "--bootstrap-server a:1 --command-config f";
        assert_eq!(refusal("--create"), "Missing required argument \"[bootstrap-server]\"");
        assert_eq!(refusal(&format!("{base_args} --create")), "Missing required argument \"[max-life-time-period]\"");
        assert_eq!(
            refusal(&format!("{base_args} --renew --hmac x")),
            "Missing required argument \"[renew-time-period]\""
        );
        assert_eq!(
            refusal(&format!("{base_args} --describe --hmac x")),
            "Option \"[describe]\" can't be used with option \"[hmac]\""
        );
    }

    #[test]
    fn prints_an_empty_line_before_each_row() {
        let token = Token {
            token_id: "id".into(),
            hmac: "aGk=".into(),
            owner: "User:a".into(),
            requester: "User:b".into(),
            renewers: vec!["User:c".into(), "User:d".into()],
            issued_ms: 0,
            expires_ms: 0,
            max_ms: 0,
        };
        let mut out = Vec::new();
        print(&[token], &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let rows: Vec<&str> = text.split('\n').collect();
        assert_eq!((rows[0], rows[2], rows.len()), ("", "", 5));
        assert!(
            rows[1]
                .starts_with("TOKENID         HMAC                           OWNER           REQUESTER       RENEWERS")
        );
        assert!(rows[3].contains("User:b          [User:c, User:d]          "), "{text}");
        assert_eq!(date(1_704_067_260_000, &TimeZone::UTC), "2024-01-01T00:01");
    }
}
