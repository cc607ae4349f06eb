//! Properties of the assignors.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::super::member::topic_names;
use super::super::tests::harness::{T, image};
use super::*;

fn subscriber(number: usize, topics: &[&str]) -> Subscriber {
    let topics = [topic_names(topics.iter().map(|name| (*name).to_owned())), Arc::default()];
    Subscriber { member_id: format!("m{number:04}").into(), topics, ..Subscriber::default() }
}

/// Assigns, and makes the result the previous assignment. Returns the number of partitions that changed their owner.
fn reassign(assignor: Assignor, subscribers: &mut [Subscriber], image: &MetadataImage) -> usize {
    let targets = assignor.assign(subscribers, image);
    let lost = |(subscriber, target): (&mut Subscriber, Partitions)| {
        std::mem::replace(&mut subscriber.previous, target).difference(&subscriber.previous).count()
    };
    subscribers.iter_mut().zip(targets).map(lost).sum()
}

#[test]
fn range_gives_static_members_the_first_ranges() {
    let mut subscribers: Vec<_> = (0..3).map(|number| subscriber(number, &["t"])).collect();
    subscribers[2].instance_id = Some("i".into());
    let targets = Assignor::Range.assign(&subscribers, &image(&[("t", 7)]));
    let expected = [3..5, 5..7, 0..3].map(|range| range.map(|index| (T, index)).collect::<Partitions>());
    assert_eq!(targets, expected);
}

#[test]
fn uniform_moves_only_the_share_of_a_new_member() {
    let image = image(&[("t", 60), ("u", 37), ("v", 3)]);
    let mut subscribers = vec![subscriber(0, &["t", "u", "v"])];
    reassign(Assignor::Uniform, &mut subscribers, &image);
    for number in 1..12 {
        subscribers.push(subscriber(number, &["t", "u", "v"]));
        assert_eq!(reassign(Assignor::Uniform, &mut subscribers, &image), 100 / (number + 1));
    }
    subscribers.remove(3);
    assert_eq!(reassign(Assignor::Uniform, &mut subscribers, &image), 0);
}

#[test]
fn members_read_from_their_own_rack_when_balance_allows_it() {
    let image = image(&[("t", 36), ("u", 36)]);
    for assignor in [Assignor::Uniform, Assignor::Range] {
        let mut subscribers = Vec::new();
        for number in 0..6 {
            let rack = Some(["a", "b", "c"][number / 2].into());
            subscribers.push(Subscriber { rack, ..subscriber(number, &["t", "u"]) });
            reassign(assignor, &mut subscribers, &image);
        }
        for (number, subscriber) in subscribers.iter().enumerate() {
            let local = subscriber.previous.iter().filter(|(_, index)| *index as usize % 3 == number / 2).count();
            assert_eq!((local, subscriber.previous.len()), (12, 12), "{assignor:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(848), ..ProptestConfig::default() })]

    #[test]
    fn assignments_are_complete_balanced_and_stable(
        counts in [1..12i32, 1..12],
        members in prop::collection::vec((prop::sample::subsequence(vec!["t", "u", "v"], 0..=3), 0..4usize), 1..7),
        is_uniform: bool,
    ) {
        let topics = [("t", counts[0]), ("u", counts[0]), ("v", counts[1])];
        let image = image(&topics);
        let assignor = if is_uniform { Assignor::Uniform } else { Assignor::Range };
        let mut subscribers = Vec::new();
        for (number, (names, rack)) in members.iter().enumerate() {
            let rack = ["a", "b", "c"].get(*rack).map(|rack| Arc::from(*rack));
            subscribers.push(Subscriber { rack, ..subscriber(number, names) });
            reassign(assignor, &mut subscribers, &image);
        }
        for (name, count) in topics {
            let topic_id = image.topic_id(name).unwrap();
            let readers: Vec<_> = subscribers.iter().filter(|s| s.topics[0].iter().any(|t| **t == *name)).collect();
            for index in 0..count {
                let owners: Vec<_> = subscribers.iter().filter(|s| s.previous.contains(&(topic_id, index))).collect();
                prop_assert_eq!(owners.len(), readers.len().min(1));
                for owner in owners {
                    prop_assert!(readers.iter().any(|reader| reader.member_id == owner.member_id));
                    let is_balanced = readers.iter().all(|reader| reader.previous.len() + 1 >= owner.previous.len());
                    prop_assert!(is_balanced || !is_uniform);
                    let is_joined = members.iter().all(|(names, _)| names.contains(&"t") == names.contains(&"u"));
                    prop_assert!(is_uniform || !is_joined || name != "u" || owner.previous.contains(&(T, index)));
                }
            }
        }
        prop_assert_eq!(reassign(assignor, &mut subscribers, &image), 0);
    }
}
