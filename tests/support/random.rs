//! Reproducible random numbers, and random changes to bytes.

/// A seeded xorshift generator.
pub struct Xorshift(pub u64);

impl Xorshift {
    pub fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    pub fn below(&mut self, n: usize) -> usize {
        (self.next() % n.max(1) as u64) as usize
    }
}

/// Applies one random mutation: a changed byte, an extreme length, a truncation or a duplicated
/// tail.
pub fn mutate(bytes: &mut Vec<u8>, rng: &mut Xorshift) {
    let at = rng.below(bytes.len());
    let new: &[u8] = match rng.below(9) {
        0 => &[0xff, 0xff, 0xff, 0xff, 0x0f],
        1 => &[0x7f, 0xff, 0xff, 0xff],
        2 => &[0x80, 0, 0, 0],
        3 => &[0xff, 0xfe],
        4 => &[0, 0xff, 0xff, 0xff],
        5 => {
            bytes.truncate(at);
            return;
        }
        6 => {
            let piece = bytes[at..].to_vec();
            bytes.extend(piece);
            return;
        }
        _ => &[rng.next() as u8],
    };
    for (slot, byte) in bytes[at..].iter_mut().zip(new) {
        *slot = *byte;
    }
}
