//! Turns the fuzzer's input into choices. When the input is used up, further numbers read as zero.

pub struct Input<'a> {
    rest: &'a [u8],
}

impl<'a> Input<'a> {
    pub fn new(data: &'a [u8]) -> Input<'a> {
        Input { rest: data }
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns the next `len` bytes, or all that are left.
    pub fn take(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(len.min(self.rest.len()));
        self.rest = rest;
        taken
    }

    fn array<const N: usize>(&mut self) -> [u8; N] {
        let mut array = [0; N];
        let taken = self.take(N);
        array[..taken.len()].copy_from_slice(taken);
        array
    }

    pub fn u8(&mut self) -> u8 {
        u8::from_le_bytes(self.array())
    }

    pub fn u16(&mut self) -> u16 {
        u16::from_le_bytes(self.array())
    }

    pub fn u32(&mut self) -> u32 {
        u32::from_le_bytes(self.array())
    }

    pub fn u64(&mut self) -> u64 {
        u64::from_le_bytes(self.array())
    }

    /// Returns a number below `end`. Uses one byte of the input, so `end` must be at most 256.
    pub fn below(&mut self, end: usize) -> usize {
        usize::from(self.u8()) % end.max(1)
    }

    pub fn choose<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    /// True with a probability of about 1 / `many`. Always false when the input is used up.
    pub fn rarely(&mut self, many: usize) -> bool {
        self.below(many) == many - 1
    }

    /// Returns any number. Prefers numbers that reveal bugs: small ones, limits, powers of two.
    pub fn odd(&mut self) -> u64 {
        match self.u8() {
            0..100 => u64::from(self.u8()),
            100..120 => u64::MAX,
            120..130 => u64::MAX - u64::from(self.u8()),
            130..160 => u64::from(u32::MAX) - u64::from(self.u8()),
            160..180 => 1 << (self.u8() % 64),
            _ => self.u64(),
        }
    }

    /// Returns the low 32 bits of [`Input::odd`].
    pub fn odd_u32(&mut self) -> u32 {
        // Truncating `u64::MAX` gives `u32::MAX`, so the edge case is kept.
        self.odd() as u32
    }
}

/// Checks `data`. Random bytes are rarely near a valid value, so each pair of them also changes one
/// byte of `valid`, which is then checked too.
pub fn check_near(valid: &str, data: &[u8], check: fn(&[u8])) {
    check(data);
    let mut changed = valid.as_bytes().to_vec();
    for [at, byte] in data.as_chunks().0 {
        changed[usize::from(*at) % valid.len()] = *byte;
        check(&changed);
    }
}
