//! A local search that lowers the imbalance. It takes the steps with the most gain per byte first.
//!
//! A step moves one replica or leadership, or moves one onto a broker and another off it. Moving a replica back refunds
//! its cost, so the search also drops the moves that the result does not need.

use crate::balance::{Balance, Item, NOISE, Quantity};
use crate::draft::Draft;
use crate::placement;
use logbus_model::SortRows as _;

/// The gain that copying one broker's share of the bytes must bring.
const PRICE: f64 = 0.01;
/// The cost of any move, as a part of the size of an average replica.
const FIXED_COST: f64 = 0.02;
/// The number of brokers times partitions up to which each broker is compared with all others.
const SMALL_CLUSTER: usize = 20_000;
/// In a larger cluster, the number of partners in the same rack, and in any rack.
const PARTNERS: usize = 3;
/// The most pairs of moves that are tried for one broker.
const MAX_PAIRS: usize = 40_000;
/// One scan of a broker's moves takes one step for each this many partitions, which keeps the time per step constant.
const PARTITIONS_PER_STEP: usize = 8;
/// The number of moves that a search may evaluate in a small cluster.
const SMALL_BUDGET: usize = 20_000_000;
/// The same in a large cluster, at least and for each replica. This bounds the time linearly.
const LARGE_BUDGET: (usize, usize) = (3_000_000, 70);
/// In a large cluster, a round that removes less than this part of the imbalance is the last.
const MIN_PROGRESS: f64 = 0.001;

/// What a search may move.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Steps {
    Replicas,
    /// Only replicas that are being copied anyway.
    NewReplicas,
    Leaders,
}

#[derive(Clone, Copy)]
struct Shift {
    partition: usize,
    from: usize,
    to: usize,
}

/// One shift, or one onto a broker and another off it.
#[derive(Clone, Copy)]
struct Step(Shift, Option<Shift>);

/// A shift, with what the search needs to know about it.
struct Priced {
    shift: Shift,
    leaving: Item,
    arriving: Item,
    cost: f64,
}

pub(crate) struct Search<'s, 'a> {
    draft: &'s mut Draft<'a>,
    balance: &'s mut Balance,
    steps: Steps,
    /// Whether a gain must hold although the figures may be off.
    is_certain: bool,
    price: f64,
    mean_bytes: f64,
    fixed_cost: f64,
    budget: usize,
}

fn is_small(draft: &Draft<'_>) -> bool {
    draft.targets.len() * draft.placements.len() <= SMALL_CLUSTER
}

impl<'s, 'a> Search<'s, 'a> {
    pub(crate) fn new(draft: &'s mut Draft<'a>, balance: &'s mut Balance, steps: Steps) -> Search<'s, 'a> {
        let replicas: usize = draft.placements.iter().map(|placement| placement.factor).sum();
        let bytes: f64 = draft.placements.iter().map(|p| p.bytes as f64 * p.factor as f64).sum();
        let brokers = draft.targets.len().max(1) as f64;
        // If only counts matter, they must be reached at any price.
        let price = if balance.measures[0].quantity == Quantity::Replicas { PRICE / 1e6 } else { PRICE };
        let mean_bytes = (bytes / brokers).max(1.0);
        let fixed_cost = FIXED_COST * brokers / replicas.max(1) as f64;
        let budget = if is_small(draft) { SMALL_BUDGET } else { LARGE_BUDGET.0.max(LARGE_BUDGET.1 * replicas) };
        Search { draft, balance, steps, is_certain: false, price, mean_bytes, fixed_cost, budget }
    }

    /// Returns whether a broker is outside the tolerance, and a step helps even if the figures are slightly off.
    /// [`Search::run`] goes on while any step helps, so noise does not cause a second plan.
    pub(crate) fn is_worthwhile(&mut self) -> bool {
        self.is_certain = true;
        let outside = self.brokers(|search, broker| !search.balance.is_within_tolerance(broker));
        let found = outside.iter().any(|broker| !self.single_steps(*broker).is_empty())
            || is_small(self.draft) && !outside.is_empty() && self.has_double_step();
        self.is_certain = false;
        found
    }

