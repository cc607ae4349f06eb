//! The `sticky` task assignor.
//!
//! The numbers of active tasks of any two members differ by at most one. Within that limit, a task stays where it is,
//! or else moves to a process that has its state. Standby copies then even out the total load. A process never gets two
//! copies of a task, so a group with few processes has fewer standby copies than configured.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use smallvec::SmallVec;

use super::layout::TaskRanges;
use super::request::TaskOffsets;
use super::tasks::{Role, TaskId, Tasks};
use logbus_model::CollectRows as _;
use logbus_model::SortRows as _;

/// The name of the only task assignor.
pub const ASSIGNOR_NAME: &str = "sticky";

/// A member, as the assignor sees it.
#[derive(Clone, Debug, Default)]
pub(super) struct Candidate {
    pub(super) process_id: String,
    /// The member's previous target assignment.
    pub(super) previous: Tasks,
    pub(super) task_offsets: TaskOffsets,
}

/// A task and its copies. Members are identified by their index.
struct Task {
    id: TaskId,
    is_stateful: bool,
    active: Option<usize>,
    standbys: SmallVec<usize, 2>,
    /// The members that have state of this task, with the most recent state first.
    warm: SmallVec<usize, 4>,
}

struct Assignor {
    tasks: Vec<Task>,
    /// The process index of each member.
    process_of: Vec<usize>,
    /// The members of each process.
    processes: Vec<Vec<usize>>,
    /// The number of task copies of each member.
    load: Vec<usize>,
}

/// Returns the tasks of each member, in the order of `members`.
pub(super) fn assign(ranges: &TaskRanges, members: &[Candidate], standbys: usize) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let mut assignor = Assignor::new(ranges, members);
    assignor.assign_active();
    assignor.assign_standbys(standbys.min(assignor.processes.len() - 1));
    let mut assignment = vec![Tasks::new(); members.len()];
    for task in assignor.tasks {
        let standbys = task.standbys.into_iter().map(|member| (member, Role::Standby));
        for (member, role) in standbys.chain(task.active.map(|member| (member, Role::Active))) {
            assignment[member].insert(task.id.clone(), role);
        }
    }
    assignment
}

impl Assignor {
    /// Starts with every task on the member that was active before.
    fn new(ranges: &TaskRanges, members: &[Candidate]) -> Assignor {
        let mut tasks = Vec::new();
        let mut starts = HashMap::new();
        for (subtopology, range) in ranges {
            starts.insert(subtopology, (tasks.len(), range.count));
            tasks.extend((0..range.count).map(|partition| Task {
                id: TaskId { subtopology: Arc::clone(subtopology), partition },
                is_stateful: range.is_stateful,
                active: None,
                standbys: SmallVec::new(),
                warm: SmallVec::new(),
            }));
        }
        let index_of = |task: &TaskId| {
            let (start, count) = starts.get(&task.subtopology)?;
            Some(start + usize::try_from(task.partition).ok().filter(|_| task.partition < *count)?)
        };

        let (mut processes, mut process_of, mut load) = (Vec::new(), Vec::new(), vec![0; members.len()]);
        let mut process_indexes = HashMap::new();
        let mut copies = Vec::new();
        for (member, candidate) in members.iter().enumerate() {
            let process = *process_indexes.entry(&candidate.process_id).or_insert_with(|| {
                processes.push(Vec::new());
                processes.len() - 1
            });
            processes[process].push(member);
            process_of.push(process);
            for (at, role) in candidate.previous.iter().filter_map(|(task, role)| Some((index_of(task)?, *role))) {
                if role == Role::Active && tasks[at].active.is_none() {
                    tasks[at].active = Some(member);
                    load[member] += 1;
                }
            }
            for id in candidate.previous.keys().chain(candidate.task_offsets.keys()) {
                let role = candidate.previous.get(id);
                let recency = (role == Some(&Role::Active), role.is_some(), candidate.task_offsets.get(id));
                copies.extend(index_of(id).map(|at| (at, Reverse(recency), member)));
            }
        }
        copies.sort_rows();
        copies.dedup();
        copies.into_iter().for_each(|(at, _, member)| tasks[at].warm.push(member));
        Assignor { tasks, process_of, processes, load }
    }

    /// Returns the members in the order in which they should get one more task: spread over the processes in proportion
    /// to their threads, and with those first that already have more than `base` tasks.
    fn members_by_priority(&self, base: usize) -> Vec<usize> {
        let mut ranked = Vec::new();
        for members in &self.processes {
            let mut members = members.clone();
            members.sort_rows_by_key(|member| Reverse(self.load[*member]));
            for (nth, member) in members.iter().enumerate() {
                let share = ((nth as u64) << 32) / members.len() as u64;
                ranked.push((share, self.load[*member] <= base, *member));
            }
        }
        ranked.sort_rows();
        ranked.into_iter().map(|(.., member)| member).collect()
    }

