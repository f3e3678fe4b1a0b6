//! Entry point for libFuzzer. The target is in `fuzz/src/attempt.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quire_fuzz::attempt::one(data));
