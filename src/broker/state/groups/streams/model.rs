//! A model test: stream threads that lose responses, close tasks late, leave and crash, while topics and configs change
//! and the coordinator fails over.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::StreamsGroup;
use super::harness::*;
use super::reconcile::Holders;
use super::tasks::{Role, TaskId, Tasks};
use crate::groups::modern::ModernGroup;
use crate::groups::{JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH};
use logbus_model::ErrorCode;

const THREADS: usize = 5;
const PROCESSES: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Heartbeat { thread: usize, is_lost: bool },
    CloseTasks { thread: usize },
    Restart { thread: usize, is_clean: bool, process: usize },
    Pass { ms: u32 },
    RunJobs,
    Round,
    Resize { partitions: i32 },
    SetStandbys { count: usize },
    FailOver { is_compacted: bool },
}

fn step() -> impl Strategy<Value = Step> {
    let thread = 0..THREADS;
    prop_oneof![
        30 => (thread.clone(), prop::bool::weighted(0.2))
            .prop_map(|(thread, is_lost)| Step::Heartbeat { thread, is_lost }),
        10 => thread.clone().prop_map(|thread| Step::CloseTasks { thread }),
        3 => (thread, prop::bool::weighted(0.8), 0..PROCESSES)
            .prop_map(|(thread, is_clean, process)| Step::Restart { thread, is_clean, process }),
        5 => prop_oneof![6 => Just(1_500), 1 => Just(31_000)].prop_map(|ms| Step::Pass { ms }),
        4 => Just(Step::RunJobs),
        6 => Just(Step::Round),
        1 => (0..6).prop_map(|partitions| Step::Resize { partitions }),
        1 => (0..3usize).prop_map(|count| Step::SetStandbys { count }),
        3 => any::<bool>().prop_map(|is_compacted| Step::FailOver { is_compacted }),
    ]
}

/// A defect of the coordinator that the model must detect.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// After a failover, it does not know who holds the tasks.
    ForgetsHolders,
    /// After a failover, it does not know since when a member has had its tasks.
    ForgetsAssignmentEpochs,
}

#[derive(Debug, Default)]
struct Thread {
    member_id: String,
    instance_id: Option<String>,
    process: usize,
    epoch: i32,
    assigned: Tasks,
    /// The assigned tasks, and those that the thread has not closed yet.
    running: Tasks,
    /// The tasks in the last heartbeat that got a response.
    reported: Option<Tasks>,
}

struct Model {
    harness: Harness,
    threads: Vec<Thread>,
    /// The thread, member ID and epoch with which each task was run as active, in order.
    history: BTreeMap<TaskId, Vec<(usize, String, i32)>>,
    members_created: usize,
    standbys: usize,
    bug: Option<Bug>,
}

impl Model {
    fn new(bug: Option<Bug>) -> Model {
        let mut harness = Harness::new(&word_count_topics(3));
        harness.configure(|config| {
            (config.initial_rebalance_delay_ms, config.assignment_interval_ms) = (1_000, 1_000);
            config.num_standby_replicas = 1;
        });
        let threads = (0..THREADS).map(|at| Thread {
            member_id: format!("m{at}"),
            instance_id: (at < 2).then(|| format!("i{at}")),
            process: at % PROCESSES,
            ..Thread::default()
        });
        let history = BTreeMap::new();
        let mut model =
            Model { harness, threads: threads.collect(), history, members_created: THREADS, standbys: 1, bug };
        model.heartbeat(0, false);
        model
    }

