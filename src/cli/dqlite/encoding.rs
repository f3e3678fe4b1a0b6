//! The fields of dqlite's files. Numbers are little-endian.

use std::io::{self, Read};

use anyhow::{Result, bail, ensure};
use crc::{CRC_32_CKSUM, Crc, Table};

use quire_base::{MemberInfo, Role};

/// The format version of all files, member lists and commands, from dqlite 1.0 to 1.18.
pub(super) const FORMAT: u8 = 1;

/// Indexed by a role's code in dqlite's files. The wire protocol has other codes.
const ROLES: [Role; 3] = [Role::Standby, Role::Voter, Role::Spare];

const TEXT_BYTES_MAX: usize = 4096;

pub(super) fn checksum(bytes: &[u8]) -> u32 {
    static CKSUM: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_CKSUM);
    // dqlite omits this algorithm's final XOR.
    !CKSUM.checksum(bytes)
}

pub(super) trait Fields: Read {
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<()> {
        match self.read_exact(bytes) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => bail!("it is cut short"),
            read => Ok(read?),
        }
    }

    fn number(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn format(&mut self) -> Result<()> {
        let found = self.number()?;
        ensure!(found == u64::from(FORMAT), "it is damaged, or has the unknown format {found}");
        Ok(())
    }

    /// Reads a text that ends with NUL, and is padded to a multiple of `WORD` bytes.
    fn text<const WORD: usize>(&mut self) -> Result<String> {
        let mut bytes = Vec::new();
        while bytes.len() < TEXT_BYTES_MAX {
            let word = self.array::<WORD>()?;
            bytes.extend(word.iter().take_while(|byte| **byte != 0));
            if word.contains(&0) {
                return Ok(String::from_utf8(bytes).unwrap_or_else(escaped));
            }
        }
        bail!("a name has no end")
    }

    fn members(&mut self) -> Result<Vec<MemberInfo>> {
        ensure!(self.array()? == [FORMAT], "its list of members has an unknown format");
        let count = self.number()?;
        let member = |_| {
            let (id, address, [role]) = (self.number()?, self.text::<1>()?, self.array()?);
            let Some(role) = ROLES.get(usize::from(role)) else { bail!("unknown role {role}") };
            Ok(MemberInfo { id, address, role: *role })
        };
        (0..count).map(member).collect()
    }
}

impl<R: Read + ?Sized> Fields for R {}

/// Escapes a name that is not UTF-8, which dqlite allows. Distinct names must stay distinct, and a
/// user must be able to type them.
fn escaped(name: std::string::FromUtf8Error) -> String {
    name.as_bytes().escape_ascii().to_string()
}

pub(super) fn numbers(all: &[u64]) -> Vec<u8> {
    all.iter().flat_map(|number| number.to_le_bytes()).collect()
}

pub(super) fn padded(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

pub(super) fn encode_members(members: &[MemberInfo]) -> Vec<u8> {
    let mut bytes = [vec![FORMAT], numbers(&[members.len() as u64])].concat();
    for MemberInfo { id, address, role } in members {
        let number = (0..).zip(ROLES).find(|(_, it)| it == role).map_or(0, |(number, _)| number);
        bytes.extend([&id.to_le_bytes(), address.as_bytes(), &[0, number]].concat());
    }
    padded(bytes)
}
