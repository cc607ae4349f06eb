//! Frees disk space, with the least harmful step first. Each step reads the disks again.

mod disks;
mod moves;
mod tiered;

use std::collections::BTreeSet;

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook, broker_restart, inspect, of_kind};
use crate::hook::Hook;
use disks::{Dir, Disks};
use logbus_actions::partitions::MoveToLogDirs;
use logbus_actions::topics::TrimTopic;
use logbus_client::Cluster;
use logbus_findings::{CheckId, Kind, Subject};
use logbus_model::{CollectRows as _, SuggestedCommand, TimestampMs, format, plural};
use logbus_ops::log_dirs;
use logbus_ops::reassign::{name, requests};
use logbus_ops::records::{Trim, TrimTo};
use logbus_ops::tiering::protection::{self, Damage};
use logbus_ops::times::rfc3339;

/// Grows disks, restarts brokers with an offline log directory, moves replicas and, as a last resort, deletes records.
pub struct DiskFull {
    /// The acceptable usage, in percent.
    pub limit: f64,
    /// The command that grows the disk of `$DIR` on broker `$ID`.
    pub grow_with: Option<Hook>,
    /// The command that restarts broker `$ID`.
    pub restart_with: Option<Hook>,
    /// Whether a restart may cause an outage that no waiting can avoid.
    pub allow_downtime: bool,
    /// Whether to move replicas between the log directories of a broker.
    pub move_replicas: bool,
    /// A topic, and the time before which its records may be deleted.
    pub trim: Option<(String, TimestampMs)>,
}

impl Runbook for DiskFull {
    const NAME: &str = "disk-full";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        run.require_full_view().await?;
        if let Some((topic, _)) = &self.trim {
            protection::check_topic(&run.cluster(), topic, Damage::Trim).await?;
        }
        let report = inspect(&run.cluster(), self.limit).await?;
        run.findings.extend(
            of_kind(&report.evaluation, Kind::DiskFull)
                .chain(of_kind(&report.evaluation, Kind::LogDirOffline))
                .cloned(),
        );
        for down in of_kind(&report.evaluation, Kind::BrokerDown) {
            run.finding(down);
            if let (Subject::Broker(id), true) = (&down.id.subject, down.is_broker_down()) {
                let restart = SuggestedCommand::new("runbook broker-restart").arg(id);
                run.suggest(&format!("check the disks of broker {id} with df, and then"), &restart);
            }
        }
        let before = self.read(&run.cluster()).await?;
        if before.problem().is_none() {
            return Ok(self.conclude(&before, Outcome::Healthy));
        }
        before.unhealthy().for_each(|dir| run.found(format!("{}{}", dir.state(), dir.largest_topics())));
        for delayed in report.evaluation.of_check(CheckId::Uploads) {
            run.finding(delayed);
            run.suggest(
                "local retention frees space only after an upload",
                &SuggestedCommand::new("runbook stalled-uploads"),
            );
        }
        let moving = match requests::moving(&run.cluster(), None).await {
            Ok(moving) => moving,
            Err(error) if self.trim.is_some() => {
                run.found(format!("cannot list the reassignments: {error}"));
                return Ok(Outcome::Unresolved.because("no records are deleted while a reassignment may fill the disk"));
            }
            // Full disks can stop the controller, and the other steps help without it.
            Err(error) => {
                run.found(format!("cannot list the reassignments, so one may be filling the disk: {error}"));
                Default::default()
            }
        };
        let copies = moving.values().filter(|m| before.full().any(|dir| m.adding.contains(&dir.broker))).count();
        if copies > 0 {
            run.found(format!("a reassignment is copying {} to a full disk", plural(copies, "partition")));
            run.suggest(
                "cancel it first, which deletes those copies",
                &SuggestedCommand::new("partitions reassign cancel"),
            );
            if self.trim.is_some() {
                return Ok(Outcome::Unresolved.because("no records are deleted while a reassignment fills the disk"));
            }
        }
        let is_growth_pending = self.grow(run, &before).await?;
        self.restart(run, &before).await?;
        if self.move_replicas {
            self.move_replicas(run).await?;
        }
        self.trim(run, is_growth_pending).await?;
        run.end_preview()?;
        Ok(self.conclude(&self.read(&run.cluster()).await?, Outcome::Fixed))
    }
}

impl DiskFull {
    async fn read(&self, cluster: &Cluster) -> Result<Disks> {
        Box::pin(Disks::read(cluster, self.limit)).await
    }

    fn conclude(&self, disks: &Disks, success: Outcome) -> Conclusion {
        match (disks.problem(), &disks.gap) {
            (Some(problem), _) => Outcome::Unresolved.because(problem),
            (None, Some(gap)) => Outcome::Unknown.because(gap),
            (None, None) => {
                let fullest = disks.dirs.iter().filter_map(|dir| dir.log_dir.used_percent()).fold(0.0, f64::max);
                let dirs = plural(disks.dirs.len(), "log directory");
                success.because(format!("checked {dirs}; the fullest is at {fullest:.0}% (limit {}%)", self.limit))
            }
        }
    }

