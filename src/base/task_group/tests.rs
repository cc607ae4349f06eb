use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

use super::policy::{Policy, Sample};
use super::*;

/// Returns a group that shares a worker until the test says otherwise.
fn shared() -> (TaskGroup, Started) {
    let group = TaskGroup::default();
    let started = group.start_runner();
    group.queue.share();
    (group, started)
}

fn is_runner() -> bool {
    RUNNING.try_with(|_| ()).is_ok()
}

/// Returns once the runner polls the calling member.
async fn move_to_runner() {
    while !is_runner() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn load_or_a_stuck_runner_spreads_the_group_until_it_has_been_calm_for_a_while() {
    let calm = Sample { cores: 0.2, is_stuck: false, is_shared: true };
    for trouble in [Sample { cores: 0.7, ..calm }, Sample { is_stuck: true, ..calm }] {
        let mut policy = Policy::default();
        assert!(policy.shares(calm) && policy.shares(Sample { cores: 0.5, ..calm }));
        assert!(!policy.shares(trouble));
        let mut spread = |sample| policy.shares(Sample { is_shared: false, ..sample });
        assert!((0..9).all(|_| !spread(calm)));
        assert!(!spread(trouble));
        assert_eq!((0..20).position(|_| spread(calm)), Some(9));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn no_wakeup_is_lost_however_often_the_group_is_shared_and_spread() {
    const MEMBERS: usize = 8;
    const ROUNDS: usize = 3000;
    let (group, _started) = shared();
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..MEMBERS).map(|_| mpsc::unbounded_channel()).unzip();
    let by_runner = Arc::new(AtomicUsize::new(0));
    let is_done = Arc::new(AtomicBool::new(false));
    // Each member passes tokens to the next, so that a single lost wakeup stops the ring.
    let spawn_member = |(at, mut tokens): (usize, mpsc::UnboundedReceiver<()>)| {
        let next = senders[(at + 1) % MEMBERS].clone();
        let by_runner = Arc::clone(&by_runner);
        group.spawn(async move {
            move_to_runner().await;
            for round in 0..ROUNDS {
                by_runner.fetch_add(usize::from(is_runner()), Ordering::Relaxed);
                let _ = next.send(());
                if round % 7 == at {
                    tokio::task::yield_now().await;
                }
                tokens.recv().await.unwrap();
            }
        })
    };
    let members: Vec<_> = receivers.into_iter().enumerate().map(spawn_member).collect();
    let queue = Arc::clone(&group.queue);
    let stop = Arc::clone(&is_done);
    let switcher = std::thread::spawn(move || {
        while !stop.load(Ordering::Relaxed) {
            for switch in [Queue::spread, Queue::share] {
                switch(&queue);
                std::thread::sleep(Duration::from_micros(50));
            }
        }
    });
    for member in members {
        member.await.unwrap();
    }
    is_done.store(true, Ordering::Relaxed);
    switcher.join().unwrap();
    assert!(by_runner.load(Ordering::Relaxed) >= MEMBERS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_ends_only_its_own_member() {
    let (group, _started) = shared();
    let failing = group.spawn(async {
        move_to_runner().await;
        panic!("expected");
    });
    assert!(failing.await.unwrap_err().is_panic());
    group.spawn(move_to_runner()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_aborted_member_is_dropped_before_its_task_is_joined() {
    let (group, _started) = shared();
    let (held, (running, is_running)) = (Arc::new(()), oneshot::channel());
    let copy = Arc::clone(&held);
    let member = group.spawn(async move {
        let _copy = copy;
        move_to_runner().await;
        running.send(()).unwrap();
        std::thread::sleep(Duration::from_millis(50));
        pending::<()>().await;
    });
    is_running.await.unwrap();
    member.abort();
    assert!(member.await.unwrap_err().is_cancelled());
    assert_eq!(Arc::strong_count(&held), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_announces_blocking_does_not_delay_the_others() {
    let (group, _started) = shared();
    let ((ask, asked), (answer, answered)) = (oneshot::channel(), std::sync::mpsc::channel());
    group.spawn(async move { answer.send(asked.await.unwrap()).unwrap() });
    let blocking = group.spawn(async move {
        move_to_runner().await;
        ask.send(7).unwrap();
        before_blocking();
        assert_eq!(tokio::task::block_in_place(|| answered.recv()), Ok(7));
    });
    blocking.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sockets_are_served_while_a_member_blocks_without_announcing_it() {
    let (group, _started) = shared();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let mut server = listener.accept().await.unwrap().0;
    let ((blocks, is_blocked), (release, released)) = (oneshot::channel(), std::sync::mpsc::channel());
    group.spawn(async move { release.send(server.read_u8().await.unwrap()).unwrap() });
    let blocking = group.spawn(async move {
        move_to_runner().await;
        blocks.send(()).unwrap();
        assert_eq!(released.recv(), Ok(7));
    });
    is_blocked.await.unwrap();
    let queue = Arc::clone(&group.queue);
    let runtime = Handle::current();
    std::thread::spawn(move || monitor::run(&queue, &runtime));
    client.write_u8(7).await.unwrap();
    blocking.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sockets_are_served_while_a_member_of_a_spread_group_blocks() {
    let group = TaskGroup::default();
    let _started = group.start().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let mut server = listener.accept().await.unwrap().0;
    let ((blocks, is_blocked), (release, released)) = (oneshot::channel(), std::sync::mpsc::channel());
    group.spawn(async move { release.send(server.read_u8().await.unwrap()).unwrap() });
    let blocking = group.spawn(async move {
        // The worker that serves the timers and sockets wakes up for this, and the other one sleeps on.
        tokio::time::sleep(Duration::from_millis(30)).await;
        blocks.send(()).unwrap();
        assert_eq!(released.recv(), Ok(7));
    });
    is_blocked.await.unwrap();
    client.write_u8(7).await.unwrap();
    blocking.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_waits_that_use_no_cpu_count_as_load() {
    for is_shared in [true, false] {
        let (group, _started) = shared();
        let queue = Arc::clone(&group.queue);
        let member = group.spawn(async move {
            move_to_runner().await;
            if !is_shared {
                queue.spread();
            }
            for _ in 0..5 {
                tokio::task::yield_now().await;
                std::thread::sleep(Duration::from_millis(2));
            }
        });
        member.await.unwrap();
        assert!(group.queue.meter.finished() >= Duration::from_millis(10));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_outlive_the_runner() {
    let (group, started) = shared();
    let (stopped, is_stopped) = oneshot::channel();
    let member = group.spawn(async move {
        move_to_runner().await;
        drop(started);
        stopped.send(()).unwrap();
        while is_runner() {
            tokio::task::yield_now().await;
        }
    });
    is_stopped.await.unwrap();
    member.await.unwrap();
    group.queue.share();
    assert!(!group.queue.is_shared());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_joins_the_group_only_within_its_scope() {
    let (group, _started) = shared();
    let outside = spawn(async {
        tokio::task::yield_now().await;
        assert!(!is_runner());
    });
    outside.await.unwrap();
    group.scope(async { spawn(move_to_runner()).await.unwrap() }).await;
}
