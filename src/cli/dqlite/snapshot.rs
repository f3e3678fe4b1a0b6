//! dqlite's snapshots. `snapshot-TERM-INDEX-TIME` has each database with its write-ahead log, and
//! may be one frame of LZ4. The same name with `.meta` has the members.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use quire_base::MemberInfo;

use super::encoding::{FORMAT, Fields as _, checksum, encode_members, numbers, padded};
use super::pages::{ExtractedFile, JOURNAL_AT, PageFiles, page_size};

const LZ4: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

const WAL_HEADER_BYTES: u64 = 32;
const FRAME_HEADER_BYTES: u64 = 24;

/// dqlite reads every database with this page size.
pub(super) const PAGE_BYTES: usize = 4096;

pub(super) fn members(meta: &Path) -> Result<Vec<MemberInfo>> {
    let mut bytes = &std::fs::read(meta)?[..];
    bytes.format()?;
    let sum = bytes.number()?;
    ensure!(sum == u64::from(checksum(bytes)), "it is damaged or cut short");
    let _index_and_length = bytes.array::<16>()?;
    bytes.members()
}

pub(super) fn read(path: &Path, pages: &mut PageFiles) -> Result<()> {
    let mut file = BufReader::new(File::open(path)?);
    let mut content: Box<dyn Read> = match file.fill_buf()?.starts_with(&LZ4) {
        true => Box::new(FrameDecoder::new(file)),
        false => Box::new(file),
    };
    content.format()?;
    for _ in 0..content.number()? {
        let (name, bytes, wal_bytes) = (content.text::<8>()?, content.number()?, content.number()?);
        let copied = io::copy(&mut content.by_ref().take(bytes), &mut pages.file(&name)?)?;
        ensure!(copied == bytes, "it is cut short");
        if wal_bytes > 0 {
            apply_wal(&mut content, wal_bytes, &name, pages)?;
        }
    }
    // This read also checks LZ4's checksum.
    ensure!(content.read(&mut [0])? == 0, "it is damaged: it goes on after its last database");
    Ok(())
}

/// The WAL has only whole transactions. Its numbers are big-endian.
fn apply_wal(wal: &mut dyn Read, bytes: u64, name: &str, pages: &mut PageFiles) -> Result<()> {
    let header: [u8; WAL_HEADER_BYTES as usize] = wal.array()?;
    let mut page = vec![0; page_size(u16::from_be_bytes([header[10], header[11]]))?];
    let frame_bytes = FRAME_HEADER_BYTES + page.len() as u64;
    ensure!(bytes % frame_bytes == WAL_HEADER_BYTES, "it is damaged: a log has a part of a page");
    for _ in 0..bytes / frame_bytes {
        let [a, b, c, d, ..] = wal.array::<{ FRAME_HEADER_BYTES as usize }>()?;
        wal.fill(&mut page)?;
        pages.write(name, u32::from_be_bytes([a, b, c, d]).into(), &page)?;
    }
    Ok(())
}

/// Writes the directory of a dqlite that has only a snapshot.
pub(super) fn write(dir: &Path, members: &[MemberInfo], databases: &[ExtractedFile]) -> Result<()> {
    let (format, term, index) = (u64::from(FORMAT), 1, 1);
    let name = format!("snapshot-{term}-{index}-1");
    let head = numbers(&[format, databases.len() as u64]);
    let size = |it: &ExtractedFile| head_of(it).len() as u64 + bytes_of(it);
    let bytes = head.len() as u64 + databases.iter().map(size).sum::<u64>();
    // By default, dqlite 1.18 reads only a compressed snapshot, and only one with a content size.
    let frame = FrameInfo::new().content_size(Some(bytes)).content_checksum(true);
    let file = File::create_new(dir.join(&name))?;
    let mut out = FrameEncoder::with_frame_info(frame.block_size(BlockSize::Max64KB), file);
    out.write_all(&head)?;
    databases.iter().try_for_each(|database| write_database(&mut out, database))?;
    out.finish()?.sync_all()?;

    let list = encode_members(members);
    let body = [numbers(&[index, list.len() as u64]), list].concat();
    let meta = [numbers(&[format, checksum(&body).into()]), body].concat();
    // Without a term here, dqlite would bootstrap a new cluster. The Unix time exceeds the term of
    // any directory from before an earlier conversion, so no later import prefers one.
    let current_term = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs().max(term);
    let (version, voted_for) = (1, 0);
    let vote = numbers(&[format, version, current_term, voted_for]);
    for (name, bytes) in [(format!("{name}.meta"), meta), ("metadata1".to_owned(), vote)] {
        let mut file = File::create_new(dir.join(name))?;
        file.write_all(&bytes).and_then(|()| file.sync_all())?;
    }
    Ok(())
}

fn bytes_of(database: &ExtractedFile) -> u64 {
    u64::from(database.pages) * PAGE_BYTES as u64
}

/// Encodes a database's header in a snapshot: its name, its size, and 0 for the size of its WAL.
fn head_of(database: &ExtractedFile) -> Vec<u8> {
    [padded([database.name.as_bytes(), &[0]].concat()), numbers(&[bytes_of(database), 0])].concat()
}

fn write_database(out: &mut impl Write, database: &ExtractedFile) -> Result<()> {
    out.write_all(&head_of(database))?;
    let mut file = File::open(&database.path)?;
    let mut first = [0; PAGE_BYTES];
    file.read_exact(&mut first)?;
    first[JOURNAL_AT..][..2].fill(2);
    out.write_all(&first)?;
    io::copy(&mut file, out)?;
    Ok(())
}
