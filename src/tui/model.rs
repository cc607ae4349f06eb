//! The state of `top`: the cluster state and the UI state. Plain data, without widgets or a clock.

use std::time::Duration;

use super::dialog::Dialog;
use super::operations::DemoStep;
use super::replay::Replay;
use super::summary::ClusterState;
use super::trends::Trends;
use super::update::Effect;
use logbus_findings::FindingId;
use logbus_watch::details::{DetailsRequest, DetailsResponse, Reading, Setting};
use logbus_watch::parts::Part;

/// A tab.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Screen {
    /// Problems, charts, brokers and lagging groups.
    #[default]
    Overview,
    /// One row per topic.
    Topics,
    /// One row per partition.
    Partitions,
    /// One row per group.
    Groups,
    /// One row per broker.
    Brokers,
    /// Reassignments and their progress.
    Moves,
    /// The metadata quorum.
    Quorum,
    /// The event log.
    Events,
    /// Open transactions.
    Transactions,
}

impl Screen {
    /// The tabs in order. The key of a tab is its position, counted from one.
    pub(crate) const ALL: [Screen; 9] = [
        Screen::Overview,
        Screen::Topics,
        Screen::Partitions,
        Screen::Groups,
        Screen::Brokers,
        Screen::Moves,
        Screen::Quorum,
        Screen::Events,
        Screen::Transactions,
    ];

    /// Returns the title of the tab.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Screen::Overview => "Overview",
            Screen::Topics => "Topics",
            Screen::Partitions => "Partitions",
            Screen::Groups => "Groups",
            Screen::Brokers => "Brokers",
            Screen::Moves => "Moves",
            Screen::Quorum => "Quorum",
            Screen::Events => "Events",
            Screen::Transactions => "Transactions",
        }
    }

    /// Returns a title that is short enough for all tabs to fit in 80 columns.
    pub(crate) const fn short_title(self) -> &'static str {
        match self {
            Screen::Partitions => "Parts",
            Screen::Transactions => "Txn",
            screen => screen.title(),
        }
    }

    /// Returns the part that is polled only while this tab is active.
    pub(crate) const fn needs(self) -> Option<Part> {
        match self {
            Screen::Moves => Some(Part::Moves),
            Screen::Quorum => Some(Part::Quorum),
            Screen::Transactions => Some(Part::Transactions),
            _ => None,
        }
    }

    /// Returns whether its rows are named after topics, groups or applications, and not after nodes.
    pub(crate) const fn has_names(self) -> bool {
        !matches!(self, Screen::Brokers | Screen::Quorum)
    }

    /// Returns the position of the tab.
    pub(crate) fn index(self) -> usize {
        Screen::ALL.iter().position(|s| *s == self).unwrap_or(0)
    }
}

/// The sort order of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sort {
    /// Index of the column among the screen's sortable columns.
    pub column: usize,
    /// Whether the column's default direction is reversed.
    pub reversed: bool,
}

/// The selected row. It is tracked by key, so that it survives a re-sort, and by index if the row disappears.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The last known index of the row.
    pub index: usize,
    /// The key of the row. `None` until the cursor first moves.
    pub key: Option<String>,
}

/// A detail view that replaces the table of a tab.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Open {
    /// The diagnosis and the evidence of a problem.
    Problem(FindingId),
    /// The partitions of a group.
    Group(String),
    /// The partitions and configs of a topic.
    Topic(String),
    /// All configs of a topic.
    Configs(String),
    /// The log directories and configs of a broker.
    Broker(i32),
    /// The list of clients.
    Clients,
    /// A list of records.
    Records(Reading),
    /// One record in full, identified by the key of its row.
    Record(Reading, String),
}

/// The panel of the overview that has the cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Focus {
    /// The problems, while there are any. The selected one is tracked like a [`Cursor`].
    Problem {
        /// Its last known index.
        index: usize,
        /// Its ID. `None` until the cursor first moves.
        id: Option<FindingId>,
    },
    /// The groups.
    Groups,
}