    fn assign_active(&mut self) {
        let base = self.tasks.len() / self.load.len();
        let extra = self.tasks.len() % self.load.len();
        let by_priority = self.members_by_priority(base);
        let mut quota = vec![base; self.load.len()];
        by_priority[..extra].iter().for_each(|member| quota[*member] += 1);

        // Tasks without an owner choose first. The others are taken evenly from all subtopologies.
        let mut order: Vec<usize> = (0..self.tasks.len()).collect();
        order.sort_rows_by_key(|at| (self.tasks[*at].active.is_some(), self.tasks[*at].id.partition));
        let must_move = |task: &Task, load: &[usize]| task.active.is_none_or(|owner| load[owner] > quota[owner]);
        let mut unfilled = self.processes.clone();
        for &at in &order {
            if !must_move(&self.tasks[at], &self.load) {
                continue;
            }
            let has_capacity = |member: &usize| self.load[*member] < quota[*member];
            // The threads of a process share its state directory.
            let to = self.tasks[at].warm.iter().find_map(|warm| {
                let siblings = &mut unfilled[self.process_of[*warm]];
                while siblings.pop_if(|member| !has_capacity(member)).is_some() {}
                Some(*warm).filter(has_capacity).or(siblings.last().copied())
            });
            if to.is_some() {
                self.move_active(at, to);
            }
        }
        for &at in order.iter().rev() {
            if must_move(&self.tasks[at], &self.load) {
                self.move_active(at, None);
            }
        }

        // Deal out the rest, one subtopology after the other, so that each is spread over the members.
        let mut by_load: BTreeSet<(usize, usize)> =
            by_priority.iter().enumerate().map(|(rank, member)| (self.load[*member], rank)).to_set();
        for at in 0..self.tasks.len() {
            while self.tasks[at].active.is_none()
                && let Some((load, rank)) = by_load.pop_first()
            {
                if load < quota[by_priority[rank]] {
                    self.move_active(at, Some(by_priority[rank]));
                    by_load.insert((load + 1, rank));
                }
            }
        }
    }

    fn move_active(&mut self, at: usize, to: Option<usize>) {
        if let Some(from) = std::mem::replace(&mut self.tasks[at].active, to) {
            self.load[from] -= 1;
        }
        if let Some(to) = to {
            self.load[to] += 1;
        }
    }

    fn assign_standbys(&mut self, count: usize) {
        let Assignor { tasks, process_of, load, .. } = self;
        let lacks_copy = |task: &Task, member: usize| {
            task.active.iter().chain(&task.standbys).all(|holder| process_of[*holder] != process_of[member])
        };
        for task in tasks.iter_mut().filter(|task| task.is_stateful) {
            for member in task.warm.clone() {
                if task.standbys.len() < count && lacks_copy(task, member) {
                    task.standbys.push(member);
                    load[member] += 1;
                }
            }
        }

        let mut loads = Loads { by_load: load.iter().copied().zip(0..).to_set(), load };
        for task in tasks.iter_mut().filter(|task| task.is_stateful) {
            while task.standbys.len() < count
                && let Some(member) = loads.lowest(usize::MAX, |member| lacks_copy(task, member))
            {
                task.standbys.push(member);
                loads.change(member, 1);
            }
        }

        // Each move lowers the sum of the squared loads, so this ends.
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for task in tasks.iter_mut() {
                for nth in 0..task.standbys.len() {
                    let from = task.standbys[nth];
                    let is_eligible = |to: usize| process_of[to] == process_of[from] || lacks_copy(task, to);
                    if let Some(to) = loads.lowest(loads.load[from] - 1, is_eligible) {
                        task.standbys[nth] = to;
                        loads.change(from, -1);
                        loads.change(to, 1);
                        has_moved = true;
                    }
                }
            }
        }
    }
}

/// The loads of the members, also in ascending order.
struct Loads<'a> {
    load: &'a mut [usize],
    by_load: BTreeSet<(usize, usize)>,
}

impl Loads<'_> {
    /// Returns the least loaded eligible member whose load is less than `limit`.
    fn lowest(&self, limit: usize, is_eligible: impl Fn(usize) -> bool) -> Option<usize> {
        self.by_load.range(..(limit, 0)).map(|(_, member)| *member).find(|member| is_eligible(*member))
    }

    fn change(&mut self, member: usize, by: isize) {
        self.by_load.remove(&(self.load[member], member));
        self.load[member] = self.load[member].saturating_add_signed(by);
        self.by_load.insert((self.load[member], member));
    }
}

#[cfg(test)]
mod tests;
