//! Renders screens as text from a simulated cluster with an incident. `UPDATE_GOLDEN=1` rewrites the files in
//! `tests/data/golden/`.

use std::path::Path;

use ratatui::Terminal;
use ratatui::backend::TestBackend;

use super::super::model::*;
use super::super::replay::Replay;
use super::super::update::{Event, Key, update};
use super::*;
use logbus_client::shortfall::{self, Shortfall};
use logbus_watch::parts::*;
use logbus_watch::polling::Observation;
use logbus_watch::samples::*;

pub(super) const START: i64 = 1_763_777_347_000;
pub(super) const LAST: i64 = 300;

fn partition(index: i32, replicas: [i32; 3], broker_3_is_out: bool) -> PartitionSample {
    let isr: Vec<i32> = replicas.into_iter().filter(|id| !(broker_3_is_out && *id == 3)).collect();
    PartitionSample {
        index,
        leader: isr.first().copied(),
        leader_epoch: 13 + i32::from(broker_3_is_out && replicas[0] == 3),
        replicas: replicas.to_vec(),
        isr,
        ..Default::default()
    }
}

/// A topic's name, partition count, record count and record size.
type TopicSpec = (&'static str, i32, i64, i64);

/// Returns the topics at second `t`.
fn made(t: i64) -> [TopicSpec; 4] {
    [
        ("__consumer_offsets", 3, 40_000 + 3 * t, 90),
        ("clicks", 6, 61_000_000 + 9_000 * t, 680),
        ("flights", 6, 336_776, 96),
        ("orders", 12, 2_400_000 + 2_100 * t, 920),
    ]
}

fn topic((name, partitions, ..): TopicSpec, out: bool) -> TopicSample {
    let replicas = |i: i32| match i % 3 {
        0 => [1, 2, 3],
        1 => [2, 3, 1],
        _ => [3, 1, 2],
    };
    TopicSample {
        name: name.to_owned(),
        internal: name.starts_with("__"),
        partitions: (0..partitions).map(|i| partition(i, replicas(i), out)).collect(),
        ..Default::default()
    }
}

fn each<T>(t: i64, value: impl Fn(TopicSpec) -> T) -> ByPartition<T> {
    made(t).into_iter().map(|made| (made.0.to_owned(), (0..made.1).map(|i| (i, value(made))).collect())).collect()
}

fn group(id: &str, topic: &str, partitions: i32, members: usize, committed: i64, end: i64) -> GroupSample {
    let n = i64::from(partitions);
    let offset = |partition: i32| {
        let member = (members > 0).then(|| partition as usize % members.max(1));
        GroupOffset {
            topic: topic.to_owned(),
            partition,
            committed: Some(committed / n),
            start: Some(0),
            end: Some(end / n),
            lag: Some((end / n - committed / n) as u64),
            member,
            client_id: member.map(|member| format!("{id}-{member}")),
            ..Default::default()
        }
    };
    GroupSample {
        id: id.to_owned(),
        state: if members == 0 { "Empty" } else { "Stable" }.to_owned(),
        kind: "classic".to_owned(),
        coordinator: Some(2),
        members,
        offsets: (0..partitions).map(offset).collect(),
        untold: None,
    }
}

fn groups(t: i64) -> Vec<GroupSample> {
    let [_, (.., clicks, _), (.., flights, _), (.., orders, _)] = made(t);
    vec![
        group("audit", "orders", 12, 1, orders, orders),
        group("billing", "orders", 12, 4, orders - 190_000 + 500 * t, orders),
        group("click-analytics", "clicks", 6, 3, 54_640_000 + 3_240 * t, clicks),
        group("nightly-export", "flights", 6, 0, 336_000, flights),
    ]
}

fn brokers(away: &[(i32, BrokerStatus)]) -> Brokers {
    let node = |id: i32| Node {
        cause: None,
        id,
        endpoint: format!("kafka-{id}.example:9092"),
        rack: Some(format!("eu-1{}", ['a', 'b', 'c'][id as usize - 1])),
        standing: away.iter().find(|(out, _)| *out == id).map(|(_, standing)| *standing).unwrap_or_default(),
        why: "no response for 2s".to_owned(),
    };
    Brokers {
        cluster_id: "prod-eu-qP3vWm8lR6eYwA".to_owned(),
        controller: Some(2),
        nodes: [1, 2, 3].map(node).to_vec(),
        ..Brokers::default()
    }
}

fn polled(t: i64, part: Part, look: PartData) -> Event {
    let at = START + t * 1000;
    Event::polled(Poll::new(part, at, at, Ok(look)))
}

/// Returns the poll results at second `t`. Broker 3 is fenced in the last minute, one group falls behind and one drains
/// a backlog.
fn at(t: i64) -> Vec<Event> {
    let now = START + t * 1000;
    let out = t > LAST - 60;
    let fenced: &[(i32, BrokerStatus)] = if out { &[(3, BrokerStatus::Fenced)] } else { &[] };
    let disk = |id: i32| {
        let logs = 48_000_000_000 + t as u64 * 18_200_000;
        (id, Disk { logs, total: Some(200_000_000_000), free: Some(78_000_000_000), full: None, failed_dirs: 0 })
    };
    let sizes = Sizes {
        replicas: each(t, |(_, n, end, bytes)| [1, 2, 3].map(|id| (id, (end / i64::from(n) * bytes) as u64)).to_vec()),
        starts: each(t, |_| 0),
        disks: (1..=if out { 2 } else { 3 }).map(disk).collect(),
    };
    // The age of the oldest unconsumed record of each lagging group.
    let ages = [("billing", 19_000), ("click-analytics", 2_470_000), ("nightly-export", 93_600_000)];
    let waiting = |(id, age): (&str, i64)| {
        let group = groups(t).into_iter().find(|g| g.id == id).unwrap_or_default();
        let mut by_topic = ByPartition::new();
        for o in group.offsets {
            let committed = o.committed.unwrap_or(0);
            let written = Some(now - age);
            let waiting = Waiting { committed, written, looked: now, ..Waiting::default() };
            by_topic.entry(o.topic).or_insert_with(std::collections::HashMap::new).insert(o.partition, waiting);
        }
        (id.to_owned(), by_topic)
    };
    vec![
        polled(t, Part::Brokers, PartData::Brokers(brokers(fenced))),
        polled(t, Part::Partitions, PartData::Partitions(made(t).map(|made| topic(made, out)).to_vec())),
        polled(t, Part::Ends, PartData::Ends(each(t, |(_, n, end, _)| end / i64::from(n)))),
        polled(
            t,
            Part::Groups,
            PartData::Groups(Groups { groups: groups(t), told_by: vec![1, 2, 3], caveats: Vec::new() }),
        ),
        polled(t, Part::Waiting, PartData::Waiting(ages.into_iter().map(waiting).collect())),
        polled(t, Part::Sizes, PartData::Sizes(sizes)),
        polled(t, Part::Settings, PartData::Settings(made(t).map(|(name, ..)| (name.to_owned(), 2)).into())),
        Event::Sample,
    ]
}

pub(super) fn watched() -> Model {
    let model = (0..=LAST).flat_map(at).fold(Model::default(), update);
    let on_demand = [(LAST - 10, 20), (LAST, 30)].into_iter().flat_map(|(t, seconds)| {
        fixtures::on_demand(START + t * 1000, seconds).map(|(part, look)| polled(t, part, look))
    });
    Model { effects: Vec::new(), ..on_demand.fold(model, update) }
}

/// Returns the same cluster some time after losing brokers 1 and 2, and with them the controller. Broker 3 still serves
/// stale metadata.
fn dark() -> Model {
    let mut model = (0..200).flat_map(at).fold(Model::default(), update);
    for t in 200..230 {
        let away = [(1, BrokerStatus::Silent), (2, BrokerStatus::Silent)];
        let leaderless = Some("no active controller".to_owned());
        let brokers = Brokers { controller: None, leaderless, ..brokers(&away) };
        model = update(model, polled(t, Part::Brokers, PartData::Brokers(brokers)));
        model = update(
            model,
            polled(t, Part::Partitions, PartData::Partitions(made(t).map(|made| topic(made, false)).to_vec())),
        );
        let none = Groups { groups: Vec::new(), told_by: vec![3], caveats: Vec::new() };
        model = update(model, polled(t, Part::Groups, PartData::Groups(none)));
        model = update(model, Event::Sample);
    }
    model
}

pub(super) fn press(model: Model, keys: &[Key]) -> Model {
    keys.iter().fold(model, |m, k| update(m, Event::Key(*k)))
}

fn golden(name: &str, frames: &[String]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/golden").join(name);
    let text = frames.join("\n");
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &text).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == text, "{} is stale: UPDATE_GOLDEN=1 rewrites it. Now:\n{text}", path.display());
}

