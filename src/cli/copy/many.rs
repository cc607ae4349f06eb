//! The parts of `logbus copy` that span topics: patterns, topic creation and offset translation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use tokio::task::{JoinSet, LocalSet};

use super::left_out::{self, Shown};
use super::{Bar, CopyArgs, summary, table};
use crate::connect::block_on;
use crate::consume::stop_on_interrupt;
use crate::error::{CliError, Exit};
use crate::groups::translated;
use crate::note;
use logbus_client::Cluster;
use logbus_ops::copy::{self, Job, Outcome, Prepared, Report, Resume, Route, Translation, Until};
use logbus_ops::topic_patterns::is_pattern;

#[derive(Serialize)]
struct Copies<'a> {
    topics: Vec<Shown<'a>>,
    created: &'a [String],
    #[serde(flatten)]
    translation: &'a Translation,
}

impl CopyArgs {
    /// Returns whether the command does more than copy one topic to an existing one.
    pub(super) fn spans_topics(&self) -> bool {
        is_pattern(&self.from) || is_pattern(&self.to) || self.create_topics || self.translate_offsets.is_some()
    }

    /// Runs a copy like `template` for each topic.
    pub(super) fn run_many(&self, template: &Job) -> Result<Exit, CliError> {
        self.common.output.validate(&(), |_, style| table(&[], style))?;
        let (created, copies, translation) = block_on(async {
            let pairs = copy::match_topics(&template.source, &template.destination, &self.from, &self.to).await?;
            let Prepared { created, left_out, .. } =
                copy::prepare_destinations_with_known_configs(template, &pairs, self.create_topics).await?;
            for (config, topics) in left_out {
                note!(
                    "warning: {config} of {} is left out, because the destination has no such config",
                    topics.join(", ")
                );
            }
            let jobs = pairs.into_iter().map(|(from, to)| self.job_for(template, from, to, &created));
            let jobs = jobs.filter_map(Result::transpose).collect::<Result<_, _>>()?;
            let copies = run_all(jobs, self.common.saved_since(template)).await?;
            let is_whole = |outcome: &Outcome| !outcome.report.interrupted && outcome.held_back.is_empty();
            let is_finished = !template.dry_run && copies.iter().all(|(_, outcome)| is_whole(outcome));
            let translation = match self.translate_offsets.as_ref().filter(|_| is_finished) {
                Some(groups) => {
                    let reports = copies.iter().map(|(job, outcome)| (job.clone(), outcome.report.clone()));
                    copy::translate_offsets(&reports.collect::<Vec<_>>(), groups).await?
                }
                None => Translation::default(),
            };
            Ok::<_, CliError>((created, copies, translation))
        })??;
        let outcomes: Vec<&Outcome> = copies.iter().map(|(_, outcome)| outcome).collect();
        let topics = outcomes.iter().map(|outcome| Shown::new(outcome)).collect();
        let exit = self.show(&Copies { topics, created: &created, translation: &translation })?;
        Ok(exit.or(left_out::report(&outcomes, template, self.translate_offsets.is_some())))
    }

    /// Returns the job for one topic, or `None` for a dry run to a topic that does not exist yet.
    fn job_for(&self, template: &Job, from: String, to: String, created: &[String]) -> Result<Option<Job>, CliError> {
        if template.dry_run && created.contains(&to) {
            return Ok(None);
        }
        let resume = match &template.resume {
            Resume::File(directory) if is_pattern(&self.from) => {
                if !template.dry_run {
                    std::fs::create_dir_all(directory).map_err(|e| CliError::file("create", directory, &e))?;
                }
                Resume::File(directory.join(format!("{from}.json")))
            }
            Resume::Group(group) => {
                template.source.config().guard.check_commit(group, &from)?;
                Resume::Group(group.clone())
            }
            other => other.clone(),
        };
        // A fetch that waits for new records would delay the other topics on a shared connection.
        let source = if self.follow { Cluster::new(template.source.config().clone()) } else { template.source.clone() };
        Ok(Some(Job { source, from, route: Route::Topic(to), resume, ..template.clone() }))
    }

    fn show(&self, copies: &Copies<'_>) -> Result<Exit, CliError> {
        let dry_run = self.common.dry_run;
        let reports: Vec<&Report> = copies.topics.iter().map(|shown| shown.report).collect();
        let page = |wide| {
            let verb = if dry_run { "would create and fill" } else { "created" };
            let created = copies.created.iter().map(|name| format!("{verb} topic {name}\n"));
            let copied = reports.iter().map(|report| format!("{}: {}", report.from, summary(report, dry_run)));
            created.chain(copied).chain([translated::render(&copies.translation.groups, wide)]).collect()
        };
        let names = || reports.iter().map(|report| report.from.clone()).collect();
        self.common.output.show_pages("copies", copies, names, page, |_, style| table(&reports, style))?;
        note::warn(&copies.translation.warnings);
        if reports.iter().any(|report| report.interrupted) {
            match self.common.resume() {
                Some(_) => note!("run the same command again to resume"),
                None => note!("this copy cannot be resumed: use --state or --group to save progress"),
            }
            return Ok(Exit::Partly);
        }
        let exit = translated::report_problems(&copies.translation.groups);
        if copies.translation.failures.is_empty() {
            return Ok(exit);
        }
        Err(CliError::failed("the records were copied, but some offsets were not translated")
            .with_details(copies.translation.failures.clone())
            .with_hint("choose those offsets with `logbus groups reset-offsets`; --to-earliest skips no record")
            .with_exit(Exit::Partly))
    }
}

/// Runs copies one after another or, if they never end, all at once.
async fn run_all(jobs: Vec<Job>, since: Option<&str>) -> Result<Vec<(Job, Outcome)>, CliError> {
    let stop = stop_on_interrupt();
    if jobs.iter().any(|job| job.until == Until::Never) {
        return LocalSet::new().run_until(follow_all(jobs, since, stop)).await;
    }
    let mut copies = Vec::new();
    for job in jobs {
        let bar = Bar::new();
        let outcome = copy::run_bounded(&job, since, &stop, |progress| bar.show(&progress)).await;
        bar.finish();
        let outcome = outcome.map_err(|e| CliError::from(e).about(&job.from))?;
        let interrupted = outcome.report.interrupted;
        copies.push((job, outcome));
        if interrupted {
            break;
        }
    }
    Ok(copies)
}

async fn follow_all(
    jobs: Vec<Job>,
    since: Option<&str>,
    stop: Arc<AtomicBool>,
) -> Result<Vec<(Job, Outcome)>, CliError> {
    let mut tasks = JoinSet::new();
    for job in jobs {
        let (since, stop) = (since.map(str::to_owned), Arc::clone(&stop));
        tasks.spawn_local(async move {
            let outcome = copy::run_bounded(&job, since.as_deref(), &stop, |_| {}).await;
            // If one copy fails, the others save their progress and end too.
            stop.fetch_or(outcome.is_err(), Ordering::AcqRel);
            let outcome = outcome.map_err(|e| CliError::from(e).about(&job.from))?;
            Ok((job, outcome))
        });
    }
    tasks.join_all().await.into_iter().collect()
}
