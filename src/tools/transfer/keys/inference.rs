//! Infers a topic's partitioner from the partitions that some of its keys are in. No I/O.
//!
//! A hash can match by chance, a few keys can come from another producer, and all can be older than an increase of the
//! partitions. So each hash gets a *support*: the logarithm of how much likelier it makes the sample than chance does.

use std::collections::BTreeSet;

use logbus_client::Partitioner;

/// One partitioner for each hash, the most common first.
const CANDIDATES: [Partitioner; 4] =
    [Partitioner::Murmur2Random, Partitioner::ConsistentRandom, Partitioner::Fnv1aRandom, Partitioner::Fnv1aReference];

/// Odds of 100 to 1.
const CLEAR: f64 = 4.6;
/// The share of keys that other producers may have placed. It is high, so that a few keys cannot rule out a hash.
const STRAYS: f64 = 0.5;
/// The highest earlier partition count that is considered.
const MAX_EARLIER_COUNT: u32 = 256;

/// Distinct keys, and the partitions that they are in.
#[derive(Clone, Debug)]
pub struct KeySample {
    /// The number of partitions that the topic has now.
    count: u32,
    keys: BTreeSet<(Vec<u8>, u32)>,
}

/// The reason why keys would not go where the topic's other producers put them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// They use another partitioner than the configured one.
    Other {
        /// The user's partitioner.
        configured: Partitioner,
        /// The topic's.
        used: Partitioner,
    },
    /// They choose partitions themselves, or with an unknown partitioner.
    Unexplained,
}

impl Mismatch {
    /// Describes it.
    pub fn fact(self, topic: &str) -> String {
        match self {
            Mismatch::Other { configured, used } => {
                format!("the recent keys of topic {topic} were placed by the partitioner {used}, not by {configured}")
            }
            Mismatch::Unexplained => format!(
                "no known partitioner placed the recent keys of topic {topic}, so a key could go to another partition \
                 than its earlier records"
            ),
        }
    }
}

impl KeySample {
    /// Creates an empty sample of a topic with `count` partitions.
    pub fn new(count: i32) -> KeySample {
        KeySample { count: count.max(1).cast_unsigned(), keys: BTreeSet::new() }
    }

    /// Adds a key. An empty one is no evidence, because librdkafka spreads it.
    pub fn add(&mut self, key: &[u8], partition: i32) {
        if !key.is_empty() {
            self.keys.insert((key.to_vec(), partition.cast_unsigned()));
        }
    }

    /// Chooses the partitioner for new records. Without evidence, that is the configured one, or else Java's.
    ///
    /// # Errors
    /// The sample clearly contradicts the configured partitioner, or all known ones if none is configured.
    pub fn choose(&self, configured: Option<Partitioner>) -> Result<Partitioner, Mismatch> {
        let preferred = configured.unwrap_or_default();
        if self.is_explained(preferred, self.count) {
            return Ok(preferred);
        }

        let (best, support) = self.best();
        let is_clearly_better = support >= CLEAR / 2.0 && support - self.support(preferred) >= CLEAR;
        match configured {
            Some(configured) if is_clearly_better => return Err(Mismatch::Other { configured, used: best }),
            Some(configured) => return Ok(configured),
            None if is_clearly_better => return Ok(best),
            None => {}
        }

        // The evidence of a few keys is weak, but this choice at least keeps each of them in its partition.
        if let Some(only_fit) = CANDIDATES.into_iter().find(|&candidate| self.is_explained(candidate, self.count)) {
            return Ok(only_fit);
        }
        if support < -self.cost_of_increase() - CLEAR && !self.ignores_keys() {
            return Err(Mismatch::Unexplained);
        }
        Ok(preferred)
    }

    /// Returns the partitioner that has clearly placed the keys, if there is one.
    pub fn evident(&self) -> Option<Partitioner> {
        let chosen = self.choose(None).ok()?;
        (self.support(chosen) >= CLEAR).then_some(chosen)
    }

    /// Returns the lower partition count for which all keys were clearly placed, if there is one.
    pub fn earlier_count(&self) -> Option<u32> {
        let partitioner = self.evident().filter(|&partitioner| !self.is_explained(partitioner, self.count))?;
        (2..self.count.min(MAX_EARLIER_COUNT)).find(|&count| self.is_explained(partitioner, count))
    }

    /// Returns the hash and the partition of each key.
    fn hashes(&self, partitioner: Partitioner) -> impl Iterator<Item = (u32, u32)> {
        self.keys.iter().filter_map(move |(key, partition)| Some((partitioner.hash(Some(key))?, *partition)))
    }

    fn is_explained(&self, partitioner: Partitioner, count: u32) -> bool {
        self.hashes(partitioner).all(|(hash, partition)| hash % count == partition)
    }

    /// Returns whether most keys are in several partitions, so that there is no placement to keep.
    fn ignores_keys(&self) -> bool {
        let pairs = self.keys.iter().zip(self.keys.iter().skip(1));
        pairs.filter(|((key, _), (next, _))| key == next).count() * 3 > self.keys.len()
    }

    fn best(&self) -> (Partitioner, f64) {
        let supports = CANDIDATES.into_iter().map(|candidate| (candidate, self.support(candidate)));
        supports.fold((Partitioner::default(), f64::MIN), |best, next| if next.1 > best.1 { next } else { best })
    }

    /// Returns the support that it costs to assume one particular earlier partition count.
    fn cost_of_increase(&self) -> f64 {
        (4.0 * f64::from(self.count)).ln()
    }

    /// Returns the support of a partitioner, with the history of the topic that suits it best.
    fn support(&self, partitioner: Partitioner) -> f64 {
        let hashes = Vec::from_iter(self.hashes(partitioner));
        // `old` is the share of the keys in the earlier partitions that were placed before the increase.
        let support = |earlier: u32, old: f64| {
            let of_key = |&(hash, partition): &(u32, u32)| {
                let odds = |count: u32| if hash % count == partition { f64::from(count) } else { 0.0 };
                let old = if partition < earlier { old } else { 0.0 };
                (STRAYS + (1.0 - STRAYS) * (old * odds(earlier) + (1.0 - old) * odds(self.count))).ln()
            };
            hashes.iter().map(of_key).sum::<f64>()
        };

        let unchanged = support(self.count, 0.0);
        if self.is_explained(partitioner, self.count) {
            return unchanged;
        }
        let earlier_counts = 1..self.count.min(MAX_EARLIER_COUNT);
        let increased = earlier_counts.map(|earlier| support(earlier, 0.5).max(support(earlier, 1.0)));
        increased.map(|support| support - self.cost_of_increase()).fold(unchanged, f64::max)
    }
}

#[cfg(test)]
mod tests;