/// Returns screens of the same cluster, replayed from a truncated recording.
fn replayed(watched: &Model) -> Vec<(&'static str, Model)> {
    let until = START + LAST * 1000;
    let damage = vec!["the recording is truncated or damaged after 2025-11-22 02:14:07Z".to_owned()];
    let replay = Replay { from: START, until, events: vec![until - 59_000], speed: 4, damage };
    let model = Model { replay: Some(replay), ..watched.clone() };
    let keys = |keys: &str| press(model.clone(), &keys.chars().map(Key::Char).collect::<Vec<_>>());
    vec![
        ("replay: keys: 1", keys("1")),
        ("replay: keys: 4 Space a", keys("4 a")),
        ("replay: keys: 8 t 0 2 :", keys("8t02:")),
        ("replay: keys: ?", keys("?")),
    ]
}

/// Returns every screen, each labelled with the keys that open it.
fn every_screen(width: u16, height: u16) -> Vec<String> {
    let screens: [(&str, &[Key]); 15] = [
        ("1", &[Key::Char('1')]),
        ("1 Enter", &[Key::Enter]),
        ("1 j Enter", &[Key::Char('j'), Key::Enter]),
        ("2 j", &[Key::Char('2'), Key::Char('j')]),
        ("3 s", &[Key::Char('3'), Key::Char('s')]),
        ("4", &[Key::Char('4')]),
        ("4 Enter", &[Key::Char('4'), Key::Enter]),
        ("5", &[Key::Char('5')]),
        ("6", &[Key::Char('6')]),
        ("6 a", &[Key::Char('6'), Key::Char('a')]),
        ("7", &[Key::Char('7')]),
        ("8 j", &[Key::Char('8'), Key::Char('j')]),
        ("9", &[Key::Char('9')]),
        (
            "4 ! /click",
            &[
                Key::Char('4'),
                Key::Char('!'),
                Key::Char('/'),
                Key::Char('c'),
                Key::Char('l'),
                Key::Char('i'),
                Key::Char('c'),
                Key::Char('k'),
            ],
        ),
        ("?", &[Key::Char('?')]),
    ];
    let watched = watched();
    let dark = dark();
    let frame = |model: &Model, name: &str, keys: &[Key]| {
        format!("=== {name}\n{}", frame_as_text(&press(model.clone(), keys), width, height))
    };
    let mut frames: Vec<String> =
        screens.iter().map(|(name, keys)| frame(&watched, &format!("keys: {name}"), keys)).collect();
    frames.extend(fixtures::detail_views(&watched).iter().map(|(name, model)| frame(model, name, &[])));
    frames.extend(dialog_fixtures::all(&watched).iter().map(|(name, model)| frame(model, name, &[])));
    frames.extend(replayed(&watched).iter().map(|(name, model)| frame(model, name, &[])));
    let healthy = (0..LAST - 60).flat_map(healthy).fold(Model::default(), update);
    frames.extend(('1'..='5').map(|tab| frame(&healthy, &format!("healthy: keys: {tab}"), &[Key::Char(tab)])));
    frames.push(frame(&dark, "two of three brokers and the controller are gone: keys: 1", &[]));
    frames.push(frame(&dark, "two of three brokers and the controller are gone: keys: 3", &[Key::Char('3')]));
    frames
}

