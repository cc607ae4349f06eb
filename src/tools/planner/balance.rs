//! Measures imbalance as one number: the weighted distance of each broker from its share of each quantity.
//!
//! A single smooth number, instead of a list of goals, keeps a small error in the input from changing the outcome.

use crate::Goal;
use crate::draft::Draft;
use crate::spread::{Spread, Topic, skew};

/// The error that is assumed in every size and rate. Balancing aims this far inside its tolerance.
pub(crate) const NOISE: f64 = 0.05;
/// A broker's bytes below which a difference matters proportionally less.
const SMALL_BYTES: f64 = 1e6;
/// The same for bytes per second.
const SMALL_RATE: f64 = 1e5;
/// The tolerance of a disk that is emptier than this is that of a disk this full. Leveling it would gain nothing.
const NEARLY_EMPTY: f64 = 0.2;
/// The share of the cluster's bytes or traffic from which a topic is busy.
pub(crate) const BUSY_SHARE: f64 = 0.01;

/// What a measure counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quantity {
    /// Bytes above the disk limit.
    Overflow,
    Disk,
    Input,
    Replicas,
    /// The replicas of a busy topic. A broker needs enough of them to lead its share.
    TopicReplicas,
    Output,
    Leaders,
    TopicLeaders,
}

impl Quantity {
    const fn weight(self) -> f64 {
        match self {
            Quantity::Overflow => 10.0,
            Quantity::Disk => 2.0,
            Quantity::Input | Quantity::Output => 1.0,
            Quantity::TopicReplicas | Quantity::TopicLeaders => 0.2,
            Quantity::Replicas => 0.1,
            Quantity::Leaders => 0.02,
        }
    }

    const fn is_count(self) -> bool {
        !matches!(self, Quantity::Overflow | Quantity::Disk | Quantity::Input | Quantity::Output)
    }
}

/// One broker's part of a quantity.
#[derive(Clone, Copy, Default)]
pub(crate) struct Gauge {
    pub load: f64,
    pub share: f64,
    /// The range that the plan aims at.
    low: f64,
    high: f64,
    /// The load that counts as 100%, or 0 if the broker takes no part.
    pub scale: f64,
    /// The sum of the squares of the parts of the load, from which its likely error follows.
    squares: f64,
}

impl Gauge {
    fn penalty(&self, load: f64) -> f64 {
        let excess = (self.low - load).max(load - self.high);
        if excess > 0.0 && self.scale > 0.0 { excess / self.scale * (1.0 + excess / self.scale) } else { 0.0 }
    }
}

/// One quantity on all brokers.
pub(crate) struct Measure {
    pub quantity: Quantity,
    /// A partition of the topic, for the quantities of one topic.
    pub partition: usize,
    pub gauges: Vec<Gauge>,
    weight: f64,
    /// How far beyond the aim a load is still within the tolerance, as a part of its scale.
    slack: f64,
    /// The likely error of a share, as a part of it.
    share_error: f64,
}

impl Measure {
    /// Returns by how much of its scale a broker is above (positive) or below the tolerance.
    pub(crate) fn excess(&self, broker: usize) -> f64 {
        let Gauge { load, low, high, scale, .. } = self.gauges[broker];
        let beyond = |distance: f64| if scale > 0.0 { (distance / scale - self.slack).max(0.0) } else { 0.0 };
        beyond(load - high) - beyond(low - load)
    }

    fn gain(&self, broker: usize, change: f64) -> f64 {
        let gauge = &self.gauges[broker];
        self.weight * (gauge.penalty(gauge.load) - gauge.penalty(gauge.load + change))
    }

    /// Returns the gain that remains if every figure is off in the worst way.
    fn certain_gain(&self, broker: usize, arriving: f64, leaving: f64) -> f64 {
        if self.quantity.is_count() {
            let gain = self.gain(broker, arriving - leaving);
            let is_weighted = matches!(self.quantity, Quantity::TopicReplicas | Quantity::TopicLeaders);
            // The weight of a topic follows from its share.
            let error = 2.0 * NOISE * (self.weight + self.quantity.weight() * BUSY_SHARE) / self.weight;
            return if is_weighted { gain - gain.abs() * error } else { gain };
        }
        let gauge = &self.gauges[broker];
        let rest = gauge.load - leaving;
        let error = likely_error(rest, gauge.squares - leaving * leaving) + self.share_error * gauge.share;
        let corner = |signs: u8| {
            let sign = |bit: u8| if signs >> bit & 1 == 0 { -1.0 } else { 1.0 };
            let with = |amount: f64, bit| gauge.penalty(rest + sign(0) * error + amount * (1.0 + sign(bit) * NOISE));
            with(leaving, 1) - with(arriving, 2)
        };
        self.weight * (0..8).map(corner).fold(f64::INFINITY, f64::min)
    }
}