    /// Returns whether a double step involves a broker that is outside the tolerance.
    fn has_double_step(&mut self) -> bool {
        self.brokers(|_, _| true).into_iter().any(|broker| {
            let steps = self.double_steps(broker).into_iter();
            let mut involved =
                steps.flat_map(|(_, Step(first, second))| [first.from, broker, second.map_or(broker, |last| last.to)]);
            involved.any(|broker| !self.balance.is_within_tolerance(broker))
        })
    }

    /// Takes steps until none helps. Returns whether it has taken any.
    pub(crate) fn run(&mut self) -> bool {
        let mut has_moved = false;
        let mut before = self.imbalance();
        while self.sweep(Search::single_steps) || self.sweep(Search::double_steps) {
            has_moved = true;
            if !self.has_progressed(&mut before) {
                break;
            }
        }
        self.draft.is_cut_short |= self.budget == 0 && self.steps != Steps::NewReplicas;
        has_moved
    }

    fn imbalance(&self) -> f64 {
        self.draft.targets.iter().map(|broker| self.balance.penalty(*broker)).sum()
    }

    fn has_progressed(&self, before: &mut f64) -> bool {
        let now = self.imbalance();
        is_small(self.draft) || now <= std::mem::replace(before, now) * (1.0 - MIN_PROGRESS)
    }

    /// Improves the brokers in turn, the worst first, until none of them has a step left.
    fn sweep(&mut self, find: fn(&mut Self, usize) -> Vec<(f64, Step)>) -> bool {
        let mut active = self.brokers(|_, _| true);
        let mut has_moved = false;
        let mut before = self.imbalance();
        while !active.is_empty() {
            active.retain(|broker| {
                let found = if self.budget > 0 { find(self, *broker) } else { Vec::new() };
                self.take_best(found)
            });
            has_moved |= !active.is_empty();
            if !self.has_progressed(&mut before) {
                break;
            }
            self.sort_worst_first(&mut active);
        }
        has_moved
    }

    fn brokers(&self, is_wanted: impl Fn(&Self, usize) -> bool) -> Vec<usize> {
        let mut brokers = Vec::from_iter(self.draft.targets.iter().copied().filter(|b| is_wanted(self, *b)));
        self.sort_worst_first(&mut brokers);
        brokers
    }

    fn sort_worst_first(&self, brokers: &mut Vec<usize>) {
        let mut rated: Vec<(f64, usize)> = brokers.iter().map(|b| (self.balance.penalty(*b), *b)).collect();
        rated.sort_rows_by(|a, b| b.0.total_cmp(&a.0));
        *brokers = rated.into_iter().map(|(_, broker)| broker).collect();
    }

    /// Takes the best steps, as long as each is still about as good as when it was found.
    fn take_best(&mut self, mut found: Vec<(f64, Step)>) -> bool {
        let replicas_per_broker = self.draft.placements.len() * 3 / self.draft.targets.len();
        let mut left = (replicas_per_broker / PARTITIONS_PER_STEP).max(1);
        found.sort_rows_by(|a, b| b.0.total_cmp(&a.0));
        for &(rank, step) in &found {
            if left > 0 && self.rank_now(step).is_some_and(|now| now >= rank * 0.5) {
                [Some(step.0), step.1].into_iter().flatten().for_each(|shift| self.take(shift));
                left -= 1;
            }
        }
        !found.is_empty()
    }

    fn take(&mut self, Shift { partition, from, to }: Shift) {
        if self.steps == Steps::Leaders {
            let item = self.balance.item(partition, 0);
            self.balance.remove(from, &item);
            self.balance.add(to, &item);
            self.draft.set_leader(partition, to);
        } else {
            placement::remove(self.draft, self.balance, partition, from);
            placement::add(self.draft, self.balance, partition, to);
        }
    }

