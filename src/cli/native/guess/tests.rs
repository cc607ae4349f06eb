use clap::error::ErrorKind;

use super::row::Row;
use super::table::{COMMANDS, NOUNS, OPTIONS};
use super::translation::{applies_to, find_option};
use super::*;
use crate::effect::Effect;
use crate::help::find;

fn split(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

/// Returns the name of every command that can run.
fn paths(command: &Command, path: &str) -> Vec<String> {
    let mut found = Vec::new();
    if !path.is_empty() && !command.is_subcommand_required_set() {
        found.push(path.to_owned());
    }
    for subcommand in command.get_subcommands() {
        found.extend(paths(subcommand, format!("{path} {}", subcommand.get_name()).trim()));
    }
    found
}

/// Returns the translation of a line that uses the row, if it lacks at most a required argument.
fn translate_with(root: &mut Command, row: &Row, line: &str) -> Result<Translation, String> {
    let is_row = |used: &&Row| used.scope == row.scope && used.typed == row.typed && used.ours == row.ours;
    let readings = commands::readings(root, &split(line));
    let mut translations = readings.iter().map(|reading| Translation::new(root, reading));
    let translation = translations.find(|translation| translation.rows.iter().any(is_row));
    let translation = translation.ok_or_else(|| format!("`{line}` does not reach {row:?}"))?;

    let command = find(root, &format!("logbus {}", translation.path));
    let mut options = row.ours.split(' ').filter(|word| word.starts_with("--"));
    if let Some(option) = options.find(|option| find_option(command, option).is_none()) {
        return Err(format!("`{}` has no {option}", translation.path));
    }

    let words = Vec::from_iter(translation.words().iter().map(|word| sample_of_placeholder(word)));
    match rejection(root, &words) {
        Some(error) => Err(format!("`{line}` leads to {words:?}: {error}")),
        None => Ok(translation),
    }
}

/// Returns the error of a command line, unless it only lacks a required argument.
fn rejection(root: &mut Command, words: &[String]) -> Option<clap::Error> {
    root.try_get_matches_from_mut(words).err().filter(|error| error.kind() != ErrorKind::MissingRequiredArgument)
}

fn sample_of_placeholder(word: &str) -> String {
    match word {
        "TOTAL" => "6",
        "NAME=VALUE" => "a=1",
        word => word,
    }
    .to_owned()
}

/// Returns an option as a user may type it.
fn sample_of_option(row: &Row, spelling: &str) -> String {
    let Some((option, form)) = spelling.split_once(' ') else { return spelling.to_owned() };
    let has = |words: &[&str]| words.iter().any(|word| row.ours.split(' ').any(|ours| ours == *word));
    let value = match form {
        "X" if has(&["--allow", "--deny", "--principal"]) => "User:a",
        "X" if has(&["--until", "--at", "--time", "--to-datetime"]) => "now",
        "X" if has(&["--property", "--config", "NAME=VALUE"]) || option == "--config" => "a=1,b=2",
        "X" if has(&["--output"]) => "json",
        "X" if has(&["PATTERN"]) => "a|b",
        "X" if has(&["--operation"]) => "read",
        "X" if has(&["--state"]) => "Stable",
        "X" if has(&["--type"]) => "avro",
        "X" if has(&["--set"]) => "FULL",
        "X" | "N" => "1",
        "-N" => "-5",
        "DURATION" => "1h",
        "HOST:PORT" => "kafka:9092",
        "NAME" => "alice",
        "COMPARISON" => "a>1",
        "KCAT-FORMAT" => "%k:%s",
        "REGEX" => "a.*",
        "KEY=VALUE" => "a=1",
        literal => literal,
    };
    format!("{option} {value}")
}

/// Returns a companion of the row, with what it needs on a command line.
fn sample_of_companion(row: &Row) -> String {
    match row.companions.and_then(|all| all.split('|').next()).unwrap_or_default() {
        entity @ ("topics" | "brokers" | "groups") => format!("--entity-type {entity}"),
        "--set" => "--set a=1".to_owned(),
        option @ ("--delete-config" | "--topic" | "--group" | "-b" | "-n") => format!("{option} 1"),
        "json" => "--output json".to_owned(),
        flag => flag.to_owned(),
    }
}

#[test]
fn every_noun_leads_to_a_command_and_hides_none() {
    let root = crate::app::command();
    for row in NOUNS {
        assert!(root.find_subcommand(row.ours).is_some(), "{row:?}");
        for spelling in row.spellings() {
            let found = spelling.split(' ').try_fold(&root, |command, word| command.find_subcommand(word));
            assert!(found.is_none(), "{spelling} is a command");
        }
    }
}

#[test]
fn every_verb_leads_to_a_command_that_parses_and_reads_lead_to_reads() {
    let mut root = crate::app::command();
    let mut wrong = Vec::new();
    for row in COMMANDS {
        for noun in row.scope.replace('*', "topics").split('|') {
            for spelling in row.spellings() {
                let line = format!("{noun} {spelling} {}", sample_of_companion(row));
                let is_read = spelling.split(' ').any(is_read_verb);

                match translate_with(&mut root, row, &line) {
                    Ok(ours) if is_read && ours.effect != Effect::Reads => wrong.push(format!("`{line}` is a change")),
                    Ok(_) => {}
                    Err(problem) => wrong.push(problem),
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns a command to which the row applies. One that lacks the typed option is preferred, and then a plain one.
fn command_for<'a>(root: &Command, paths: &'a [String], row: &Row, spelling: &str) -> Option<&'a String> {
    let command = |path: &str| find(root, &format!("logbus {path}"));
    let option = spelling.split(' ').next()?;

    let applying = paths.iter().filter(|path| applies_to(row, path, command(path)));
    applying.min_by_key(|path| (find_option(command(path), option).is_some(), !["isr", "lag"].contains(&path.as_str())))
}

#[test]
fn every_option_leads_to_one_that_parses_and_hides_none() {
    let mut root = crate::app::command();
    let paths = paths(&root, "");
    let mut wrong = Vec::new();
    for row in OPTIONS {
        for spelling in row.spellings() {
            let Some(path) = command_for(&root, &paths, row, spelling) else {
                wrong.push(format!("no command has {row:?}"));
                continue;
            };

            let line = format!("{path} {}", sample_of_option(row, spelling));
            wrong.extend(translate_with(&mut root, row, &format!("{line} {}", sample_of_companion(row))).err());
            if row.is_exact && rejection(&mut root, &split(&format!("logbus {line}"))).is_none() {
                wrong.push(format!("`{line}` has a meaning of its own"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Checks lines of the form `TYPED => EXPECTED`. `outcome` returns the text of the right kind of guess.
#[track_caller]
fn assert_guesses(cases: &str, outcome: fn(&mut Command, Guess) -> Option<String>) {
    let mut root = crate::app::command();
    let mut wrong = Vec::new();
    for case in cases.trim().lines() {
        let (typed, expected) = case.trim().split_once(" => ").unwrap();
        let guessed = guess(&mut root, &split(typed));
        let shown = format!("{typed}: {guessed:?}");
        if guessed.and_then(|guessed| outcome(&mut root, guessed)).as_deref() != Some(expected) {
            wrong.push(shown);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn accepted(root: &mut Command, guessed: Guess) -> Option<String> {
    let Guess::Replace(words) = guessed else { return None };
    root.try_get_matches_from_mut(&words).ok().map(|_| words[1..].join(" "))
}

fn suggested(_: &mut Command, guessed: Guess) -> Option<String> {
    let Guess::Suggest { hint, .. } = guessed else { return None };
    Some(hint.strip_prefix("use `logbus ")?.split('`').next()?.to_owned())
}

#[test]
fn words_with_the_same_meaning_are_accepted() {
    let cases = "
        topic ls --json => topics list --output json
        get topics => topics list
        get topic orders -o yaml => topics describe orders -o yaml
        list-topics --brokers k:1 => topics list --bootstrap-server k:1
        -b k:1 topics list => topics list -b k:1
        topics --bootstrap-server k:1 --describe --topic orders => topics describe orders --bootstrap-server k:1
        create topic t -p3 --replicas=2 => topics create t -p3 --replication-factor 2
        topics alter-config t --set a=1 => topics alter t --config a=1
        topics consume t --num 5 => consume t --max-messages 5 --from-beginning
        topics consume t -o -5 => consume t --from -5
        consume --topic t --partition 0 --offset 7 => consume t --partitions 0 --from 7
        consume t --tail 5 --exit => consume t --tail 5 --until end
        consume t --last 5 --follow => consume t --tail 5 --follow
        consume t --since 1h => consume t --from -1h
        produce -t t -K: --partitions 1 => produce t --key-separator : --partition 1
        describe consumer-group g => groups describe g
        groups describe --group=-g => groups describe -- -g
        lag --group g -t t => lag g --topic t
        offsets t => offsets get t
        offsets --group g => groups describe g
        config get t => configs describe t
        configs set t a=1 b=2 => configs set a=1 b=2 --topic t
        configs --alter --entity-type brokers --entity-name 1 --add-config a=1 => configs set a=1 --broker 1
        broker ls => brokers list
        describe broker 1 => brokers describe 1
        cluster info => cluster describe
        acl create --allow-principal bob --topic t => acls add --allow User:bob --topic t
        security user create bob => users set-scram bob
        profiles => profiles list
        schema get s 2 => schemas get s --version 2
        connectors status c => connect describe c";
    assert_guesses(cases, accepted);
}

#[test]
fn a_destructive_command_is_only_shown() {
    let cases = "
        topics rm t --yes => topics delete t --yes
        delete topic t => topics delete t
        topics delete --topic t --execute => topics delete t --execute
        topics delete --prefix test- --yes => topics delete 'test-*'
        topics delete --regex old-.* => topics delete 'old-*'
        groups reset-offsets --group g --to-latest => groups reset-offsets g --to-latest
        topics alter-config t --set retention.ms=1 => topics alter t --config retention.ms=1
        configs alter t cleanup.policy=compact => configs set cleanup.policy=compact --topic t
        topics purge t => topics trim t --all
        topics alter --delete-config a t => configs unset a --topic t
        groups seek g --to start --topics t => groups reset-offsets g --to-earliest --topic t
        offsets reset --group g --to-latest => groups reset-offsets g --to-latest
        acl delete --topic t => acls remove --topic t
        user delete bob => users delete-scram bob
        profile rm p => profiles delete p
        cluster down => cluster stop";
    assert_guesses(cases, suggested);
}

#[test]
fn words_with_another_meaning_are_only_shown() {
    let cases = "
        topics add-partitions t --num 3 => topics alter t --partitions TOTAL
        reassign status => partitions reassign status
        consume t --filter .amount>990 => consume t --field 'amount>990'
        produce t hello => produce t --value hello
        acls add --principal User:a --topic t => acls add --allow User:a --topic t
        configs set t --add-config a=1,b=2 => configs set NAME=VALUE --topic t
        schemas list -b k:1 => schemas list --schema-registry URL";
    assert_guesses(cases, suggested);
}

#[test]
fn a_hint_quotes_values_and_repeats_no_password() {
    let cases = "
        groups rm $(reboot) => groups delete '$(reboot)'
        users create bob --password s3cret => users set-scram bob
        consume t -v -X sasl.password=s3cret => consume t --format json -X sasl.password=VALUE
        schemas rm s --url http://u:s3cret@r => schemas delete s --schema-registry http://USER:PASSWORD@r";
    assert_guesses(cases, suggested);
}

#[test]
fn a_line_in_our_own_words_keeps_its_error() {
    let mut root = crate::app::command();
    for line in ["topics frob", "topics list --frob", "consume", "configs set a=1 b=2", "broker --frob", "frob consume"]
    {
        assert_eq!(guess(&mut root, &split(line)), None, "{line}");
    }
}