/// Returns the error of a sum. The errors of many small parts cancel out.
fn likely_error(sum: f64, squares: f64) -> f64 {
    NOISE * sum.min(2.0 * squares.max(0.0).sqrt()).max(0.0)
}

/// What a replica or a leadership adds to its broker.
#[derive(Clone, Copy, Default)]
pub(crate) struct Item {
    bytes: f64,
    rate: f64,
    count: f64,
    /// The position of its topic's measure.
    topic: Option<usize>,
}

impl Item {
    pub(crate) fn amount(&self, quantity: Quantity) -> f64 {
        match quantity {
            Quantity::Overflow | Quantity::Disk => self.bytes,
            Quantity::Input | Quantity::Output => self.rate,
            _ => self.count,
        }
    }
}

/// The measures of replicas, or those of leaders.
pub(crate) struct Balance {
    /// Those of the whole cluster, and then those of topics.
    pub measures: Vec<Measure>,
    of_cluster: usize,
    items: Vec<Item>,
    topics: Vec<Topic>,
    /// The limit that keeps each topic spread, unless only counts matter.
    pub spread: Option<Spread>,
}

impl Balance {
    pub(crate) fn of_replicas(draft: &Draft<'_>, goal: &Goal) -> Balance {
        use Quantity::{Disk, Input, Overflow, Replicas, TopicReplicas};
        let (quantities, of_topics, tolerance): (&[Quantity], _, _) = match goal {
            Goal::Onto(_) => (&[Replicas], None, 0.0),
            Goal::Balance { tolerance, .. } => (&[Overflow, Disk, Input, Replicas], Some(TopicReplicas), *tolerance),
            _ => (&[Disk, Input, Replicas], None, 0.0),
        };
        let rates = draft.snapshot.partitions.iter().map(|partition| partition.bytes_in_per_second.unwrap_or(0.0));
        let mut balance = Balance::new(draft, quantities, of_topics, rates);
        let mut totals = vec![0.0; balance.measures.len()];
        for (index, placement) in draft.placements.iter().enumerate() {
            for slot in placement.slots.iter().filter(|slot| draft.is_target[slot.broker]) {
                balance.add(slot.broker, &balance.item(index, slot.bytes));
            }
            let item = balance.items[index];
            let missing = placement.factor.saturating_sub(placement.slots.len());
            let add = |(total, measure): (&mut f64, &Measure)| *total += item.amount(measure.quantity) * missing as f64;
            totals.iter_mut().zip(&balance.measures).take(balance.of_cluster).for_each(add);
        }
        let by_disk = if matches!(goal, Goal::Onto(_)) { None } else { capacities(draft) };
        for (measure, missing) in balance.measures.iter_mut().zip(totals) {
            let weights = by_disk.as_deref().filter(|_| matches!(measure.quantity, Overflow | Disk | Replicas));
            measure.share_out(&draft.targets, weights, missing, tolerance);
            for &broker in &draft.targets {
                let gauge = &mut measure.gauges[broker];
                match measure.quantity {
                    Overflow => (gauge.low, gauge.high) = (0.0, gauge.load + draft.space.total(broker)),
                    Disk => {
                        let floor = NEARLY_EMPTY * weights.map_or(0.0, |sizes| sizes[broker]);
                        let more = tolerance * (floor - gauge.scale).max(0.0);
                        (gauge.low, gauge.high) = (gauge.low - more, gauge.high + more);
                    }
                    TopicReplicas => {
                        let leaders = gauge.share / draft.placements[measure.partition].factor as f64;
                        (gauge.low, gauge.high) = ((leaders + 1e-9).floor(), f64::INFINITY);
                        gauge.scale = leaders.max(1.0);
                    }
                    _ => {}
                }
            }
        }
        let parts = parts(draft, &draft.targets, by_disk.as_deref());
        balance.spread = (!matches!(goal, Goal::Onto(_))).then(|| Spread::new(&balance.topics, parts, false));
        balance
    }