    fn apply(&mut self, step: Step) -> Result<(), String> {
        match step {
            Step::Heartbeat { thread, is_lost } => self.heartbeat(thread, is_lost),
            Step::CloseTasks { thread } => self.threads[thread].running = self.threads[thread].assigned.clone(),
            Step::Restart { thread, is_clean, process } => self.restart(thread, is_clean, process),
            Step::Pass { ms } => self.harness.advance(ms),
            Step::RunJobs => self.harness.run_jobs(),
            Step::Round => {
                for thread in 0..THREADS {
                    self.apply(Step::Heartbeat { thread, is_lost: false })?;
                    self.apply(Step::CloseTasks { thread })?;
                    self.harness.run_jobs();
                }
                self.harness.advance(1_000);
            }
            Step::Resize { partitions } => self.harness.set_topics(&word_count_topics(partitions)),
            Step::SetStandbys { count } => {
                self.standbys = count;
                self.harness.configure(|config| config.num_standby_replicas = count);
            }
            Step::FailOver { is_compacted } => {
                self.fail_over(is_compacted);
                self.check_old_commits()?;
            }
        }
        // Offset commits fence a thread that was removed, so its tasks no longer count.
        let group = self.harness.group();
        for thread in self.threads.iter_mut().filter(|thread| !group.members.contains_key(thread.member_id.as_str())) {
            (thread.assigned, thread.running) = Default::default();
        }
        self.check_copies()
    }

    fn heartbeat(&mut self, at: usize, is_lost: bool) {
        let thread = &mut self.threads[at];
        let changed = Some(&thread.running).filter(|running| thread.reported.as_ref() != Some(running));
        let mut request = match thread.epoch {
            JOIN_EPOCH => join(&thread.member_id, &format!("p{}", thread.process), word_count()),
            epoch => heartbeat(&thread.member_id, epoch, changed),
        };
        request.instance_id = thread.instance_id.clone();
        let result = self.harness.try_send(request);
        thread.reported = None;
        match result {
            _ if is_lost => {}
            Ok(result) => {
                thread.reported = Some(thread.running.clone());
                thread.epoch = result.response.member_epoch;
                assert!(thread.epoch > JOIN_EPOCH);
                thread.assigned = assignment(&result.response).unwrap_or_else(|| thread.assigned.clone());
                for (task, role) in &thread.assigned {
                    let running = thread.running.entry(task.clone()).or_insert(*role);
                    if *role == Role::Active {
                        *running = Role::Active;
                        let runs = self.history.entry(task.clone()).or_default();
                        let run = (at, thread.member_id.clone(), thread.epoch);
                        runs.extend(Some(run).filter(|run| runs.last() != Some(run)));
                    }
                }
            }
            Err(error) => {
                use ErrorCode::{FencedInstanceId, FencedMemberEpoch, UnknownMemberId, UnreleasedInstanceId};
                let expected = [FencedInstanceId, FencedMemberEpoch, UnknownMemberId, UnreleasedInstanceId];
                assert!(expected.contains(&error.code), "{error:?}");
                (thread.epoch, thread.assigned, thread.running) = Default::default();
            }
        }
    }

    fn restart(&mut self, at: usize, is_clean: bool, process: usize) {
        let Thread { member_id, instance_id, .. } = std::mem::take(&mut self.threads[at]);
        if is_clean {
            let mut request =
                heartbeat(&member_id, instance_id.as_ref().map_or(LEAVE_EPOCH, |_| STATIC_LEAVE_EPOCH), None);
            request.instance_id = instance_id.clone();
            let is_member = self.harness.group().members.contains_key(member_id.as_str());
            assert_eq!(self.harness.try_send(request).is_ok(), is_member);
        }
        self.members_created += 1;
        let member_id = format!("m{}", self.members_created);
        self.threads[at] = Thread { member_id, instance_id, process, ..Thread::default() };
    }