    /// Grows the disks. Returns whether a command has had no effect so far: a volume may grow long after the request.
    async fn grow(&self, run: &mut Run<'_>, before: &Disks) -> Result<bool> {
        let Some(hook) = &self.grow_with else {
            if !self.move_replicas && self.trim.is_none() {
                run.next("grow or repair the disks (--grow-with does it); never delete segment files");
            }
            return Ok(false);
        };
        for dir in before.unhealthy() {
            // Several directories may be on one volume.
            if self.read(&run.cluster()).await?.find(dir).is_some_and(Dir::is_healthy) {
                run.note(format!("{dir} no longer needs more space"));
            } else {
                let variables = [("ID", &*dir.broker.to_string()), ("DIR", &*dir.log_dir.path)];
                run.hook(&format!("grow {dir}"), hook, &variables).await?;
            }
        }
        let full: Vec<&Dir> = before.full().collect();
        let has_grown = |old: &Dir, new: &Dir| new.is_healthy() || new.log_dir.total_bytes > old.log_dir.total_bytes;
        let waited = self.wait(run, "the disks have grown", &full, has_grown).await;
        Ok(waited.map_err(|timeout| run.note(timeout.summary)).is_err())
    }

    /// Restarts the brokers that have an offline directory. One that is only full recovers by itself.
    async fn restart(&self, run: &mut Run<'_>, before: &Disks) -> Result<()> {
        for id in before.brokers_with_offline_dirs() {
            let Some(hook) = &self.restart_with else {
                run.next(format!("restart broker {id} once its disk is repaired (--restart-with does it)"));
                continue;
            };
            if self.read(&run.cluster()).await?.brokers_with_offline_dirs().contains(&id) {
                broker_restart::restart(run, id, hook, self.allow_downtime).await?;
            } else {
                run.note(format!("broker {id} no longer reports an offline log directory"));
            }
        }
        Ok(())
    }

    async fn move_replicas(&self, run: &mut Run<'_>) -> Result<()> {
        let disks = self.read(&run.cluster()).await?;
        let brokers = Vec::from_iter(disks.full().map(|dir| dir.broker).to_set());
        let plan = moves::plan(&disks.dirs, &log_dirs::cordons(&run.cluster(), &brokers).await, self.limit);
        if plan.moves.is_empty() && disks.full().next().is_some() {
            run.note("no other log directory of the same broker has space for a replica");
            run.suggest("move replicas to other brokers", &SuggestedCommand::new("brokers rebalance"));
        }
        for moves::Move { at, from, to } in &plan.moves {
            let preview = run
                .preview(MoveToLogDirs([((at.clone(), from.broker), (*to).to_owned())].into_iter().to_map()))
                .await?;
            if run.apply(format!("move {} of broker {} to {to}", name(at), from.broker), preview).await?.is_some() {
                let undo = MoveToLogDirs::command(at, from.broker, &from.log_dir.path);
                run.print(LineKind::Undo, run.command(&undo));
            }
        }
        // A broker removes the old files only after a delay. Records must not be deleted for that space meanwhile.
        let is_done = |old: &Dir, new: &Dir| {
            let has_moved = plan.moves.iter().all(|m| !m.from.is(old) || !new.holds(&m.at));
            has_moved && (new.is_healthy() || !plan.relieved.iter().any(|dir| dir.is(old)))
        };
        let sources: Vec<&Dir> = plan.moves.iter().map(|m| m.from).collect();
        self.wait(run, "the replicas have moved", &sources, is_done).await
    }

    async fn trim(&self, run: &mut Run<'_>, is_growth_pending: bool) -> Result<()> {
        let disks = self.read(&run.cluster()).await?;
        let Some((topic, time)) = &self.trim else {
            if disks.full().next().is_some() && run.end_preview().is_ok() {
                Box::pin(tiered::advise_on_full_disks(run, &disks)).await?;
                run.next(
                    "to free space, move replicas (--move) or delete records of a topic that is not tiered (--trim)",
                );
            }
            return Ok(());
        };
        let full: Vec<&Dir> = disks.full().filter(|dir| dir.partitions_of(topic).next().is_some()).collect();
        if full.is_empty() {
            run.note(format!("no records are deleted, because no full disk holds topic {topic}"));
            return Ok(());
        }
        let partitions = Vec::from_iter(BTreeSet::from_iter(full.iter().flat_map(|dir| dir.partitions_of(topic))));
        if Box::pin(tiered::skips_trim(run, topic, &partitions)).await? {
            return Ok(());
        }
        if is_growth_pending {
            run.next("the disk may still grow; to delete records anyway, leave out --grow-with");
            return Ok(());
        }
        let trim = TrimTopic { topic: topic.clone(), partitions: Some(partitions), to: TrimTo::Time(*time) };
        let preview = run.preview(trim).await?;
        let time = rfc3339(time.0);
        if !preview.report.has_changes {
            run.note(format!("topic {topic} has no records from before {time} on the full disks"));
            return Ok(());
        }
        let count: i64 = preview.output.iter().map(Trim::records).sum();
        let records = plural(format::grouped(count), "record");
        let condition = if run.execute { "" } else { ", if a disk is still full" };
        run.apply(format!("permanently delete {records} of {topic} from before {time}{condition}"), preview).await?;
        self.wait(run, "the space is free", &full, |_, new| new.is_healthy()).await
    }

    /// Waits until `is_done` holds for the old and the new state of each directory.
    async fn wait(
        &self,
        run: &mut Run<'_>,
        goal: &str,
        dirs: &[&Dir],
        is_done: impl Fn(&Dir, &Dir) -> bool,
    ) -> Result<()> {
        if dirs.is_empty() {
            return Ok(());
        }
        run.wait(goal, async |cluster| {
            let now = self.read(cluster).await?;
            Ok(dirs.iter().find_map(|old| match now.find(old) {
                Some(new) => (!is_done(old, new)).then(|| new.state()),
                None => Some(format!("{old} is no longer reported")),
            }))
        })
        .await
    }
}
