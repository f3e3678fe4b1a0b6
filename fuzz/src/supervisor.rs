//! Checks what a supervisor reads from a program's files: the header of a WAL's index, a frame, and its
//! own state. Nothing panics, and a damaged header is never taken for a whole one.

use quire_supervisor::SupervisedState;
use quire_supervisor::capture::wal::{HEADER_BYTES, WalFrame, WalIndexHeader};

use super::input::check_near;

const VALID: &str = "1 ended 3af0bf3e3249e19a-812-00000000000000060000000000000005";

pub fn one(data: &[u8]) {
    check_near(VALID, data, |bytes| {
        let state = SupervisedState::parse(&String::from_utf8_lossy(bytes));
        assert_eq!(state.and_then(|it| SupervisedState::parse(&it.to_string())), state);
    });

    let mut copies = [0; 2 * HEADER_BYTES];
    copies
        .iter_mut()
        .zip(data.iter().take(HEADER_BYTES).cycle())
        .for_each(|(to, from)| *to = *from);
    if let Some(header) = WalIndexHeader::parse(&copies) {
        assert_eq!(header.commits_since(&header), 0);
        copies[8] ^= 1;
        assert_eq!(WalIndexHeader::parse(&copies), None);
    }

    let salt = data.get(8..).and_then(<[u8]>::first_chunk).copied().unwrap_or_default();
    assert!(WalFrame::parse(&mut data.to_vec(), salt).is_none_or(|frame| frame.page > 0));
}
