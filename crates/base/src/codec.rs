//! Reads and writes the simple values that all formats share. Numbers are little-endian.
//!
//! *Invariant*: no I/O. Any bytes give a value or [`Malformed`], never a panic. A [`Reader`] never
//! reads or allocates more than its slice holds.

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed bytes at offset {offset}: expected {what}")]
pub struct Malformed {
    pub offset: usize,
    /// Description of the value that was expected there.
    pub what: &'static str,
}

#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

macro_rules! read_number {
    ($name:ident, $type:ty, $doc:literal) => {
        #[doc = $doc]
        pub fn $name(&mut self) -> Result<$type, Malformed> {
            let (head, _) = self
                .rest()
                .split_first_chunk()
                .ok_or(Malformed { offset: self.at, what: stringify!($type) })?;
            self.at += size_of::<$type>();
            Ok(<$type>::from_le_bytes(*head))
        }
    };
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0 }
    }

    pub fn offset(&self) -> usize {
        self.at
    }

    /// Bytes that are not read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    read_number!(u8, u8, "One byte.");
    read_number!(u16, u16, "Two bytes.");
    read_number!(u32, u32, "Four bytes.");
    read_number!(u64, u64, "Eight bytes.");
    read_number!(u128, u128, "Sixteen bytes.");

    pub fn take(&mut self, len: usize) -> Result<&'a [u8], Malformed> {
        let malformed = Malformed { offset: self.at, what: "bytes" };
        let taken = self.rest().get(..len).ok_or(malformed)?;
        self.at += len;
        Ok(taken)
    }

    /// Reads a `u32` length, then that many bytes.
    pub fn bytes_u32(&mut self) -> Result<&'a [u8], Malformed> {
        let len = self.u32()?;
        self.take(usize::try_from(len).unwrap_or(usize::MAX))
    }

    /// Reads a `u32` length, then that many bytes of UTF-8 text.
    pub fn text_u32(&mut self) -> Result<&'a str, Malformed> {
        let offset = self.at;
        let bytes = self.bytes_u32()?;
        std::str::from_utf8(bytes).map_err(|_| Malformed { offset, what: "UTF-8 text" })
    }

    /// Fails when bytes are left.
    pub fn finish(self) -> Result<(), Malformed> {
        if self.rest().is_empty() {
            Ok(())
        } else {
            Err(Malformed { offset: self.at, what: "the end" })
        }
    }
}

/// Appends the length as a `u32`, then the bytes. `None` when there are 4 GiB or more.
#[must_use]
pub fn put_bytes_u32(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    out.extend_from_slice(&u32::try_from(bytes.len()).ok()?.to_le_bytes());
    out.extend_from_slice(bytes);
    Some(())
}