    /// Returns a shift's items and cost, if the hard limits allow it.
    fn priced(&self, shift @ Shift { partition, from, to }: Shift) -> Option<Priced> {
        let placement = &self.draft.placements[partition];
        let is_preferred = |broker: usize| f64::from(u8::from(placement.original[0].broker == broker));
        let leader_cost = self.fixed_cost * (is_preferred(from) - is_preferred(to));
        if self.steps == Steps::Leaders {
            let item = self.balance.item(partition, 0);
            let priced = Priced { shift, leaving: item, arriving: item, cost: leader_cost };
            return self.draft.may_lead(partition, from, to).then_some(priced);
        }
        let slot = placement.slot(from).filter(|slot| slot.is_new || self.steps == Steps::Replicas)?;
        let margin = if self.is_certain { NOISE } else { 0.0 };
        if !self.draft.may_move(partition, from, to) || !self.draft.fits(partition, to, margin) {
            return None;
        }
        let copies = f64::from(i8::from(placement.original_slot(to).is_none()) - i8::from(slot.is_new));
        let [leaving, arriving] = [slot.bytes, placement.bytes_on(to)].map(|bytes| self.balance.item(partition, bytes));
        let cost = copies * (placement.bytes as f64 / self.mean_bytes + self.fixed_cost) + leader_cost;
        Some(Priced { shift, leaving, arriving, cost })
    }

    /// Returns the gain per cost, if the step is worth its cost.
    fn rank(&self, gain: f64, cost: f64) -> Option<f64> {
        let caution = if self.is_certain { 2.0 } else { 1.0 };
        let surplus = gain - caution * self.price * cost;
        // The margin ends the search, which could otherwise take ever smaller steps that cost nothing.
        (surplus > caution * self.price * self.fixed_cost / 2.0).then(|| surplus / cost.max(self.fixed_cost / 8.0))
    }

    fn gain(&self, broker: usize, arriving: Option<&Priced>, leaving: Option<&Priced>) -> f64 {
        let nothing = Item::default();
        let arriving = arriving.map_or(&nothing, |p| &p.arriving);
        let leaving = leaving.map_or(&nothing, |p| &p.leaving);
        self.balance.gain(broker, arriving, leaving, self.is_certain)
    }

    fn rank_of(&self, first: &Priced, second: Option<&Priced>) -> Option<f64> {
        let (Shift { from, to, .. }, cost) = (first.shift, first.cost + second.map_or(0.0, |second| second.cost));
        let ends = match second {
            None => self.gain(from, None, Some(first)),
            Some(second) if second.shift.to == from => self.gain(from, Some(second), Some(first)),
            Some(second) => self.gain(from, None, Some(first)) + self.gain(second.shift.to, Some(second), None),
        };
        let rank = self.rank(ends + self.gain(to, Some(first), second), cost)?;
        [Some(first), second].into_iter().flatten().all(|priced| self.keeps_spread(priced.shift)).then_some(rank)
    }

    fn keeps_spread(&self, Shift { partition, from, to }: Shift) -> bool {
        self.balance
            .spread
            .as_ref()
            .is_none_or(|spread| spread.allows(self.draft, partition, from, to, self.is_certain))
    }

    fn rank_now(&self, Step(first, second): Step) -> Option<f64> {
        let second = if let Some(shift) = second { Some(self.priced(shift)?) } else { None };
        self.rank_of(&self.priced(first)?, second.as_ref())
    }

    /// Returns the shifts onto a broker, and those off it.
    fn shifts(&mut self, broker: usize) -> [Vec<Priced>; 2] {
        let draft = &*self.draft;
        let mut onto = Vec::new();
        let mut off = Vec::new();
        let mut tried = 0;
        let mut offer = |partition: usize, from: usize, to: usize| {
            tried += 1;
            let list = if to == broker { &mut onto } else { &mut off };
            list.extend(self.priced(Shift { partition, from, to }));
        };
        let [givers, takers] = self.partners(broker);
        for &partition in &draft.hosted[broker] {
            let placement = &draft.placements[partition];
            if self.steps == Steps::Leaders {
                offer(partition, placement.slots[0].broker, broker);
                placement.brokers().for_each(|to| offer(partition, broker, to));
            } else if placement.slot(broker).is_some_and(|slot| slot.is_new) {
                let original = placement.original.iter().map(|slot| slot.broker).filter(|to| !takers.contains(to));
                original.chain(takers.iter().copied()).for_each(|to| offer(partition, broker, to));
            } else if self.steps == Steps::Replicas {
                takers.iter().for_each(|to| offer(partition, broker, *to));
            }
        }
        for from in givers {
            draft.hosted[from].iter().for_each(|partition| offer(*partition, from, broker));
        }
        self.budget = self.budget.saturating_sub(tried + draft.hosted[broker].len());
        [onto, off]
    }

