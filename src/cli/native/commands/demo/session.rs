//! The process that runs the demo's applications and `top`. It starts in the sandbox, with the sandbox's environment.

use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, getppid, kill_process};

use super::brokers::Brokers;
use super::cleanup::Lease;
use super::scenario::SharedScenario;
use super::steps::DemoGuide;
use super::traffic::{Feed, TOPICS};
use super::{billing, consumers, transaction};
use crate::commands::top;
use crate::error::{CliError, Exit};
use logbus_tasks::JoinSet;

const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time that `top` gets to restore the terminal.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn run(parent: i32) -> Result<Exit, CliError> {
    let dir = std::env::current_dir()?;
    let brokers = Brokers::new(&dir, Lease::take(&dir)?)?;
    std::thread::spawn(move || exit_with_parent(parent));

    let scenario = SharedScenario::default();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _applications = runtime.block_on(start_applications(&brokers, &scenario))?;

    top::run_with_guide(Arc::new(DemoGuide::new(brokers, scenario)))
}

/// Writes the history of the topics. Then runs the producers and the consumers until the result is dropped.
async fn start_applications(brokers: &Brokers, scenario: &SharedScenario) -> Result<JoinSet<()>, CliError> {
    let mut tasks = JoinSet::new();

    for topic in TOPICS {
        let mut feed = Feed::new(brokers.client(&format!("{}-producer", topic.name)), topic, Arc::clone(scenario));
        feed.write_history().await?;
        tasks.spawn(feed.run());
    }

    let client = brokers.client(billing::GROUP);
    tasks.spawn(billing::run(client.clone(), Arc::clone(scenario)));
    billing::wait_for_first_commits(&client).await?;

    for group in consumers::GROUPS {
        consumers::skip_history(&brokers.client(group.id), group).await?;
        for number in 1..=group.members {
            let client = brokers.client(&format!("{}-{number}", group.id));
            tasks.spawn(consumers::run(client, group));
        }
    }

    tasks.spawn(transaction::run(brokers.client(transaction::ID), Arc::clone(scenario)));
    Ok(tasks)
}

/// Ends this process once its parent has been killed. Until then, its lease keeps the brokers running.
fn exit_with_parent(parent: i32) {
    while getppid() == Pid::from_raw(parent) {
        std::thread::sleep(PARENT_POLL_INTERVAL);
    }

    // A process can always signal itself.
    let _ = kill_process(getpid(), Signal::TERM);
    std::thread::sleep(EXIT_TIMEOUT);
    let _ = kill_process(getpid(), Signal::KILL);
}