#[test]
fn screens_at_80_by_24() {
    golden("top-80x24.txt", &every_screen(80, 24));
}

#[test]
fn screens_at_140_by_40() {
    golden("top-140x40.txt", &every_screen(140, 40));
}

#[test]
fn screens_at_200_by_60() {
    golden("top-200x60.txt", &every_screen(200, 60));
}

#[test]
fn terminal_output_matches_the_text_frame() {
    let model = watched();
    let mut terminal = Terminal::new(TestBackend::new(80, 24)).unwrap();
    terminal
        .draw(|frame| {
            draw(&model, &Theme::coloured(), frame.area(), frame.buffer_mut());
        })
        .unwrap();
    let lines: Vec<String> = frame_as_text(&model, 80, 24).lines().map(|l| format!("{l:<80}")).collect();
    for (y, line) in lines.iter().enumerate() {
        let row: String = (0..80).map(|x| terminal.backend().buffer()[(x, y as u16)].symbol()).collect();
        assert_eq!(&row, line);
    }
}

#[test]
fn no_screen_panics_at_any_size() {
    // `make test-full` tries every size.
    let step = if std::env::var_os("EXHAUSTIVE").is_some() { 1 } else { 7 };
    let sizes = || (0..45u16).flat_map(|w| [0, 1, 2, 3, 4, 5, 7, 9, 12, 19, 33].map(|h| (w, h))).step_by(step);
    let base = watched();
    for keys in [
        &[][..],
        &[Key::Enter],
        &[Key::Char('2')],
        &[Key::Char('3')],
        &[Key::Char('4')],
        &[Key::Char('4'), Key::Enter],
        &[Key::Char('5')],
        &[Key::Char('6')],
        &[Key::Char('7')],
        &[Key::Char('8')],
        &[Key::Char('9')],
        &[Key::Char('?')],
    ] {
        let model = press(base.clone(), keys);
        for (w, h) in sizes() {
            frame_as_text(&model, w, h);
        }
    }
    for (_, model) in
        dialog_fixtures::all(&base).into_iter().chain(fixtures::detail_views(&base)).chain(replayed(&base))
    {
        for (w, h) in sizes() {
            frame_as_text(&model, w, h);
        }
    }
    frame_as_text(&Model::default(), 80, 24);
    frame_as_text(&base, 400, 200);
}

