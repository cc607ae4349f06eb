//! Key bindings. The key handler and the help page use the same table, so they cannot disagree.
//!
//! `update` implements the actions.

use super::model::Screen;
use super::update::Key;

/// The action of a key when the filter is not being edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Show(Screen),
    NextScreen,
    PreviousScreen,
    Down,
    Up,
    PageDown,
    PageUp,
    First,
    Last,
    Open,
    Back,
    Act,
    Records,
    FromOffset,
    EditFilter,
    NextSort,
    ReverseSort,
    ToggleFaults,
    ToggleFreeze,
    Slower,
    Faster,
    Step(i64),
    Minutes(i64),
    NextEvent,
    PreviousEvent,
    ToMoment,
    ToggleHelp,
    Quit,
}

/// The mode in which a binding applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum When {
    Always,
    /// On a live cluster.
    Live,
    /// In a recording.
    Replay,
}

/// A line of the help page: the label, the description and the keys.
pub(super) struct Binding {
    pub when: When,
    pub label: &'static str,
    pub does: &'static str,
    pub keys: &'static [(Key, Action)],
}

/// Every binding, in the order of the help page.
pub(super) const BINDINGS: &[Binding] = &[
    Binding {
        when: When::Always,
        label: "1-9",
        does: "switch to a tab",
        keys: &[
            (Key::Char('1'), Action::Show(Screen::Overview)),
            (Key::Char('2'), Action::Show(Screen::Topics)),
            (Key::Char('3'), Action::Show(Screen::Partitions)),
            (Key::Char('4'), Action::Show(Screen::Groups)),
            (Key::Char('5'), Action::Show(Screen::Brokers)),
            (Key::Char('6'), Action::Show(Screen::Moves)),
            (Key::Char('7'), Action::Show(Screen::Quorum)),
            (Key::Char('8'), Action::Show(Screen::Events)),
            (Key::Char('9'), Action::Show(Screen::Transactions)),
        ],
    },
    Binding {
        when: When::Always,
        label: "Tab ← →",
        does: "next or previous tab",
        keys: &[
            (Key::Tab, Action::NextScreen),
            (Key::Right, Action::NextScreen),
            (Key::BackTab, Action::PreviousScreen),
            (Key::Left, Action::PreviousScreen),
        ],
    },
    Binding {
        when: When::Always,
        label: "↑ ↓ j k",
        does: "move up or down one row",
        keys: &[
            (Key::Up, Action::Up),
            (Key::Char('k'), Action::Up),
            (Key::Down, Action::Down),
            (Key::Char('j'), Action::Down),
        ],
    },
    Binding {
        when: When::Always,
        label: "PgUp PgDn",
        does: "move up or down one page",
        keys: &[(Key::PageUp, Action::PageUp), (Key::PageDown, Action::PageDown)],
    },
    Binding {
        when: When::Always,
        label: "g G",
        does: "first or last row",
        keys: &[
            (Key::Char('g'), Action::First),
            (Key::Home, Action::First),
            (Key::Char('G'), Action::Last),
            (Key::End, Action::Last),
        ],
    },
    Binding {
        when: When::Always,
        label: "Enter",
        does: "open a topic, group, broker, partition or record",
        keys: &[(Key::Enter, Action::Open)],
    },
    Binding {
        when: When::Live,
        label: "a",
        does: "actions: elect leaders, reset offsets, cancel moves, drain, delete",
        keys: &[(Key::Char('a'), Action::Act)],
    },
    Binding {
        when: When::Live,
        label: "m o",
        does: "show the latest messages; show messages from an offset",
        keys: &[(Key::Char('m'), Action::Records), (Key::Char('o'), Action::FromOffset)],
    },
    Binding {
        when: When::Always,
        label: "Esc",
        does: "clear the filter, or go back",
        keys: &[(Key::Esc, Action::Back)],
    },
    Binding {
        when: When::Always,
        label: "/",
        does: "filter rows by name; a leading ! inverts the filter",
        keys: &[(Key::Char('/'), Action::EditFilter)],
    },
    Binding {
        when: When::Always,
        label: "s S",
        does: "sort by the next column; reverse the order",
        keys: &[(Key::Char('s'), Action::NextSort), (Key::Char('S'), Action::ReverseSort)],
    },
    Binding {
        when: When::Always,
        label: "!",
        does: "show only rows with problems",
        keys: &[(Key::Char('!'), Action::ToggleFaults)],
    },
    Binding {
        when: When::Live,
        label: "f + -",
        does: "freeze or unfreeze the screen; poll less often; poll more often",
        keys: &[
            (Key::Char('f'), Action::ToggleFreeze),
            (Key::Char(' '), Action::ToggleFreeze),
            (Key::Char('+'), Action::Slower),
            (Key::Char('-'), Action::Faster),
        ],
    },
    Binding {
        when: When::Replay,
        label: "Space + -",
        does: "pause or resume; double the speed; halve the speed",
        keys: &[
            (Key::Char(' '), Action::ToggleFreeze),
            (Key::Char('f'), Action::ToggleFreeze),
            (Key::Char('+'), Action::Slower),
            (Key::Char('-'), Action::Faster),
        ],
    },
    Binding {
        when: When::Replay,
        label: ", . [ ]",
        does: "step back or forward by one poll; by one minute",
        keys: &[
            (Key::Char(','), Action::Step(-1)),
            (Key::Char('.'), Action::Step(1)),
            (Key::Char('['), Action::Minutes(-1)),
            (Key::Char(']'), Action::Minutes(1)),
        ],
    },
    Binding {
        when: When::Replay,
        label: "n N t",
        does: "jump to the next event; the previous event; a time",
        keys: &[
            (Key::Char('n'), Action::NextEvent),
            (Key::Char('N'), Action::PreviousEvent),
            (Key::Char('t'), Action::ToMoment),
        ],
    },
    Binding {
        when: When::Always,
        label: "? q",
        does: "show this help; quit",
        keys: &[
            (Key::Char('?'), Action::ToggleHelp),
            (Key::Char('h'), Action::ToggleHelp),
            (Key::Char('q'), Action::Quit),
            (Key::Interrupt, Action::Quit),
        ],
    },
];

/// Returns the bindings that the help page lists.
pub(super) fn bindings(is_replay: bool) -> impl Iterator<Item = &'static Binding> {
    let other = if is_replay { When::Live } else { When::Replay };
    BINDINGS.iter().filter(move |b| b.when != other)
}

/// Returns the action of a key. Live-only keys also match in a recording, so that `top` can explain why they do not
/// work.
pub(super) fn action(key: Key, is_replay: bool) -> Option<Action> {
    let others = BINDINGS.iter().filter(|b| is_replay && b.when == When::Live);
    let mut all = bindings(is_replay).chain(others).flat_map(|b| b.keys);
    all.find(|(k, _)| *k == key).map(|(_, action)| *action)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_bound_twice() {
        for is_replay in [false, true] {
            let keys: Vec<Key> = bindings(is_replay).flat_map(|b| b.keys).map(|(k, _)| *k).collect();
            for (i, key) in keys.iter().enumerate() {
                assert!(!keys[..i].contains(key), "{key:?}");
            }
        }
    }
}
