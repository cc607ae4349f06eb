//! Takes each node through the steps of its restart.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::progress::{Progress, ProgressFile};
use super::proof::Baseline;
use super::survey::Survey;
use super::{Cause, Event, Failure, Options, State, Status, Witness, leaders, plan};
use crate::hook::HookError;
use logbus_client::{Cluster, ErrorKind};
use logbus_model::Warning;
use logbus_model::format;
use logbus_ops::OpsError;
use logbus_ops::restart::{not_recovered, quorum_if_any};

/// Interval between probes of the restarting node.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between checks that read the metadata of all topics.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Roll<'a> {
    cluster: &'a Cluster,
    options: &'a Options,
    file: &'a ProgressFile,
    progress: &'a mut Progress,
    warnings: &'a mut Vec<Warning>,
    on_event: &'a mut dyn FnMut(i32, &Event),
    last_event: Option<(i32, Event)>,
    /// Observers of the brokers that must stay up.
    others: Vec<Witness>,
}

impl<'a> Roll<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        options: &'a Options,
        file: &'a ProgressFile,
        progress: &'a mut Progress,
        warnings: &'a mut Vec<Warning>,
        on_event: &'a mut dyn FnMut(i32, &Event),
    ) -> Roll<'a> {
        Roll { cluster, options, file, progress, warnings, on_event, last_event: None, others: Vec::new() }
    }

    pub(crate) async fn run(&mut self) -> Result<(), Failure> {
        while let Some(at) = self.progress.steps.iter().position(|step| step.state != State::Restarted) {
            let result = self.restart(at).await;
            for other in std::mem::take(&mut self.others) {
                other.close().await;
            }
            result?;
        }
        self.file.remove()
    }

    async fn restart(&mut self, at: usize) -> Result<(), Failure> {
        let witness = match self.progress.awaited.clone() {
            Some(seen) => {
                self.emit(seen.id, Event::Resumed);
                self.observe_others(&Survey::take(self.cluster).await?, seen.id).await;
                let mut witness = Witness::resume(self.cluster, seen);
                self.await_new_process(at, &mut witness, &Cell::new(Some(Instant::now()))).await?;
                witness
            }
            None => {
                let survey = self.await_safety(at).await?;
                self.run_hook(at, &survey).await?
            }
        };
        self.await_recovery(&witness).await?;
        let id = witness.seen.id;
        let restored = leaders::restore(self.cluster, id).await;
        // The step then has no count of leaders, which makes the result partial.
        let remark = |why| Event::Remark(format!("its leaders were not restored: {why}"));
        let restored = restored.map_err(|why| self.emit(id, remark(why))).ok();
        let step = &mut self.progress.steps[at];
        (step.state, step.leaders_restored, self.progress.awaited) = (State::Restarted, restored, None);
        self.file.save(self.progress)?;
        self.emit(id, Event::Done(restored));
        Ok(())
    }

    /// Waits until the next node can be restarted. Each poll picks that node again, because the controller may move.
    async fn await_safety(&mut self, at: usize) -> Result<Survey, Failure> {
        let started = Instant::now();
        loop {
            let checked = async {
                let survey = Survey::take(self.cluster).await?;
                plan::order(&mut self.progress.steps, &survey.nodes);
                let id = self.progress.steps[at].id;
                Ok::<_, Failure>((survey.blockers(self.cluster, id, self.options.allow_downtime).await?, survey))
            };
            let reasons = match checked.await {
                Ok((blockers, survey)) if blockers.is_empty() => return Ok(survey),
                Ok((blockers, _)) => blockers.into_iter().map(|blocker| blocker.text).collect(),
                Err(failure) => reason_to_wait(failure)?,
            };
            self.progress.steps[at].blockers.clone_from(&reasons);
            self.emit(self.progress.steps[at].id, Event::Blocked(reasons));
            if started.elapsed() >= self.options.timeout {
                return Err(plan::blocked(&self.progress.steps[at]));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Runs the command and observes the node meanwhile, until the command has exited and a new process runs.
    async fn run_hook(&mut self, at: usize, survey: &Survey) -> Result<Witness, Failure> {
        let options = self.options;
        let step = self.progress.steps[at].clone();
        plan::check_host(&step, &options.hook)?;
        self.observe_others(survey, step.id).await;
        let mut witness = Witness::of(self.cluster, plan::find(&survey.nodes, step.id)?, &survey.metadata).await;
        if witness.seen.baseline == Baseline::NoSession {
            let fact = "it has no free fetch session, so only a closed port can prove its restart";
            self.warnings.push(Warning::observation(fact).about(&format!("broker {}", step.id)));
            self.emit(step.id, Event::Remark(fact.to_owned()));
        }
        let started = &mut self.progress.steps[at];
        (started.state, started.proof, started.blockers) = (State::Unfinished, None, Vec::new());
        self.save_observation(&witness)?;
        self.emit(step.id, Event::Running);

        let id = step.id.to_string();
        let port = step.port.to_string();
        let exited = Cell::new(None);
        let hook = async {
            options.hook.run(&[("ID", &id), ("HOST", &step.host), ("PORT", &port)], options.timeout).await?;
            exited.set(Some(Instant::now()));
            Ok::<_, HookError>(())
        };
        let observed = async { Ok(self.await_new_process(at, &mut witness, &exited).await) };
        let error = match tokio::try_join!(hook, observed) {
            Ok(((), observed)) => return observed.map(|()| witness),
            Err(error) => error,
        };
        // A command that was cut short may have started a restart, so a resumed run must not repeat it unasked.
        if matches!(error, HookError::Exit(_) | HookError::Io(_)) {
            self.progress.awaited = None;
            self.file.save(self.progress)?;
            witness.close().await;
        }
        let hint = "check the command, and whether the broker is running";
        Err(Failure::new(Cause::HookFailed, format!("broker {id}: {error}"), hint))
    }

    /// Waits for evidence of a new process. The timeout starts when the command has `exited`.
    async fn await_new_process(
        &mut self,
        at: usize,
        witness: &mut Witness,
        exited: &Cell<Option<Instant>>,
    ) -> Result<(), Failure> {
        let id = witness.seen.id;
        let limit = format::duration(self.options.timeout);
        loop {
            let waited = exited.get().map(|at| at.elapsed());
            let status = witness.poll().await;
            self.save_observation(witness)?;
            self.check_others(id).await?;
            match status {
                Status::New(proof) => {
                    self.progress.steps[at].proof = Some(proof);
                    self.emit(id, Event::Returned(proof));
                    return Ok(());
                }
                Status::Down => self.emit(id, Event::Down),
                Status::Same if waited.is_some() => self.emit(id, Event::StillRunning),
                Status::Same | Status::Unproven => {}
            }
            if waited.is_some_and(|waited| waited >= self.options.timeout) {
                return Err(if status == Status::Down {
                    let message = format!("broker {id} did not return within {limit}");
                    Failure::new(Cause::NotRecovered, message, "check the broker's log")
                } else {
                    let message = format!("broker {id} shows no new process {limit} after the command");
                    Failure::new(Cause::NotRestarted, message, "check that the command restarts broker $ID")
                });
            }
            witness.pause(PROBE_INTERVAL).await;
        }
    }

    /// Waits until two polls in a row find the node recovered. Just after a fast restart, the ISR and the quorum may
    /// still describe the old process.
    async fn await_recovery(&mut self, witness: &Witness) -> Result<(), Failure> {
        let id = witness.seen.id;
        let started = Instant::now();
        let mut was_recovered = false;
        let mut first_fetch = None;
        loop {
            let problems = self.recovery_problems(witness, &mut first_fetch).await;
            let problems = problems.or_else(|error| reason_to_wait(error.into()))?;
            self.check_others(id).await?;
            if problems.is_empty() && was_recovered {
                return Ok(());
            }
            was_recovered = problems.is_empty();
            if !was_recovered {
                if started.elapsed() >= self.options.timeout {
                    let limit = format::duration(self.options.timeout);
                    let message = format!("broker {id} did not recover within {limit}");
                    let hint = "`logbus isr` shows which replicas are behind, and why";
                    return Err(Failure::new(Cause::NotRecovered, message, hint).with_details(problems));
                }
                self.emit(id, Event::Recovering(problems));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns why the node has not recovered. `first_fetch` keeps a voter's fetch time from the first call.
    async fn recovery_problems(
        &self,
        witness: &Witness,
        first_fetch: &mut Option<i64>,
    ) -> Result<Vec<String>, OpsError> {
        let seen = &witness.seen;
        let mut problems = not_recovered(self.cluster, seen.id).await?;
        if let Some(address) = seen.address.clone().filter(|_| problems.is_empty() && !seen.is_dedicated_controller) {
            // The new process cannot have metadata from before its own registration.
            let own_view = Cluster::of_node(self.cluster.config().clone(), address);
            problems = not_recovered(&own_view, seen.id).await?;
        }
        let quorum = quorum_if_any(self.cluster).await?.filter(|quorum| quorum.leader_id != seen.id);
        let fetch = quorum.and_then(|quorum| quorum.voters.iter().find(|voter| voter.id == seen.id)?.last_fetch);
        if fetch.is_some() && fetch == *first_fetch {
            problems.push("it has not fetched the metadata log since its restart".to_owned());
        }
        *first_fetch = first_fetch.or(fetch);
        Ok(problems)
    }

    async fn observe_others(&mut self, survey: &Survey, id: i32) {
        for node in survey.nodes.iter().filter(|node| node.id != id && !node.is_down && !node.is_dedicated_controller) {
            let other = Witness::of(self.cluster, node, &survey.metadata).await;
            if other.seen.baseline != Baseline::Unresponsive {
                self.others.push(other);
            }
        }
    }

    /// Fails if another broker has stopped or restarted. A broker whose connection is intact has done neither.
    async fn check_others(&mut self, id: i32) -> Result<(), Failure> {
        for other in self.others.iter_mut().filter(|other| !other.is_connected() || other.seen.signs.disconnected) {
            let what = match other.poll().await {
                Status::New(_) => "restarted",
                Status::Down if other.seen.signs.refused || other.seen.signs.left_cluster => "went down",
                _ => continue,
            };
            let message = format!("broker {} {what} during the restart of broker {id}", other.seen.id);
            return Err(Failure::new(Cause::OtherBroker, message, "check that the command restarts only broker $ID"));
        }
        Ok(())
    }

    fn save_observation(&mut self, witness: &Witness) -> Result<(), Failure> {
        if self.progress.awaited.as_ref() == Some(&witness.seen) {
            return Ok(());
        }
        self.progress.awaited = Some(witness.seen.clone());
        self.file.save(self.progress)
    }

    /// Reports an event, unless it repeats the last one.
    fn emit(&mut self, id: i32, event: Event) {
        let event = (id, event);
        if self.last_event.as_ref() != Some(&event) {
            (self.on_event)(id, &event.1);
            self.last_event = Some(event);
        }
    }
}

/// Turns an error into a reason to keep waiting, because requests fail while nodes restart. A denial is final.
fn reason_to_wait(failure: Failure) -> Result<Vec<String>, Failure> {
    match &failure.error {
        Some(error) if error.kind() == ErrorKind::Denied => Err(failure),
        _ => Ok(vec![failure.message]),
    }
}