    pub(crate) fn of_leaders(draft: &Draft<'_>, tolerance: f64) -> Balance {
        let rates = draft.snapshot.partitions.iter().zip(&draft.placements).map(|(p, now)| p.output(now.factor));
        let quantities = [Quantity::Output, Quantity::Leaders];
        let mut balance = Balance::new(draft, &quantities, Some(Quantity::TopicLeaders), rates);
        for (index, placement) in draft.placements.iter().enumerate() {
            balance.add(placement.slots[0].broker, &balance.item(index, 0));
        }
        let with_replicas = Vec::from_iter(draft.targets.iter().copied().filter(|b| !draft.hosted[*b].is_empty()));
        balance.measures.iter_mut().for_each(|measure| measure.share_out(&with_replicas, None, 0.0, tolerance));
        balance.spread = Some(Spread::new(&balance.topics, parts(draft, &with_replicas, None), true));
        balance
    }

    fn new(
        draft: &Draft<'_>,
        quantities: &[Quantity],
        of_topics: Option<Quantity>,
        rates: impl Iterator<Item = f64>,
    ) -> Balance {
        let measure = |quantity: Quantity, partition, share: f64| Measure {
            quantity,
            partition,
            gauges: vec![Gauge::default(); draft.hosted.len()],
            weight: quantity.weight() * share,
            slack: 0.0,
            share_error: 0.0,
        };
        let mut measures: Vec<Measure> = quantities.iter().map(|quantity| measure(*quantity, 0, 1.0)).collect();
        let sized = draft.placements.iter().zip(rates);
        let mut items: Vec<Item> =
            sized.map(|(now, rate)| Item { bytes: now.bytes as f64, rate, count: 1.0, topic: None }).collect();
        let sums = |items: &[Item]| items.iter().fold((0.0, 0.0), |sum, item| (sum.0 + item.bytes, sum.1 + item.rate));
        let (all_bytes, all_rate) = sums(&items);
        let mut topics = Vec::new();
        let mut first = 0;
        for topic in draft.snapshot.partitions.chunk_by(|a, b| a.topic == b.topic) {
            let items = &mut items[first..first + topic.len()];
            let (bytes, rate) = sums(items);
            let share = (bytes / all_bytes.max(1.0)).max(rate / all_rate.max(SMALL_RATE)) - BUSY_SHARE;
            let skew = skew(items.iter().map(|item| item.bytes)).max(skew(items.iter().map(|item| item.rate)));
            topics.push(Topic { partitions: first..first + topic.len(), share: share.max(0.0), skew });
            if let Some(quantity) = of_topics.filter(|_| share > 0.0 && topic.len() > 1) {
                items.iter_mut().for_each(|item| item.topic = Some(measures.len()));
                measures.push(measure(quantity, first, share));
            }
            first += topic.len();
        }
        Balance { measures, of_cluster: quantities.len(), items, topics, spread: None }
    }

    /// Returns the item of a partition, with the size of one of its replicas.
    pub(crate) fn item(&self, partition: usize, bytes: u64) -> Item {
        Item { bytes: bytes as f64, ..self.items[partition] }
    }

    pub(crate) fn add(&mut self, broker: usize, item: &Item) {
        self.change(broker, item, 1.0);
    }

    pub(crate) fn remove(&mut self, broker: usize, item: &Item) {
        self.change(broker, item, -1.0);
    }

    fn change(&mut self, broker: usize, item: &Item, sign: f64) {
        for measure in (0..self.of_cluster).chain(item.topic) {
            let amount = item.amount(self.measures[measure].quantity);
            let gauge = &mut self.measures[measure].gauges[broker];
            (gauge.load, gauge.squares) = (gauge.load + sign * amount, gauge.squares + sign * amount * amount);
        }
    }

