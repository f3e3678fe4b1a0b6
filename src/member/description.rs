//! A member's description of itself, which other members ask for, and its bytes.

use bytes::{BufMut, Bytes, BytesMut};

use quire_base::codec::{Malformed, Reader};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// True while the member leads and accepts writes.
    pub leads: bool,
    /// True if the member would accept a handover of leadership.
    pub may_lead: bool,
    /// True if the member admits clients, and is not giving up its vote.
    pub lets_in: bool,
    /// True if the member's build can apply changes of the catalog.
    pub changes_catalog: bool,
    /// True if the member's build checks users and records changes.
    pub checks_access: bool,
    /// Number of the member's failure domain. Nodes with the same number can fail together.
    pub failure_domain: u64,
    /// Weight for the choice of voters. Lower weights are preferred.
    pub weight: u64,
}

/// Bits of the first byte of a description.
const LEADS: u8 = 1;
const MAY_LEAD: u8 = 2;
const LETS_IN: u8 = 4;
const CHANGES_CATALOG: u8 = 8;
const CHECKS_ACCESS: u8 = 16;

/// Set by each member from 0.16 on. [`Description`] is public, and cannot get a field for it.
const SINCE_0_16: u8 = 32;

/// Encodes the description that this member gives of itself.
pub(crate) fn encode_own_description(description: Description) -> Bytes {
    let mut bytes = encode_description(description).to_vec();
    if let Some(bits) = bytes.first_mut() {
        *bits |= SINCE_0_16;
    }
    bytes.into()
}

pub(crate) fn is_since_0_16(description: &[u8]) -> bool {
    description.first().is_some_and(|bits| bits & SINCE_0_16 != 0)
}

pub(crate) fn encode_description(description: Description) -> Bytes {
    let mut out = BytesMut::with_capacity(17);
    let Description { leads, may_lead, lets_in, changes_catalog, .. } = description;
    let bits = [
        (leads, LEADS),
        (may_lead, MAY_LEAD),
        (lets_in, LETS_IN),
        (changes_catalog, CHANGES_CATALOG),
        (description.checks_access, CHECKS_ACCESS),
    ];
    out.put_u8(bits.iter().filter(|(set, _)| *set).map(|(_, bit)| bit).sum());
    out.put_u64_le(description.failure_domain);
    out.put_u64_le(description.weight);
    out.freeze()
}

pub(crate) fn decode_description(bytes: &[u8]) -> Result<Description, Malformed> {
    let mut reader = Reader::new(bytes);
    let bits = reader.u8()?;
    Ok(Description {
        leads: bits & LEADS != 0,
        may_lead: bits & MAY_LEAD != 0,
        lets_in: bits & LETS_IN != 0,
        changes_catalog: bits & CHANGES_CATALOG != 0,
        checks_access: bits & CHECKS_ACCESS != 0,
        failure_domain: reader.u64()?,
        weight: reader.u64()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes must match the drawing in docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let (leads, may_lead, lets_in) = (false, true, false);
        let described = Description {
            checks_access: false,
            leads,
            may_lead,
            lets_in,
            changes_catalog: false,
            failure_domain: 2,
            weight: 3,
        };
        let leader = Description {
            leads: true,
            may_lead: false,
            lets_in: true,
            changes_catalog: true,
            ..described
        };
        assert_eq!(encode_description(leader)[0], 13);
        assert_eq!(decode_description(&encode_description(leader)), Ok(leader));
        let bytes = encode_description(described);
        assert_eq!(bytes, &b"\x02\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0"[..]);
        assert_eq!(decode_description(&bytes), Ok(described));
        assert!(decode_description(&bytes[1..]).is_err());
    }
}
