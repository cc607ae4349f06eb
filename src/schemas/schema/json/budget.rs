//! A limit on the work of one validation or comparison. It counts steps, so the result does not depend on the machine.

use std::collections::HashSet;

/// The steps that remain. A step is about as much work as applying one keyword to one value.
pub(crate) struct Budget {
    steps: usize,
    paid: HashSet<usize>,
}

/// The error of an operation that ran out of steps.
pub(crate) struct Exhausted;

impl Budget {
    pub fn new(steps: usize) -> Budget {
        Budget { steps, paid: HashSet::new() }
    }

    /// Takes steps from the budget.
    pub fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.steps = self.steps.saturating_sub(steps);
        if self.steps == 0 { Err(Exhausted) } else { Ok(()) }
    }

    /// Takes the steps for reading, hashing or comparing a text.
    pub fn spend_on_text(&mut self, text: &str) -> Result<(), Exhausted> {
        self.spend(1 + text.len() / 64)
    }

    /// Takes the steps for filling a cache, the first time that this operation uses it, even if it is already filled.
    pub fn spend_once<T>(&mut self, cache: &T, steps: usize) -> Result<(), Exhausted> {
        if self.paid.insert(std::ptr::from_ref(cache).addr()) { self.spend(steps) } else { Ok(()) }
    }
}
