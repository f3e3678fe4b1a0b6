//! A member's description of itself, which other members ask for, and its encoding.

use bytes::{BufMut, Bytes, BytesMut};

use super::Release;
use quire_base::codec::{Malformed, Reader};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    /// True while the member leads and accepts writes.
    pub leads: bool,
    /// True if the member would accept a handover of leadership.
    pub may_lead: bool,
    /// True if the member admits clients, and is not giving up its vote.
    pub admits_clients: bool,
    /// True if the member runs on a copied data directory, and the cluster has neither verified its
    /// state nor recorded that all voters run on copies.
    pub(crate) is_copy: bool,
    /// Number of the member's failure domain. Nodes with the same number can fail together.
    pub failure_domain: u64,
    /// Weight for the choice of voters. Lower weights are preferred.
    pub weight: u64,
    /// [`Release::OLDEST`] if the member reports none.
    pub(crate) release: Release,
}

/// Bits of the first byte of a description.
const LEADS: u8 = 1;
const MAY_LEAD: u8 = 2;
const ADMITS_CLIENTS: u8 = 4;
const IS_COPY: u8 = 64;

/// Without these bits, a member of 0.17 takes this one for an older release.
const SINCE_0_16: u8 = 8 | 16 | 32;

impl MemberDescription {
    pub(crate) fn encode(self) -> Bytes {
        let bits = [
            (self.leads, LEADS),
            (self.may_lead, MAY_LEAD),
            (self.admits_clients, ADMITS_CLIENTS),
            (self.is_copy, IS_COPY),
        ];
        let bits: u8 = bits.iter().filter(|(set, _)| *set).map(|(_, bit)| bit).sum();

        let mut out = BytesMut::new();
        out.put_u8(bits | SINCE_0_16);
        out.put_u64_le(self.failure_domain);
        out.put_u64_le(self.weight);
        out.put_u32_le(self.release.major);
        out.put_u32_le(self.release.minor);
        out.freeze()
    }

    /// Ignores the bytes that a later release appends.
    pub(crate) fn decode(bytes: &[u8]) -> Result<MemberDescription, Malformed> {
        let mut reader = Reader::new(bytes);
        let bits = reader.u8()?;
        let has = |wanted: u8| bits & wanted == wanted;
        Ok(MemberDescription {
            leads: has(LEADS),
            may_lead: has(MAY_LEAD),
            admits_clients: has(ADMITS_CLIENTS),
            is_copy: has(IS_COPY),
            failure_domain: reader.u64()?,
            weight: reader.u64()?,
            release: if reader.is_empty() {
                Release::OLDEST
            } else {
                Release { major: reader.u32()?, minor: reader.u32()? }
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: &[u8] = b"\x3a\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\x04\0\0\0";

    /// The bytes must match docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let described = MemberDescription {
            leads: false,
            may_lead: true,
            admits_clients: false,
            is_copy: false,
            failure_domain: 2,
            weight: 3,
            release: Release { major: 1, minor: 4 },
        };
        assert_eq!(described.encode(), BYTES);
        assert_eq!(MemberDescription::decode(&[BYTES, b"later"].concat()), Ok(described));
        assert!(MemberDescription::decode(&BYTES[..16]).is_err());

        let leader =
            MemberDescription { leads: true, may_lead: false, admits_clients: true, ..described };
        assert_eq!(leader.encode()[0], 61);
        assert_eq!(MemberDescription::decode(&leader.encode()), Ok(leader));

        let copy = MemberDescription { is_copy: true, ..leader };
        assert_eq!(copy.encode()[0], 125);
        assert_eq!(MemberDescription::decode(&copy.encode()), Ok(copy));
    }

    #[test]
    fn a_member_of_0_17_reports_no_release() {
        assert_eq!(
            MemberDescription::decode(&BYTES[..17]).map(|it| it.release),
            Ok(Release::OLDEST)
        );
    }
}