    /// Returns by how much the imbalance falls if one item arrives at a broker and another leaves. Either may be the
    /// default, which is nothing. With `is_certain`, the result allows for errors in the figures.
    pub(crate) fn gain(&self, broker: usize, arriving: &Item, leaving: &Item, is_certain: bool) -> f64 {
        let gain = |measure: &Measure, arriving: f64, leaving: f64| match is_certain {
            true => measure.certain_gain(broker, arriving, leaving),
            false => measure.gain(broker, arriving - leaving),
        };
        let mut sum = 0.0;
        for measure in &self.measures[..self.of_cluster] {
            sum += gain(measure, arriving.amount(measure.quantity), leaving.amount(measure.quantity));
        }
        if arriving.topic != leaving.topic {
            sum += arriving.topic.map_or(0.0, |topic| gain(&self.measures[topic], 1.0, 0.0));
            sum += leaving.topic.map_or(0.0, |topic| gain(&self.measures[topic], 0.0, 1.0));
        }
        sum
    }

    /// Returns a broker's part of the imbalance.
    pub(crate) fn penalty(&self, broker: usize) -> f64 {
        self.measures.iter().map(|m| m.weight * m.gauges[broker].penalty(m.gauges[broker].load)).sum()
    }

    /// Returns the measure that contributes most to a broker's penalty.
    pub(crate) fn worst_measure(&self, broker: usize) -> &Measure {
        let penalty = |m: &Measure| m.weight * m.gauges[broker].penalty(m.gauges[broker].load);
        self.measures.iter().fold(&self.measures[0], |worst, m| if penalty(m) > penalty(worst) { m } else { worst })
    }

    pub(crate) fn is_within_tolerance(&self, broker: usize) -> bool {
        self.measures.iter().all(|measure| measure.excess(broker) == 0.0)
    }
}

impl Measure {
    /// Divides the total among `brokers`, equally or by `weights`. `missing` is the load that no broker has yet.
    fn share_out(&mut self, brokers: &[usize], weights: Option<&[f64]>, missing: f64, tolerance: f64) {
        let sum = |part: &dyn Fn(usize) -> f64| brokers.iter().map(|broker| part(*broker)).sum::<f64>();
        let weight = |broker: usize| weights.map_or(1.0, |weights| weights[broker]);
        let total = sum(&|broker| self.gauges[broker].load) + missing;
        let total_weight = sum(&weight);
        let is_traffic = matches!(self.quantity, Quantity::Input | Quantity::Output);
        if !self.quantity.is_count() && self.quantity != Quantity::Overflow {
            self.slack = NOISE.min(tolerance / 2.0);
            // All replicas of a partition have the same error.
            self.share_error = likely_error(total, 3.0 * sum(&|broker| self.gauges[broker].squares)) / total.max(1.0);
        }
        for &broker in brokers {
            let gauge = &mut self.gauges[broker];
            let share = total * weight(broker) / total_weight;
            gauge.share = share;
            if self.quantity.is_count() {
                // Disks of nearly the same size give the same whole numbers.
                let whole = if (share - share.round()).abs() < 0.01 { share.round() } else { share };
                (gauge.low, gauge.high, gauge.scale) = (whole.floor(), whole.ceil(), share.max(1.0));
            } else {
                gauge.scale = share.max(if is_traffic { SMALL_RATE } else { SMALL_BYTES });
                let band = (tolerance - self.slack) * gauge.scale;
                (gauge.low, gauge.high) = (share - band, share + band);
            }
        }
    }
}

/// Returns each broker's part of a whole that `brokers` share, equally or by `weights`.
fn parts(draft: &Draft<'_>, brokers: &[usize], weights: Option<&[f64]>) -> Vec<f64> {
    let weight = |broker: usize| weights.map_or(1.0, |weights| weights[broker]);
    let total: f64 = brokers.iter().map(|broker| weight(*broker)).sum();
    (0..draft.hosted.len()).map(|broker| weight(broker) / total).collect()
}

/// Returns the disk size of each broker, if all that may get replicas have reported it.
fn capacities(draft: &Draft<'_>) -> Option<Vec<f64>> {
    let brokers = &draft.snapshot.brokers;
    let sizes: Vec<f64> = brokers.iter().map(|b| b.disks.iter().map(|disk| disk.total_bytes as f64).sum()).collect();
    draft.targets.iter().all(|broker| sizes[*broker] > 0.0).then_some(sizes)
}
