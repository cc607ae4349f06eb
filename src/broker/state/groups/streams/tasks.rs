//! Tasks, and the roles in which a member runs them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// One partition of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TaskId {
    pub(super) subtopology: Arc<str>,
    pub(super) partition: i32,
}

impl TaskId {
    /// Returns the tasks of one subtopology.
    pub(super) fn all(subtopology: &str, partitions: impl IntoIterator<Item = i32>) -> impl Iterator<Item = TaskId> {
        let subtopology: Arc<str> = subtopology.into();
        partitions.into_iter().map(move |partition| TaskId { subtopology: Arc::clone(&subtopology), partition })
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.subtopology, self.partition)
    }
}

/// The role in which a member runs a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Processes the input. A task has at most one active copy.
    Active,
    /// Follows the changelog, to be able to take over.
    Standby,
    /// A temporary standby. The protocol has this role, but as in Kafka 4.4, the assignor does not use it.
    Warmup,
}

impl Role {
    /// All roles, in the order of their lists in messages and records.
    pub(super) const ALL: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];
}

/// The tasks of one member, each in one role.
pub(super) type Tasks = BTreeMap<TaskId, Role>;

/// A task that a member was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) role: Role,
    /// The member epoch at which an active task was assigned. Offset commits with an older epoch are rejected. It is
    /// zero for the other roles.
    pub(super) epoch: i32,
}

impl Grant {
    pub(super) fn new(role: Role, epoch: i32) -> Grant {
        Grant { role, epoch: if role == Role::Active { epoch } else { 0 } }
    }
}

/// The tasks that one member was given.
pub(super) type Grants = BTreeMap<TaskId, Grant>;

/// A value of [`Tasks`] or [`Grants`].
pub(super) trait HasRole: Copy {
    fn role(self) -> Role;
}

impl HasRole for Role {
    fn role(self) -> Role {
        self
    }
}

impl HasRole for Grant {
    fn role(self) -> Role {
        self.role
    }
}

/// Returns the active, standby and warm-up tasks as lists with one `entry` per subtopology.
pub(super) fn to_lists<T>(
    tasks: &BTreeMap<TaskId, impl HasRole>,
    entry: impl Fn(String, Vec<i32>) -> T,
) -> [Vec<T>; 3] {
    Role::ALL.map(|role| {
        let ids: Vec<&TaskId> = tasks.iter().filter(|(_, value)| value.role() == role).map(|(id, _)| id).collect();
        ids.chunk_by(|a, b| a.subtopology == b.subtopology)
            .map(|run| entry(run[0].subtopology.to_string(), run.iter().map(|id| id.partition).collect()))
            .collect()
    })
}

/// Reads the lists of active, standby and warm-up tasks. A task that is in several has the first of its roles.
pub(super) fn from_lists<T>(lists: [&[T]; 3], entry: impl Fn(&T) -> (&str, &[i32])) -> Tasks {
    let mut tasks = Tasks::new();
    for (role, list) in Role::ALL.into_iter().zip(lists).rev() {
        for (subtopology, partitions) in list.iter().map(&entry) {
            tasks.extend(TaskId::all(subtopology, partitions.iter().copied()).map(|task| (task, role)));
        }
    }
    tasks
}
