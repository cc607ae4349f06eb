//! Seeded random mutation of bytes.

/// A small random number generator with a fixed seed, so that failures are reproducible.
pub struct Dice(pub u64);

impl Dice {
    /// Returns a number in `0..below`.
    pub fn roll(&mut self, below: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % below.max(1) as u64) as usize
    }
}

/// Extreme values for length and count fields.
pub const NASTY: [[u8; 4]; 5] =
    [[0x7f, 0xff, 0xff, 0xff], [0xff; 4], [0x80, 0, 0, 0], [0, 0, 0xff, 0xff], [0xff, 0xff, 0xff, 0x7f]];

/// Changes bytes in one to four places.
pub fn mutate(dice: &mut Dice, bytes: &mut Vec<u8>) {
    for _ in 0..=dice.roll(3) {
        let at = dice.roll(bytes.len().max(1));
        match dice.roll(5) {
            0 => bytes.truncate(at),
            1 => bytes.extend_from_slice(&NASTY[dice.roll(NASTY.len())]),
            2 => {
                let nasty = NASTY[dice.roll(NASTY.len())];
                bytes.iter_mut().skip(at).zip(nasty).for_each(|(byte, n)| *byte = n);
            }
            3 => bytes.iter_mut().skip(at).take(10).for_each(|byte| *byte = 0xff),
            _ => {
                let noise = dice.roll(256) as u8;
                if let Some(byte) = bytes.get_mut(at) {
                    *byte = noise;
                }
            }
        }
    }
}

/// Returns the number of mutated inputs to try: `LOGBUS_FUZZ`, or the default.
pub fn fuzz_rounds(unless_told: u64) -> u64 {
    std::env::var("LOGBUS_FUZZ").ok().and_then(|n| n.parse().ok()).unwrap_or(unless_told)
}
