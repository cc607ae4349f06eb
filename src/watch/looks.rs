//! Asking for parts, side by side.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::details::{Answer, Question};
use super::parts::{Look, Looked, Part};
use logbus_model::SortRows as _;

/// How long others are waited for once somebody is known to be silent: what they wait for may be the same silence.
const GRACE: Duration = Duration::from_millis(700);

/// So much can be asked for at every interval. More costs a noticeable share of a core, here and at the brokers, and is asked for
/// less often.
const LIGHT: usize = 10_000;
/// What is shown does not grow old between two looks, however much it is.
const SLOWEST: u32 = 4;

/// Where answers come from.
pub trait Source: Send + Sync + 'static {
    /// Asks for one part, or says in one line why there is no answer. Parts are asked for side by side.
    fn look(&self, part: Part) -> impl Future<Output = Result<Look, String>> + Send;

    /// Answers a question about one thing. Who only looks need not.
    fn inquire(&self, _question: Question) -> impl Future<Output = Result<Answer, String>> + Send {
        async { Err("nobody is there to ask".to_owned()) }
    }
}

/// Milliseconds since the epoch.
pub fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}

/// Asks for a part, for as long as it may take.
pub async fn look(source: &impl Source, part: Part) -> Looked {
    let begun = now_ms();
    let late = || Err(format!("no answer within {}s", part.limit().as_secs()));
    let answer = tokio::time::timeout(part.limit(), source.look(part)).await.unwrap_or_else(|_| late());
    Looked { part, begun, at: now_ms(), answer }
}

/// After how many intervals an answer of this size is worth another one.
fn intervals_between(look: &Look) -> u32 {
    let size = match look {
        Look::Partitions(topics) => topics.iter().map(|topic| topic.partitions.len()).sum(),
        Look::Ends(ends) => ends.values().map(HashMap::len).sum(),
        Look::Groups(told) => told.groups.iter().map(|group| group.offsets.len()).sum(),
        _ => 0,
    };
    u32::try_from(size / LIGHT).unwrap_or(SLOWEST).clamp(1, SLOWEST)
}

/// Asks for a part again and again, in its own rhythm, until `tell` says that nobody wants to know.
pub async fn look_forever(
    source: Arc<impl Source>,
    part: Part,
    mut pace: watch::Receiver<Duration>,
    mut tell: impl FnMut(Looked) -> bool,
) {
    loop {
        let begun = tokio::time::Instant::now();
        let looked = look(&*source, part).await;
        let intervals = looked.answer.as_ref().map_or(1, intervals_between);
        if !tell(looked) {
            return;
        }
        // A changed interval counts from the same beginning; a slow cluster is never asked back to back.
        loop {
            let interval = part.every(*pace.borrow_and_update()) * intervals;
            let next = (begun + interval).max(tokio::time::Instant::now() + interval / 4);
            tokio::select! {
                () = tokio::time::sleep_until(next) => break,
                changed = pace.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Asks for a part as [`look_forever`] does, but only while it is the one that is `wanted`.
pub async fn look_while_wanted(
    source: Arc<impl Source>,
    part: Part,
    pace: watch::Receiver<Duration>,
    mut wanted: watch::Receiver<Option<Part>>,
    mut tell: impl FnMut(Looked) -> bool,
) {
    while wanted.wait_for(|wanted| *wanted == Some(part)).await.is_ok() {
        let until_left = async { wanted.wait_for(|wanted| *wanted != Some(part)).await.is_err() };
        tokio::select! {
            () = look_forever(Arc::clone(&source), part, pace.clone(), &mut tell) => return,
            is_over = until_left => if is_over { return },
        }
    }
}

/// Looks at all parts side by side.
pub async fn look_at(source: &Arc<impl Source>, parts: Vec<Part>) -> Vec<Looked> {
    let (silence, silent) = watch::channel(false);
    let mut asked = JoinSet::new();
    for part in parts {
        let (source, mut silent, begun) = (Arc::clone(source), silent.clone(), now_ms());
        asked.spawn(async move {
            let given_up = async {
                if silent.wait_for(|silent| *silent).await.is_err() {
                    return std::future::pending().await;
                }
                tokio::time::sleep(GRACE).await;
            };
            tokio::select! {
                looked = look(&*source, part) => looked,
                () = given_up => Looked { part, begun, at: now_ms(), answer: Err("no answer yet".to_owned()) },
            }
        });
    }
    let mut all = Vec::new();
    while let Some(looked) = asked.join_next().await {
        // A look that panicked is this process's own fault, and ends it.
        let looked = looked.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
        if looked.tells_of_silence() {
            silence.send_replace(true);
        }
        all.push(looked);
    }
    // What a part adds to must be there before it.
    all.sort_rows_by_key(|looked| looked.part);
    all
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;
    use crate::parts::Brokers;

    /// Tells at once that there is no controller, and nothing else ever.
    struct Hangs;

    impl Source for Hangs {
        async fn look(&self, part: Part) -> Result<Look, String> {
            match part {
                Part::Brokers => Ok(Look::Brokers(Brokers { leaderless: Some("gone".into()), ..Brokers::default() })),
                _ => pending().await,
            }
        }
    }

    #[test]
    fn much_is_asked_for_less_often_and_never_seldom() {
        let ends = |count: i32| Look::Ends([("t".to_owned(), (0..count).map(|index| (index, 0)).collect())].into());
        assert_eq!([0, 19_999, 20_000, 400_000].map(|count| intervals_between(&ends(count))), [1, 1, 2, SLOWEST]);
        assert_eq!(intervals_between(&Look::Brokers(Brokers::default())), 1);
    }

    #[tokio::test]
    async fn what_hangs_is_given_up_once_somebody_is_known_to_be_silent() {
        let looked = look_at(&Arc::new(Hangs), Part::ALL.to_vec()).await;
        let given_up = looked.iter().filter(|looked| looked.answer.as_ref().is_err_and(|why| why == "no answer yet"));
        assert_eq!(given_up.count(), Part::ALL.len() - 1);
    }
}
