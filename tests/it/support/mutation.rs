//! Seeded random mutation of bytes.

/// A small random number generator with a fixed seed, so that failures are reproducible.
pub struct SeededRng(pub u64);

impl SeededRng {
    /// Returns a number in `0..below`.
    pub fn next_below(&mut self, below: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % below.max(1) as u64) as usize
    }
}

/// Extreme values for length and count fields.
pub const EXTREME_LENGTHS: [[u8; 4]; 5] =
    [[0x7f, 0xff, 0xff, 0xff], [0xff; 4], [0x80, 0, 0, 0], [0, 0, 0xff, 0xff], [0xff, 0xff, 0xff, 0x7f]];

/// Changes bytes in one to four places.
pub fn mutate(rng: &mut SeededRng, bytes: &mut Vec<u8>) {
    for _ in 0..=rng.next_below(3) {
        let at = rng.next_below(bytes.len().max(1));
        match rng.next_below(5) {
            0 => bytes.truncate(at),
            1 => bytes.extend_from_slice(&EXTREME_LENGTHS[rng.next_below(EXTREME_LENGTHS.len())]),
            2 => {
                let extreme = EXTREME_LENGTHS[rng.next_below(EXTREME_LENGTHS.len())];
                bytes.iter_mut().skip(at).zip(extreme).for_each(|(byte, n)| *byte = n);
            }
            3 => bytes.iter_mut().skip(at).take(10).for_each(|byte| *byte = 0xff),
            _ => {
                let noise = rng.next_below(256) as u8;
                if let Some(byte) = bytes.get_mut(at) {
                    *byte = noise;
                }
            }
        }
    }
}

/// Returns the number of mutated inputs to try: `LOGBUS_FUZZ`, or the default.
pub fn fuzz_rounds(default_rounds: u64) -> u64 {
    std::env::var("LOGBUS_FUZZ").ok().and_then(|n| n.parse().ok()).unwrap_or(default_rounds)
}