/// The UI state to restore when a detail view is closed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Place {
    /// The tab.
    pub screen: Screen,
    /// The detail view that was open.
    pub open: Option<Open>,
    /// The filter.
    pub filter: String,
    /// Whether only rows with problems were shown.
    pub problems_only: bool,
    /// The cursor.
    pub cursor: Cursor,
    /// The sort order.
    pub sort: Sort,
}

/// The data of the open detail view.
#[derive(Clone, Debug)]
pub(crate) struct Details {
    /// The request.
    pub request: DetailsRequest,
    /// Time of the request, in milliseconds since the epoch.
    pub requested_at: i64,
    /// The last response.
    pub response: Option<Result<DetailsResponse, String>>,
}

/// The UI state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Ui {
    /// The active tab.
    pub screen: Screen,
    /// The open detail view.
    pub open: Option<Open>,
    /// The navigation history, most recent last.
    pub trail: Vec<Place>,
    /// The sort order of each tab.
    pub sort: [Sort; Screen::ALL.len()],
    /// The cursor of each tab.
    pub cursor: [Cursor; Screen::ALL.len()],
    /// The panel of the overview that has the cursor.
    pub focus: Focus,
    /// Text that a row's name must contain. A leading `!` inverts the filter.
    pub filter: String,
    /// Whether key presses edit the filter.
    pub editing_filter: bool,
    /// Whether only rows with problems are shown.
    pub problems_only: bool,
    /// Whether the screen is frozen, so that new poll results are ignored.
    pub frozen: bool,
    /// Whether the help page is shown.
    pub help: bool,
    /// Rows that a page key scrolls: the height of the table last drawn.
    pub page: usize,
    /// The poll interval, once the user has changed it.
    pub interval: Option<Duration>,
}

impl Default for Ui {
    fn default() -> Ui {
        Ui {
            screen: Screen::Overview,
            open: None,
            trail: Vec::new(),
            sort: [Sort { column: 0, reversed: false }; Screen::ALL.len()],
            cursor: Default::default(),
            focus: Focus::Problem { index: 0, id: None },
            filter: String::new(),
            editing_filter: false,
            problems_only: false,
            frozen: false,
            help: false,
            page: 10,
            interval: None,
        }
    }
}

impl Ui {
    /// Returns the group whose partitions are open.
    pub fn group(&self) -> Option<&str> {
        if let Some(Open::Group(group)) = &self.open { Some(group) } else { None }
    }
}

/// The outcome of an operation, shown in the footer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Notice {
    /// Time of the outcome, in milliseconds since the epoch.
    pub at: i64,
    /// A one-line message.
    pub text: String,
    /// Whether the operation failed.
    pub is_bad: bool,
}

/// The state of `top --record`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordingState {
    /// The polls are being written.
    Running,
    /// A write has failed.
    Failed,
}

/// What the operator can do.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offers {
    /// The incidents of the demo.
    pub incidents: Vec<DemoStep>,
    /// Whether every change is refused.
    pub is_read_only: bool,
}

/// All state needed to draw a frame.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    /// The cluster state.
    pub cluster: ClusterState,
    /// The values of the charts.
    pub trends: Trends,
    /// What the operator can do.
    pub offers: Offers,
    /// The UI state.
    pub ui: Ui,
    /// The data of the open detail view.
    pub details: Option<Details>,
    /// The configs of [`Open::Configs`], once they have been read.
    pub configs: Option<Result<Vec<Setting>, String>>,
    /// The open dialog.
    pub dialog: Option<Dialog>,
    /// The outcome of the last operation.
    pub notice: Option<Notice>,
    /// Pending I/O, which the event loop takes and executes.
    pub effects: Vec<Effect>,
    /// The recording being replayed instead of a live cluster.
    pub replay: Option<Replay>,
    /// The state of the recording that is being written.
    pub recording: Option<RecordingState>,
    /// The bootstrap servers, shown until the first response arrives.
    pub bootstrap: String,
    /// Whether the user has asked to quit.
    pub quit: bool,
}

impl Model {
    /// Returns the poll interval. The cluster state gets a new one with its next update.
    pub fn interval(&self) -> Duration {
        self.ui.interval.unwrap_or(self.cluster.interval)
    }
}
