//! The bytes of a temporary file in memory. They are held in chunks, so that growth copies nothing,
//! and the allocator can use the chunks again for the next transaction.

use std::ops::Range;

/// The journal of a small transaction fits into one.
const CHUNK_BYTES: usize = 28 << 10;

/// Each chunk but the last is full.
#[derive(Default)]
pub(super) struct Chunks(Vec<Vec<u8>>);

impl Chunks {
    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }

    fn len(&self) -> usize {
        self.0.last().map_or(0, |last| (self.0.len() - 1) * CHUNK_BYTES + last.len())
    }

    /// Returns the number of bytes, which is less than asked for only at the end.
    pub(super) fn read(&self, offset: usize, out: &mut [u8]) -> usize {
        let got = out.len().min(self.len().saturating_sub(offset));
        for (chunk, within, piece) in pieces(offset, got) {
            out[piece.clone()].copy_from_slice(&self.0[chunk][within..][..piece.len()]);
        }
        got
    }

    /// A gap before `offset` is filled with zeros.
    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        if offset > self.len() {
            self.append(&vec![0; offset - self.len()]);
        }
        let (over, beyond) = data.split_at(data.len().min(self.len() - offset));
        for (chunk, within, piece) in pieces(offset, over.len()) {
            self.0[chunk][within..][..piece.len()].copy_from_slice(&over[piece]);
        }
        self.append(beyond);
    }

    fn append(&mut self, data: &[u8]) {
        for (chunk, _, piece) in pieces(self.len(), data.len()) {
            if chunk == self.0.len() {
                self.0.push(Vec::with_capacity(CHUNK_BYTES));
            }
            self.0[chunk].extend_from_slice(&data[piece]);
        }
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.0.truncate(len.div_ceil(CHUNK_BYTES));
        if let Some(last) = self.0.get_mut(len / CHUNK_BYTES) {
            last.truncate(len % CHUNK_BYTES);
        }
    }
}

/// Cuts `len` bytes from `offset` on at the ends of chunks. Returns the chunk of each piece, its
/// start in that chunk, and its range among those bytes.
fn pieces(offset: usize, len: usize) -> impl Iterator<Item = (usize, usize, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let (chunk, within) = ((offset + done) / CHUNK_BYTES, (offset + done) % CHUNK_BYTES);
        let piece = done..len.min(done + CHUNK_BYTES - within);
        done = piece.end;
        (!piece.is_empty()).then_some((chunk, within, piece))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// An offset or a length, often at a chunk boundary.
    fn position() -> impl Strategy<Value = usize> {
        prop_oneof![0..3 * CHUNK_BYTES, (0..4_usize).prop_map(|chunks| chunks * CHUNK_BYTES)]
    }

    proptest! {
        #[test]
        fn chunks_behave_as_one_vector(
            steps in prop::collection::vec((position(), position(), any::<bool>()), 1..8),
        ) {
            let (mut chunks, mut plain) = (Chunks::default(), Vec::new());
            let pattern: Vec<u8> = (1..=251).collect::<Vec<u8>>().repeat(CHUNK_BYTES / 80);
            for (offset, len, truncates) in steps {
                let mut read = vec![0; len];
                let got = chunks.read(offset, &mut read);
                let rest = plain.get(offset..).unwrap_or_default();
                prop_assert!(read[..got] == rest[..len.min(rest.len())]);

                if truncates {
                    chunks.truncate(offset);
                    plain.truncate(offset);
                } else {
                    chunks.write(offset, &pattern[..len]);
                    plain.resize(plain.len().max(offset + len), 0);
                    plain[offset..][..len].copy_from_slice(&pattern[..len]);
                }
                prop_assert!(chunks.iter().collect::<Vec<_>>().concat() == plain);
            }
        }
    }
}