    /// Returns the brokers to take replicas from, and those to give replicas to.
    fn partners(&self, broker: usize) -> [Vec<usize>; 2] {
        let others = |brokers: &[usize]| Vec::from_iter(brokers.iter().copied().filter(|other| *other != broker));
        if self.steps == Steps::Leaders {
            return Default::default();
        } else if is_small(self.draft) {
            return [others(&self.draft.targets), others(&self.draft.targets)];
        } else if self.balance.penalty(broker) == 0.0 {
            return Default::default();
        }
        let gauges = &self.balance.worst_measure(broker).gauges;
        let surplus = |broker: usize| (gauges[broker].load - gauges[broker].share) / gauges[broker].scale;
        let is_giving = surplus(broker) > 0.0;
        let mut partners = Vec::new();
        for group in [self.draft.racks.neighbors(broker), &self.draft.targets] {
            let mut group = others(group);
            group
                .retain(|other| !partners.contains(other) && (!is_giving || self.draft.space.roomiest(*other).1 > 0.0));
            let count = PARTNERS.min(group.len());
            let sign = if is_giving { 1.0 } else { -1.0 };
            if count < group.len() {
                group.select_nth_unstable_by(count, |a, b| (sign * surplus(*a)).total_cmp(&(sign * surplus(*b))));
            }
            partners.extend(&group[..count]);
        }
        if is_giving { [Vec::new(), partners] } else { [partners, Vec::new()] }
    }

    fn single_steps(&mut self, broker: usize) -> Vec<(f64, Step)> {
        let shifts = self.shifts(broker).into_iter().flatten();
        shifts.filter_map(|priced| Some((self.rank_of(&priced, None)?, Step(priced.shift, None)))).collect()
    }

    /// Returns the steps that move one item onto a broker and another off it: swaps, and paths through the broker.
    fn double_steps(&mut self, broker: usize) -> Vec<(f64, Step)> {
        let [onto, off] = self.shifts(broker);
        let mut pairs = onto.len() * off.len();
        // Fewer shifts are certain to fit. Counting only those would reveal steps that the last search has not tried.
        if std::mem::take(&mut self.is_certain) {
            pairs = self.shifts(broker).iter().map(Vec::len).product();
            self.is_certain = true;
        }
        if pairs > MAX_PAIRS {
            return self.swaps(&onto, &off);
        }
        self.budget = self.budget.saturating_sub(onto.len() * off.len() / 4);
        let own = self.balance.penalty(broker);
        let mut found = Vec::new();
        let at_ends: Vec<f64> = off.iter().map(|second| self.gain(second.shift.to, Some(second), None)).collect();
        for first in &onto {
            let at_start = self.gain(first.shift.from, None, Some(first));
            let most = self.balance.penalty(first.shift.from);
            for (second, at_end) in off.iter().zip(&at_ends) {
                // No broker gains more than its penalty. That rules out most pairs quickly.
                let bound = own + if second.shift.to == first.shift.from { most } else { at_start + at_end };
                if self.is_certain || self.rank(bound, first.cost + second.cost).is_some() {
                    found.extend(self.pair(first, second));
                }
            }
        }
        found
    }

    fn swaps(&mut self, onto: &[Priced], off: &[Priced]) -> Vec<(f64, Step)> {
        if onto.len() * off.len() > MAX_PAIRS * self.draft.targets.len() {
            return Vec::new();
        }
        self.budget = self.budget.saturating_sub(onto.len() * off.len() / self.draft.targets.len());
        let mut by_end = vec![Vec::new(); self.draft.hosted.len()];
        off.iter().for_each(|second| by_end[second.shift.to].push(second));
        let pairs = onto.iter().flat_map(|first| by_end[first.shift.from].iter().map(move |second| (first, *second)));
        pairs.filter_map(|(first, second)| self.pair(first, second)).collect()
    }

    fn pair(&self, first: &Priced, second: &Priced) -> Option<(f64, Step)> {
        Some((self.rank_of(first, Some(second))?, Step(first.shift, Some(second.shift))))
    }
}
