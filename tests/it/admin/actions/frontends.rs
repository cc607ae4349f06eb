//! Runs every action through each frontend that offers it: denied by a role, by ACLs and by a profile, after its
//! preview has become stale, and allowed. Only the last may change anything, including the undo files.

mod table;
mod world;

use serde_json::{Value, json};

use self::table::{DELETE_TOPIC, ROWS, Row};
use self::world::World;
use super::{Console, Setup, assert_says};
use crate::support::harness::wait_until;
use crate::support::http::send_to;
use crate::support::terminal::Terminal;
use logbus_model::base64_encode;

const ACL: &str = r#""resource_type": "TOPIC", "resource_name": "t", "pattern_type": "LITERAL", "principal": "User:x",
    "host": "*", "operation": "READ", "permission": "ALLOW""#;

/// Runs a previewed action, and returns the text of its refusal.
type Confirm = Box<dyn FnOnce() -> Result<(), String>>;

#[derive(Clone, Copy, PartialEq)]
enum Frontend {
    Cli,
    Top,
    Rest,
    Console,
}

fn sign_in(world: &World, profile: &'static str, role: &str) -> Console {
    let mut console = Console::new(world.daemon.authority(), profile);
    console.headers += &format!("Authorization: Basic {}\r\n", base64_encode(format!("{role}:secret").as_bytes()));
    console
}

fn done(is_done: bool, text: String) -> Result<(), String> {
    if is_done { Ok(()) } else { Err(text) }
}

impl Frontend {
    /// Goes as far as the confirmation. A command and a REST request have none, and run at once.
    fn start(self, world: &World, input: &str, profile: &'static str, role: &str) -> Result<Confirm, String> {
        let (console, words) = (sign_in(world, profile, role), input.splitn(3, ' ').collect::<Vec<_>>());
        match self {
            Frontend::Cli => {
                let result = world.command(profile, input);
                done(result.code == 0, result.err)?;
            }
            Frontend::Rest => {
                let send = |method, path, body| {
                    send_to(
                        &console.authority,
                        method,
                        &format!("/v3/clusters/{profile}/{path}"),
                        body,
                        &console.headers,
                    )
                    .unwrap()
                };
                assert!(wait_until(|| send("GET", "brokers", "").status == 200));
                let response = send(words[0], words[1], words.get(2).unwrap_or(&""));
                assert!(response.status < 300 || response.status == 403, "{input}: {}", response.body);
                done(response.status < 300, response.body)?;
            }
            Frontend::Console => {
                let response = console.post("preview", &serde_json::from_str(input).unwrap());
                let preview = response.json();
                done(preview["token"].is_string(), response.body)?;
                return Ok(Box::new(move || {
                    let response = console.try_run(&preview);
                    done(response.status == 200, response.body)
                }));
            }
            Frontend::Top => return open_dialog(world, profile, &words),
        }
        Ok(Box::new(|| Ok(())))
    }

    fn check(self, rows: &[Row]) {
        let mut world = World::start();
        for row in rows {
            let input = [row.cli, row.top, row.rest, row.console][self as usize].replace("@acl", ACL);
            if !input.is_empty() {
                self.check_row(&mut world, row, &input);
            }
        }
    }

    fn check_row(self, world: &mut World, row: &Row, input: &str) {
        let first = input.strip_prefix("undo:").map(|first| serde_json::from_str::<Value>(first).unwrap());
        let prepare = |world: &mut World| {
            world.recreate(row.setup);
            let Some(first) = &first else { return input.to_owned() };
            let undo = sign_in(world, "open", "admin").apply(first)["undo"].to_string();
            wait_for(world, "!throttle");
            undo
        };
        let mut input = prepare(world);
        let (role, lower_role) = if row.needs_admin { ("admin", "operator") } else { ("operator", "viewer") };
        // An undo belongs to the daemon's entry that made the change. Kafka's ACLs do not cover Connect.
        let refusals = [
            (matches!(self, Frontend::Rest | Frontend::Console), "open", lower_role, "role"),
            (first.is_none() && !row.effect.contains("connector"), "reader", role, "uthoriz"),
            (first.is_none(), "read-only", role, "read-only"),
            (row.is_protected, "protected", role, "is protected"),
        ];
        let before = world.state();
        assert!(!has_effect(world, row.effect), "{input} has nothing to do in {before:?}");
        for (_, profile, role, reason) in refusals.into_iter().filter(|refusal| refusal.0) {
            let result = self.start(world, &input, profile, role).and_then(|confirm| confirm());
            assert!(result.as_ref().is_err_and(|text| text.contains(reason)), "{input} as {profile}: {result:?}");
            assert_eq!(world.state(), before, "{input} as {profile}");
        }
        if matches!(self, Frontend::Top | Frontend::Console) {
            let confirm = self.start(world, &input, "open", role).unwrap_or_else(|text| panic!("{input}: {text}"));
            if row.race.is_empty() {
                drop(prepare(world))
            } else {
                world.step(row.race)
            }
            let (before, refusal) = (world.state(), confirm().expect_err(&input));
            assert!(refusal.contains("after the preview") || refusal.contains("already exists"), "{input}: {refusal}");
            assert_eq!(world.state(), before, "{input} after a stale preview");
            input = prepare(world);
        }
        let profile = if row.is_protected || first.is_some() { "open" } else { "protected" };
        assert_eq!(self.start(world, &input, profile, role).and_then(|confirm| confirm()), Ok(()), "{input}");
        wait_for(world, row.effect);
        // A drain's throttle is removed by the process that started it, and `top` has been closed.
        if self == Frontend::Top {
            world.step("brokers throttle --clear");
        }
        wait_for(world, "!throttle");
    }
}