    fn fail_over(&mut self, is_compacted: bool) {
        let persisted = |group: &StreamsGroup| {
            let members = group
                .members
                .iter()
                .map(|(id, m)| (id.clone(), m.metadata.clone(), m.current.clone(), m.target.clone()));
            (group.metadata.clone(), group.assignment.clone(), group.topology.clone(), members.collect::<Vec<_>>())
        };
        let before = persisted(self.harness.group());
        self.harness.reload(is_compacted);
        assert!(self.bug.is_some() || persisted(self.harness.group()) == before, "the log differs from {before:?}");
        self.harness.shard.with_modern_group(GROUP, self.harness.now, |group: &mut StreamsGroup, _| match self.bug {
            Some(Bug::ForgetsHolders) => group.holders = Holders::default(),
            Some(Bug::ForgetsAssignmentEpochs) => {
                group
                    .members
                    .values_mut()
                    .flat_map(|m| m.current.assigned.values_mut())
                    .for_each(|grant| grant.epoch = 0);
            }
            None => {}
        });
    }

    fn check_copies(&self) -> Result<(), String> {
        for (at, a) in self.threads.iter().enumerate() {
            for (b, (task, role)) in self.threads[..at].iter().flat_map(|b| a.running.iter().map(move |task| (b, task)))
            {
                let conflicts =
                    |other: &Role| a.process == b.process || (*role, *other) == (Role::Active, Role::Active);
                if b.running.get(task).is_some_and(conflicts) {
                    return Err(format!("{} and {} both run task {task}", a.member_id, b.member_id));
                }
            }
        }
        Ok(())
    }

    /// Checks that a delayed offset commit is rejected if another thread has run the task since.
    fn check_old_commits(&self) -> Result<(), String> {
        for (task, runs) in &self.history {
            let topic = if &*task.subtopology == "0" { "lines" } else { "words" };
            for (nth, (thread, member_id, epoch)) in runs.iter().enumerate() {
                let has_moved = runs[nth..].iter().any(|(later, ..)| later != thread);
                if has_moved && self.harness.validate_commit(member_id, *epoch, topic, task.partition).is_ok() {
                    return Err(format!("{member_id} can commit for task {task} with epoch {epoch}"));
                }
            }
        }
        Ok(())
    }

    /// Checks that the group becomes stable and runs every task once nothing fails any more.
    fn check_convergence(&mut self) -> Result<(), String> {
        self.apply(Step::Resize { partitions: 3 })?;
        // The first rounds are slow, so that the sessions of crashed members expire.
        for ms in [25_000, 25_000, 0, 0, 0, 0, 0, 0] {
            self.apply(Step::Round)?;
            self.apply(Step::Pass { ms })?;
        }
        let count = |role| self.threads.iter().flat_map(|t| t.running.values()).filter(|r| **r == role).count();
        let processes = (0..PROCESSES).filter(|process| self.threads.iter().any(|t| t.process == *process)).count();
        let found = (self.harness.group().state_name(), count(Role::Active), count(Role::Standby));
        assert!(self.bug.is_some() || found == ("Stable", 6, 3 * self.standbys.min(processes - 1)), "{found:?}");
        self.apply(Step::FailOver { is_compacted: true })
    }
}

/// Runs the same histories every time, and returns the first violation.
fn run(histories: usize, bug: Option<Bug>) -> Result<(), String> {
    let mut runner = TestRunner::deterministic();
    let steps = prop::collection::vec(step(), 100);
    (0..histories).try_for_each(|nth| {
        let mut model = Model::new(bug);
        let result = steps.new_tree(&mut runner).unwrap().current().into_iter().try_for_each(|step| model.apply(step));
        result.and_then(|()| model.check_convergence()).map_err(|violation| format!("history {nth}: {violation}"))
    })
}

#[test]
fn tasks_have_one_owner_and_the_group_converges() {
    assert_eq!(run(15, None), Ok(()));
}

#[test]
#[ignore = "takes about a minute"]
fn tasks_have_one_owner_in_many_histories() {
    assert_eq!(run(1_000, None), Ok(()));
}

#[test]
fn the_model_detects_planted_bugs() {
    assert!(run(100, Some(Bug::ForgetsHolders)).unwrap_err().contains("both run task"));
    assert!(run(100, Some(Bug::ForgetsAssignmentEpochs)).unwrap_err().contains("can commit"));
}