fn failed_poll(part: Part, t: i64, why: &str) -> Event {
    let at = START + t * 1000;
    Event::polled(Poll::new(part, at, at, Err(why.to_owned())))
}

#[test]
fn shows_the_bootstrap_servers_before_the_first_response() {
    let model = Model { bootstrap: "localhost:9092".into(), ..Model::default() };
    assert!(frame_as_text(&model, 80, 24).contains("connecting to localhost:9092"));
    let failed = update(model, failed_poll(Part::Brokers, 0, "cannot reach localhost:9092 (refused)"));
    let frame = frame_as_text(&failed, 80, 24);
    assert!(frame.contains("⚠ cannot reach localhost:9092 (refused)"), "{frame}");
}

#[test]
fn reports_missing_data() {
    let model = (0..3).flat_map(at).fold(Model::default(), update);
    let denied = Shortfall::new(shortfall::Part::Nodes, "sizes of broker 1: not allowed", "").of_broker(1);
    let sizes = Poll::new(Part::Sizes, START + 3_000, START + 3_000, Ok(PartData::Sizes(Sizes::default())));
    let model = update(model, Event::polled(Poll { shortfalls: vec![denied], ..sizes }));
    assert!(frame_as_text(&model, 80, 24).contains("\n missing sizes of broker 1: not allowed\n"));
}

fn is_of_groups(event: &Event) -> bool {
    let Event::Observed(observation) = event else { return false };
    matches!(&**observation, Observation::Part(poll) if poll.part == Part::Groups)
}

/// Returns the poll results at second `t` with only the group that keeps up.
fn healthy(t: i64) -> Vec<Event> {
    let audit = Groups { groups: groups(t)[..1].to_vec(), told_by: vec![1, 2, 3], caveats: Vec::new() };
    let mut events = at(t);
    *events.iter_mut().find(|event| is_of_groups(event)).unwrap() = polled(t, Part::Groups, PartData::Groups(audit));
    events
}