fn has_effect(world: &World, effect: &str) -> bool {
    let state = world.state();
    effect.strip_prefix('!').map_or(state.contains(effect), |gone| !state.iter().any(|line| line.starts_with(gone)))
}

#[track_caller]
fn wait_for(world: &World, effect: &str) {
    assert!(wait_until(|| has_effect(world, effect)), "no `{effect}` in {:?}", world.state());
}

fn open_dialog(world: &World, profile: &str, words: &[&str]) -> Result<Confirm, String> {
    let (&[tab, row, key], file) = (words.first_chunk().unwrap(), world.path(profile));
    let args = ["top", "--interval", "200ms", "--screen", tab, "--command-config", file.to_str().unwrap()];
    let top = Terminal::run("top", &args, &world.path("undo")).unwrap();
    top.wait_for_text("▸");
    let selected = || top.text().split('▸').nth(1).and_then(|rest| rest.split_whitespace().next().map(str::to_owned));
    while let Some(other) = selected().filter(|name| name != row) {
        top.press("Down");
        assert!(wait_until(|| selected().is_some_and(|name| name != other)), "no row {row}:\n{}", top.text());
    }
    top.type_text(&format!("a{key}"));
    let screen = top.wait_for_any_text(&["to confirm", "nothing will be changed", "press any key to close"]);
    done(screen.contains("to confirm"), screen.clone())?;
    Ok(Box::new(move || {
        top.type_text(if screen.contains("press y") { "y" } else { "t\r" });
        let last_line = || top.text().trim_end().lines().last().unwrap_or_default().to_owned();
        let mut screen = String::new();
        let is_over = wait_until(|| {
            if top.text().contains("press any key to close") {
                screen = top.text();
                top.press("Escape");
            }
            last_line().starts_with(" ✓ ") || last_line().starts_with(" ⚠ ")
        });
        assert!(is_over, "{}", top.text());
        done(last_line().starts_with(" ✓ "), screen + &top.text())
    }))
}

fn check_top(rows: &[Row]) {
    if Terminal::run("the actions of top", &["--version"], &std::env::temp_dir()).is_some() {
        Frontend::Top.check(rows);
    }
}

#[test]
fn a_command_changes_nothing_unless_it_is_allowed() {
    Frontend::Cli.check(ROWS);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_rest_request_changes_nothing_unless_it_is_allowed() {
    Frontend::Rest.check(ROWS);
}

#[test]
#[ignore = "slow: make test-full"]
fn the_console_changes_nothing_unless_it_is_allowed_and_its_preview_holds() {
    Frontend::Console.check(ROWS);
}

#[test]
#[ignore = "slow: make test-full"]
fn top_changes_nothing_unless_it_is_allowed_and_its_preview_holds() {
    check_top(ROWS);
}

#[test]
fn top_deletes_only_the_topic_that_it_previewed() {
    check_top(&[DELETE_TOPIC]);
}

#[test]
fn a_reset_that_acls_deny_does_not_hide_the_undo_of_the_last_one() {
    let mut world = World::start();
    world.recreate(&["groups reset-offsets g --topic t --to-offset 7 --create --execute"]);
    // With Read on the topic, the request gets as far as the group's coordinator.
    world.step("acls add --allow User:reader --operation read --topic t");
    let before = world.state();
    assert_eq!(world.command("reader", "groups reset-offsets g --topic t --to-latest --create --execute").code, 1);
    assert_eq!(world.state(), before);
    world.step("groups undo-reset g --execute");
    assert!(has_effect(&world, "g committed 3"));
}

#[test]
fn a_preview_names_what_would_surprise_its_user() {
    let setup = Setup::start(&[]).with_orders();
    setup.tool("groups reset-offsets billing --topic orders --to-offset 7 --create --execute");
    let console = &setup.console;
    let typo = json!({"type": "reset_offsets", "group": "biling", "topic": "orders", "to": "latest"});
    assert!(console.refusal(&typo, 404).contains("biling does not exist"));
    let delete = json!({"type": "delete_topic", "topic": "orders"});
    assert_says(&console.preview(&delete), "warnings", "read the records, and lose their offsets: billing.");

    let undo = console.apply(&json!({"type": "delete_group", "group": "billing"}))["undo"].clone();
    console.apply(&delete);
    setup.tool("topics create orders --partitions 2");
    let blocked = console.preview(&undo);
    assert_says(&blocked, "warnings", "Topic orders was recreated");
    assert_eq!(blocked["token"], json!(null));

    let empty = console.preview(&delete);
    setup.tool_with_input("produce orders", "record\n");
    console.assert_stale(&empty, "topic orders received records");

    let unread = console.preview(&delete);
    setup.tool("groups reset-offsets late --topic orders --to-earliest --create --execute");
    console.assert_stale(&unread, "group late has started to read");
}
