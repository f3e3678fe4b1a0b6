//! Feeds random bytes and altered golden messages to the codec of the client protocol. The golden
//! messages are the valid examples in `messages.txt`. The test runs the fuzzer's check of the codec
//! (`fuzz/src/wire.rs`) on these bytes. It also checks how much memory decoding allocates.

use bytes::Bytes;
use proptest::prelude::*;
use quire_client::wire::{
    Frame, FrameDecoder, Header, Request, Response, ResponseDialect, RowStep, RowsDecoder,
};
use stats_alloc::Region;

use crate::fuzz::wire;
use crate::{ALLOCATOR, alone};

fn messages() -> Vec<Vec<u8>> {
    let lines = include_str!("../../crates/client/src/wire/testdata/messages.txt").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    let messages = lines.filter_map(|line| line.split_once(": "));
    messages.map(|(_, digits)| hex::decode(digits.replace(' ', "")).unwrap()).collect()
}

/// Returns golden messages with up to five altered bytes.
fn mistaken() -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![Just(0_u8), Just(0xFF), Just(0xEE), 0_u8..20, any::<u8>()];
    let mistakes = prop::collection::vec((any::<prop::sample::Index>(), byte), 0..6);
    (prop::sample::select(messages()), mistakes).prop_map(|(mut message, mistakes)| {
        for (at, byte) in mistakes {
            let at = at.index(message.len());
            message[at] = byte;
        }
        message
    })
}

fn stream() -> impl Strategy<Value = Vec<u8>> {
    let frames = prop::collection::vec(mistaken(), 1..4).prop_map(|frames| frames.concat());
    let noise = prop::collection::vec(any::<u8>(), 0..300);
    (any::<u8>(), prop_oneof![3 => frames, 1 => noise])
        .prop_map(|(cut, bytes)| [&[cut], &bytes[..]].concat())
}

/// Returns proptest's configuration, with 2,000 cases. `QUIRE_TEST_NOISE_CASES` sets another number
/// for a longer run.
fn cases() -> ProptestConfig {
    let cases = std::env::var("QUIRE_TEST_NOISE_CASES").ok().and_then(|cases| cases.parse().ok());
    ProptestConfig::with_cases(cases.unwrap_or(2_000))
}

fn golden_messages_pass() {
    let messages = messages();
    assert!(messages.len() > 50, "only {}", messages.len());
    for message in &messages {
        wire::check(&[&[7], &message[..]].concat());
    }
    let words: Vec<u8> = messages.concat();
    wire::check(&[&[255], &words[..]].concat());
}

/// A Batch is refused if the size of its parameters is no whole number of words. Encoded again, it
/// would end in the middle of a word.
#[test]
fn parameters_of_a_batch_are_whole_words() {
    let _alone = alone();
    let words: [u64; 8] = [7 | 139 << 32, 0, 1, u64::from(b'X'), 0, 9, 1 | 1 << 32, 0];
    wire::check(&[&[255], words.map(u64::to_le_bytes).as_flattened()].concat());
}

/// Decodes `frame` as a request, as a response in each dialect, and as rows. Returns the largest
/// number of bytes that one of these decodings allocated, including bytes that it freed again.
fn taken(frame: &Frame) -> usize {
    let mut most = 0;
    let mut count = |decode: &dyn Fn()| {
        let region = Region::new(ALLOCATOR);
        decode();
        most = most.max(region.change().bytes_allocated);
    };
    count(&|| {
        if let Ok(
            Request::Exec { params, .. }
            | Request::Query { params, .. }
            | Request::ExecSql { params, .. }
            | Request::QuerySql { params, .. },
        ) = Request::decode(frame)
        {
            let _ = params.iter().filter_map(Result::ok).count();
        }
    });
    for (legacy, roles) in [(false, false), (false, true), (true, true)] {
        count(&|| drop(Response::decode_as(frame, ResponseDialect { legacy, roles })));
    }
    count(&|| {
        let Ok(mut decoder) = RowsDecoder::new(&frame.body) else { return };
        let mut row = Vec::new();
        while let Ok(RowStep::Row) = decoder.next_row(&mut row) {}
    });
    most
}

/// Checks that decoding allocates only a small multiple of the frame's size, even if length fields
/// in the frame claim much more.
fn check_frame(frame: &Frame) {
    let taken_max = 16 * frame.body.len() + 1024;
    // The counter includes the allocations of other threads. So the check fails only if all five
    // attempts exceed the limit.
    let exceeds = (0..5).all(|_| taken(frame) > taken_max);
    assert!(!exceeds, "decoding takes more than {taken_max} bytes: {frame:?}");
}

fn check_stream(bytes: &[u8]) {
    let mut decoder = FrameDecoder::new(64 << 10);
    decoder.push(bytes);
    while let Ok(Some(frame)) = decoder.next_frame() {
        check_frame(&frame);
    }
}

#[test]
fn decoding_never_panics_and_takes_no_more_than_what_arrived() {
    let _alone = alone();
    golden_messages_pass();
    let config = ProptestConfig { failure_persistence: None, ..cases() };
    let mut runner = proptest::test_runner::TestRunner::new(config);
    runner
        .run(&stream(), |bytes| {
            wire::check(&bytes);
            Ok(())
        })
        .unwrap();
    runner
        .run(&stream(), |bytes| {
            check_stream(&bytes[1..]);
            Ok(())
        })
        .unwrap();
    // Fills a message of every kind with huge numbers, so that each count or length field is huge.
    for kind in 0..=255 {
        for schema in 0..2 {
            for word in [u64::MAX, 1 << 40, 0x00FF_FFFF_FFFF_FFFF, 0xF0F0_F0F0_F0F0_F0F0] {
                let body: Vec<u8> = [word; 64].iter().flat_map(|word| word.to_le_bytes()).collect();
                let header = Header { words: 64, kind, schema };
                check_frame(&Frame { header, body: Bytes::from(body) });
            }
        }
    }
}