#[test]
fn stale_data_is_never_shown_as_healthy() {
    use logbus_watch::inventory::survey::{self, SurveyResult};

    let mut model = (0..30).flat_map(healthy).fold(Model::default(), update);
    assert!(frame_as_text(&model, 80, 24).contains("✓ all 27 partitions in sync"), "before the first survey");

    let result = SurveyResult { expires_ms: i64::MAX, survey: Some(Default::default()), error: None };
    survey::apply(&mut model.cluster, result);
    let frame = frame_as_text(&model, 80, 24);
    assert!(frame.contains("✓ Healthy: all 27 partitions in sync  no groups behind"), "{frame}");
    for tab in ['1', '2', '3', '4', '5'] {
        let later = update(press(model.clone(), &[Key::Char(tab)]), Event::Tick(START + 50_000));
        let frame = frame_as_text(&later, 80, 24);
        let is_ok = |line: &str| line.trim_end().ends_with("  ok");
        assert!(!frame.contains('✓') && !frame.lines().any(is_ok), "{frame}");
        assert!(frame.contains("02:09:57Z") && frame.contains("stale since 02:09:36Z: brokers, partitions"), "{frame}");
    }
}

#[test]
fn the_status_line_starts_with_the_worst_problem_in_red() {
    let model = watched();
    let area = Rect::new(0, 0, 80, 24);
    let mut buf = Buffer::empty(area);
    draw(&model, &Theme::coloured(), area, &mut buf);

    let frame = frame_as_text(&model, 80, 24);
    let status = frame.lines().nth(1).unwrap();
    assert!(status.starts_with(" ⚠ broker 3 is fenced") && !status.contains(" 0 "), "{status}");
    assert_eq!(buf[(1, 1)].fg, ratatui::style::Color::Red);
}

#[test]
fn the_charts_stay_during_an_incident_and_have_the_same_span() {
    for model in [watched(), dark()] {
        for height in 20..=24 {
            let frame = frame_as_text(&model, 80, height);
            assert!(frame.lines().any(|line| line.matches("-5m└").count() == 3), "{frame}");
        }
    }
}

#[test]
fn reports_a_failed_recording() {
    let model = Model { recording: Some(RecordingState::Running), ..watched() };
    assert!(frame_as_text(&model, 80, 24).contains("● rec"));
    let frame = frame_as_text(&Model { recording: Some(RecordingState::Failed), ..model }, 80, 24);
    assert!(!frame.contains("● rec") && frame.contains("\n recording failed"), "{frame}");
}

#[test]
fn every_tab_shows_the_active_filters() {
    for tab in ['2', '3', '4', '5', '6', '7', '8', '9'] {
        let model = press(watched(), &[Key::Char(tab), Key::Char('!'), Key::Char('/'), Key::Char('x')]);
        let frame = frame_as_text(&model, 80, 24);
        assert!(frame.contains(" problems only  /x▏ ─\n"), "{frame}");
    }
}

#[test]
fn hanging_part_is_marked_stale_while_others_update() {
    let looks = (0..60).flat_map(|t| healthy(t).into_iter().filter(move |event| t < 20 || !is_of_groups(event)));
    let frame = frame_as_text(&looks.fold(Model::default(), update), 80, 24);
    assert!(frame.contains("\n stale since 02:09:26Z: groups\n"), "{frame}");
    assert!(frame.contains("? Status unknown") && !frame.contains("no groups behind"), "{frame}");
}

#[test]
fn empty_table_distinguishes_loading_empty_and_failed() {
    let model = (0..3).flat_map(at).fold(Model::default(), update);
    let shown = |model: &Model| frame_as_text(&press(model.clone(), &[Key::Char('6')]), 80, 24);
    assert!(shown(&model).contains("loading …"));
    let none = update(model.clone(), polled(3, Part::Moves, PartData::Moves(Default::default())));
    assert!(shown(&none).contains("no reassignments in progress"));
    let refused = update(model, failed_poll(Part::Moves, 3, "not authorized"));
    assert!(shown(&refused).contains("cannot load: not authorized"));
}

#[test]
fn plain_theme_uses_no_colour() {
    let area = Rect::new(0, 0, 120, 40);
    let mut buf = Buffer::empty(area);
    draw(&watched(), &Theme::plain(), area, &mut buf);
    assert!(buf.content().iter().all(|c| c.fg == ratatui::style::Color::Reset && c.bg == ratatui::style::Color::Reset));
}
