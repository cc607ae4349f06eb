//! Rebalances are logged and counted.

use super::*;

fn messages(w: &mut Harness) -> Vec<String> {
    w.shard.take_events().into_iter().map(|event| event.message).collect()
}

fn rebalances(w: &Harness) -> Vec<(String, u64)> {
    w.shard.rebalance_counts().map(|(group, count)| (group.to_string(), count)).collect()
}

fn leave_because(w: &mut Harness, member: &str, reason: &str) {
    let leave = Leave { group: GROUP.into(), members: vec![Leaving { member_id: member.into(), instance_id: None }] };
    let outcome = w.shard.leave(Token(9_000), &leave, &[Some(reason.into())], w.now);
    w.take(outcome);
}

#[test]
fn a_rebalance_is_logged_with_group_generation_member_and_reason() {
    let mut w = harness();
    let member = w.stable("a");
    assert_eq!(
        messages(&mut w),
        [
            "Preparing to rebalance group g in state Empty with old generation 0 (reason: Adding new member a-uuid with \
             group instance id null; client reason: not provided).",
            "Stabilized group g generation 1 with 1 members.",
        ]
    );
    leave_because(&mut w, &member, "consumer poll timeout has expired.");
    let events = w.shard.take_events();
    assert_eq!((&*events[1].group, events[1].generation, events[1].member.as_deref()), (GROUP, 1, Some("a-uuid")));
    assert_eq!(
        events.iter().map(|event| event.message.as_str()).collect::<Vec<_>>(),
        [
            "[Group g] Member a-uuid has left group through explicit `LeaveGroup` request; client reason: consumer poll \
             timeout has expired.",
            "Preparing to rebalance group g in state Stable with old generation 1 (reason: explicit `LeaveGroup` request \
             for (a-uuid) members; client reason: consumer poll timeout has expired.).",
            "Group g with generation 2 is now empty.",
        ]
    );
}

#[test]
fn a_session_timeout_is_logged_and_a_heartbeat_is_not() {
    let mut w = harness();
    let member = w.stable("a");
    messages(&mut w);
    w.heartbeat(&member, 1);
    assert!(messages(&mut w).is_empty());
    w.advance(10_000);
    let logged = messages(&mut w);
    assert_eq!(logged[0], "Member a-uuid in group g has failed, removing it from the group.");
    assert!(logged[1].ends_with("(reason: removing member a-uuid on heartbeat expiration)."), "{logged:?}");
}

#[test]
fn a_client_reason_is_truncated_and_stays_on_one_line() {
    let mut w = harness();
    let member = w.stable("a");
    messages(&mut w);
    leave_because(&mut w, &member, &format!("two\nlines{}", "é".repeat(1_000)));
    assert!(messages(&mut w)[0].ends_with(&format!("client reason: two\\nlines{}", "é".repeat(246))));
}

#[test]
fn rebalances_are_counted_until_the_group_is_deleted() {
    let mut w = harness();
    w.commit("", -1, "t", 1);
    assert!(rebalances(&w).is_empty(), "a group without members never rebalances");
    let member = w.stable("a");
    assert_eq!(rebalances(&w), [(GROUP.to_owned(), 1)]);
    w.leave(&[(&member, None)]);
    assert_eq!(rebalances(&w), [(GROUP.to_owned(), 2)]);
    assert_eq!(w.delete_group(), ErrorCode::None);
    assert!(rebalances(&w).is_empty());
}
