use std::future::pending;

use tokio::sync::oneshot;

use super::*;

#[tokio::test]
async fn a_task_returns_its_output() {
    assert_eq!(spawn(async { "async".to_owned() }).await.unwrap(), "async");
    assert_eq!(spawn_blocking(|| vec![1, 2]).await.unwrap(), [1, 2]);
}

#[tokio::test]
async fn an_output_that_is_itself_a_boxed_any_is_not_unwrapped() {
    let output: AnyOutput = spawn(async { Box::new(7) as AnyOutput }).await.unwrap();
    assert_eq!(output.downcast_ref(), Some(&7));
}

#[tokio::test]
async fn a_panic_and_an_abort_reach_the_handle() {
    assert!(spawn_blocking::<()>(|| panic!("expected")).await.unwrap_err().is_panic());
    let task = spawn(pending::<()>());
    task.abort();
    assert!(task.await.unwrap_err().is_cancelled());
}

#[tokio::test]
async fn a_set_joins_every_task() {
    let mut set: JoinSet<i32> = (1..=3).map(|number| async move { number }).collect();
    set.spawn(async { 4 });
    let mut outputs = set.join_all().await;
    outputs.sort_unstable();
    assert_eq!(outputs, [1, 2, 3, 4]);
}

#[tokio::test]
async fn dropping_a_set_aborts_its_tasks() {
    let (sender, receiver) = oneshot::channel::<()>();
    let mut set = JoinSet::new();
    set.spawn(async move {
        let _sender = sender;
        pending::<()>().await;
    });
    drop(set);
    assert!(receiver.await.is_err());
}
